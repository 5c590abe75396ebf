/**
 * The clients of the read-through and web service benchmarks, each with its fastest settings.
 *
 * @typedef {(key: string) => Promise<object>} Load
 * @typedef {object} ReadThrough
 * @property {(key: string, load: Load) => Promise<object>} read
 * @property {(keys: string[], load: Load) => Promise<object[]>} readMany
 * @property {(key: string) => Promise<unknown>} invalidate
 * @property {() => ReadThrough | Promise<ReadThrough>} [remote]  returns a client without the cache inside the process
 */
import { library } from '../peers/libraries.js'
import { host } from '../peers/processes.js'

const ttlMs = 3_600_000
/** A timeout long enough that no call fails open on a slow machine, which would count as a query. */
const timeoutMs = 30_000
/** By default, node-redis starts a timer for every command. */
const commandOptions = { timeout: 0 }

/** Each client's servers, the library that it needs, and a function that resolves to its `ReadThrough`. */
export const clients = {
  ringhold: { servers: 'fleet', connect: ({ ports }) => ringhold(ports) },
  'ringhold-checked': {
    servers: 'fleet',
    connect: ({ ports, nearBytes }) => ringhold(ports, { bytesMax: nearBytes, ttlMs: 0 }),
  },
  'ringhold-one-copy': { servers: 'unreplicated', connect: ({ ports }) => ringhold(ports) },
  'node-redis-cluster': { servers: 'cluster', needs: 'redis', connect: nodeRedisCluster },
  'ioredis-cluster': { servers: 'cluster', needs: 'ioredis', connect: ({ ports }) => ioredis(ports, true) },
  'node-redis': { servers: 'pair', needs: 'redis', connect: ({ ports }) => nodeRedis(ports) },
  ioredis: { servers: 'pair', needs: 'ioredis', connect: ({ ports }) => ioredis(ports, false) },
  'ringhold-near': { servers: 'fleet', connect: ({ ports, nearBytes }) => ringhold(ports, { bytesMax: nearBytes }) },
  'node-redis-csc': { servers: 'pair', needs: 'redis', connect: clientSideCache },
  bentocache: { servers: 'pair', needs: 'bentocache', connect: bentoCache },
}

async function ringhold(ports, nearCache) {
  const { Ringhold } = await import('@ringhold/sdk')
  const nodes = ports.map((port) => `http://${host}:${port}`)
  const client = await Ringhold.connect({ nodes, timeoutMs, connectTimeoutMs: timeoutMs, nearCache })
  const through = (cache) => ({
    read: (key, load) => cache.getOrSet(key, () => load(key), { ttlMs }),
    readMany: (keys, load) =>
      cache.getOrSetMany(
        keys,
        async (missing) => new Map(await Promise.all(missing.map(async (key) => [key, await load(key)]))),
        { ttlMs },
      ),
    invalidate: (key) => cache.delete(key),
  })
  return { ...through(client), remote: () => through(client.cache('remote')) }
}

async function nodeRedis([port], options) {
  const { createClient } = await library('redis')
  const client = await createClient({ socket: { host, port }, commandOptions, ...options }).connect()
  // The client-side cache would keep each list of keys as one entry.
  return cacheAside(client, [{ PX: ttlMs }], options ? undefined : (keys) => client.mGet(keys))
}

async function clientSideCache({ ports, nearEntries }) {
  const cache = await nodeRedis(ports, { RESP: 3, clientSideCache: { maxEntries: nearEntries } })
  return { ...cache, remote: () => nodeRedis(ports) }
}

async function nodeRedisCluster({ ports }) {
  const { createCluster } = await library('redis')
  const client = createCluster({ rootNodes: ports.map((port) => ({ socket: { host, port } })), commandOptions })
  await client.connect()
  return cacheAside(client, [{ PX: ttlMs }])
}

async function ioredis([port], isCluster) {
  const { Cluster, Redis } = await library('ioredis')
  const options = { enableAutoPipelining: true }
  const client = isCluster ? new Cluster([{ host, port }], options) : new Redis({ host, port, ...options })
  return cacheAside(client, ['PX', ttlMs], isCluster ? undefined : (keys) => client.mget(keys))
}

function cacheAside(client, expiry, getMany) {
  const fill = async (key, load) => {
    const value = await load(key)
    await client.set(key, JSON.stringify(value), ...expiry)
    return value
  }
  const read = async (key, load) => JSON.parse(await client.get(key)) ?? fill(key, load)
  const readTogether = async (keys, load) =>
    Promise.all((await getMany(keys)).map((text, at) => JSON.parse(text) ?? fill(keys[at], load)))
  return { read, readMany: getMany ? readTogether : eachWith(read), invalidate: (key) => client.del(key) }
}

/** With `serialize: false`, BentoCache 1.6.1 throws on an entry that another process has invalidated. */
async function bentoCache({ ports, nearEntries, isOnlyProcess }) {
  const { BentoCache, bentostore } = await library('bentocache')
  const { memoryDriver } = await library('bentocache/drivers/memory')
  const { redisDriver, redisBusDriver } = await library('bentocache/drivers/redis')
  const connection = { host, port: ports[0] }
  const store = bentostore()
    .useL1Layer(memoryDriver({ maxItems: nearEntries, serialize: !isOnlyProcess }))
    .useL2Layer(redisDriver({ connection }))
    .useBus(redisBusDriver({ connection }))
  const cache = new BentoCache({ default: 'store', stores: { store } })
  const read = (key, load) => cache.getOrSet({ key, factory: () => load(key), ttl: ttlMs })
  return { read, readMany: eachWith(read), invalidate: (key) => cache.delete({ key }), remote: () => nodeRedis(ports) }
}

function eachWith(read) {
  return (keys, load) => Promise.all(keys.map((key) => read(key, load)))
}

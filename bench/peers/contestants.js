/**
 * Wraps each benchmarked client in a common interface, configured as its documentation recommends. A client that does
 * not serialize objects itself is wrapped in `JSON.stringify` and `JSON.parse`, as it is in an application.
 *
 * @typedef {object} Calls
 * @property {(key: string) => Promise<unknown>} get
 * @property {(key: string, value: unknown) => Promise<unknown>} set
 * @property {(keys: string[]) => Promise<unknown>} getMany  uses the client's fastest way to read many keys
 *
 * @typedef {object} Operations
 * @property {(id: string) => Promise<unknown>} limit                      takes one token from a rate limiter
 * @property {(key: string, field: string) => Promise<unknown>} increment  adds 1 to a field of a hash
 * @property {(result: any) => number} countOf   returns the tokens taken or the field's value, from either result
 *
 * @typedef {{ json: Calls, text: Calls, bytes?: Calls, operations?: () => Promise<Operations> }} Client
 *
 * @typedef {object} Target
 * @property {number[]} ports
 * @property {{ ca: Buffer } | undefined} tls
 * @property {string} sdk   the path of the Ringhold SDK that belongs to the nodes
 */
import { pathToFileURL } from 'node:url'
import { connectBare } from './bare-stream.js'
import { library } from './libraries.js'

const host = '127.0.0.1'
/** A TTL long enough that no entry expires during the benchmark. */
const ttlS = 3_600
/** A timeout long enough that no call fails on a slow machine. */
const timeoutMs = 30_000
/** A policy that denies no request during the benchmark, so that every call is a write. */
const policy = { limit: 10_000, periodMs: 30 * 86_400_000 }

async function ringhold({ ports, tls, sdk }, options) {
  const { Ringhold } = await import(pathToFileURL(sdk).href)
  const nodes = ports.map((port) => `${tls ? 'https' : 'http'}://${host}:${port}`)
  const cache = await Ringhold.connect({ nodes, timeoutMs, connectTimeoutMs: timeoutMs, ...(tls && { tls }) })
  const calls = {
    get: (key) => cache.get(key),
    set: (key, value) => cache.set(key, value, options),
    getMany: (keys) => cache.getMany(keys),
  }
  const operations = async () => {
    const limiter = cache.limiter('limit', policy)
    return {
      limit: (id) => limiter.consume(id),
      increment: (key, field) => cache.hash(key, 'number').increment(field),
      countOf: ({ value, remaining }) => value ?? policy.limit - remaining,
    }
  }
  return { json: calls, text: calls, bytes: calls, operations }
}

/**
 * With `waits`, each write waits for one replica (`WAIT 1`), which matches Ringhold's default guarantee.
 *
 * @param {Target} target
 * @param {{ waits?: boolean, enableAutoPipelining?: boolean }} options
 */
async function ioredis({ ports, tls }, { waits = false, ...options } = {}) {
  const { Cluster } = await library('ioredis')
  const cluster = new Cluster(
    ports.map((port) => ({ host, port })),
    { ...options, lazyConnect: true, slotsRefreshTimeout: timeoutMs, ...(tls && { redisOptions: { tls } }) },
  )
  await cluster.connect()
  const operations = async () => {
    const { RateLimiterRedis } = await import('rate-limiter-flexible')
    const limiter = new RateLimiterRedis({
      storeClient: cluster,
      points: policy.limit,
      duration: policy.periodMs / 1_000,
    })
    return {
      limit: (id) => limiter.consume(id),
      increment: waits
        ? (key, field) => cluster.pipeline().hincrby(key, field, 1).wait(1, 0).exec()
        : (key, field) => cluster.hincrby(key, field, 1),
      countOf: (result) => result.consumedPoints ?? (waits ? result[0][1] : result),
    }
  }
  const client = clientOf({
    getText: (key) => cluster.get(key),
    getBytes: (key) => cluster.getBuffer(key),
    set: waits
      ? (key, value) => cluster.pipeline().set(key, value).wait(1, 0).exec()
      : (key, value) => cluster.set(key, value),
  })
  return { ...client, operations }
}

async function nodeRedis({ ports, tls }) {
  const { createCluster, RESP_TYPES } = await library('redis')
  const cluster = createCluster({
    rootNodes: ports.map((port) => ({ socket: { host, port } })),
    commandOptions: { timeout: timeoutMs },
    ...(tls && { defaults: { socket: { ...tls, tls: true } } }),
  })
  cluster.on('error', () => {})
  await cluster.connect()
  const binary = cluster.withTypeMapping({ [RESP_TYPES.BLOB_STRING]: Buffer })
  return clientOf({
    getText: (key) => cluster.get(key),
    getBytes: (key) => binary.get(key),
    set: (key, value) => cluster.set(key, value),
  })
}

async function memcached({ ports }) {
  const { default: Memcached } = await import('memcached')
  const client = new Memcached(ports.map((port) => `${host}:${port}`))
  const promised = (call) =>
    new Promise((resolve, reject) => call((error, value) => (error ? reject(error) : resolve(value))))
  const calls = {
    get: (key) => promised((done) => client.get(key, done)),
    set: (key, value) => promised((done) => client.set(key, value, ttlS, done)),
    getMany: (keys) => promised((done) => client.getMulti(keys, done)),
  }
  return { json: calls, text: calls, bytes: calls }
}

async function memjs({ ports }) {
  const { default: library } = await import('memjs')
  const client = library.Client.create(ports.map((port) => `${host}:${port}`).join(','), { expires: ttlS })
  return clientOf({
    getText: (key) => client.get(key).then(({ value }) => value?.toString()),
    getBytes: (key) => client.get(key).then(({ value }) => value),
    set: (key, value) => client.set(key, value, {}),
  })
}

async function bare({ ports }) {
  const { get, set } = await connectBare(ports)
  return clientOf({ getText: get, set })
}

/** Builds a `Client` from a library that stores only strings and bytes, and reads one key per call. */
function clientOf({ getText, getBytes = undefined, set }) {
  const callsOf = (get, set) => ({ get, set, getMany: (keys) => Promise.all(keys.map((key) => get(key))) })
  return {
    json: callsOf(
      (key) => getText(key).then(JSON.parse),
      (key, value) => set(key, JSON.stringify(value)),
    ),
    text: callsOf(getText, set),
    bytes: getBytes && callsOf(getBytes, set),
  }
}

/**
 * @typedef {object} Contestant
 * @property {string} name
 * @property {'ringhold' | 'redis' | 'memcached' | 'bare'} server   'bare' is an upper bound, not a competitor
 * @property {readonly number[]} copies       the replication factors at which the client is measured
 * @property {boolean} [isForAcks]             a variant that only differs in when a write is acknowledged
 * @property {boolean} [lacksBytes]            the client cannot store bytes
 * @property {readonly string[]} [operations]  the `Operations` at which the client is measured
 * @property {(target: Target) => Promise<Client>} connect
 */

const operations = ['limit', 'increment']

/** @type {readonly Contestant[]} */
export const contestants = [
  { name: 'ringhold', server: 'ringhold', copies: [1, 2], operations, connect: ringhold },
  {
    name: 'ringhold, ack: one',
    server: 'ringhold',
    copies: [2],
    isForAcks: true,
    connect: (target) => ringhold(target, { ack: 'one' }),
  },
  { name: 'ioredis', server: 'redis', copies: [1, 2], operations, connect: ioredis },
  {
    name: 'ioredis auto-pipelining',
    server: 'redis',
    copies: [1, 2],
    operations,
    connect: (target) => ioredis(target, { enableAutoPipelining: true }),
  },
  {
    name: 'ioredis, WAIT 1',
    server: 'redis',
    copies: [2],
    isForAcks: true,
    operations: ['increment'],
    connect: (target) => ioredis(target, { waits: true }),
  },
  { name: 'node-redis', server: 'redis', copies: [1, 2], connect: nodeRedis },
  { name: 'memcached', server: 'memcached', copies: [1], connect: memcached },
  { name: 'memjs', server: 'memcached', copies: [1], connect: memjs },
  { name: 'bare streams', server: 'bare', copies: [1], lacksBytes: true, connect: bare },
]

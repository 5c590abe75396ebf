/**
 * Wraps each benchmarked client in a common interface, configured as its documentation recommends. Values are strings,
 * except that memjs returns Buffers.
 *
 * @typedef {object} Client
 * @property {(key: string) => Promise<unknown>} get
 * @property {(key: string, value: string) => Promise<unknown>} set
 * @property {(keys: string[]) => Promise<unknown>} getMany  uses the client's fastest way to read many keys
 * @property {() => unknown} close
 */

import { connectBare } from './bare-stream.js'

const host = '127.0.0.1'
/** A TTL long enough that no entry expires during the benchmark. */
const lifetimeS = 3_600
/** A timeout long enough that no call fails on a slow machine. */
const patienceMs = 30_000

async function ringhold(ports, options) {
  const { Ringhold } = await import('@ringhold/sdk')
  const cache = await Ringhold.connect({ nodes: ports.map((port) => `http://${host}:${port}`), timeoutMs: patienceMs })
  return {
    get: (key) => cache.get(key),
    set: (key, value) => cache.set(key, value, options),
    getMany: (keys) => cache.getMany(keys),
    close: () => cache.close(),
  }
}

async function ioredis(ports, options) {
  const { Cluster } = await import('ioredis')
  const cluster = new Cluster(
    ports.map((port) => ({ host, port })),
    { ...options, lazyConnect: true },
  )
  await cluster.connect()
  return {
    get: (key) => cluster.get(key),
    set: (key, value) => cluster.set(key, value),
    getMany: (keys) => Promise.all(keys.map((key) => cluster.get(key))),
    close: () => cluster.disconnect(),
  }
}

/** An ioredis client whose writes wait for one replica (`WAIT 1`), which matches Ringhold's default guarantee. */
async function ioredisWaiting(ports) {
  const { Cluster } = await import('ioredis')
  const cluster = new Cluster(
    ports.map((port) => ({ host, port })),
    { lazyConnect: true },
  )
  await cluster.connect()
  return {
    get: (key) => cluster.get(key),
    set: (key, value) => cluster.pipeline().set(key, value).wait(1, 0).exec(),
    getMany: (keys) => Promise.all(keys.map((key) => cluster.get(key))),
    close: () => cluster.disconnect(),
  }
}

async function nodeRedis(ports) {
  const { createCluster } = await import('redis')
  const rootNodes = ports.map((port) => ({ url: `redis://${host}:${port}` }))
  const cluster = createCluster({ rootNodes, commandOptions: { timeout: patienceMs } })
  cluster.on('error', () => {})
  await cluster.connect()
  return {
    get: (key) => cluster.get(key),
    set: (key, value) => cluster.set(key, value),
    getMany: (keys) => Promise.all(keys.map((key) => cluster.get(key))),
    close: () => cluster.destroy(),
  }
}

async function memcached(ports) {
  const { default: Memcached } = await import('memcached')
  const client = new Memcached(ports.map((port) => `${host}:${port}`))
  const promised = (call) =>
    new Promise((resolve, reject) => call((error, value) => (error ? reject(error) : resolve(value))))
  return {
    get: (key) => promised((done) => client.get(key, done)),
    set: (key, value) => promised((done) => client.set(key, value, lifetimeS, done)),
    getMany: (keys) => promised((done) => client.getMulti(keys, done)),
    close: () => client.end(),
  }
}

async function memjs(ports) {
  const { default: library } = await import('memjs')
  const client = library.Client.create(ports.map((port) => `${host}:${port}`).join(','), { expires: lifetimeS })
  return {
    get: (key) => client.get(key),
    set: (key, value) => client.set(key, value, {}),
    getMany: (keys) => Promise.all(keys.map((key) => client.get(key))),
    close: () => client.close(),
  }
}

/**
 * @typedef {object} Contestant
 * @property {string} name
 * @property {'ringhold' | 'redis' | 'memcached' | 'bare'} server
 * @property {readonly (1 | 2)[]} copies       the replication factors at which the client is measured
 * @property {boolean} [isForWrites]           a variant that only differs in writes, so it runs only write scenarios
 * @property {boolean} [isYardstick]           a baseline that shows the upper bound, not a competitor
 * @property {(ports: number[]) => Promise<Client>} connect
 */

/** @type {readonly Contestant[]} */
export const contestants = [
  { name: 'ringhold', server: 'ringhold', copies: [1, 2], connect: (ports) => ringhold(ports) },
  {
    name: 'ringhold, ack: one',
    server: 'ringhold',
    copies: [2],
    isForWrites: true,
    connect: (ports) => ringhold(ports, { ack: 'one' }),
  },
  { name: 'ioredis', server: 'redis', copies: [1, 2], connect: (ports) => ioredis(ports, {}) },
  {
    name: 'ioredis auto-pipelining',
    server: 'redis',
    copies: [1, 2],
    connect: (ports) => ioredis(ports, { enableAutoPipelining: true }),
  },
  { name: 'ioredis, WAIT 1', server: 'redis', copies: [2], isForWrites: true, connect: ioredisWaiting },
  { name: 'node-redis', server: 'redis', copies: [1, 2], connect: nodeRedis },
  { name: 'memcached', server: 'memcached', copies: [1], connect: memcached },
  { name: 'memjs', server: 'memcached', copies: [1], connect: memjs },
  { name: 'bare streams', server: 'bare', copies: [1], isYardstick: true, connect: connectBare },
]

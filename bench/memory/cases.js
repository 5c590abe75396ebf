/** The loads of the memory benchmark, and the cases that combine them. */

/**
 * @typedef {object} Load
 * @property {number} clients
 * @property {number} [inFlight] The concurrent calls of each SDK or HTTP client.
 * @property {'stream' | 'post' | 'rest'} [transport]
 * @property {'large'} [cache] The cache that allows values of 8 MiB.
 * @property {string} [batch] The name of a workload in redis-workloads.js, for a load that uses the Redis port.
 * @property {boolean} [mayOverload] Whether timeouts are only reported, even if the load runs alone.
 *
 * @typedef {object} Case
 * @property {string} name
 * @property {number} nodes
 * @property {Record<string, Load>} loads They run at the same time, each in its own process.
 * @property {Record<string, Load>} [afterwards] These run on the same nodes once `loads` have ended.
 */

/**
 * Every kind of load that makes a node hold memory besides its entries. Redis and REST clients all use the first node.
 * @type {Record<string, Load>}
 */
export const loads = {
  sdk: { clients: 16, inFlight: 32, transport: 'stream' },
  post: { clients: 4, inFlight: 8, transport: 'post' },
  rest: { clients: 1, inFlight: 32, transport: 'rest' },
  '8mib': { clients: 4, inFlight: 4, transport: 'stream', cache: 'large' },
  batches: { clients: 24, batch: 'mixed' },
  replies: { clients: 16, batch: 'replies' },
  keys: { clients: 4, batch: 'keys' },
  appends: { clients: 200, batch: 'appends' },
  transactions: { clients: 2, batch: 'long' },
  connections: { clients: 1_000, batch: 'small' },
  scripts: { clients: 4, batch: 'runaway' },
  'script-cache': { clients: 8, batch: 'sources' },
}

/** This load cannot run beside the others, because they do not allow for a failover. */
const paused = { clients: 200, batch: 'paused', mayOverload: true }

const alone = (name, nodes, load) => ({ name: `${name}, alone`, nodes, loads: { load } })

/** @type {readonly Case[]} */
export const cases = [
  { name: 'all loads together', nodes: 3, loads, afterwards: { paused } },
  alone('64 calls over 4 streams', 1, { clients: 4, inFlight: 16, transport: 'stream' }),
  alone('64 calls over 64 streams', 1, { clients: 64, inFlight: 1, transport: 'stream' }),
  alone('512 calls over 64 streams', 1, { clients: 64, inFlight: 8, transport: 'stream' }),
  alone('64 calls by POST', 1, { clients: 4, inFlight: 16, transport: 'post' }),
  alone('64 calls by PUT, GET, DELETE', 1, { clients: 1, inFlight: 64, transport: 'rest' }),
  alone('64 calls, three nodes', 3, { clients: 4, inFlight: 16, transport: 'stream' }),
  alone('512 calls, three nodes', 3, loads.sdk),
  ...['multi', 'pipeline', 'mset', 'update'].flatMap((batch) => [
    alone(`Redis ${batch}`, 1, { clients: 24, batch }),
    alone(`Redis ${batch}, three nodes`, 3, { clients: 24, batch }),
  ]),
  alone('Redis, 200 clients append to one value', 1, loads.appends),
  alone('Redis, 8 clients list keys', 1, { clients: 8, batch: 'keys' }),
  alone('Redis, 1,000 clients, three nodes', 3, loads.connections),
  alone('Redis, large hashes with a paused replica', 3, paused),
]

/** Returns the number of connections that a load opens to the node with this index. */
export function connectionsOf({ clients, inFlight = 1, transport, batch }, index) {
  if (index > 0 && (batch !== undefined || transport === 'rest')) return 0
  return transport === 'stream' ? clients : clients * inFlight
}

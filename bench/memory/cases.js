/** The workloads of the memory benchmark: number of clients, calls in flight per client, transport and fleet size. */

/**
 * @typedef {object} Case
 * @property {string} name
 * @property {number} clients
 * @property {number} nodes
 * @property {number} [inFlight]
 * @property {'stream' | 'post' | 'rest'} [transport]
 * @property {string} [batch] The name of a workload in redis-client.js, for a case that uses the Redis port.
 * @property {number} [allowanceMiB] What the documentation allows this load to add to the process size.
 */

/** @type {readonly Case[]} */
export const cases = [
  { name: '64 calls over 4 streams', clients: 4, inFlight: 16, transport: 'stream', nodes: 1 },
  { name: '64 calls over 64 streams', clients: 64, inFlight: 1, transport: 'stream', nodes: 1 },
  { name: '512 calls over 64 streams', clients: 64, inFlight: 8, transport: 'stream', nodes: 1 },
  { name: '64 calls by POST', clients: 4, inFlight: 16, transport: 'post', nodes: 1 },
  { name: '64 calls by PUT, GET, DELETE', clients: 1, inFlight: 64, transport: 'rest', nodes: 1 },
  { name: '64 calls, three nodes, two copies', clients: 4, inFlight: 16, transport: 'stream', nodes: 3 },
  {
    name: '512 calls, three nodes, two copies',
    clients: 16,
    inFlight: 32,
    transport: 'stream',
    nodes: 3,
    allowanceMiB: 50,
  },
  ...['multi', 'pipeline', 'mset', 'update'].flatMap((batch) => [
    { name: `Redis ${batch}`, clients: 24, batch, nodes: 1, allowanceMiB: 60 },
    { name: `Redis ${batch}, three nodes`, clients: 24, batch, nodes: 3, allowanceMiB: 60 },
  ]),
  { name: 'Redis, 1,000 clients, three nodes', clients: 1_000, batch: 'small', nodes: 3, allowanceMiB: 110 },
]

/** Connects in Cluster and Sentinel mode. Usage: node topology.js PORT. Prints the errors that each client reports. */
import { Cluster, Redis } from 'ioredis'
import { createCluster, createSentinel } from 'redis'

const address = { host: '127.0.0.1', port: Number(process.argv[2]) }
const never = () => null
const clients = {
  'ioredis Cluster': () =>
    new Cluster([address], { lazyConnect: true, clusterRetryStrategy: never, slotsRefreshTimeout: 60_000 }),
  'ioredis Sentinel': () =>
    new Redis({ sentinels: [address], name: 'cache', lazyConnect: true, sentinelRetryStrategy: never }),
  'node-redis Cluster': () => createCluster({ rootNodes: [{ socket: address }] }),
  'node-redis Sentinel': () =>
    createSentinel({ name: 'cache', sentinelRootNodes: [address], maxCommandRediscovers: 0 }),
}

const errors = {}
for (const [name, create] of Object.entries(clients)) {
  errors[name] = ''
  const report = (error) => {
    errors[name] += `${error} ${error.lastNodeError ?? ''}\n`
  }
  await create().on('error', report).connect().catch(report)
}
// Some of the clients would keep retrying.
process.stdout.write(JSON.stringify(errors), () => process.exit())

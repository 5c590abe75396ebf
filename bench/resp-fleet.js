/** Starts the nodes for a benchmark of the Redis port. They end with this process. */
import { freePorts } from '../test/support/dist/free-ports.js'
import { NodeProcess } from '../test/support/dist/node-process.js'
import { until } from '../test/support/dist/until.js'
import { host, killOnExit } from './peers/processes.js'

/** Starts a fleet with the default replication factor. Clients connect to its first node, as they would to Redis. */
export async function startRespFleet(size, settings = {}) {
  const [port, ...peerPorts] = await freePorts(1 + size)
  const fleet = peerPorts.map((peerPort, at) => {
    const env = {
      RINGHOLD_NAME: `n${at}`,
      RINGHOLD_PEER_PORT: `${peerPort}`,
      RINGHOLD_RESP_PORT: `${at === 0 ? port : 0}`,
      RINGHOLD_SEEDS: peerPorts.map((seed) => `${host}:${seed}`).join(),
      ...settings,
    }
    return new NodeProcess({ env })
  })
  for (const { child } of fleet) killOnExit(child)
  for (const node of fleet) {
    const { client } = await node.ready()
    const read = async (path) => (await fetch(`${client}/v1/${path}`)).json()
    const isReplicated = async () =>
      (await read('topology')).members.length === size && (await read('stats')).copies.underReplicatedTokens === 0
    if (size > 1) await until(isReplicated, 'all ring tokens have two copies', { everyMs: 200 })
  }
  return { port, fleet }
}

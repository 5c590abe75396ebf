/**
 * Prints the CPU use of three idle nodes that each hold many keys, in two copies. It counts CPU time, so other work on
 * the machine changes the result only a little.
 *
 *      npm run bench -- idle [keys per node] [commit or folder]      default: 1,000,000 keys, and no other build
 */
import { pathToFileURL } from 'node:url'
import { getJson, startNodes, timeouts } from './nodes.js'
import { atRest, atRestTableOf } from './peers/at-rest.js'
import { buildOf, thisBuild } from './peers/builds.js'

const [keysPerNode = 1_000_000, ...others] = process.argv.slice(2)
const nodes = 3
const copies = 2
/** The measurement covers a whole cycle of anti-entropy repair, which compares all ring tokens once a minute. */
const times = { settleMs: 40_000, runMs: 60_000 }

async function fill(servers, build) {
  const { Ringhold } = await import(pathToFileURL(build.sdk).href)
  const client = await Ringhold.connect({ nodes: [servers.urls[0]], ...timeouts })
  const cache = client.cache('default')
  const value = Buffer.alloc(100)
  let left = Math.ceil((Number(keysPerNode) * nodes) / copies)
  const work = async () => {
    while (left-- > 0) await cache.set(`key:${left}`, value, left % 3 === 0 ? { ttlMs: 3_600_000 } : {})
  }
  await Promise.all(Array.from({ length: 1_024 }, work)).finally(() => client.destroy())
}

async function entriesOf(port) {
  const { copies } = await getJson(port, '/v1/stats')
  return copies.entries.coordinated + copies.entries.replicas
}

const fleets = new Map()
for (const build of [thisBuild, ...others.map(buildOf)]) {
  const servers = await startNodes(nodes, { copies, build })
  await fill(servers, build)
  const name = build.label ?? 'ringhold'
  console.log(`${name}: ${(await Promise.all(servers.ports.map(entriesOf))).join(', ')} keys`)
  fleets.set(name, servers)
}
process.stdout.write(atRestTableOf(await atRest(fleets, times)))
for (const servers of fleets.values()) await servers.stop()

/**
 * Chooses the peer URL of a Docker Swarm task. Swarm's DNS lists a task only from its first successful health check
 * until shortly before SIGTERM. Peers must reach the node outside that time too, to fill it and to take over its
 * entries, so the node advertises its IP address to them.
 */
import { BlockList, isIPv4 } from 'node:net'
import { hostname, networkInterfaces } from 'node:os'
import { addressesOf } from '../net/reachability.ts'
import type { NodeConfig } from './config.ts'

/** Matches `{{.Task.Name}}`: the service's name, the slot or the machine's ID, and the task's ID. */
const taskName = /^[\w-]+\.(\d+|[\da-z]{25})\.[\da-z]{25}$/

/** The names and addresses of the container in which the node runs. */
export interface Container {
  readonly hostname: string
  readonly interfaces: () => readonly { readonly address: string; readonly cidr: string | null }[]
  readonly lookUp: typeof addressesOf
}

export const thisContainer: Container = {
  hostname: hostname(),
  interfaces: () => Object.values(networkInterfaces()).flatMap((addresses) => addresses ?? []),
  lookUp: addressesOf,
}

/** Replaces the name of a Swarm task in a peer URL with the task's IP address. Returns any other URL unchanged. */
export async function withTaskAddress(
  peerUrl: string,
  { seeds, tls }: Pick<NodeConfig, 'seeds' | 'tls'>,
  container = thisContainer,
): Promise<string> {
  const url = new URL(peerUrl)
  const seedHosts = seeds.map((seed) => new URL(seed).hostname)
  const isOwnHost = url.hostname === container.hostname.toLowerCase()
  const isTask = taskName.test(url.hostname) || (isOwnHost && seedHosts.some((host) => host.startsWith('tasks.')))
  // Without a CA of its own, a fleet checks the host names in its peers' certificates.
  if (!isTask || (tls !== undefined && tls.ca === undefined)) return peerUrl
  const address = await addressAmong(seedHosts, container)
  if (address === undefined) return peerUrl
  url.hostname = address
  return url.origin
}

/**
 * Returns the container's IPv4 address in the network of the seeds. In a new stack, the seeds have no addresses yet. The
 * result is then the address of the container's host name, unless it has several.
 */
async function addressAmong(seedHosts: readonly string[], container: Container): Promise<string | undefined> {
  const lookUp = async (host: string) => ((await container.lookUp(host)) ?? []).filter((address) => isIPv4(address))
  const seeds = (await Promise.all(seedHosts.map(lookUp))).flat()
  for (const { address, cidr } of container.interfaces()) {
    if (cidr === null || !isIPv4(address) || address.startsWith('127.')) continue
    const network = new BlockList()
    network.addSubnet(address, Number(cidr.split('/')[1]))
    if (seeds.some((seed) => network.check(seed))) return address
  }
  const own = new Set(await lookUp(container.hostname))
  return own.size === 1 ? [...own][0] : undefined
}

/**
 * Finds the machine on which a node runs. It is the node's default zone, so that the copies of a key are on different
 * machines. Unless RINGHOLD_MACHINE names it, the machine is the host of the advertised peer URL. A container's own
 * address says nothing about the machine, which is then unknown.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { BlockList, isIPv4, isIPv6 } from 'node:net'
import { type Container, thisContainer } from './swarm.ts'

/** The longest name of a machine, which is the longest zone that peers accept. A longer name is truncated. */
export const machineCharsMax = 128

/** Whether a process is in the machine's network, or in that of a Kubernetes pod or of another container. */
export type NetworkKind = 'machine' | 'pod' | 'container'

/** Returns the name of the node's machine, or undefined if it is unknown. */
export async function machineOf(
  { machine, peerUrl }: { readonly machine: string | undefined; readonly peerUrl: string },
  network?: NetworkKind,
  container = thisContainer,
): Promise<string | undefined> {
  if (machine !== undefined) return machine.slice(0, machineCharsMax)
  const host = new URL(peerUrl).hostname
  // Only nodes on the same machine can use a loopback address, also in a container or a pod.
  if (isLocalHost(host) || (isIPv4(host) && host.startsWith('127.'))) return host
  try {
    const kind = network ?? networkKind()
    const isKnown = kind === 'container' ? await isOutside(host, container) : kind === 'machine'
    return isKnown ? host.slice(0, machineCharsMax) : undefined
  } catch {
    // A sandbox may forbid listing the network interfaces.
    return undefined
  }
}

/** Returns the ID of the running Linux kernel, which its containers share, or undefined if there is none to read. */
export function bootId(): string | undefined {
  try {
    return readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim() || undefined
  } catch {
    return undefined
  }
}

/** Returns the zone of a node without RINGHOLD_ZONE. A fleet on localhost needs none. */
export function defaultZoneOf(machine: string | undefined): string {
  return machine === undefined || isLocalHost(machine) ? '' : machine
}

export function isLocalHost(host: string): boolean {
  return ['localhost', '127.0.0.1', '[::1]'].includes(host)
}

/** Matches a container's mounts: a root that is an overlay or a snapshot of containerd, or a mounted host name. */
const containerMount =
  /^(?:\S+ ){3}(?:\S+ \/ .* - (?:overlay |.*containerd)|\S*containerd\S* \/ |\S+ \/etc\/hostname )/m

/** Detects the network. A container that sees a network card shares the machine's network (`--network host`). */
export function networkKind(
  env = process.env,
  exists: (path: string) => boolean = existsSync,
  interfaceNames = (): string[] => (existsSync('/sys/class/net') ? readdirSync('/sys/class/net') : []),
  mounts = (): string => (exists('/proc/self/mountinfo') ? readFileSync('/proc/self/mountinfo', 'utf8') : ''),
): NetworkKind {
  if (env.KUBERNETES_SERVICE_HOST !== undefined) return 'pod'
  // Docker and Podman create a file in their containers, but containerd does not.
  if (!exists('/.dockerenv') && !exists('/run/.containerenv') && !containerMount.test(mounts())) return 'machine'
  return interfaceNames().some((name) => exists(`/sys/class/net/${name}/device`)) ? 'machine' : 'container'
}

/** Returns whether a host is outside the container's networks, as is that of a machine with a published port. */
async function isOutside(host: string, container: Container): Promise<boolean> {
  if (host === container.hostname.toLowerCase()) return false
  const familyOf = (address: string): 'ipv4' | 'ipv6' => (isIPv6(address) ? 'ipv6' : 'ipv4')
  const networks = new BlockList()
  for (const { address, cidr } of container.interfaces())
    if (cidr !== null && !address.startsWith('127.'))
      networks.addSubnet(address, Number(cidr.split('/')[1]), familyOf(address))
  const addresses = (await container.lookUp(host)) ?? []
  return addresses.length > 0 && !addresses.some((address) => networks.check(address, familyOf(address)))
}

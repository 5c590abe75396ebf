/** Which URLs a node advertises, from where it listens. */
import { hostname } from 'node:os'
import { addressesOf } from '../net/reachability.ts'

const wildcards = new Set(['0.0.0.0', '::', '*'])
const loopback = /^(127\.|::1$)/

/** isPod tells whether the process runs in Kubernetes, where nobody but the pod itself can resolve its host name. */
export const isPod = process.env.KUBERNETES_SERVICE_HOST !== undefined

/**
 * advertisedUrl returns the URL at which others reach a listener. Where it listens on all addresses, that is the host name;
 * in a pod, its address.
 */
export async function advertisedUrl(scheme: 'http' | 'https', host: string, port: number): Promise<string> {
  const reachable = wildcards.has(host) ? await ownHost() : host
  return `${scheme}://${reachable.includes(':') ? `[${reachable}]` : reachable}:${port}`
}

/** isLocal tells whether only programs of this machine reach what listens at a host. One that has no address is for the listener to refuse. */
export async function isLocal(host: string): Promise<boolean> {
  if (wildcards.has(host)) return false
  const addresses = await addressesOf(host)
  return addresses?.every((address) => loopback.test(address)) ?? true
}

async function ownHost(): Promise<string> {
  const addresses = isPod ? await addressesOf(hostname()) : undefined
  return addresses?.find((address) => !loopback.test(address)) ?? hostname()
}

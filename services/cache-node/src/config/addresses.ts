/** Derives the URLs that a node advertises from its listen address, and warns if their host names do not resolve. */
import { hostname } from 'node:os'
import { addressesOf } from '../net/reachability.ts'

const wildcards = new Set(['0.0.0.0', '::', '*'])
const loopback = /^(127\.|::1$)/

/** Whether the process runs in a Kubernetes pod, whose host name resolves only inside the pod itself. */
export const isPod = process.env.KUBERNETES_SERVICE_HOST !== undefined

/**
 * Returns the URL at which other machines reach a listener. For a wildcard listen address, the URL contains the
 * machine's host name or, in a Kubernetes pod, the pod's IP address.
 */
export async function advertisedUrl(scheme: 'http' | 'https', host: string, port: number): Promise<string> {
  const reachable = wildcards.has(host) ? await ownHost() : host
  return `${scheme}://${reachable.includes(':') ? `[${reachable}]` : reachable}:${port}`
}

/**
 * Returns whether `host` resolves only to loopback addresses. A host that does not resolve also returns true, so that
 * the attempt to listen reports the error.
 */
export async function isLocal(host: string): Promise<boolean> {
  if (wildcards.has(host)) return false
  const addresses = await addressesOf(host)
  return addresses?.every((address) => loopback.test(address)) ?? true
}

async function ownHost(): Promise<string> {
  const addresses = isPod ? await addressesOf(hostname()) : undefined
  return addresses?.find((address) => !loopback.test(address)) ?? hostname()
}

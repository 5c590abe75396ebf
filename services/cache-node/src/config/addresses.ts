/** Derives the URLs that a node advertises from its listen address, and warns if their host names do not resolve. */
import { lookup } from 'node:dns/promises'
import { isIPv4 } from 'node:net'
import { hostname, networkInterfaces } from 'node:os'
import type { FastifyBaseLogger } from 'fastify'
import { addressesOf } from '../net/reachability.ts'
import type { SharedTimer } from '../runtime/shared-timer.ts'
import type { NodeConfig } from './config.ts'
import { isPod } from './container.ts'
import { isLocalHost } from './machine.ts'
import { type ListenAddress, listenFailure } from './start-failures.ts'
import { addressesIn } from './subnet.ts'
import { wildcards } from './values.ts'

const loopback = /^(127\.|::1$)/

/**
 * Returns the host from which the node derives the URLs that are not configured: its address in `advertiseSubnet` if
 * that applies, and otherwise its listen address. Throws if the machine has no address in the range.
 */
export function hostToAdvertise(
  { host, url, peerUrl, advertiseSubnet }: Pick<NodeConfig, 'host' | 'url' | 'peerUrl' | 'advertiseSubnet'>,
  logger: Pick<FastifyBaseLogger, 'info'>,
  own?: string[],
): string {
  const hasBothUrls = url !== undefined && peerUrl !== undefined
  if (advertiseSubnet === undefined || hasBothUrls || !wildcards.has(host)) return host
  const matches = addressesIn(advertiseSubnet, own)
  logger.info({ matches }, `advertising ${matches[0]}, the first address in RINGHOLD_ADVERTISE_SUBNET`)
  return matches[0]
}

/**
 * Returns the URL at which other machines reach a listener. For a wildcard listen address, the URL contains the
 * machine's host name or, in a Kubernetes pod, the pod's IP address.
 */
export async function advertisedUrl(scheme: 'http' | 'https', host: string, port: number): Promise<string> {
  const reachable = wildcards.has(host) ? await ownHost(host) : host
  return `${scheme}://${reachable.includes(':') ? `[${reachable}]` : reachable}:${port}`
}

/**
 * Returns whether a listen address resolves only to loopback addresses. Rejects if its host does not resolve, because
 * the name could resolve to a public address a moment later, when the node listens.
 */
export async function isLoopback(address: ListenAddress): Promise<boolean> {
  if (wildcards.has(address.host)) return false
  try {
    return (await lookup(address.host, { all: true })).every((found) => loopback.test(found.address))
  } catch (cause) {
    throw listenFailure(address, cause)
  }
}

/** Returns whether a URL with an IP address leads to the listener at the given host and port. */
export function leadsTo(url: string, host: string, port: number): boolean {
  const target = new URL(url)
  if (Number(target.port) !== port) return false
  if (host === 'localhost') return isLocalHost(target.hostname)
  return wildcards.has(host) ? isOnThisMachine(url) : addressOf(url) === host
}

/** Returns whether the IP address of a URL is a loopback address, or belongs to a network interface of this machine. */
export function isOnThisMachine(url: string): boolean {
  const address = addressOf(url)
  if (loopback.test(address)) return true
  try {
    return Object.values(networkInterfaces()).some((all) => all?.some((each) => each.address === address))
  } catch {
    // A sandbox may forbid listing the network interfaces.
    return false
  }
}

function addressOf(url: string): string {
  return new URL(url).hostname.replace(/^\[|\]$/g, '')
}

/** A pod's host name resolves only inside the pod itself. */
async function ownHost(wildcard: string): Promise<string> {
  const addresses = isPod(process.env) ? await addressesOf(hostname()) : undefined
  return podAddressAmong(addresses ?? [], wildcard) ?? hostname()
}

/**
 * Returns the address that a pod advertises. In a dual-stack pod, the resolver may list the IPv6 address first, but a
 * listener on 0.0.0.0 accepts only IPv4.
 */
export function podAddressAmong(addresses: readonly string[], wildcard: string): string | undefined {
  const outer = addresses.filter((address) => !loopback.test(address))
  return (isIPv4(wildcard) ? outer.find((address) => isIPv4(address)) : undefined) ?? outer[0]
}

/** The interval between DNS checks. The first check also waits, because a new name may not have propagated yet. */
const checkEveryMs = 10_000

export interface AdvertisedNamesOptions {
  readonly urls: { readonly client: string; readonly peer: string }
  readonly logger: Pick<FastifyBaseLogger, 'warn'>
  /** Looks up all addresses of a host. Default: the system's resolver. */
  readonly lookUp?: typeof addressesOf
}

interface Advertised {
  /** The environment variable that sets the URL. */
  readonly variable: 'RINGHOLD_URL' | 'RINGHOLD_PEER_URL'
  readonly url: string
}

/** Periodically checks that the host names in a node's advertised URLs resolve, and warns if they do not. */
export class AdvertisedNames {
  readonly #advertised: readonly Advertised[]
  readonly #logger: Pick<FastifyBaseLogger, 'warn'>
  readonly #lookUp: typeof addressesOf
  /** One message for each advertised URL whose host name failed the latest DNS check. */
  warnings: readonly string[] = []

  constructor({ urls, logger, lookUp = addressesOf }: AdvertisedNamesOptions) {
    this.#advertised = [
      { variable: 'RINGHOLD_URL', url: urls.client },
      { variable: 'RINGHOLD_PEER_URL', url: urls.peer },
    ]
    this.#logger = logger
    this.#lookUp = lookUp
  }

  /** Starts the periodic DNS check, and returns a function that stops it. */
  watch(timer: Pick<SharedTimer, 'every'>): () => void {
    return timer.every(checkEveryMs, () => void this.check())
  }

  async check(): Promise<void> {
    const warnings = await Promise.all(this.#advertised.map((advertised) => this.#warningOf(advertised)))
    const known = new Set(this.warnings)
    this.warnings = warnings.filter((warning) => warning !== undefined)
    for (const warning of this.warnings) if (!known.has(warning)) this.#logger.warn(warning)
  }

  async #warningOf({ variable, url }: Advertised): Promise<string | undefined> {
    const host = new URL(url).hostname
    const isOwnNameOfPod = isPod(process.env) && host === hostname()
    if (!isOwnNameOfPod && (await this.#lookUp(host))?.length !== 0) return undefined
    return `other machines cannot resolve the advertised host name ${host}: set ${variable} to a URL with a reachable name or IP address, or set RINGHOLD_ADVERTISE_SUBNET to the network's range`
  }
}

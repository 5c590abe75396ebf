import { shuffle } from './peers-order.ts'

/** If a seed name has more addresses than this, each DNS lookup picks a random subset. */
const addressesMax = 64

/** Matches an IPv4 address or a bracketed IPv6 address, neither of which needs a DNS lookup. */
const isAddress = /^(\d+\.\d+\.\d+\.\d+|\[.*\])$/

/**
 * One configured seed, whose host name is resolved periodically for the life of the node. The name may have many
 * changing addresses, as with a headless Kubernetes Service, `docker compose --scale` or Docker Swarm's `tasks.NAME`.
 */
export class SeedName {
  readonly url: string
  readonly host: string
  /** The seed's current addresses as URLs, or undefined before the first successful DNS lookup. */
  urls: readonly string[] | undefined
  isBusy = false
  dueAt: number
  pauseMs: number

  constructor(url: string, first: { readonly dueAt: number; readonly pauseMs: number }) {
    this.url = url
    this.host = new URL(url).hostname
    this.dueAt = first.dueAt
    this.pauseMs = first.pauseMs
    if (isAddress.test(this.host)) {
      this.urls = [url]
      this.dueAt = Number.POSITIVE_INFINITY
    }
  }

  /**
   * Stores the result of a DNS lookup. If the lookup failed (`addresses` is undefined), the previous addresses are
   * kept.
   */
  found(addresses: readonly string[] | undefined, random: () => number): void {
    if (addresses === undefined) return
    const drawn = shuffle([...new Set(addresses)], random).slice(0, addressesMax)
    this.urls = drawn.map((address) => urlAt(this.url, address))
  }
}

/** Returns the URL with its host name replaced by the given IP address. */
function urlAt(url: string, address: string): string {
  const { protocol, port } = new URL(url)
  const host = address.includes(':') ? `[${address}]` : address
  return `${protocol}//${host}${port === '' ? '' : `:${port}`}`
}

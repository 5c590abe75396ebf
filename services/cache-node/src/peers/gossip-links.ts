/**
 * The pool of outgoing gossip connections. Each request uses an idle link to its peer or opens a new one, so a slow
 * probe never delays another request. `Membership` limits the number of requests in flight. Host names are resolved
 * again for every new connection, because a restarted container may have a different address.
 */
import type { ExchangeResult } from '../membership/effect.ts'
import type { PeerMessage } from '../membership/membership.ts'
import type { BufferPool } from '../memory/buffer-pool.ts'
import type { GossipProtocol } from './gossip-protocol.ts'
import type { Keyring } from './keyring.ts'
import { PeerLink } from './peer-link.ts'
import { exchangeFailureOf } from './rejection.ts'

export interface GossipLinksOptions {
  readonly protocol: GossipProtocol
  readonly pool: BufferPool
  readonly keyring: Keyring
  /** The timeout for establishing a connection, in milliseconds. */
  readonly connectTimeoutMs: number
  /** Called once with the result of each request, never before `send()` returns and never after `destroy()`. */
  readonly onCompleted: (id: number, result: ExchangeResult, peerUrl: string) => void
  /** Called when an established connection breaks, unless this node closed it. */
  readonly onLost: (peerUrl: string) => void
  /** Called when this node has closed an idle connection, because it did not use the newest secret. */
  readonly onOutdated?: (peerUrl: string) => void
  readonly onProblem: (peerUrl: string, problem: Error) => void
}

type GossipLink = PeerLink<PeerMessage, PeerMessage>

export class GossipLinks {
  readonly #options: GossipLinksOptions
  #links: GossipLink[] = []
  /** Links to nodes that are no longer peers. Each is closed once its request has completed. */
  #retired: GossipLink[] = []
  #isDestroyed = false

  constructor(options: GossipLinksOptions) {
    this.#options = options
  }

  /** Sends a gossip request to the peer at the given URL. */
  send(peerUrl: string, id: number, message: PeerMessage): void {
    if (this.#isDestroyed) return
    const link = this.#links.find(({ url, size }) => url === peerUrl && size === 0) ?? this.#linkTo(peerUrl)
    link.send(id, message)
  }

  /** Times out slow requests and closes idle connections. Must be called once per second. */
  tick(): void {
    for (const link of [...this.#links, ...this.#retired]) link.tick()
    this.#links = this.#links.filter(({ isOpen }) => isOpen)
    this.#retired = this.#retired.filter((link) => {
      if (link.size === 0) link.destroy()
      return link.size > 0
    })
  }

  /** Closes the links to all peers except the given ones. Requests in flight complete first. */
  keepOnly(peerUrls: ReadonlySet<string>): void {
    this.#retired.push(...this.#links.filter(({ url }) => !peerUrls.has(url)))
    this.#links = this.#links.filter(({ url }) => peerUrls.has(url))
  }

  /** Closes all links. No callbacks are called afterwards. */
  destroy(): void {
    this.#isDestroyed = true
    for (const link of [...this.#links, ...this.#retired]) link.destroy()
  }

  #linkTo(peerUrl: string): GossipLink {
    const { protocol, pool, keyring, connectTimeoutMs, onCompleted, onLost, onOutdated, onProblem } = this.#options
    let lastProblem: Error | undefined
    const link: GossipLink = new PeerLink({
      url: peerUrl,
      protocol,
      pool,
      keyring,
      connectTimeoutMs,
      onCompleted: (id, outcome) => {
        if (outcome.type !== 'failed') lastProblem = undefined
        if (!this.#isDestroyed)
          onCompleted(id, lastProblem ? exchangeFailureOf(lastProblem, peerUrl) : outcome, peerUrl)
      },
      onLost: () => {
        if (!this.#retired.includes(link)) onLost(peerUrl)
      },
      onOutdated: () => onOutdated?.(peerUrl),
      onProblem: (problem) => {
        lastProblem = problem
        onProblem(peerUrl, problem)
      },
    })
    this.#links.push(link)
    return link
  }
}

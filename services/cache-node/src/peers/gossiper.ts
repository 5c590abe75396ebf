/**
 * The shell of membership: the core decides, this performs. It owns the clock, the ticks and the connections.
 *
 *      beat ── tick ──►┌────────────┐── exchange ──► a connection to the peer ── settled ──┐
 *      peer  ─ receive►│ Membership │── answer ────► the reply to a peer                   │
 *                      └────────────┘── view, woke, drop-entries, … ──► the node           │
 *                            ▲─────────────────────────────────────────────────────────────┘
 */
import type { RingholdError } from '@ringhold/sdk/protocol'
import type { FastifyBaseLogger } from 'fastify'
import type { Effect, Settlement } from '../membership/effect.ts'
import type { Membership, PeerMessage } from '../membership/membership.ts'
import type { PeerBufferPool } from '../net/peer-buffer-pool.ts'
import { addressesOf } from '../net/reachability.ts'
import type { NodeClock } from '../runtime/node-clock.ts'
import type { SharedTimer } from '../runtime/shared-timer.ts'
import { GossipLinks } from './gossip-links.ts'
import type { GossipProtocol, Traffic } from './gossip-protocol.ts'
import type { Keyring } from './keyring.ts'

/** GossipCounters only rise; bytes are those of messages. */
export interface GossipCounters extends Traffic {
  exchangesSent: number
  exchangesFailed: number
}

/** GossipEvents is what the node around does when the core says so. */
export interface GossipEvents {
  /** The view has changed. */
  readonly onView: () => void
  /** The node stood still: whatever it was in charge of may be with others by now. */
  readonly onWake: () => void
  /** What this node holds may be outdated: drop it before anything else is sent. */
  readonly onDropEntries: (why: string) => void
  /** The node cannot be a member any more, after it had joined. */
  readonly onFatal: (error: RingholdError) => void
}

export interface GossiperOptions {
  readonly membership: Membership
  readonly counters: GossipCounters
  readonly protocol: GossipProtocol
  readonly pool: PeerBufferPool
  readonly keyring: Keyring
  /** Sends the answer to a message that receive() was called with. */
  readonly answer: (requestId: number, message: PeerMessage) => void
  readonly logger: FastifyBaseLogger
  readonly timer: Pick<SharedTimer, 'every'>
  readonly clock: NodeClock
  readonly events: GossipEvents
}

type Exchange = Extract<Effect, { type: 'exchange' }>

const tickMs = 100
const lookMs = 1_000
/** Until a connection to a peer stands: as long as the core lets any exchange take. */
const connectTimeoutMs = 4_000
/** How long a leave may take to be announced. */
const announceMsMax = 500

export class Gossiper {
  readonly #options: GossiperOptions
  readonly #links: GossipLinks
  /** Exchanges that tell of our end, and what is to be done when they are over. */
  readonly #announced = new Map<number, () => void>()
  #stopTicks = () => {}
  #stopLooks = () => {}
  #join: { joined: () => void; failed: (error: RingholdError) => void } | undefined

  constructor(options: GossiperOptions) {
    const { membership, protocol, pool, keyring, logger } = options
    this.#options = options
    this.#links = new GossipLinks({
      protocol,
      pool,
      keyring,
      connectTimeoutMs,
      onSettled: (id, settlement) => this.#settled(id, settlement),
      onLost: (peerUrl) => this.#perform(membership.disconnected(peerUrl, this.#now())),
      onProblem: (to, problem) => logger.trace({ to, err: problem }, 'an exchange failed'),
    })
  }

  /** join resolves when the node is a member of its fleet, and rejects with what keeps it from becoming one. */
  join(): Promise<void> {
    const joined = new Promise<void>((resolve, reject) => {
      this.#join = { joined: resolve, failed: reject }
    })
    const { timer, membership } = this.#options
    this.#stopTicks = timer.every(tickMs, () => this.#perform(membership.tick(this.#now())))
    this.#stopLooks = timer.every(lookMs, () => this.#links.look())
    this.#perform(membership.start(this.#now()))
    return joined
  }

  /** receive takes the message of a peer, and leads to one answer to it, at once or later. */
  receive(requestId: number, message: PeerMessage): void {
    this.#perform(this.#options.membership.receive(requestId, message, this.#now()))
  }

  /** suspectRing asks for an exchange with a peer whose ring is not ours. */
  suspectRing(peerUrl: string): void {
    this.#perform(this.#options.membership.suspectRing(peerUrl, this.#now()))
  }

  /** leave announces that the node is about to go; resolves when its peers know, or after 500 ms. */
  leave(): Promise<void> {
    return this.#announce(this.#options.membership.leave(this.#now()))
  }

  /** depart announces that the node is gone; resolves when its peers know, or after 500 ms. */
  depart(): Promise<void> {
    return this.#announce(this.#options.membership.departed(this.#now()))
  }

  /** keepOnly closes the connections to all other peers. */
  keepOnly(peerUrls: ReadonlySet<string>): void {
    this.#links.keepOnly(peerUrls)
  }

  /** close stops the timers and cuts all connections. */
  close(): void {
    this.#stopTicks()
    this.#stopLooks()
    this.#links.destroy()
  }

  #perform(effects: readonly Effect[]): void {
    const { events, logger, answer, clock } = this.#options
    for (const effect of effects) {
      if (effect.type === 'exchange') this.#exchange(effect)
      else if (effect.type === 'look-up') void this.#lookUp(effect.host)
      else if (effect.type === 'answer') answer(effect.requestId, effect.message)
      else if (effect.type === 'view') events.onView()
      else if (effect.type === 'woke') events.onWake()
      else if (effect.type === 'missed') clock.skip(effect.ms)
      else if (effect.type === 'declared-dead') logger.warn({ apartMs: effect.apartMs }, effect.why)
      else if (effect.type === 'drop-entries') events.onDropEntries(effect.why)
      else if (effect.type === 'joined') this.#settleJoin()
      else if (effect.type === 'stop') this.#stop(effect.error)
      else if (effect.type === 'log') logger[effect.level](effect.fields, effect.text)
    }
  }

  /** The time for the next input. That the machine may have stood still is to be known before anything else is. */
  #now(): number {
    const { clock, membership } = this.#options
    const now = clock.now()
    const doubtMs = clock.takeDoubt()
    if (doubtMs > 0) this.#perform(membership.doubt(doubtMs, now))
    return now
  }

  #exchange({ id, to, message }: Exchange): void {
    this.#options.counters.exchangesSent++
    this.#links.ask(to, id, message)
  }

  async #lookUp(host: string): Promise<void> {
    const addresses = await addressesOf(host)
    this.#perform(this.#options.membership.lookedUp(host, addresses, this.#now()))
  }

  #settled(id: number, settlement: Settlement): void {
    const { counters, membership } = this.#options
    if (settlement.type !== 'reply') counters.exchangesFailed++
    this.#perform(membership.settled(id, settlement, this.#now()))
    this.#announced.get(id)?.()
    this.#announced.delete(id)
  }

  async #announce(effects: readonly Effect[]): Promise<void> {
    const exchanges = effects.filter(({ type }) => type === 'exchange') as Exchange[]
    const announced = Promise.all(
      exchanges.map(({ id }) => new Promise<void>((resolve) => this.#announced.set(id, resolve))),
    )
    this.#perform(effects)
    let timer: NodeJS.Timeout | undefined
    const late = new Promise((resolve) => {
      timer = setTimeout(resolve, announceMsMax)
    })
    await Promise.race([announced, late])
    clearTimeout(timer)
  }

  #settleJoin(): void {
    this.#join?.joined()
    this.#join = undefined
  }

  #stop(error: RingholdError): void {
    this.#stopTicks()
    if (this.#join === undefined) this.#options.events.onFatal(error)
    else this.#join.failed(error)
    this.#join = undefined
  }
}

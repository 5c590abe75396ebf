/**
 * The I/O layer of the membership protocol. It owns the clock, the timers and the connections, feeds their events to
 * the `Membership` state machine, and performs the effects that it returns.
 *
 *       timer ── tick ──►┌────────────┐── exchange ──► a connection to the peer ── result ──┐
 *       peer ── receive ►│ Membership │── reply ─────► the response to a peer               │
 *                        └────────────┘── view, woke, drop-entries, … ──► the node          │
 *                              ▲────────────────────────────────────────────────────────────┘
 */
import type { RingholdError } from '@ringhold/sdk/internal/protocol'
import type { FastifyBaseLogger } from 'fastify'
import type { ExchangeResult, MembershipEffect } from '../membership/effect.ts'
import type { Membership, PeerMessage } from '../membership/membership.ts'
import { announceMsMax } from '../membership/settings.ts'
import type { BufferPool } from '../memory/buffer-pool.ts'
import { addressesOf } from '../net/reachability.ts'
import type { EffectOnReplication } from '../node-core.ts'
import type { NodeClock } from '../runtime/node-clock.ts'
import type { SharedTimer } from '../runtime/shared-timer.ts'
import { FailedHandshakes } from './failed-handshakes.ts'
import { GossipLinks } from './gossip-links.ts'
import type { GossipProtocol, Traffic } from './gossip-protocol.ts'
import type { Keyring } from './keyring.ts'
import { withReadiness } from './rejection.ts'

/** Gossip counters, which only increase. The byte counts cover the message bodies only. */
export interface GossipCounters extends Traffic {
  exchangesSent: number
  exchangesFailed: number
}

/** Callbacks through which the rest of the node reacts to membership events. */
export interface GossipEvents {
  /** Called with each effect that `NodeCore` passes on to replication. */
  readonly toReplication: (effect: EffectOnReplication) => void
  /** Called when this node has received fleet IDs that it did not know. */
  readonly onFleetIds: () => void
  /** Called when a node that has already joined must leave the fleet, for example after losing a name conflict. */
  readonly onFatal: (error: RingholdError) => void
}

export interface GossiperOptions {
  readonly membership: Membership
  readonly counters: GossipCounters
  readonly protocol: GossipProtocol
  readonly pool: BufferPool
  readonly keyring: Keyring
  /** Sends the response to a request that was passed to `receive()`. */
  readonly answer: (requestId: number, message: PeerMessage) => void
  readonly logger: FastifyBaseLogger
  readonly timer: Pick<SharedTimer, 'every'>
  readonly clock: NodeClock
  readonly events: GossipEvents
}

type Exchange = Extract<MembershipEffect, { type: 'exchange' }>

const tickMs = 100
const linkTickMs = 1_000
/**
 * The timeout for connecting to a peer. It equals the longest time that `Membership` lets a request take, four probe
 * timeouts.
 */
const connectTimeoutMs = 4_000

export class Gossiper {
  readonly failedHandshakes = new FailedHandshakes()
  readonly #options: GossiperOptions
  readonly #links: GossipLinks
  /** The requests that announce this node's leave, by id, each with a callback to run when it completes. */
  readonly #announced = new Map<number, () => void>()
  #isClosed = false
  #stopTicks = () => {}
  #stopLinkTicks = () => {}
  #join: { joined: () => void; failed: (error: RingholdError) => void } | undefined

  constructor(options: GossiperOptions) {
    const { membership, protocol, pool, keyring, logger } = options
    this.#options = options
    this.#links = new GossipLinks({
      protocol,
      pool,
      keyring,
      connectTimeoutMs,
      onCompleted: (id, result, peerUrl) => this.#onResult(id, result, peerUrl),
      onLost: (peerUrl) => this.#perform(membership.disconnected(peerUrl, this.#now())),
      onOutdated: (peerUrl) => this.#perform(membership.connectionOutdated(peerUrl, this.#now())),
      onProblem: (to, problem) => logger.trace({ to, err: problem }, 'a gossip request failed'),
    })
  }

  /** Joins the fleet. Resolves when the node is a member, and rejects with the error that prevents it from joining. */
  join(): Promise<void> {
    const joined = new Promise<void>((resolve, reject) => {
      this.#join = { joined: resolve, failed: reject }
    })
    const { timer, membership } = this.#options
    this.#stopTicks = timer.every(tickMs, () => this.#perform(membership.tick(this.#now())))
    this.#stopLinkTicks = timer.every(linkTickMs, () => this.#links.tick())
    this.#perform(membership.start(this.#now()))
    return joined
  }

  /** Runs an input of the membership protocol with this node's clock, and performs its effects. */
  run(input: (now: () => number) => MembershipEffect[]): void {
    this.#perform(input(() => this.#now()))
  }

  /** Handles a peer's request. Exactly one response is sent, either immediately or later. */
  receive(requestId: number, message: PeerMessage): void {
    this.#perform(this.#options.membership.receive(requestId, message, this.#now()))
  }

  /** Handles the close of the last connection from a process to this node. */
  connectionsClosed(instance: string): void {
    if (!this.#isClosed) this.#perform(this.#options.membership.connectionsClosed(instance, this.#now()))
  }

  /**
   * Announces that the node is leaving. Resolves when the announcements to its peers have completed, or after 500 ms.
   */
  leave(): Promise<void> {
    return this.#announce(this.#options.membership.leave(this.#now()))
  }

  /** Contacts the seeds and the members that have left. */
  seekSuccessor(): void {
    this.#perform(this.#options.membership.seekSuccessor(this.#now()))
  }

  /** Announces that the node has left. Resolves when the announcements to its peers have completed, or after 500 ms. */
  depart(): Promise<void> {
    return this.#announce(this.#options.membership.departed(this.#now()))
  }

  /** Closes the gossip connections to all peers except the given ones. */
  keepOnly(peerUrls: ReadonlySet<string>): void {
    this.#links.keepOnly(peerUrls)
  }

  /** Stops the timers and closes all gossip connections. */
  close(): void {
    this.#isClosed = true
    this.#stopTicks()
    this.#stopLinkTicks()
    this.#links.destroy()
  }

  #perform(effects: readonly MembershipEffect[]): void {
    for (const effect of effects) this.#performOne(effect)
  }

  #performOne(effect: MembershipEffect): void {
    const { events, logger, answer, clock } = this.#options
    switch (effect.type) {
      case 'exchange':
        return void this.#exchange(effect)
      case 'look-up':
        return void this.#lookUp(effect.host)
      case 'reply':
        return void answer(effect.requestId, effect.message)
      case 'fleet-ids':
        return void events.onFleetIds()
      case 'missed':
        return void clock.skip(effect.ms)
      case 'declared-dead':
        return void logger.warn({ apartMs: effect.outageMs }, effect.why)
      case 'joined':
      case 'ready-off-ring':
        return void this.#resolveJoin()
      case 'stop':
        return void this.#stop(effect.error)
      case 'log':
        return void logger[effect.level](effect.fields, effect.text)
      default:
        events.toReplication(effect)
    }
  }

  /**
   * Returns the current time. If a clock jump suggests that the machine was suspended, it first reports that to the
   * membership protocol.
   */
  #now(): number {
    const { clock, membership } = this.#options
    const now = clock.checkedNow()
    const suspendedMs = clock.takeSuspectedPause()
    if (suspendedMs > 0) this.#perform(membership.possibleSuspend(suspendedMs, now))
    return now
  }

  #exchange({ id, to, message }: Exchange): void {
    this.#options.counters.exchangesSent++
    this.#links.send(to, id, message)
  }

  async #lookUp(host: string): Promise<void> {
    const addresses = await addressesOf(host)
    this.#perform(this.#options.membership.lookedUp(host, addresses, this.#now()))
  }

  /** Completes a request. If a seed rejected this node during its search, it first finds out whether the seed is ready. */
  #onResult(id: number, result: ExchangeResult, peerUrl: string): void {
    const { membership, clock } = this.#options
    this.failedHandshakes.record(peerUrl, result, clock.now())
    if (result.type !== 'failed' || !result.refusal || membership.readiness(clock.now()) !== 'joining')
      return void this.#onCompleted(id, result)
    void withReadiness(result, peerUrl).then((failure) => {
      if (!this.#isClosed) this.#onCompleted(id, failure)
    })
  }

  #onCompleted(id: number, result: ExchangeResult): void {
    const { counters, membership } = this.#options
    if (result.type !== 'reply') counters.exchangesFailed++
    this.#perform(membership.completeExchange(id, result, this.#now()))
    this.#announced.get(id)?.()
    this.#announced.delete(id)
  }

  async #announce(effects: readonly MembershipEffect[]): Promise<void> {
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

  #resolveJoin(): void {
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

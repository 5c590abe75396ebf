/**
 * Disseminates membership updates. In each gossip interval, the node exchanges gossip with a few peers, and queued
 * broadcasts are piggybacked on those messages. Status changes are sent immediately, without waiting for the next
 * round, so that the whole fleet learns of a crash, a leave or a join within milliseconds.
 */
import type { Member } from '@ringhold/sdk/membership'
import type { Core } from './core.ts'
import { missedOf, type Outcome } from './exchanges.ts'
import type { Missed } from './investigation.ts'
import type { MessageBuilder } from './message-builder.ts'
import { sample } from './peers-order.ts'

/** With at most this many peers, an urgent broadcast goes to all of them directly. */
const fewPeers = 8

export interface SpreadEvents {
  /** Called when a gossip exchange with a live member fails. */
  readonly missed: (name: string, how: Missed) => void
  /** Called after a peer's gossip reply has been merged into the member list. */
  readonly replied: (peer: Member, digest: number) => void
}

export class Spread {
  readonly #core: Core
  readonly #builder: MessageBuilder
  readonly #events: SpreadEvents
  /** The peers to which a gossip request is in flight. */
  readonly #busy = new Set<string>()
  #roundAt = 0
  #forwardedAt = Number.NEGATIVE_INFINITY
  #news = false

  constructor(core: Core, builder: MessageBuilder, events: SpreadEvents) {
    this.#core = core
    this.#builder = builder
    this.#events = events
  }

  /** Marks that an update must be broadcast without waiting for the next gossip round. */
  news(): void {
    this.#news = true
  }

  /**
   * Schedules immediate gossip after this node resumes from a pause, including with peers that have an earlier request
   * in flight.
   */
  wake(): void {
    this.#busy.clear()
    this.#news = true
    this.#forwardedAt = Number.NEGATIVE_INFINITY
  }

  tick(): void {
    const { awake, settings, random } = this.#core
    if (awake < this.#roundAt) return
    const jitter = 1 + settings.gossipJitter * (2 * random() - 1)
    this.#roundAt = awake + settings.gossipIntervalMs * jitter
    this.#round()
  }

  /** Sends pending urgent broadcasts, at most once per `urgentGapMs`. */
  forward(): void {
    const { awake, settings } = this.#core
    if (this.#news && awake - this.#forwardedAt >= settings.urgentGapMs) this.forwardNow()
  }

  forwardNow(): void {
    const { awake, settings, roster, random } = this.#core
    this.#news = false
    this.#forwardedAt = awake
    const count = roster.live.size - 1 <= fewPeers ? fewPeers : settings.fanout
    const accept = (name: string): boolean => roster.livePeer(name) !== undefined
    for (const name of sample([...roster.live], count, { random, accept })) this.contact(name)
  }

  /**
   * Exchanges gossip with a member now. If the member is not marked alive, its own record goes first so that it can
   * refute it.
   */
  contact(name: string): void {
    const member = this.#core.roster.get(name)
    if (!member) return
    const message = this.#builder.gossip(name, member.status === 'alive' ? [] : [name])
    const sent = this.#core.send(member.urls.peer, message, (outcome) => this.#settled(name, outcome))
    if (sent) this.#busy.add(name)
  }

  #round(): void {
    const core = this.#core
    core.heartbeat++
    core.health.round()
    const accept = (name: string): boolean => core.roster.livePeer(name) !== undefined && !this.#busy.has(name)
    for (const name of core.order.next(core.settings.fanout, core.roster.live, accept)) this.contact(name)
  }

  #settled(name: string, outcome: Outcome): void {
    this.#busy.delete(name)
    if (outcome.type === 'reply' && outcome.message.from.name === name) {
      if (outcome.message.type === 'gossip') this.#events.replied(outcome.message.from, outcome.message.digest)
      return
    }
    this.#events.missed(name, missedOf(outcome))
  }
}

/**
 * Disseminates membership updates. In each gossip interval, the node exchanges gossip with a few peers, and queued
 * broadcasts are piggybacked on those messages. Status changes are sent immediately, without waiting for the next
 * round, so that the whole fleet learns of a crash, a leave or a join within milliseconds.
 */
import type { Member } from '@ringhold/sdk/internal/membership'
import type { MembershipCore } from './core.ts'
import { type ExchangeOutcome, type ProbeFailure, probeFailureOf } from './exchanges.ts'
import type { MessageBuilder } from './message-builder.ts'
import type { MemberUpdate } from './messages/message.ts'
import { sample } from './peer-order.ts'

/** If a node has at most this many peers, it sends status changes to all of them instead of a random few. */
const fewPeers = 8

export interface DisseminatorEvents {
  /** Called when a gossip exchange with a live member fails. */
  readonly missed: (name: string, how: ProbeFailure) => void
  /** Called after a peer's gossip reply has been merged into the member list. */
  readonly replied: (peer: Member, digest: number) => void
}

export class Disseminator {
  readonly #core: MembershipCore
  readonly #builder: MessageBuilder
  readonly #events: DisseminatorEvents
  /** The peers to which a gossip request is in flight. */
  readonly #busy = new Set<string>()
  #roundAt = 0
  #broadcastAt = Number.NEGATIVE_INFINITY
  #hasUrgent = false

  constructor(core: MembershipCore, builder: MessageBuilder, events: DisseminatorEvents) {
    this.#core = core
    this.#builder = builder
    this.#events = events
  }

  /** When the next gossip round is due. */
  get roundAt(): number {
    return this.#roundAt
  }

  /** Returns whether a gossip request to a member is in flight. */
  isBusy(name: string): boolean {
    return this.#busy.has(name)
  }

  /** Marks that an update must be broadcast without waiting for the next gossip round. */
  markUrgent(): void {
    this.#hasUrgent = true
  }

  /**
   * Schedules immediate gossip after this node resumes from a pause. Peers that have not yet answered an earlier gossip
   * request can be contacted again.
   */
  wake(): void {
    this.#busy.clear()
    this.#hasUrgent = true
    this.#broadcastAt = Number.NEGATIVE_INFINITY
  }

  tick(): void {
    const { awake, settings, random } = this.#core
    if (awake < this.#roundAt) return
    const jitter = 1 + settings.gossipJitter * (2 * random() - 1)
    this.#roundAt = awake + settings.gossipIntervalMs * jitter
    this.#round()
  }

  /** Sends pending urgent broadcasts, at most once per `urgentGapMs`. */
  broadcastIfDue(): void {
    const { awake, settings } = this.#core
    if (this.#hasUrgent && awake - this.#broadcastAt >= settings.urgentGapMs) this.broadcastNow()
  }

  /** Gossips with a few peers now, or with up to `peersMin` if that is more. */
  broadcastNow(peersMin = 0): void {
    const { awake, settings, memberList, random } = this.#core
    this.#hasUrgent = false
    this.#broadcastAt = awake
    const count = Math.max(peersMin, memberList.live.size - 1 <= fewPeers ? fewPeers : settings.fanout)
    const accept = (name: string): boolean => memberList.livePeer(name) !== undefined
    for (const name of sample([...memberList.live], count, { random, accept })) this.contact(name)
  }

  /**
   * Exchanges gossip with a member now. If the member is not marked alive, the message starts with the member's own
   * record, so that the member can refute it. A `disputed` record of the member is sent by itself.
   */
  contact(name: string, disputed?: MemberUpdate): void {
    const member = this.#core.memberList.get(name)
    if (!member) return
    const message = disputed
      ? this.#builder.bare([disputed])
      : this.#builder.gossip(name, member.status === 'alive' ? [] : [name])
    const sent = this.#core.send(member.urls.peer, message, (outcome) => this.#onOutcome(name, outcome))
    if (sent) this.#busy.add(name)
  }

  /** Exchanges gossip with a member now, unless a gossip request to it is in flight. Returns whether it has. */
  contactIfIdle(name: string): boolean {
    if (this.#busy.has(name)) return false
    this.contact(name)
    return true
  }

  #round(): void {
    const core = this.#core
    core.heartbeat++
    core.health.round()
    const accept = (name: string): boolean => core.memberList.livePeer(name) !== undefined && !this.#busy.has(name)
    for (const name of core.peerOrder.next(core.settings.fanout, core.memberList.live, accept)) this.contact(name)
  }

  #onOutcome(name: string, outcome: ExchangeOutcome): void {
    this.#busy.delete(name)
    if (outcome.type === 'reply' && outcome.message.from.name === name) {
      if (outcome.message.type === 'gossip') this.#events.replied(outcome.message.from, outcome.message.digest)
      return
    }
    this.#events.missed(name, probeFailureOf(outcome))
  }
}

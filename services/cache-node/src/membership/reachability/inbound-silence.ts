/**
 * Notices that the requests of other machines do not reach this node, whether or not its own requests work. A healthy
 * node never waits long for one, because it keeps a caller (echoes.ts). Only outside peers count (zones.ts).
 *
 *      without a request for    the node
 *      500 ms                   asks a few peers to call it. One of them is its fixed witness, which then keeps the
 *                               replicas from taking over while the node still serves (quick-probes.ts).
 *      800 ms                   stops answering hedged reads, because it may be missing writes.
 *
 * The second rule needs no message, so it also works where no third node can tell a replica of its missed writes. The
 * coordinator then waits for it (`mayAnswerUnawares`).
 *
 * A rejected port can be taken for a crash within milliseconds, so the node always keeps a connection to its fixed
 * witness. In a large fleet, it has none to most other peers.
 */
import type { Member } from '@ringhold/sdk/internal/membership'
import type { MembershipCore } from '../core.ts'
import type { MessageBuilder } from '../message-builder.ts'
import { cutOffAfterMs } from '../settings.ts'
import { contactShare } from './cut-off.ts'
import { fixedWitnessOf, peersAcrossZones } from './witnesses.ts'
import type { Zones } from './zones.ts'

/** How often a node contacts its fixed witness, whose connection would close after an idle minute. */
const witnessContactMs = 10_000
/** How soon a failed contact is repeated. */
const witnessRetryMs = 500

export class InboundSilenceDetector {
  readonly #core: MembershipCore
  readonly #builder: MessageBuilder
  readonly #zones: Zones
  /** The awake times of the last request from an outside peer, and of the last attempt to get one. */
  #requestedAt = 0
  #contactedAt = 0
  #isReported = false
  /** When an outside peer last replied, on the clock of `now`. */
  #repliedAt = Number.NEGATIVE_INFINITY
  /** The process that was last contacted as the fixed witness, and the awake time at which that is due again. */
  #witness: { readonly instance: string; readonly url: string; dueAt: number } | undefined

  constructor(core: MembershipCore, builder: MessageBuilder, zones: Zones) {
    this.#core = core
    this.#builder = builder
    this.#zones = zones
  }

  /**
   * Returns whether a replica that has missed a write at the time `since` may still be answering hedged reads, although
   * no third node can tell it. A replica without an open connection has crashed.
   */
  mayAnswerUnawares(name: string, since: number, now: number): boolean {
    const { memberList, contacts, liveCount, settings } = this.#core
    const replica = memberList.livePeer(name)
    const hasThirdNode = liveCount > 2 && this.#zones.count !== 2
    if (replica === undefined || !this.#zones.isOutside(replica) || hasThirdNode) return false
    const hasStopped = now >= since + cutOffAfterMs(settings) + settings.tickIntervalMs
    return !hasStopped && this.#repliedAt <= since && contacts.other.isConnected(replica.instance)
  }

  /** Returns whether a tick at this awake time can be skipped. */
  isQuiet(awake: number): boolean {
    return !this.#expectsRequests || !(this.#isReportDue(awake) || this.#isContactDue(awake))
  }

  requested(from: Member): void {
    if (!this.#zones.isOutside(from)) return
    this.#requestedAt = this.#core.awake
    this.#isReported = false
  }

  replied(from: Member): void {
    if (this.#zones.isOutside(from)) this.#repliedAt = this.#core.now
  }

  /** Contacts the fixed witness again if this node has closed a connection to it. */
  connectionOutdated(peerUrl: string): void {
    if (this.#witness?.url !== peerUrl || this.#core.self.status === 'left') return
    this.#witness = undefined
    this.#keepWitnessConnected()
  }

  tick(): void {
    const { awake, effects } = this.#core
    if (!this.#expectsRequests) this.#requestedAt = awake
    if (this.#isReportDue(awake)) {
      this.#isReported = true
      effects.push({ type: 'inbound-silence' })
    }
    if (this.#isContactDue(awake)) this.#askForCalls()
    this.#keepWitnessConnected()
  }

  #keepWitnessConnected(): void {
    const core = this.#core
    const { awake, liveCount, settings, self } = core
    // In a smaller fleet, a probing node asks all other members anyway.
    const witness = liveCount > settings.indirectProbeCount + 2 ? fixedWitnessOf(core, self) : undefined
    if (witness === undefined || (witness.instance === this.#witness?.instance && awake < this.#witness.dueAt)) return
    const contact = { instance: witness.instance, url: witness.urls.peer, dueAt: awake + witnessContactMs }
    this.#witness = contact
    const retry = (): void => {
      contact.dueAt = core.awake + witnessRetryMs
    }
    const isSent = core.send(contact.url, this.#builder.bare(), ({ type }) => {
      if (type !== 'reply') retry()
    })
    if (!isSent) retry()
  }

  #isReportDue(awake: number): boolean {
    return !this.#isReported && awake - this.#requestedAt >= cutOffAfterMs(this.#core.settings)
  }

  #isContactDue(awake: number): boolean {
    return awake - Math.max(this.#requestedAt, this.#contactedAt) >= contactShare * cutOffAfterMs(this.#core.settings)
  }

  get #expectsRequests(): boolean {
    const { liveCount, self } = this.#core
    return liveCount > 1 && self.status !== 'joining'
  }

  #askForCalls(): void {
    const core = this.#core
    this.#contactedAt = core.awake
    const witness = fixedWitnessOf(core, core.self)
    const others = peersAcrossZones(core, core.settings.fanout - 1, witness?.name)
    for (const peer of witness ? [witness, ...others] : others)
      if (this.#zones.isOutside(peer)) core.send(peer.urls.peer, { ...this.#builder.bare(), echoInMs: 0 }, () => {})
  }
}

/**
 * The coordinator's half of this invariant: until a coordinator is declared dead, a replica takes over only if the
 * coordinator must have stopped serving. The replica's half is in quick-probes.ts.
 *
 * Peers cannot tell a node without network from a paused one, so such a node must notice the outage itself. It counts
 * as cut off when none of the peers that count (zones.ts) has been heard for `cutOffAfterMs`.
 *
 * A peer is heard only through a round trip, because a node whose packets are lost on their way out still gets
 * requests. A round trip is a reply or an echo (echoes.ts). The reply to a request that the peer may have held, such as
 * an indirect probe or a wait for a lease, does not count.
 *
 * A paused peer cannot be told from an outage, so its pause adds to the silence that had passed before it. A node that
 * has lately been delayed, or has had a late reply, is therefore wary: it makes a round trip at almost every tick.
 */
import type { Member } from '@ringhold/sdk/internal/membership'
import type { MembershipCore } from '../core.ts'
import { cutOffAfterMs } from '../settings.ts'
import { peersAcrossZones } from './witnesses.ts'
import type { RoundTripPeers, Zones } from './zones.ts'

/** After this share of `cutOffAfterMs`, the node contacts a few peers, because gossip may have chosen none that count. */
export const contactShare = 5 / 8
/** After this share of `cutOffAfterMs`, each tick also looks for the messages of replication. */
const otherTrafficShare = 1 / 4
/** After this share of `cutOffAfterMs`, a wary node contacts one more peer at each tick. */
const waryShare = 1 / 10
/** A reply is late if it has taken this share of `cutOffAfterMs`. */
const lateShare = 1 / 4
/** How long a node stays wary after a delay. */
const waryMs = 5_000

/** The parts of the gossip rounds that these rules use. */
export interface GossipRequests {
  /** Gossips with a member, unless a request to it is in flight. Returns whether it has. */
  contactIfIdle(member: string): boolean
  /** Returns whether a gossip request to a member is in flight. */
  isBusy(member: string): boolean
}

/** A moment on both clocks of `MembershipCore`. */
interface Moment {
  readonly now: number
  readonly awake: number
}

export class CutOffDetector {
  readonly #core: MembershipCore
  readonly #zones: Zones
  readonly #gossip: GossipRequests
  #counted: RoundTripPeers = 'none'
  #isOutdated = true
  /** When a peer that counts was last heard. It is undefined from the report of a silence until that silence ends. */
  #heard: Moment | undefined
  #ticked: Moment = { now: 0, awake: 0 }
  #hasContacted = false
  /** The awake time until which the node is wary. */
  #waryUntil = 0

  constructor(core: MembershipCore, zones: Zones, gossip: GossipRequests) {
    this.#core = core
    this.#zones = zones
    this.#gossip = gossip
  }

  /** For how long no peer has been heard. It is infinite once the node is cut off, and 0 if it never can be. */
  get unheardMs(): number {
    return this.#counted !== 'none' && this.#heard === undefined
      ? Number.POSITIVE_INFINITY
      : this.#silentMs(this.#core.awake)
  }

  /** Returns whether a round trip with a peer keeps this node from being cut off. */
  counts({ instance, zone }: Member): boolean {
    const { self } = this.#core
    return this.#counted === 'other-zones' ? zone !== self.zone : instance !== self.instance
  }

  /** Returns whether a tick at this awake time can be skipped. */
  isQuiet(awake: number): boolean {
    const share = awake < this.#waryUntil ? waryShare : contactShare
    return this.#silentMs(awake) < share * cutOffAfterMs(this.#core.settings)
  }

  /** Returns whether the node has heard no peer since the given time, and will soon count as cut off if that lasts. */
  mayBeCutOffSince(since: number): boolean {
    return this.#counted !== 'none' && this.#heard !== undefined && this.#heard.now <= since
  }

  viewChanged(): void {
    this.#isOutdated = true
    // A node that has left gets no more ticks.
    if (this.#core.self.status === 'left') this.#counted = 'none'
  }

  /**
   * Handles a round trip of the membership protocol. A silence that it ends may have become too long since the last
   * tick.
   */
  heard(from: Member): void {
    if (!this.counts(from)) return
    this.#check()
    this.#hear({ now: this.#core.now, awake: this.#core.awake })
  }

  /** Records how long a peer has taken to reply to gossip. */
  repliedAfter(ms: number): void {
    if (ms >= lateShare * cutOffAfterMs(this.#core.settings)) this.delayed(this.#core.awake)
  }

  /** Records that this node or a peer was delayed at this awake time. */
  delayed(awake: number): void {
    this.#waryUntil = awake + waryMs
  }

  tick(): void {
    const { now, awake, settings } = this.#core
    const ticked = this.#ticked
    this.#ticked = { now, awake }
    if (this.#isOutdated) this.#counted = this.#zones.roundTripPeers
    this.#isOutdated = false
    if (this.#counted === 'none') return
    this.#check()
    const share = this.#silentMs(awake) / cutOffAfterMs(settings)
    const needsContact = !this.#hasContacted && !this.isQuiet(awake)
    const mayLook = this.#heard === undefined || needsContact || share >= otherTrafficShare
    if (mayLook && ticked.awake > (this.#heard?.awake ?? 0) && this.#hasOtherTraffic(ticked.now)) this.#hear(ticked)
    else if (needsContact) this.#contactPeers(share >= contactShare)
  }

  /** Contacts a few peers if the silence is long, and otherwise one. */
  #contactPeers(isLong: boolean): void {
    this.#hasContacted = isLong
    for (const peer of peersAcrossZones(this.#core, this.#core.settings.fanout))
      if (this.counts(peer) && this.#gossip.contactIfIdle(peer.name) && !isLong) return
  }

  #silentMs(awake: number): number {
    return this.#counted === 'none' || this.#heard === undefined ? 0 : awake - this.#heard.awake
  }

  #hasOtherTraffic(since: number): boolean {
    const { memberList, contacts } = this.#core
    for (const name of memberList.live) {
      const peer = memberList.livePeer(name)
      if (peer !== undefined && this.counts(peer) && contacts.other.hasRoundTripSince(name, since)) return true
    }
    return false
  }

  #hear(moment: Moment): void {
    this.#heard = moment
    this.#hasContacted = false
  }

  #check(): void {
    const core = this.#core
    const silentMs = Math.round(this.#silentMs(core.awake))
    if (silentMs < cutOffAfterMs(core.settings)) return
    this.#heard = undefined
    core.effects.push({ type: 'cut-off' })
    const who = this.#counted === 'other-zones' ? 'no peer responds from another zone' : 'no peer responds'
    core.log('warn', `${who}, so this node stops serving its keys until their replicas reply`, { silentMs })
  }
}

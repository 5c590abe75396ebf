/**
 * Keeps track of the sides of a long partition, and collects the facts for `verdictOnMeeting` (verdict.ts).
 *
 *      apart      A node with a long-dead member describes its own ring in every message.
 *      meeting    Before it merges a message from another side, the node records the larger of the two sides.
 *      healing    Its messages carry that side instead. Every node adopts the largest side that it receives, and drops
 *                 its entries if that side's smallest member has not been with it.
 *
 * The verdict thus travels with the first records from the other side, and the merging member lists cannot change it.
 * If a message describes no side, the sender's side is estimated from the members that were lost together.
 */
import { isGone, type Member } from '@ringhold/sdk/internal/membership'
import { isOnRing } from '@ringhold/sdk/internal/protocol'
import type { MembershipCore } from './core.ts'
import type { Gossip, Probe, Probed, Side } from './messages/message.ts'
import { healingWindowMs } from './partition.ts'
import {
  type Contact,
  concernsLongPartition,
  type DropReason,
  type MeetingFacts,
  type MeetingUpdate,
  verdictOnMeeting,
} from './verdict.ts'

interface Meeting {
  at: number
  apartMs: number
  largest: Side
  /** The estimate of the other side, until this node has dropped its entries. */
  estimate: Side | undefined
}

export class Sides {
  readonly #core: MembershipCore
  #lastMeeting: Meeting | undefined
  /** When each member last counted as part of this side. A member of the ring still counts while it restarts. */
  readonly #countedAt = new Map<string, number>()
  /** The members that have just arrived from another side. The member list does not distinguish them. */
  readonly #arrivals = new Map<string, { readonly at: number; readonly goneMs: number }>()

  constructor(core: MembershipCore) {
    this.#core = core
  }

  /** The side that this node's messages carry. */
  get announced(): Side | undefined {
    const { partition, now } = this.#core
    // A resumed node forwards no verdict, which may come from a node that does not know of its own pause yet.
    if (partition.hasSlept) return this.#ownSide()
    const meeting = this.#meeting
    if (meeting) return { ...meeting.largest, met: { apartMs: meeting.apartMs, ageMs: Math.ceil(now - meeting.at) } }
    return partition.oldestDeathMs >= partition.longMs ? this.#ownSide() : undefined
  }

  tick(): void {
    const { memberList, partition, lifecycle, now } = this.#core
    if (lifecycle.phase === 'filling') this.#countedAt.set(memberList.self.name, now)
    for (const { name, status } of partition.oldestDeathMs > 0 ? memberList.view.values() : [])
      if (isOnRing(status) || (!isGone(status) && this.#countedAt.has(name))) this.#countedAt.set(name, now)
    for (const [name, at] of this.#countedAt) if (now - at > this.#windowMs) this.#countedAt.delete(name)
    for (const [name, { at }] of this.#arrivals) if (now - at > this.#windowMs / 2) this.#arrivals.delete(name)
  }

  /** Counts the members that have arrived as this node's side, because it has dropped its entries to join them. */
  join(): void {
    this.#arrivals.clear()
  }

  /** Handles a message before it is merged. Returns the reason and the partition's duration if this node must drop. */
  received(message: Gossip | Probe | Probed): { reason: DropReason; apartMs: number } | undefined {
    const { partition, settings } = this.#core
    const { side } = message
    const contact = partition.contacted(message)
    const needsVerdict = concernsLongPartition(contact, side, settings.outageMsMax)
    // A member of this side that describes no side can still forward the other side's members.
    if (needsVerdict || !(side || contact.isApart)) this.#noteArrivals(message)
    if (!needsVerdict) return undefined

    const facts = this.#factsOf(message, contact)
    const verdict = verdictOnMeeting(facts)
    if (verdict.meeting === undefined) return undefined
    const meeting = this.#noteMeeting(facts, verdict.meeting)
    if (!verdict.drops) return undefined
    meeting.estimate = undefined
    this.join()
    return { reason: verdict.reason, apartMs: verdict.meeting.apartMs }
  }

  #factsOf({ from, side }: Gossip | Probe | Probed, contact: Contact): MeetingFacts {
    const { partition, memberList, settings } = this.#core
    const meeting = this.#meeting
    const members = this.#members()
    const goneMs = this.#goneMs(from.name)
    const estimate = () => (meeting ? meeting.estimate : this.#estimate(Math.max(contact.missedMs, contact.reportedMs)))
    return {
      limitMs: settings.outageMsMax,
      meetingMs: this.#windowMs,
      transitMs: settings.probeTimeoutMs,
      contact,
      sender: { isOnRing: isOnRing(from.status), goneMs, wasKnownToThisSide: this.#hasRunFor(goneMs, members) },
      side,
      firstMember: {
        isKnown: side !== undefined && memberList.get(side.name)?.instance === side.instance,
        goneMs: side ? this.#goneMs(side.name) : 0,
        hasJustArrived: side !== undefined && this.#arrivals.has(side.name),
      },
      estimate: side ? undefined : estimate(),
      own: meeting?.largest ?? this.#ownSide(),
      memberCount: members.length,
      oldestDeathMs: partition.oldestDeathMs,
      hasDropped: partition.hasDropped,
      hasJustDropped: partition.hasJustDropped,
    }
  }

  /** Starts a meeting, or adds to the current one. */
  #noteMeeting({ side, contact, own }: MeetingFacts, { apartMs, ageMs, larger }: MeetingUpdate): Meeting {
    const at = this.#core.now - ageMs
    const meeting = this.#meeting ?? { at, apartMs, largest: own, estimate: this.#estimate(apartMs) }
    this.#lastMeeting = meeting
    if (side || contact.isApart) meeting.at = Math.max(meeting.at, at)
    meeting.apartMs = Math.max(meeting.apartMs, apartMs)
    if (larger) meeting.largest = larger
    return meeting
  }

  /** Returns for how long a member has been gone, or had been gone if it has just arrived. */
  #goneMs(name: string): number {
    return this.#arrivals.get(name)?.goneMs ?? this.#core.partition.goneMs(name)
  }

  /** Returns whether this node, or one of the members that is live, has run for longer than `ms`. */
  #hasRunFor(ms: number, members: readonly Member[]): boolean {
    const { heartbeats, memberList, settings, uptimeMs } = this.#core
    const isOlder = ({ name }: Member) =>
      memberList.live.has(name) && heartbeats.countOf(name) * settings.gossipIntervalMs > ms
    return uptimeMs > ms || members.some(isOlder)
  }

  /** Records the members that appear on the ring without having joined this side. */
  #noteArrivals(message: Gossip | Probe | Probed): void {
    const { memberList, partition, now } = this.#core
    for (const { member } of [{ member: message.from }, ...(message.type === 'gossip' ? message.rumours : [])]) {
      const goneMs = memberList.get(member.name) ? partition.goneMs(member.name) : partition.oldestDeathMs
      if (isOnRing(member.status) && goneMs >= partition.longMs) this.#arrivals.set(member.name, { at: now, goneMs })
    }
  }

  /** How long a meeting of two sides is gossiped. That ends before another partition can count as long. */
  get #windowMs(): number {
    return Math.min(healingWindowMs, this.#core.partition.longMs)
  }

  get #meeting(): Meeting | undefined {
    const meeting = this.#lastMeeting
    return meeting && this.#core.now - meeting.at < this.#windowMs ? meeting : undefined
  }

  /** Returns this node's side. Without a long partition its size is 0, so that it wins against no other side. */
  #ownSide(): Side {
    const { memberList, partition } = this.#core
    const none = { size: 0, name: memberList.self.name, instance: memberList.self.instance }
    if (partition.oldestDeathMs < partition.longMs || partition.hasSlept) return none
    return sideOf(this.#members()) ?? none
  }

  #members(): Member[] {
    const { memberList, partition } = this.#core
    // Members that have only just died still count, so that a brief second partition does not split this side.
    const lost = new Set(partition.lostAbout(0, this.#windowMs))
    const counts = (each: Member) => isOnRing(each.status) || this.#countedAt.has(each.name) || lost.has(each)
    return [...memberList.view.values()].filter(counts).filter(({ name }) => !this.#arrivals.has(name))
  }

  #estimate(apartMs: number): Side | undefined {
    const { partition } = this.#core
    return partition.hasSlept ? undefined : sideOf(partition.lostAbout(apartMs))
  }
}

function sideOf(members: readonly Member[]): Side | undefined {
  if (members.length === 0) return undefined
  const { name, instance } = members.reduce((least, member) => (member.name < least.name ? member : least))
  return { size: members.length, name, instance }
}

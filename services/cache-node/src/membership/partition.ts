/**
 * Observes this node's outages, and collects the facts from which verdict.ts decides whether it drops its entries.
 *
 *       a pause          The outage is the length of the pause.
 *       a partition      The outage is the age of the deaths that turn out to be false. sides.ts tracks the sides.
 *
 * The monotonic clock of a suspended machine may not show the pause. In that case, peers report how long they had this
 * node marked dead, and their heartbeats show how long they have run. A node that has seen less than half of that time
 * was paused. A gap between the machine's clocks does not prove a suspend, because a clock may have been adjusted.
 */
import { isGone, type Member } from '@ringhold/sdk/internal/membership'
import { isOnRing } from '@ringhold/sdk/internal/protocol'
import type { MemberList } from './member-list.ts'
import type { Gossip, Probe, Probed } from './messages/message.ts'
import type { MembershipSettings } from './settings.ts'
import { type Contact, type PauseFacts, verdictOnReport } from './verdict.ts'

/** How long after a pause or partition this node keeps using incoming gossip to work out how long it was cut off. */
export const healingWindowMs = 60_000
/** Members that were marked dead within this time of each other count as the same side of a partition. */
const sameSideWindowMs = 30_000

/** A duration, and the time at which it ended. */
interface Span {
  readonly ms: number
  readonly at: number
}

/** The fields of `MembershipCore` that the tracker reads. */
export interface PartitionContext {
  readonly now: number
  readonly awake: number
  readonly settings: MembershipSettings
  readonly memberList: MemberList
  readonly lifecycle: { readonly goneUpTo: number }
}

export class PartitionTracker {
  readonly #core: PartitionContext
  /** When this node marked each dead member as dead, regardless of the times that other nodes report. */
  readonly #markedDeadAt = new Map<string, number>()
  /** The longest partition that has recently ended, by this node's own record of deaths. */
  #missed: Span | undefined
  /** A recent heartbeat that each member has sent itself. It outlasts the member's death and its refutations. */
  readonly #lastHeartbeats = new Map<string, { readonly instance: string; readonly count: number; at: number }>()
  #pause: Span | undefined
  /** When a message last showed that the fleet has run on for a long time without this node, on the `awake` clock. */
  #skippedAwake = Number.NEGATIVE_INFINITY
  /** When the last long pause ended, on the `awake` clock. It explains outages reported soon afterwards. */
  #wokeAwake = Number.NEGATIVE_INFINITY
  /**
   * Set when this node's machine may have been suspended. `ms` is the possible length of the suspend. `reportedMs` is
   * how long peers say this node was down, in an incarnation above `afterIncarnation`.
   */
  #possibleSuspend: (Span & { reportedMs: number | undefined; afterIncarnation: number }) | undefined
  #declaredDeadAt: number | undefined
  /** The last incarnation whose long pause has been handled. Other resumed nodes can report its death much later. */
  #pausedIncarnation = Number.NEGATIVE_INFINITY

  constructor(core: PartitionContext) {
    this.#core = core
  }

  /** The age from which a death indicates a long partition, which the other side may already count as too long. */
  get longMs(): number {
    return this.#core.settings.outageMsMax / 2
  }

  /** Whether this node has just resumed from a long pause, so its member list is too old to describe a side. */
  get hasSlept(): boolean {
    // The network may return late. A partition that began after the pause needs no verdict before `outageMsMax`.
    return this.#hasJustSkipped || this.#hasWoken
  }

  /** The age of the oldest death in the member list, or 0. */
  get oldestDeathMs(): number {
    let ms = 0
    for (const { name } of this.#core.memberList.dead()) ms = Math.max(ms, this.goneMs(name))
    return ms
  }

  /** Returns how long a member has been gone from this node's side, or 0 if it is live or unknown. */
  goneMs(name: string): number {
    const ms = this.#core.memberList.goneMs(name, this.#core.now)
    return ms !== undefined && this.#markedDeadAt.has(name) ? this.markedDeadMs(name) : (ms ?? 0)
  }

  /** Returns the dead members that were lost about `ms` ago. */
  lostAbout(ms: number, withinMs = sameSideWindowMs): Member[] {
    return [...this.#core.memberList.dead()].filter(({ name }) => Math.abs(this.goneMs(name) - ms) <= withinMs)
  }

  /**
   * Removes the old deaths from the gossip of a process that has been replaced under its own name. The replacement has
   * erased the record of that partition, so the members would take those deaths for a pause of their own.
   */
  withoutObsoleteDeaths(message: Gossip): Gossip {
    const { name, instance, incarnation } = message.from
    const known = this.#core.memberList.get(name)
    if (!known || known.instance === instance || known.incarnation < incarnation) return message
    return { ...message, rumours: message.rumours.filter(({ ageMs = 0 }) => ageMs < this.longMs) }
  }

  /** Records what a message shows of an outage, and returns it. It must be called before the message is merged. */
  contacted(message: Gossip | Probe | Probed): Contact {
    const { settings, awake } = this.#core
    const contact = this.#contactOf(message)
    if (message.type === 'gossip' && this.#reportsNewDeath(message)) this.#endGrace()
    this.#noteMissed(contact.missedMs)
    const skippedMs = this.#skippedMs(message)
    if (skippedMs >= this.longMs || this.#isUnexplained(message.from, contact)) this.#skippedAwake = awake
    // No peer may report the whole outage, because gossip from another resumed node can overwrite this node's death.
    if (skippedMs >= settings.outageMsMax) this.#revealPause(skippedMs)
    // The merge may overwrite the deaths that explain this outage, if those members have left or restarted since.
    const apartMs = Math.max(contact.reportedMs, message.side?.met?.apartMs ?? 0)
    if (apartMs >= this.longMs) this.#noteMissed(Math.min(apartMs, this.oldestDeathMs))
    const forwardedMs = message.side?.met ? Math.min(apartMs, this.oldestDeathMs) : 0
    this.#discountSpannedPause(contact.isApart ? contact.missedMs : forwardedMs)
    return contact
  }

  /** Compares a message with the member list. */
  #contactOf(message: Gossip | Probe | Probed): Contact {
    const { memberList, settings } = this.#core
    const { from } = message
    const contact = { isApart: !memberList.live.has(from.name), missedMs: 0, reportedMs: 0, selfReportedMs: 0 }
    const runs = ({ name, status }: Member): void => {
      if (status === 'dead') contact.missedMs = Math.max(contact.missedMs, this.goneMs(name))
      else if (isOnRing(status)) contact.isApart = false
    }
    const gossip = message.type === 'gossip' ? message : undefined
    for (const { member, ageMs = 0 } of [{ member: from, ageMs: 0 }, ...(gossip?.rumours ?? [])]) {
      const known = memberList.get(member.name)
      if (known?.instance !== member.instance) continue
      if (!isGone(member.status)) runs(known)
      else if (member.status === 'dead' && !isGone(known.status)) {
        contact.reportedMs = Math.max(contact.reportedMs, ageMs)
        if (known === memberList.self) contact.selfReportedMs = Math.max(contact.selfReportedMs, ageMs)
      }
    }
    for (const [name, incarnation, count] of gossip?.heartbeats ?? []) {
      const known = memberList.get(name)
      // If a member's heartbeat count shows that it has run since before it was declared dead, its higher incarnation
      // is a refutation and not a restart. The factor allows for gossip rounds that run 25 % late.
      const hasOutlived = known?.status === 'dead' && 1.25 * count * settings.gossipIntervalMs > this.goneMs(name)
      if (known?.incarnation === incarnation || (hasOutlived && incarnation > known.incarnation)) runs(known)
    }
    return contact
  }

  /** Returns whether a message reports a death of this process that it has not handled yet. */
  #reportsNewDeath({ rumours }: Gossip): boolean {
    const { memberList, lifecycle } = this.#core
    const { name, instance } = memberList.self
    // The lifecycle forgets a death while this node has no live peer.
    const handledUpTo = Math.max(lifecycle.goneUpTo, this.#pausedIncarnation)
    return rumours.some(({ member }) => {
      const isOwnDeath = member.status === 'dead' && member.name === name && member.instance === instance
      return isOwnDeath && member.incarnation > handledUpTo
    })
  }

  /** Forgets a pause if a partition began before it and the other side has not run on, so that the sizes decide. */
  #discountSpannedPause(apartMs: number): void {
    const { settings, awake } = this.#core
    const spansPause = apartMs > settings.outageMsMax
    const hasOtherSideRunOn = this.#skippedAwake >= this.#wokeAwake - healingWindowMs
    const hasJustWoken = awake - this.#wokeAwake <= healingWindowMs
    if (spansPause && !hasOtherSideRunOn && !hasJustWoken) this.#wokeAwake = Number.NEGATIVE_INFINITY
  }

  /** Records that this node has just resumed from a pause of the given length. */
  woke(pausedMs: number): void {
    const { now, awake, settings } = this.#core
    const pending = this.#pendingPause
    this.#pause = { ms: pausedMs, at: now }
    if (pausedMs >= settings.outageMsMax) this.#wokeAwake = awake
    // A stall can get this node declared dead even if the whole fleet was paused. The long pause then stays pending,
    // but is no longer recent, so that it counts only if a peer confirms it.
    else if (pending) this.#pause = { ms: pending.ms, at: Math.min(pending.at, now - healingWindowMs - 1) }
  }

  /** Records that the machine may have been suspended for `ms`, although the monotonic clock does not show it. */
  possibleSuspend(ms: number): void {
    this.#possibleSuspend = {
      ms,
      at: this.#core.now,
      reportedMs: undefined,
      afterIncarnation: Number.NEGATIVE_INFINITY,
    }
  }

  /**
   * Records how long a peer had this node marked dead, or 0 if it was only suspected. Returns true if this reveals a
   * long outage that no local clock showed.
   */
  reportedDown(ms: number, incarnation: number): boolean {
    if (this.#possibleSuspend !== undefined && incarnation > this.#possibleSuspend.afterIncarnation)
      this.#possibleSuspend.reportedMs = Math.max(this.#possibleSuspend.reportedMs ?? 0, ms)
    const { revealsPause, reason } = verdictOnReport({
      limitMs: this.#core.settings.outageMsMax,
      reportedMs: ms,
      isOfHandledPause: this.#hasWoken && incarnation <= this.#pausedIncarnation,
      hasJustDropped: this.hasJustDropped,
      hasPendingPause: this.#hasWoken && this.#pendingPause !== undefined,
      hasFallenBehind: this.#hasJustSkipped,
      missedMs: Math.max(this.oldestDeathMs, this.#recentMs(this.#missed)),
    })
    if (revealsPause || reason === 'just-dropped') this.#pausedIncarnation = incarnation
    if (revealsPause) this.#revealPause(ms)
    return revealsPause
  }

  /**
   * Decides from the peers' reports whether a jump of the wall clock was a real suspend of this machine. Returns the
   * length of the suspend, or 0 if the peers never saw this node as down.
   */
  resolveSuspend(): number {
    const possibleSuspend = this.#possibleSuspend
    this.#possibleSuspend = undefined
    if (possibleSuspend?.reportedMs === undefined) return 0
    const ms = Math.min(possibleSuspend.ms, possibleSuspend.reportedMs + sameSideWindowMs)
    if (!this.hasJustDropped) this.woke(ms)
    // The clock now advances by `ms`. That must not make the time since the suspend look like a long partition.
    for (const heartbeat of this.#lastHeartbeats.values()) heartbeat.at += ms
    for (const [name, at] of this.#markedDeadAt) {
      if (at < possibleSuspend.at) continue
      this.#markedDeadAt.set(name, at + ms)
      this.#core.memberList.postponeGone(name, ms)
    }
    return ms
  }

  /** Gives up on a possible suspend, because no peer is left to confirm it. Later reports can still reveal it. */
  dismissSuspend(): void {
    this.#possibleSuspend = undefined
  }

  /** Returns how long this node has had the member marked dead, or 0 if it is not dead. */
  markedDeadMs(name: string): number {
    const at = this.#markedDeadAt.get(name)
    return at === undefined ? 0 : Math.max(0, Math.floor(this.#core.now - at))
  }

  /** Records the time at which this node marks a member dead. */
  died(name: string): void {
    this.#markedDeadAt.set(name, this.#core.now)
  }

  /** Records that a member that this node had marked dead is alive again. */
  returned(name: string): void {
    this.#noteMissed(this.markedDeadMs(name))
    this.#markedDeadAt.delete(name)
  }

  /** Records that other nodes declared this node dead. */
  declaredDead(): void {
    this.#declaredDeadAt = this.#core.now
  }

  get pauseFacts(): PauseFacts {
    const { now, settings } = this.#core
    const declaredDeadAgoMs = this.#declaredDeadAt === undefined ? undefined : now - this.#declaredDeadAt
    return { limitMs: settings.outageMsMax, pausedMs: this.#recentMs(this.#pause), declaredDeadAgoMs }
  }

  /** An estimate of how long this node was cut off, or 0 if it was not declared dead recently. */
  get outageMs(): number {
    const { limitMs, pausedMs, declaredDeadAgoMs = Number.POSITIVE_INFINITY } = this.pauseFacts
    // A message that has waited in a socket can report the death long before a peer reveals the length of the pause.
    if (declaredDeadAgoMs > (pausedMs >= limitMs ? pausedMs : healingWindowMs)) return 0
    return Math.max(pausedMs, this.#recentMs(this.#missed))
  }

  /** Clears the recorded outage. Called after the node has dropped its outdated entries. */
  forget(): void {
    this.#declaredDeadAt = undefined
    this.#pause = undefined
    this.#lastHeartbeats.clear()
  }

  tick(): void {
    const { memberList } = this.#core
    for (const name of this.#markedDeadAt.keys())
      if (memberList.get(name)?.status !== 'dead') this.#markedDeadAt.delete(name)
    if (this.#lastHeartbeats.size <= memberList.names.length) return
    for (const name of this.#lastHeartbeats.keys()) if (!memberList.get(name)) this.#lastHeartbeats.delete(name)
  }

  /**
   * Records a long pause that a peer has revealed. The node may have refuted its death already, or even dropped its
   * entries before its network returned. It must still drop them now, because a later report would find it serving.
   */
  #revealPause(ms: number): void {
    if (this.hasJustDropped) return void this.#lastHeartbeats.clear()
    if (this.#declaredDeadAt !== undefined || this.#hasWoken) this.declaredDead()
    this.woke(ms)
  }

  /** Whether the entries have been dropped for a pause that has ended within `outageMsMax`. */
  get hasDropped(): boolean {
    return this.#hasWoken && !this.#pendingPause
  }

  get #hasWoken(): boolean {
    return this.#core.awake - this.#wokeAwake < this.#core.settings.outageMsMax
  }

  /** The long pause that has ended within `outageMsMax`, unless this node has dropped its entries since. */
  get #pendingPause(): Span | undefined {
    const { outageMsMax } = this.#core.settings
    return this.#recentMs(this.#pause, outageMsMax) >= outageMsMax ? this.#pause : undefined
  }

  get #hasJustSkipped(): boolean {
    return this.#core.awake - this.#skippedAwake <= healingWindowMs
  }

  /** Whether the entries have just been dropped for a pause, so that further reports of it must be ignored. */
  get hasJustDropped(): boolean {
    return this.#core.awake - this.#wokeAwake <= healingWindowMs && !this.#pendingPause
  }

  /**
   * Ends the time in which `hasJustDropped` holds, because peers report a death that the handled pause does not explain.
   * That time is counted while the node runs, so it would otherwise outlast a second pause, and hide it.
   */
  #endGrace(): void {
    if (!this.hasJustDropped) return
    this.#wokeAwake = this.#core.awake - healingWindowMs - 1
    // Peers still gossip the earlier death. Its age must not confirm a step of the wall clock as a second pause.
    this.#possibleSuspend &&= {
      ...this.#possibleSuspend,
      reportedMs: undefined,
      afterIncarnation: this.#pausedIncarnation,
    }
  }

  /** Returns how much longer a sender has run than this node, or 0 if this node has run at least half as long. */
  #skippedMs({ from: { name, instance }, heartbeat: count }: Gossip | Probe | Probed): number {
    const { settings, now } = this.#core
    const last = this.#lastHeartbeats.get(name)
    // The messages that have waited through a pause arrive together, and their small steps must add up.
    if (!last || now - last.at > settings.fenceAfterMs) this.#lastHeartbeats.set(name, { instance, count, at: now })
    if (last?.instance !== instance) return 0
    // Each gossip round waits for the next tick.
    const ranMs = (count - last.count) * (settings.gossipIntervalMs + settings.tickIntervalMs / 2)
    const pause = this.#pendingPause
    const seenMs = now - (pause && pause.at > last.at ? Math.min(pause.at, last.at + pause.ms) : last.at)
    return seenMs < ranMs / 2 ? ranMs - seenMs : 0
  }

  /** Returns whether a peer reports a long outage of this node, which has not missed that peer's side for as long. */
  #isUnexplained(from: Member, { selfReportedMs: reportedMs, missedMs }: Contact): boolean {
    if (reportedMs < this.longMs || this.#recentMs(this.#missed) >= reportedMs / 2) return false
    const known = this.#core.memberList.get(from.name)
    if (known?.status === 'dead') return this.goneMs(from.name) < reportedMs / 2
    // A member of this side may be forwarding the other side's report.
    if (known?.instance === from.instance) return false
    return missedMs > 0 || this.lostAbout(reportedMs, 2 * sameSideWindowMs).length === 0
  }

  #noteMissed(ms: number): void {
    if (ms > this.#recentMs(this.#missed)) this.#missed = { ms, at: this.#core.now }
  }

  #recentMs(span: Span | undefined, withinMs = healingWindowMs): number {
    return span !== undefined && this.#core.now - span.at <= withinMs ? span.ms : 0
  }
}

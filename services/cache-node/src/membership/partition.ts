/**
 * Estimates how long this node was cut off from the fleet, once it learns that it was declared dead. The node may have
 * missed deletes during that outage. An outage longer than `outageMsMax` makes its entries outdated, unless the node was
 * on the larger side of a network partition.
 *
 *       a pause          The outage is the length of the pause, regardless of the other nodes.
 *       a partition      The outage began when this node marked members dead that now turn out to be alive.
 *                        The smaller side is outdated. In a tie, the side with the smallest name keeps its entries.
 *
 * The monotonic clock of a suspended machine may not show the pause. In that case, peers report how long they had this
 * node marked dead. A gap between the machine's clocks does not prove a suspend, because a clock may have been
 * adjusted.
 *
 * The node tells the two sides of a partition apart by the time at which it marked each member dead. All members of the
 * other side are marked dead within `sameSideWindowMs`. While the partition heals, the other side's gossip can mark
 * more members dead. Those members were on this node's side.
 *
 * Each node decides by itself. A crash at the time of the partition can therefore make both sides consider themselves
 * the smaller side.
 */
import type { MemberList } from './member-list.ts'
import type { MembershipSettings } from './settings.ts'

/** How long after a pause or partition this node keeps using incoming gossip to work out how long it was cut off. */
const healingWindowMs = 60_000
/** Members that were marked dead within this time of each other count as the same side of a partition. */
const sameSideWindowMs = 30_000

/** How long this node was paused or partitioned, and whether its entries are outdated as a result. */
export interface Outage {
  readonly ms: number
  readonly isOutdated: boolean
}

/** The fields of `MembershipCore` that the tracker reads. */
interface PartitionContext {
  readonly now: number
  readonly awake: number
  readonly sender: string
  readonly settings: MembershipSettings
  readonly memberList: MemberList
}

export class PartitionTracker {
  readonly #core: PartitionContext
  /** When this node marked each dead member as dead, regardless of the times that other nodes report. */
  readonly #markedDeadAt = new Map<string, number>()
  /** For each member that recently came back from the dead state, when it was marked dead and when it came back. */
  readonly #returned = new Map<string, { readonly goneAt: number; readonly at: number }>()
  #pause: { readonly ms: number; readonly wokeAt: number } | undefined
  /**
   * When this node last resumed from a pause, on the clock that excludes pauses. If peers report an outage of this node
   * soon afterwards, the report is attributed to that pause.
   */
  #wokeAwake = Number.NEGATIVE_INFINITY
  /**
   * Set when this node's machine may have been suspended. `ms` is the possible length of the suspend. `reportedMs` is
   * how long peers say this node was down.
   */
  #possibleSuspend: { readonly ms: number; reportedMs: number | undefined } | undefined
  #declaredDeadAt: number | undefined

  constructor(core: PartitionContext) {
    this.#core = core
  }

  /** Records that this node has just resumed from a pause of the given length. */
  woke(pausedMs: number): void {
    this.#pause = { ms: pausedMs, wokeAt: this.#core.now }
    this.#wokeAwake = this.#core.awake
  }

  /** Records that the machine may have been suspended for `ms`, although the monotonic clock does not show it. */
  possibleSuspend(ms: number): void {
    this.#possibleSuspend = { ms, reportedMs: undefined }
  }

  /**
   * Records how long a peer had this node marked dead, or 0 if it was only suspected. Returns true if this reveals a
   * long outage that no local clock showed.
   */
  reportedDown(ms: number): boolean {
    if (this.#possibleSuspend !== undefined)
      this.#possibleSuspend.reportedMs = Math.max(this.#possibleSuspend.reportedMs ?? 0, ms)
    else if (ms >= this.#core.settings.outageMsMax && !this.#noticedOutage(ms)) {
      this.woke(ms)
      return true
    }
    return false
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
    this.woke(ms)
    return ms
  }

  /** Returns how long this node has had the member marked dead, or 0 if it is not dead. */
  markedDeadMs(name: string): number {
    const at = this.#markedDeadAt.get(name)
    return at === undefined ? 0 : Math.floor(this.#core.now - at)
  }

  /** Records the time at which this node marks a member dead. */
  died(name: string): void {
    this.#markedDeadAt.set(name, this.#core.now)
  }

  /** Records that a member that this node had marked dead is alive again. */
  returned(name: string): void {
    const goneAt = this.#markedDeadAt.get(name)
    this.#markedDeadAt.delete(name)
    if (goneAt !== undefined) this.#returned.set(name, { goneAt, at: this.#core.now })
  }

  /** Records that other nodes declared this node dead. */
  declaredDead(): void {
    this.#declaredDeadAt = this.#core.now
  }

  /**
   * An estimate of how long this node was cut off from the fleet, or undefined if it was not declared dead recently.
   */
  get outage(): Outage | undefined {
    const { now, settings } = this.#core
    if (this.#declaredDeadAt === undefined || now - this.#declaredDeadAt > healingWindowMs) return undefined
    const pausedMs = this.#pause !== undefined && now - this.#pause.wokeAt <= healingWindowMs ? this.#pause.ms : 0
    const goneAt = this.#othersGoneAt()
    const partitionedMs = goneAt === undefined ? 0 : now - goneAt
    const isOutdated =
      pausedMs >= settings.outageMsMax ||
      (goneAt !== undefined && partitionedMs >= settings.outageMsMax && this.#isSmallerThan(this.#otherSide(goneAt)))
    return { ms: Math.max(pausedMs, partitionedMs), isOutdated }
  }

  /** Clears the recorded outage. Called after the node has dropped its outdated entries. */
  forget(): void {
    this.#declaredDeadAt = undefined
    this.#pause = undefined
    this.#returned.clear()
  }

  tick(): void {
    const { now, memberList } = this.#core
    for (const [name, { at }] of this.#returned) if (now - at > healingWindowMs) this.#returned.delete(name)
    for (const name of this.#markedDeadAt.keys())
      if (memberList.get(name)?.status !== 'dead') this.#markedDeadAt.delete(name)
  }

  /**
   * Returns true if this node itself noticed the outage that its peers report. That is the case if the node recently
   * resumed from a pause, or if it had some peers marked dead during the outage.
   */
  #noticedOutage(reportedMs: number): boolean {
    const { now, awake } = this.#core
    const goneAt = [...this.#markedDeadAt.values(), ...[...this.#returned.values()].map((returned) => returned.goneAt)]
    return awake - this.#wokeAwake <= healingWindowMs || goneAt.some((at) => at <= now - reportedMs / 2)
  }

  /**
   * Returns when this node lost contact with the other side of a partition: the earliest time at which it marked a
   * member dead that has turned out to be alive. That includes the sender of the current message.
   */
  #othersGoneAt(): number | undefined {
    let earliest = this.#markedDeadAt.get(this.#core.sender)
    for (const { goneAt } of this.#returned.values()) earliest = Math.min(earliest ?? goneAt, goneAt)
    return earliest
  }

  #otherSide(goneAt: number): string[] {
    const names: string[] = []
    const add = (name: string, at: number) => {
      if (Math.abs(at - goneAt) <= sameSideWindowMs) names.push(name)
    }
    for (const [name, at] of this.#markedDeadAt) add(name, at)
    for (const [name, returned] of this.#returned) add(name, returned.goneAt)
    return names
  }

  #isSmallerThan(others: readonly string[]): boolean {
    const { now, memberList } = this.#core
    const otherSide = new Set(others)
    const ours = [...memberList.live].filter((name) => !otherSide.has(name))
    for (const [name, at] of this.#markedDeadAt)
      if (now - at <= healingWindowMs && !otherSide.has(name)) ours.push(name)
    if (ours.length !== others.length) return ours.length < others.length
    return smallest(others) < smallest(ours)
  }
}

function smallest(names: readonly string[]): string {
  return names.reduce((least, name) => (name < least ? name : least))
}

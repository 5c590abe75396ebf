/**
 * Estimates how long this node was cut off from the fleet, once it learns that it was declared dead. It may have missed
 * deletes during that time. After `apartMsMax` its entries are outdated, unless it was on the larger side of a network
 * partition.
 *
 *       a pause          The outage is the length of the pause, regardless of the other nodes.
 *       a partition      The outage began when this node marked members dead that now turn out to be alive.
 *                        The smaller side is outdated. In a tie, the side with the smallest name keeps its entries.
 *
 * The clock of a suspended machine may not show the pause. In that case, peers report how long they had this node
 * marked dead. A gap between the machine's clocks only indicates a possible suspend, because one of the clocks may have
 * been adjusted.
 *
 * The node tells the sides apart by when it marked each member dead: a partition takes down the whole other side within
 * `sameSideWindowMs`. Members that it marks dead only while the partition heals, because the other side had, were on
 * its own side. Each node decides by itself, so a crash at the time of the partition can make both sides consider
 * themselves the smaller one.
 */
import type { MembershipCore } from './core.ts'

/** How long after the end of an outage incoming gossip is still attributed to that outage. */
const healingWindowMs = 60_000
/** Members that were marked dead within this time of each other count as the same side of a partition. */
const sameSideWindowMs = 30_000

/** How long this node was paused or partitioned, and whether its entries are outdated as a result. */
export interface Outage {
  readonly ms: number
  readonly isOutdated: boolean
}

export class PartitionTracker {
  readonly #core: MembershipCore
  /** When this node marked each dead member as dead, regardless of the times that other nodes report. */
  readonly #markedDeadAt = new Map<string, number>()
  /** For each member that recently came back from the dead state, when it was marked dead and when it came back. */
  readonly #returned = new Map<string, { readonly goneAt: number; readonly at: number }>()
  #pause: { readonly ms: number; readonly wokeAt: number } | undefined
  /**
   * When this node last resumed from a pause, in awake time. Outages that peers report soon afterwards refer to that
   * same pause.
   */
  #wokeAwake = Number.NEGATIVE_INFINITY
  /**
   * An unconfirmed suspend: how long the machine may have been suspended, and how long peers report that it was down.
   */
  #possibleSuspend: { readonly ms: number; reportedMs: number | undefined } | undefined
  #declaredDeadAt: number | undefined

  constructor(core: MembershipCore) {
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
    else if (ms >= this.#core.settings.apartMsMax && !this.#noticedOutage(ms)) {
      this.woke(ms)
      return true
    }
    return false
  }

  /**
   * Resolves a possible suspend after a peer has replied. Returns how long the machine was suspended, or 0 if peers saw
   * no outage.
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

  /** The current estimate of this node's outage, or undefined if it was not declared dead recently. */
  get outage(): Outage | undefined {
    const { now, settings } = this.#core
    if (this.#declaredDeadAt === undefined || now - this.#declaredDeadAt > healingWindowMs) return undefined
    const pausedMs = this.#pause !== undefined && now - this.#pause.wokeAt <= healingWindowMs ? this.#pause.ms : 0
    const goneAt = this.#othersGoneAt()
    const partitionedMs = goneAt === undefined ? 0 : now - goneAt
    const isOutdated =
      pausedMs >= settings.apartMsMax ||
      (goneAt !== undefined && partitionedMs >= settings.apartMsMax && this.#isSmallerThan(this.#otherSide(goneAt)))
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
   * Returns true if this node noticed the outage that peers report: it resumed from a pause recently, or it had some
   * peers marked dead during that time.
   */
  #noticedOutage(reportedMs: number): boolean {
    const { now, awake } = this.#core
    const goneAt = [...this.#markedDeadAt.values(), ...[...this.#returned.values()].map((returned) => returned.goneAt)]
    return awake - this.#wokeAwake <= healingWindowMs || goneAt.some((at) => at <= now - reportedMs / 2)
  }

  /**
   * Returns the earliest time at which this node marked a member dead that has since come back or sent the current
   * message.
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

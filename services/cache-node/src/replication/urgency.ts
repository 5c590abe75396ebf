/**
 * Decides when background work (background-work.ts) stops resting, because it would otherwise miss a deadline.
 *
 *      a node leaves   It may exit after the leave timeout, so its successors need its entries by then. They
 *                      hurry only while they are behind schedule, which spreads the work over the available time.
 *      a long copy     Health checks do not wait long for a joining node, and a crash leaves too few copies meanwhile.
 */
import type { ReplicationContext } from './context.ts'

/**
 * The share of the leave timeout within which the copying must finish. The leaving node needs the rest to check that its
 * entries have arrived.
 */
const pacedShareOfLeave = 0.6
/** How long the speed of copying is observed before its end is predicted. */
const sampleMs = 500

/** The progress of a node's pulls. */
export interface CopyProgress {
  /** Whether whole ring tokens are being copied to this node. */
  readonly isCopying: boolean
  readonly entriesLeft: number
  readonly pulledEntries: number
}

export class Urgency {
  readonly #context: ReplicationContext
  readonly #progress: CopyProgress
  #isAnyLeaving = false
  #leaveSince = 0
  #copy: { readonly since: number; readonly pulledEntries: number } | undefined

  constructor(context: ReplicationContext, progress: CopyProgress) {
    this.#progress = progress
    this.#context = context
  }

  viewChanged(): void {
    const { view, now } = this.#context
    if (!this.#isAnyLeaving) this.#leaveSince = now
    this.#isAnyLeaving = [...view.values()].some(({ status }) => status === 'leaving')
  }

  /** Returns whether background work is urgent now. Call it on every tick. */
  update(isClaiming = false): boolean {
    const progress = this.#progress
    const { now, settings } = this.#context
    if (!progress.isCopying) this.#copy = undefined
    // Claims come first, so the speed of copying says nothing until they are done.
    else if (!isClaiming) this.#copy ??= { since: now, pulledEntries: progress.pulledEntries }
    if (this.#copy !== undefined && now - this.#copy.since >= settings.pacedCopyMsMax) return true
    if (!this.#isAnyLeaving) return false
    return now + this.#msLeft(progress) >= this.#leaveSince + pacedShareOfLeave * settings.leaveTimeoutMs
  }

  /** Predicts how much longer the copying takes at its speed so far. Returns 0 if it is too early to tell. */
  #msLeft({ entriesLeft, pulledEntries }: CopyProgress): number {
    if (this.#copy === undefined) return 0
    const elapsedMs = this.#context.now - this.#copy.since
    return elapsedMs < sampleMs ? 0 : (elapsedMs * entriesLeft) / Math.max(1, pulledEntries - this.#copy.pulledEntries)
  }
}

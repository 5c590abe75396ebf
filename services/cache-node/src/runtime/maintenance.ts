/**
 * Runs the store's background work in short slices: freeing expired entries, cleaning up after dropped data and
 * ownership changes, and compacting memory.
 *
 * After each slice it waits three times as long as the slice took, so maintenance uses at most a quarter of the event
 * loop's time. The wait is based on measured time, because a slice that touches memory for the first time can take ten
 * times longer than usual.
 */

import type { ByteStore } from '../store/byte-store.ts'
import type { NodeClock } from './node-clock.ts'
import type { SharedTimer } from './shared-timer.ts'

/** How often to check whether the store needs maintenance. */
const pollIntervalMs = 100
/** How often a slice runs even though the store reports no work. It drops expired version floors and cache names. */
const sliceEveryMs = 1_000
/** The maximum number of expired entries that one maintenance slice frees. */
const sweepBudget = 2_000
const idleFactor = 3
/**
 * For this long after a ring change, and while a member is leaving, maintenance waits longer between slices. The claims
 * and the copying need the time.
 */
const ringChangeMs = 1_500
const ringChangeIdleFactor = 30

export type MaintainedStore = Pick<ByteStore, 'sweep' | 'cleanUp' | 'compact' | 'isFragmented' | 'needsMaintenance'>

export class Maintenance {
  isAnyLeaving = false
  readonly #store: MaintainedStore
  readonly #timer: Pick<SharedTimer, 'every'>
  readonly #clock: Pick<NodeClock, 'now'>
  #stopPolling = () => {}
  #nextSlice: NodeJS.Timeout | undefined
  #idleUntil = 0
  #slowUntil = 0

  constructor(store: MaintainedStore, timer: Pick<SharedTimer, 'every'>, clock: Pick<NodeClock, 'now'>) {
    this.#store = store
    this.#timer = timer
    this.#clock = clock
  }

  start(): void {
    this.#stopPolling = this.#timer.every(pollIntervalMs, () => {
      const now = this.#clock.now()
      if (now < this.#idleUntil) return
      if (now >= this.#idleUntil + sliceEveryMs || this.#store.needsMaintenance(now)) this.#work()
    })
  }

  stop(): void {
    this.#stopPolling()
    clearTimeout(this.#nextSlice)
  }

  ringChanged(): void {
    this.#slowUntil = this.#clock.now() + ringChangeMs
  }

  #work(): void {
    clearTimeout(this.#nextSlice)
    const begunAt = this.#clock.now()
    const hasMore = this.#slice(begunAt)
    const endedAt = this.#clock.now()
    const idleMs =
      (this.isAnyLeaving || endedAt < this.#slowUntil ? ringChangeIdleFactor : idleFactor) * (endedAt - begunAt)
    this.#idleUntil = endedAt + idleMs
    if (hasMore) this.#nextSlice = setTimeout(() => this.#work(), idleMs)
  }

  /** Runs one slice of maintenance, and returns whether more work may be pending. */
  #slice(now: number): boolean {
    if (this.#store.sweep(now, sweepBudget) === sweepBudget || this.#store.cleanUp()) return true
    if (this.#store.isFragmented) this.#store.compact()
    return false
  }
}

/**
 * StaleSweep finds stale values, which only `getOrSet` still serves, so that they are evicted before fresh ones. It
 * scans the index in short steps. It repeats the scan until a round finds nothing, because entries move when an index
 * table is resized. Values become stale continuously, so it then pauses before it starts again.
 */
import { type HashIndex, tableCount } from './hash-index.ts'

/** The number of hash index buckets that one call of `next` scans. They hold at most 512 entries. */
const bucketsPerStep = 64
/**
 * The pause between two index scans for stale values is this multiple of the last scan's duration, clamped to the
 * bounds below.
 */
const sweepDelayFactor = 20
const sweepDelayMs = { min: 1_000, max: 60_000 }

export class StaleSweep {
  #table = tableCount
  #bucket = 0
  #hasFound = false
  #isRequested = false
  #startedAt = 0
  #nextSweepAt = Number.NEGATIVE_INFINITY

  /** Starts an index scan for stale values if one is due, and returns whether a scan is in progress. */
  hasWork(now: number): boolean {
    if (this.#isRequested && this.#isOver && now >= this.#nextSweepAt) this.#begin(now)
    return !this.#isOver
  }

  /** Starts another scan of the index for stale values. */
  #begin(now: number): void {
    this.#hasFound = true
    this.#isRequested = false
    this.#startedAt = now
    if (this.#isOver) this.#table = 0
  }

  /** Requests another index scan for stale values. The scan starts when the pause after the previous scan is over. */
  requestSweep(): void {
    this.#isRequested = true
  }

  /** Scans the next buckets, and returns the addresses of the entries to evict. The list may be empty. */
  next(index: HashIndex, now: number, shouldEvict: (address: number) => boolean): readonly number[] {
    const found: number[] = []
    const range = { from: this.#bucket, count: bucketsPerStep }
    const bucket = index.scan(this.#table, range, (_tag, address) => {
      if (shouldEvict(address)) found.push(address)
    })
    this.#bucket = bucket ?? 0
    if (bucket === undefined) this.#table++
    if (found.length > 0) this.#hasFound = true
    if (!this.#isOver) return found
    if (this.#hasFound) {
      this.#table = 0
      this.#hasFound = false
    } else {
      this.#nextSweepAt =
        now + Math.min(sweepDelayMs.max, Math.max(sweepDelayMs.min, sweepDelayFactor * (now - this.#startedAt)))
    }
    return found
  }

  get #isOver(): boolean {
    return this.#table === tableCount
  }
}

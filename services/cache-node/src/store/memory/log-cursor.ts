/**
 * LogCursor finds the oldest evictable entry of a log when the entries at the tail are protected by their cache's
 * memory reservation. It skips protected entries without moving them, and remembers its position between calls:
 *
 *       tail ─► [ppppppp] ─► [ppppppp] ─► [p  p  p] ─► [ p eeee] ─► [eepeee ] ◄─ head      p: protected
 *                                                          ^ cursor                        e: may be evicted
 *
 * Every segment has a bit mask of the caches that may have entries in it, and caches may share a bit. A segment
 * of protected entries is therefore skipped without being read. The cursor corrects the mask of each segment that it
 * reads to the end.
 *
 * Entries that the cursor has passed can become evictable when their cache outgrows its reservation, and compaction can
 * move evictable entries behind the cursor. The cursor therefore starts again at the tail whenever it has returned as
 * many bytes as the log holds.
 */
import type { EntryFields } from './entry.ts'
import type { Log, Memory } from './log.ts'
import type { Segments } from './segments.ts'

/** Selects entries by the id of their cache. */
export interface CacheFilter {
  /**
   * A bit mask that covers all caches for which `accepts` is true. Each cache maps to one bit, which several caches may
   * share (see `cacheBitOf`).
   */
  readonly cacheMask: number
  accepts(cache: number): boolean
  cacheBitOf(cache: number): number
}

export class LogCursor {
  readonly #log: Log
  readonly #segments: Segments
  readonly #fields: EntryFields
  /** The segment that the cursor is in, or 0 if it is at the log's tail. */
  #segment = 0
  #offset = 0
  /**
   * A bit mask of the caches whose entries the cursor has skipped in the current segment. Several caches may share a
   * bit.
   */
  #skippedCaches = 0
  #returnedBytes = 0

  constructor(log: Log, { segments, fields }: Memory) {
    this.#log = log
    this.#segments = segments
    this.#fields = fields
  }

  /**
   * Returns the address of the next entry that the filter accepts, or 0 if there is none up to the log's head. The
   * caller must release or move that entry.
   */
  next(filter: CacheFilter): number {
    const log = this.#log
    const { cacheMasks, next } = this.#segments
    if (log.entries === 0) return 0
    if (this.#returnedBytes > log.bytes) this.rewind()
    if (this.#segment === 0) this.#enter(log.tail)
    for (;;) {
      const address = this.#nextInSegment(filter)
      if (address !== 0) {
        this.#returnedBytes += this.#fields.size(address)
        return address
      }
      cacheMasks[this.#segment] = this.#skippedCaches
      if (this.#segment === log.head) return 0
      this.#enter(next[this.#segment] as number)
    }
  }

  /** Moves the cursor back to the log's tail. */
  rewind(): void {
    this.#segment = 0
    this.#returnedBytes = 0
  }

  /**
   * Must be called when a segment is removed from the log. If the cursor is in the removed segment, the cursor steps
   * back to the previous segment, because compaction moves the entries there.
   */
  onSegmentFreed(segment: number): void {
    if (segment === this.#segment) this.#enter(this.#segments.previous[segment] as number)
  }

  #enter(segment: number): void {
    this.#segment = segment
    this.#offset = this.#segments.start[segment] as number
    this.#skippedCaches = 0
  }

  #nextInSegment(filter: CacheFilter): number {
    const segment = this.#segment
    const end = this.#segments.used[segment] as number
    const cacheMask = this.#segments.cacheMasks[segment] as number
    if ((cacheMask & filter.cacheMask) === 0) {
      this.#skippedCaches = cacheMask
      this.#offset = end
    }
    while (this.#offset < end) {
      const address = this.#segments.addressOf(segment, this.#offset)
      if (!this.#fields.isFreed(address)) {
        const cache = this.#fields.cache(address)
        if (filter.accepts(cache)) return address
        this.#skippedCaches |= filter.cacheBitOf(cache)
      }
      this.#offset = this.#log.after(address)
    }
    return 0
  }
}

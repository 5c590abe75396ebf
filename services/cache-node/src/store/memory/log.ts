/**
 * A log stores entries in arrival order in a chain of segments. New entries are appended at the head. Eviction takes
 * the oldest entries from the tail, at a position called the hand, and either drops or reinserts each one.
 *
 *       tail                                                        head
 *       ┌───────────────┐   ┌───────────────┐   ┌───────────────┐   ┌───────────────┐
 *       │×××│   │××│     ├──►│~│   │   │     ├──►│~~~~~~~~~~~~~~~├──►│~~│      │      │
 *       └───────────────┘   └───────────────┘   └───────────────┘   └───────────────┘
 *            ^ hand           ~ continuation of the previous entry           ^ used
 *
 * A value that does not fit into the rest of a segment continues in the following segments. Segments are therefore
 * never left half empty, and can be smaller than the largest value. The header and the key are never split.
 *
 * Appending never searches for free space, and the live bytes of every segment are known. A freed entry (×) stays in
 * place until eviction or compaction frees its segment.
 */
import { assert, violated } from '@ringhold/sdk/internal/protocol'
import type { EntryFields } from './entry.ts'
import { LogCursor } from './log-cursor.ts'
import type { SegmentCopier } from './segment-copier.ts'
import type { Segments } from './segments.ts'

/** The store's memory: its fixed-size blocks (segments), and the helpers that access the entries in them. */
export interface Memory {
  readonly segments: Segments
  readonly fields: EntryFields
  readonly copier: SegmentCopier
}

export class Log {
  /** The total size of the log's live entries, in bytes. */
  bytes = 0
  /** The number of live entries in the log. */
  entries = 0
  readonly cursor: LogCursor
  #head = 0
  #tail = 0
  #hand = 0
  readonly #segments: Segments
  readonly #fields: EntryFields
  readonly #copier: SegmentCopier
  readonly #onFree: (segment: number) => void

  constructor(memory: Memory, onFree: (segment: number) => void) {
    this.cursor = new LogCursor(this, memory)
    this.#segments = memory.segments
    this.#fields = memory.fields
    this.#copier = memory.copier
    this.#onFree = onFree
  }

  get head(): number {
    return this.#head
  }

  get tail(): number {
    return this.#tail
  }

  /**
   * Allocates `bytes` for an entry at the log's head, and returns its address. The first `front` bytes, which hold the
   * header and the key, are placed in one segment.
   */
  append(bytes: number, front: number): number {
    const { used, live, start, spill, bytes: capacity } = this.#segments
    let segment = this.#withSpace(this.#head, front)
    const offset = used[segment] as number
    const address = this.#segments.addressOf(segment, offset)
    const here = Math.min(bytes, capacity - offset)
    used[segment] = offset + here
    live[segment] = (live[segment] as number) + here
    for (let left = bytes - here; left > 0; left -= capacity) {
      segment = this.insertAfter(segment)
      const length = Math.min(left, capacity)
      used[segment] = length
      start[segment] = length
      live[segment] = length
      spill[segment] = address
    }
    this.bytes += bytes
    this.entries++
    return address
  }

  /**
   * Moves a live entry from the log `source`, which may be this log, to the position just after the last entry of the
   * segment `after`. Returns the new address. The old header stays readable and is marked as freed.
   *
   * A segment that holds only the middle of the value is freed as soon as it is copied. A move therefore needs at most
   * three additional segments, however large the entry is.
   */
  moveFrom(source: Log, address: number, after: number): number {
    const segments = this.#segments
    const { used, live, start, spill, next, bytes: capacity } = segments
    const size = this.#fields.size(address)
    const first = segments.segmentOf(address)
    let from = first
    let offset = segments.offsetOf(address)
    let to = this.#withSpace(after, this.#fields.headerLength(address) + this.#fields.keyLength(address))
    const target = segments.addressOf(to, used[to] as number)
    for (let left = size; left > 0;) {
      if (offset === capacity) {
        const copied = from
        from = next[copied] as number
        offset = 0
        spill[from] = 0
        if (copied !== first) source.unlink(copied)
      }
      if (used[to] === capacity) {
        to = this.insertAfter(to)
        start[to] = Math.min(left, capacity)
        spill[to] = target
      }
      const filled = used[to] as number
      const count = Math.min(left, capacity - offset, capacity - filled)
      this.#copier.move(segments.addressOf(from, offset), segments.addressOf(to, filled), count)
      used[to] = filled + count
      live[to] = (live[to] as number) + count
      live[from] = (live[from] as number) - count
      offset += count
      left -= count
    }
    this.#fields.setFreed(address)
    source.bytes -= size
    source.entries--
    this.bytes += size
    this.entries++
    return target
  }

  /**
   * Inserts a new segment after `segment` and returns the new one. If `segment` was the log's head, or the log was
   * empty, the new segment becomes the head.
   */
  insertAfter(segment: number): number {
    const { next, previous } = this.#segments
    const fresh = this.#segments.allocate()
    const following = segment === 0 ? this.#tail : (next[segment] as number)
    previous[fresh] = segment
    next[fresh] = following
    if (segment !== 0) next[segment] = fresh
    if (following !== 0) previous[following] = fresh
    if (segment === this.#head) this.#head = fresh
    if (segment === 0) {
      this.#tail = fresh
      this.#hand = 0
    }
    return fresh
  }

  /** Marks an entry as freed, and subtracts its size from the live bytes of the log and its segments. */
  release(address: number): void {
    const { live, spill, next, bytes: capacity } = this.#segments
    const size = this.#fields.size(address)
    this.#fields.setFreed(address)
    this.bytes -= size
    this.entries--
    let segment = this.#segments.segmentOf(address)
    const here = Math.min(size, capacity - this.#segments.offsetOf(address))
    live[segment] = (live[segment] as number) - here
    for (let left = size - here; left > 0; left -= capacity) {
      segment = next[segment] as number
      live[segment] = (live[segment] as number) - Math.min(left, capacity)
      spill[segment] = 0
    }
  }

  /**
   * Returns the address of the oldest live entry, or 0 if there is none. It frees the empty segments before that entry.
   */
  oldest(): number {
    if (this.entries === 0) {
      if (this.bytes !== 0) violated('an empty log has no live bytes')
      this.#freeAll()
      return 0
    }
    const { used, start, next, previous } = this.#segments
    for (;;) {
      const tail = this.#tail
      while (this.#hand < (used[tail] as number)) {
        const address = this.#segments.addressOf(tail, this.#hand)
        if (!this.#fields.isFreed(address)) return address
        this.#hand = this.after(address)
      }
      const following = next[tail] as number
      this.#tail = following
      this.#hand = start[following] as number
      this.#freeEmptySegment(tail)
      previous[following] = 0
    }
  }

  /** Returns the offset just past an entry in its segment, or the segment's size if the entry continues beyond it. */
  after(address: number): number {
    return Math.min(this.#segments.bytes, this.#segments.offsetOf(address) + this.#fields.size(address))
  }

  /** Removes a segment from the middle of the chain and frees it. */
  unlink(segment: number): void {
    if (segment === this.#head || segment === this.#tail) violated('only a segment in the middle of a log is unlinked')
    const { next, previous } = this.#segments
    const before = previous[segment] as number
    const following = next[segment] as number
    next[before] = following
    previous[following] = before
    this.#freeEmptySegment(segment)
  }

  /** Forgets all entries of the log and frees all of its segments. */
  clear(): void {
    this.bytes = 0
    this.entries = 0
    this.#freeAll()
  }

  /** Asserts that the log's live entries are exactly those at `addresses`. Returns the log's segments. */
  audit(addresses: readonly number[]): number[] {
    const segments = this.#segments
    const { next, previous, start, used, live, spill, bytes: capacity } = segments
    const chain = new Map<number, { live: number; spill: number }>()
    let last = 0
    for (let segment = this.#tail; segment !== 0; segment = next[segment] as number) {
      assert(previous[segment] === last, "a log's segments are linked in both directions")
      chain.set(segment, { live: 0, spill: 0 })
      last = segment
    }
    assert(last === this.#head, 'a log ends at its head')
    let bytes = 0
    for (const address of addresses) {
      assert(!this.#fields.isFreed(address), 'the index has no freed entry')
      const first = segments.segmentOf(address)
      let offset = segments.offsetOf(address)
      assert(offset >= (first === this.#tail ? this.#hand : (start[first] as number)), 'eviction can reach every entry')
      for (let segment = first, left = this.#fields.size(address); left > 0; segment = next[segment] as number) {
        const expected = chain.get(segment)
        const here = Math.min(left, capacity - offset)
        assert(expected !== undefined && offset + here <= (used[segment] as number), 'an entry lies within its log')
        if (segment !== first) {
          assert(start[segment] === here, "a segment's first entry follows the one that continues in it")
          expected.spill = address
        }
        expected.live += here
        bytes += here
        left -= here
        offset = 0
      }
    }
    assert(this.entries === addresses.length && this.bytes === bytes, "a log's counters match its entries")
    for (const [segment, expected] of chain) {
      assert(live[segment] === expected.live, "a segment's live bytes match its entries")
      assert(spill[segment] === expected.spill, 'a segment names the entry that continues in it')
    }
    return [...chain.keys()]
  }

  /**
   * Returns the given segment if an entry's header and key (`front` bytes) still fit into it. Otherwise inserts a new
   * segment after it and returns the new one.
   */
  #withSpace(segment: number, front: number): number {
    const { used, bytes: capacity } = this.#segments
    return segment !== 0 && capacity - (used[segment] as number) >= front ? segment : this.insertAfter(segment)
  }

  #freeAll(): void {
    this.cursor.rewind()
    while (this.#tail !== 0) {
      const tail = this.#tail
      this.#tail = this.#segments.next[tail] as number
      this.#freeSegment(tail)
    }
    this.#head = 0
    this.#hand = 0
  }

  #freeEmptySegment(segment: number): void {
    if (this.#segments.live[segment] !== 0) violated('a freed segment has no live bytes')
    this.#freeSegment(segment)
  }

  #freeSegment(segment: number): void {
    this.#segments.free(segment)
    this.cursor.onSegmentFreed(segment)
    this.#onFree(segment)
  }
}

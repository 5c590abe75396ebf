/**
 * Compaction reclaims segments that freed entries have left full of holes. It finds a run of adjacent segments in a log
 * whose holes add up to at least one segment, and slides their live entries together.
 *
 *       before   ─► A ─► [ab  c ] ─► [  d  e] ─► [f     ] ─► B ─►
 *       during   ─► A ─► [abcd  ] ──────► [   e] ─► [f     ] ─► B ─►       (a slice may end anywhere)
 *       after    ─► A ─► [abcdef] ─► B ─►
 *
 * Entries keep their order, because eviction takes them in log order. Compaction chooses the run that moves the fewest
 * bytes to free a segment. It skips the tail, where entries are evicted, and the head, where they are appended. If
 * eviction reaches a run that is in progress, the run is safely abandoned.
 */
import type { EntryFields } from './entry.ts'
import type { Log, Memory } from './log.ts'
import type { SegmentCopier } from './segment-copier.ts'
import { restBytes, type Segments } from './segments.ts'

/** The fixed cost of finding one entry and updating references to it, expressed as bytes copied in the same time. */
const entryCostBytes = 512

/**
 * Moves an entry within its log to the position just after the last entry of the segment `after`, and updates all
 * references to the entry's address.
 */
export type Mover = (address: number, log: Log, after: number) => void

interface CompactionRun {
  readonly log: Log
  readonly last: number
  source: number
  /** The offset at which compaction resumes, within the segment that is being emptied. */
  offset: number
  /**
   * Whether compaction is moving live entries into a new segment. The new segment is inserted just before the segment
   * that is being emptied.
   */
  isFilling: boolean
}

export class Compaction {
  /** The total number of bytes that compaction has moved. */
  movedBytes = 0
  readonly #segments: Segments
  readonly #fields: EntryFields
  readonly #copier: SegmentCopier
  readonly #logs: readonly Log[]
  readonly #move: Mover
  #run: CompactionRun | undefined

  constructor(memory: Memory, logs: readonly Log[], move: Mover) {
    this.#segments = memory.segments
    this.#fields = memory.fields
    this.#copier = memory.copier
    this.#logs = logs
    this.#move = move
  }

  /** Compacts for about as long as it takes to move `bytes` bytes. Returns false if no segment can be reclaimed. */
  step(bytes: number): boolean {
    for (let left = bytes; left > 0;) {
      if (this.#run === undefined && this.#freeEmptySegments()) return true
      this.#run ??= this.#cheapestRun()
      if (this.#run === undefined) return false
      left -= this.#advance(this.#run, left)
    }
    return true
  }

  /** Must be called when a segment is freed, so that a compaction run that involves it is abandoned. */
  onSegmentFreed(segment: number): void {
    const run = this.#run
    if (run === undefined) return
    const target = run.isFilling ? this.#segments.previous[run.source] : 0
    if (segment === run.source || segment === target || segment === run.last) this.#run = undefined
  }

  /** Frees the segments that have no live entries, and returns whether there were any. */
  #freeEmptySegments(): boolean {
    const { next, live } = this.#segments
    let isFreed = false
    for (const log of this.#logs) {
      for (let segment = next[log.tail] as number; segment !== 0 && segment !== log.head;) {
        const following = next[segment] as number
        if (live[segment] === 0) {
          log.unlink(segment)
          isFreed = true
        }
        segment = following
      }
    }
    return isFreed
  }

  /**
   * Chooses the adjacent segments to compact next: those that free a whole segment with the least copying. It finds
   * them with a sliding window over each log.
   */
  #cheapestRun(): CompactionRun | undefined {
    const { next, live, start, spill, bytes: capacity } = this.#segments
    let cheapest: CompactionRun | undefined
    let fewest = Number.POSITIVE_INFINITY
    for (const log of this.#logs) {
      if (log.tail === log.head) continue
      let first = next[log.tail] as number
      let holes = 0
      let alive = 0
      for (let last = first; last !== log.head; last = next[last] as number) {
        alive += live[last] as number
        holes += capacity - (live[last] as number) - restBytes
        // The last entry of these segments may continue in the next segment, and compaction always moves an entry
        // whole. The free space must therefore also fit the part that is in the next segment.
        const following = next[last] as number
        const overhang = spill[following] === 0 ? 0 : (start[following] as number)
        if (overhang === capacity && following !== log.head) continue
        for (; holes > capacity + overhang; first = next[first] as number) {
          if (alive < fewest) {
            fewest = alive
            cheapest = { log, last, source: first, offset: 0, isFilling: false }
          }
          alive -= live[first] as number
          holes -= capacity - (live[first] as number) - restBytes
        }
      }
    }
    return cheapest
  }

  /**
   * Moves up to about `bytes` of live entries out of the segment that compaction is emptying, and returns the cost of
   * the work in bytes.
   */
  #advance(run: CompactionRun, bytes: number): number {
    if (!run.isFilling && !this.#begin(run)) return entryCostBytes
    const { used, previous, next } = this.#segments
    const { log, source } = run
    let spent = entryCostBytes
    while (run.offset < (used[source] as number)) {
      const address = this.#segments.addressOf(source, run.offset)
      run.offset = log.after(address)
      if (this.#fields.isFreed(address)) continue
      const size = this.#fields.size(address)
      this.#move(address, log, previous[source] as number)
      this.movedBytes += size
      spent += size + entryCostBytes
      if (spent >= bytes) return spent
    }
    run.source = next[source] as number
    run.offset = this.#segments.start[run.source] as number
    if (source === run.last) this.#run = undefined
    log.unlink(source)
    return spent
  }

  /**
   * Starts to compact a segment by inserting an empty segment before it. The old segment may begin with the
   * continuation of an earlier entry, and those bytes move to the new segment. Returns false if the segment is skipped
   * or the compaction run is abandoned.
   */
  #begin(run: CompactionRun): boolean {
    const segments = this.#segments
    const { start, used, live, spill, previous, next, bytes: capacity } = segments
    const { source, log } = run
    const rest = start[source] as number
    if (source === log.tail) {
      this.#run = undefined
      return false
    }
    if (rest === capacity && spill[source] !== 0) {
      // This segment holds only the middle of a large value, so it has no space to reclaim.
      run.source = next[source] as number
      if (source === run.last) this.#run = undefined
      return false
    }
    const target = log.insertAfter(previous[source] as number)
    if (spill[source] !== 0) {
      this.#copier.move(segments.addressOf(source, 0), segments.addressOf(target, 0), rest)
      used[target] = rest
      start[target] = rest
      live[target] = rest
      spill[target] = spill[source] as number
      live[source] = (live[source] as number) - rest
      spill[source] = 0
    }
    run.offset = rest
    run.isFilling = true
    return true
  }
}

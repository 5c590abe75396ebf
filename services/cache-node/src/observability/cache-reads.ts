/**
 * Counts hits and misses per cache, since the start and over the last minutes. A read only increments running totals.
 * `tick` takes a snapshot of them every half minute, and the recent reads are the difference from the oldest snapshot.
 * The recent misses are also sampled with their keys.
 */
import type { ByteRange } from '@ringhold/sdk/ring'
import type { AbsenceReason } from '../store/store.ts'
import { MissSample, type SampledMiss, Stratum } from './miss-sample.ts'

/** The most caches whose reads are counted separately. A limit is needed because a miss can name any cache. */
const countedCachesMax = 2_000
const snapshotEveryMs = 30_000
/** With this many snapshots, the recent reads cover between four and a half and five minutes. */
const snapshotsKept = 10

/** The number of hits, of those among them that found a stale value, and of misses for each reason. */
export type ReadResults = Record<'hits' | 'stale' | AbsenceReason, number>

export const noReads: Readonly<ReadResults> = { hits: 0, stale: 0, evicted: 0, expired: 0, deleted: 0, never: 0 }

export function missesOf({ evicted, expired, deleted, never }: Record<AbsenceReason, number>): number {
  return evicted + expired + deleted + never
}

export function readsOf(results: ReadResults): number {
  return results.hits + missesOf(results)
}

/** The counters of one cache. */
export class ReadCounts {
  /** The gets that this node has executed, including duplicates from hedging, as /v1/stats reports them. */
  hits = 0
  misses = 0
  /** The reads of clients, each counted on only one node. They include `take` and `get-and-touch`. */
  readonly total: ReadResults = { hits: 0, stale: 0, evicted: 0, expired: 0, deleted: 0, never: 0 }
  readonly #snapshots: Readonly<ReadResults>[] = [noReads]
  readonly #sample: MissSample
  #stratum: Stratum

  constructor(sample: MissSample, stratum: Stratum) {
    this.#sample = sample
    this.#stratum = stratum
  }

  get recent(): ReadResults {
    const { total } = this
    const oldest = this.#snapshots[0] as ReadResults
    return {
      hits: total.hits - oldest.hits,
      stale: total.stale - oldest.stale,
      evicted: total.evicted - oldest.evicted,
      expired: total.expired - oldest.expired,
      deleted: total.deleted - oldest.deleted,
      never: total.never - oldest.never,
    }
  }

  /** Adds a key's misses to `total` and the sample. The branches avoid a slow lookup by a computed property name. */
  addMisses(reason: AbsenceReason, count: number, key: ByteRange): void {
    if (reason === 'never') this.total.never += count
    else if (reason === 'evicted') this.total.evicted += count
    else if (reason === 'expired') this.total.expired += count
    else this.total.deleted += count
    for (let left = count; left > 0; left--) this.#sample.add(this.#stratum, key, reason)
  }

  takeSnapshot(period: number): void {
    this.#stratum = new Stratum(this.#stratum.cache, period)
    if (this.#snapshots.push({ ...this.total }) > snapshotsKept) this.#snapshots.shift()
  }
}

/** The counters of all caches. When the table is full, the less-read half of the caches is dropped. */
export class CacheReads {
  readonly #counts = new Map<string, ReadCounts>()
  readonly #sample = new MissSample()
  /** The cache that was read last, which saves a map lookup for consecutive reads of one cache. */
  #lastName: string | undefined
  #last = new ReadCounts(this.#sample, new Stratum('', 0))
  /** The number of snapshots that have been due since the start. */
  #period = 0
  #droppedInPeriod = Number.NEGATIVE_INFINITY

  get counts(): ReadonlyMap<string, Readonly<ReadCounts>> {
    return this.#counts
  }

  /** The node's uptime at the start of the recent reads. */
  get recentSinceMs(): number {
    return Math.max(0, this.#period - snapshotsKept + 1) * snapshotEveryMs
  }

  /** Whether some recent reads may be missing, because the table has overflowed. */
  get hasDroppedRecent(): boolean {
    return this.#period - this.#droppedInPeriod < snapshotsKept
  }

  /** Returns the counters of a cache, for the caller to increment. */
  of(cache: string): ReadCounts {
    if (cache !== this.#lastName) {
      this.#last = this.#counts.get(cache) ?? this.#add(cache)
      this.#lastName = cache
    }
    return this.#last
  }

  /** Returns a sample of a cache's recent misses. It is valid until the next read. */
  sampledMissesOf(cache: string): SampledMiss[] {
    return this.#sample.missesOf(cache)
  }

  /** Takes the snapshots that are due. Call it about once a second. */
  tick(uptimeMs: number): void {
    const due = Math.floor(uptimeMs / snapshotEveryMs) - this.#period
    if (due <= 0) return
    this.#period += due
    for (let left = Math.min(due, snapshotsKept); left > 0; left--)
      for (const counts of this.#counts.values()) counts.takeSnapshot(this.#period)
    this.#sample.drop(({ period }) => this.#period - period >= snapshotsKept)
  }

  #add(cache: string): ReadCounts {
    if (this.#counts.size >= countedCachesMax) this.#dropHalf()
    // Copy the name, because V8 may represent it as a slice that keeps the whole request line in memory.
    const name = [...cache].join('')
    const counts = new ReadCounts(this.#sample, new Stratum(name, this.#period))
    this.#counts.set(name, counts)
    return counts
  }

  /**
   * Keeps the quarter of the caches with the most recent reads, and another quarter by their reads since the start.
   * Caches that were once busy therefore cannot displace those that are busy now, nor the reverse.
   */
  #dropHalf(): void {
    const dropped = [...this.#counts]
      .map(([name, { recent, total }]) => ({ name, recent: readsOf(recent), total: readsOf(total) }))
      .sort((a, b) => b.recent - a.recent)
      .slice(countedCachesMax / 4)
      .sort((a, b) => b.total - a.total)
      .slice(countedCachesMax / 4)
    for (const { name } of dropped) this.#counts.delete(name)
    this.#sample.drop(({ cache }) => !this.#counts.has(cache))
    if (dropped.some(({ recent }) => recent > 0)) this.#droppedInPeriod = this.#period
  }
}

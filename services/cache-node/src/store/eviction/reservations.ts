/**
 * Reservations tells eviction which entries are protected: those of a cache that holds no more bytes than its share of
 * the memory (shares.ts). The bytes of a cache include keys, headers and replicas, but not the index.
 *
 * `update` computes the totals from the counters of the caches that have a share, without reading any entry.
 */
import type { CacheNames, CacheState } from '../cache-names.ts'
import type { CacheFilter } from '../memory/log-cursor.ts'

/**
 * The mask bit shared by all caches without reserved memory. Each memory segment has a bit mask that records which
 * caches have entries in the segment.
 */
export const unreservedBit = 1
/**
 * The number of mask bits for caches with reserved memory. Each memory segment has a bit mask that records which caches
 * have entries in the segment. Two caches may share a bit, which only slows down eviction scans.
 */
const reservedBitCount = 30

/**
 * Returns the bit that stands for a cache in `Segments.cacheMasks`, the bit masks that record which caches have
 * entries in each segment.
 */
export function cacheBitOf(cache: CacheState): number {
  return cache.reservedBytes === 0 ? unreservedBit : reservedBitOf(cache)
}

/** Returns the bit that stands for a cache while it has reserved memory. */
export function reservedBitOf({ id }: CacheState): number {
  return 2 << (id % reservedBitCount)
}

/** Returns whether a non-empty cache uses no more memory than its reserved share. */
export function isWithinShare({ bytes, reservedBytes }: CacheState): boolean {
  return bytes <= reservedBytes
}

export class Reservations implements CacheFilter {
  /** A bit mask of the caches whose entries may be evicted. Several caches may share a bit (see `cacheBitOf`). */
  cacheMask = unreservedBit
  /**
   * The number of entries that memory reservations protect from eviction. Only entries that this node coordinates are
   * counted.
   */
  ownEntries = 0
  /**
   * The estimated bytes of the entries that memory reservations protect from eviction. Only entries that this node
   * coordinates are counted.
   */
  ownBytes = 0
  /**
   * The number of entries that memory reservations protect from eviction. Only entries that this node holds as a
   * replica are counted.
   */
  replicaEntries = 0
  /** The bytes of all entries that memory reservations protect from eviction. */
  bytes = 0
  readonly #names: CacheNames
  #exempt: CacheState | undefined

  constructor(names: CacheNames) {
    this.#names = names
  }

  /**
   * Recomputes the number and size of the entries that memory reservations protect from eviction. The reservation of
   * the cache `exempt` is ignored until the next call.
   */
  update(exempt: CacheState | undefined): void {
    this.#exempt = exempt
    this.cacheMask = unreservedBit
    this.ownEntries = 0
    this.ownBytes = 0
    this.replicaEntries = 0
    this.bytes = 0
    for (const cache of this.#names.reserved) {
      if (cache.entries === 0) continue
      if (this.#protects(cache)) {
        const own = cache.entries - cache.replicas
        this.ownEntries += own
        this.ownBytes += (cache.bytes * own) / cache.entries
        this.replicaEntries += cache.replicas
        this.bytes += cache.bytes
      } else this.cacheMask |= cacheBitOf(cache)
    }
  }

  /** Returns whether entries of the cache with this id may be evicted. */
  accepts(cache: number): boolean {
    return !this.#protects(this.#names.of(cache))
  }

  cacheBitOf(cache: number): number {
    return cacheBitOf(this.#names.of(cache))
  }

  /**
   * Estimates how many bytes a write to the cache `writer` cannot free by eviction: the reserved memory that other
   * caches are using, plus the index memory for those entries.
   */
  bytesKeptFrom(writer: CacheState, indexBytesPerEntry: number): number {
    let bytes = 0
    for (const cache of this.#names.reserved) {
      if (cache === writer || cache.bytes === 0) continue
      bytes += (cache.bytes + cache.entries * indexBytesPerEntry) * Math.min(1, cache.reservedBytes / cache.bytes)
    }
    return bytes
  }

  #protects(cache: CacheState): boolean {
    return isWithinShare(cache) && cache !== this.#exempt
  }
}

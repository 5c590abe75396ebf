/**
 * Reservations tells eviction which entries are protected: those of a cache that has a `memoryShare` and holds no more
 * bytes than that share. The bytes of a cache include keys, headers and replicas, but not the index.
 *
 * `update` computes the totals from the counters of the caches that have a share, without reading any entry.
 */
import type { CacheNames, CacheState } from '../cache-names.ts'
import type { CacheFilter } from '../memory/log-cursor.ts'

/** The group bit shared by all caches that have no memory share. */
const unreservedGroup = 1
/**
 * The number of groups for caches that have a memory share. Two caches in one group only make eviction scans slower.
 */
const reservedGroups = 30

/** Returns the bit that stands for a cache in `Segments.groups`. */
export function groupOf({ id, reservedBytes }: CacheState): number {
  return reservedBytes === 0 ? unreservedGroup : 2 << (id % reservedGroups)
}

/** Returns whether a non-empty cache uses no more memory than its reserved share. */
export function isWithinShare({ bytes, reservedBytes }: CacheState): boolean {
  return bytes <= reservedBytes
}

export class Reservations implements CacheFilter {
  /** A bit mask of the cache groups whose entries may be evicted. */
  groups = unreservedGroup
  /** The number of protected entries in probation and main. */
  ownEntries = 0
  /** The estimated bytes of the protected entries in probation and main. */
  ownBytes = 0
  /** The number of protected entries in the replica log. */
  replicaEntries = 0
  readonly #names: CacheNames
  readonly #caches: readonly string[]
  #exempt: CacheState | undefined

  /** `reservedByCache` maps each cache name to its reserved bytes. */
  constructor(names: CacheNames, reservedByCache: ReadonlyMap<string, number> = new Map()) {
    this.#names = names
    this.#caches = [...reservedByCache].filter(([, bytes]) => bytes > 0).map(([name]) => name)
  }

  /** Recomputes the totals of protected entries. The entries of `exempt` are not protected until the next call. */
  update(exempt: CacheState | undefined): void {
    this.#exempt = exempt
    this.groups = unreservedGroup
    this.ownEntries = 0
    this.ownBytes = 0
    this.replicaEntries = 0
    for (const name of this.#caches) {
      const cache = this.#names.find(name)
      if (cache === undefined || cache.entries === 0) continue
      if (this.#protects(cache)) {
        const own = cache.entries - cache.replicas
        this.ownEntries += own
        this.ownBytes += (cache.bytes * own) / cache.entries
        this.replicaEntries += cache.replicas
      } else this.groups |= groupOf(cache)
    }
  }

  /** Returns whether entries of the cache with this id may be evicted. */
  accepts(cache: number): boolean {
    return !this.#protects(this.#names.of(cache))
  }

  groupOf(cache: number): number {
    return groupOf(this.#names.of(cache))
  }

  /** Returns about how many bytes a write to `writer` cannot free: other caches' shares in use, with their index. */
  bytesKeptFrom(writer: CacheState, indexBytesPerEntry: number): number {
    let bytes = 0
    for (const name of this.#caches) {
      const cache = this.#names.find(name)
      if (cache === undefined || cache === writer || cache.bytes === 0) continue
      bytes += (cache.bytes + cache.entries * indexBytesPerEntry) * Math.min(1, cache.reservedBytes / cache.bytes)
    }
    return bytes
  }

  #protects(cache: CacheState): boolean {
    return isWithinShare(cache) && cache !== this.#exempt
  }
}

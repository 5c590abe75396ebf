/** Assigns a 16-bit id to every non-empty cache, and keeps the cache's counters and invalidation versions. */
import { cachesMax, type Version } from '@ringhold/sdk/internal/protocol'
import { cacheChecksumOf } from './digests.ts'

/** The version that stands for "never invalidated". It is lower than every real version. */
export const neverInvalidated = -1

export interface CacheState {
  readonly id: number
  readonly name: string
  /** The checksum of the cache's name, which seeds the checksums of its keys (see digests.ts). */
  readonly checksum: number
  /** The bytes reserved for this cache, which other caches cannot take through eviction. */
  reservedBytes: number
  /** When this node last stored an entry of the cache, as its coordinator or as a replica. */
  writtenAt: number
  entries: number
  /** The number of the cache's entries that this node holds as a replica. They are stored in a separate log. */
  replicas: number
  bytes: number
  tombstones: number
  /**
   * The version at which the whole cache was last cleared. Entries and tombstones up to this version count as deleted.
   */
  clearedUpTo: Version
  /** The number of the cache's tags for which the store currently remembers an invalidation. */
  tagRecords: number
  /** An upper bound on the versions of all invalidations of this cache and its tags. */
  invalidatedUpTo: Version
  /** When `prune` first found the cache empty after its last write, or undefined if it has not. */
  emptySince: number | undefined
}

export class CacheNames {
  /** The existing caches that have reserved memory. Every eviction visits them. */
  reserved: readonly CacheState[] = []
  readonly #byName = new Map<string, CacheState>()
  readonly #byId: (CacheState | undefined)[] = [undefined]
  readonly #free: number[] = []
  #reservedByCache: ReadonlyMap<string, number> = new Map()
  /**
   * The cache that `find` returned last. It saves a lookup, because consecutive commands usually use the same cache.
   */
  #last: CacheState | undefined

  /** Replaces the reserved bytes of all present and future caches. */
  reserve(reservedByCache: ReadonlyMap<string, number>): void {
    this.#reservedByCache = reservedByCache
    for (const state of this.#byName.values()) state.reservedBytes = reservedByCache.get(state.name) ?? 0
    this.reserved = [...this.#byName.values()].filter(({ reservedBytes }) => reservedBytes > 0)
  }

  get count(): number {
    return this.#byName.size
  }

  find(name: string): CacheState | undefined {
    if (name !== this.#last?.name) this.#last = this.#byName.get(name)
    return this.#last
  }

  of(id: number): CacheState {
    return this.#byId[id] as CacheState
  }

  /** Returns a cache's state, and creates it if necessary. Returns undefined if the cache limit has been reached. */
  findOrCreate(name: string): CacheState | undefined {
    const present = this.find(name)
    if (present !== undefined) {
      present.emptySince = undefined
      return present
    }
    if (this.#free.length === 0 && this.#byId.length > cachesMax) this.prune()
    const id = this.#free.pop() ?? this.#byId.length
    if (id > cachesMax) return undefined
    const reservedBytes = this.#reservedByCache.get(name) ?? 0
    const counts = { entries: 0, replicas: 0, bytes: 0, tombstones: 0, emptySince: undefined }
    const invalidations = { clearedUpTo: neverInvalidated, tagRecords: 0, invalidatedUpTo: neverInvalidated }
    const share = { reservedBytes, writtenAt: Number.NEGATIVE_INFINITY }
    const state = { id, name, checksum: cacheChecksumOf(name), ...share, ...counts, ...invalidations }
    this.#byId[id] = state
    this.#byName.set(name, state)
    if (reservedBytes > 0) this.reserved = [...this.reserved, state]
    return state
  }

  /**
   * Forgets caches that have had no entries and no invalidations for `graceMs`. Until then, the store needs a cache's
   * id to look up the versions of its expired keys. It must not run during a write, whose cache may still be empty.
   */
  prune(now = 0, graceMs = 0): void {
    this.#last = undefined
    for (const state of this.#byName.values()) {
      const { id, name, entries, tombstones, invalidatedUpTo } = state
      if (entries > 0 || tombstones > 0 || invalidatedUpTo > neverInvalidated) continue
      state.emptySince ??= now
      if (graceMs > 0 && now - state.emptySince < graceMs) continue
      this.#byName.delete(name)
      this.#byId[id] = undefined
      this.#free.push(id)
      if (state.reservedBytes > 0) this.reserved = this.reserved.filter((other) => other !== state)
    }
  }

  clear(): void {
    for (const state of this.#byName.values()) {
      state.entries = 0
      state.replicas = 0
      state.bytes = 0
      state.tombstones = 0
    }
    this.prune()
  }

  values(): IterableIterator<CacheState> {
    return this.#byName.values()
  }
}

/**
 * Holds all near caches of a client, and records the invalidations that the client receives. A logical clock orders
 * requests and invalidations:
 *
 *       request ──► invalidation ──► reply      the reply may predate the change, so the next read revalidates it
 *       invalidation ──► request ──► reply      the reply is served until the next invalidation
 */

import type { NearCacheOptions } from '../call-options.ts'
import { badOption, shown } from '../protocol/bad-option.ts'
import { checkTtlMs, tagHashSeed, tagsIn } from '../protocol/index.ts'
import { hash32, hash32Bytes } from '../ring/index.ts'
import type { Runtime } from '../time/timers.ts'
import { NearCache, type NearCacheDependencies, type NearCacheSettings } from './near-cache.ts'

/** The counters of all near caches of a client, added together. */
export interface NearCacheStats {
  /** The number of gets that a near cache served (`hits`), and the number that went to a node (`misses`). */
  readonly hits: number
  readonly misses: number
  /**
   * The number of near cache misses that transferred no value, because the node replied that the cached version was
   * still current.
   */
  readonly unchanged: number
  readonly entries: number
  readonly bytes: number
}

/**
 * The number of slots in each of the hash tables that record when keys and tags were last invalidated. Keys or tags
 * with the same slot are invalidated together, which only costs extra revalidations.
 */
const slots = 65_536
const defaultBytesMax = 67_108_864
const bytesMaxMax = 2 ** 40
const defaultTtlMs = 60_000

export class NearCaches {
  /** The logical clock, which advances with every invalidation. */
  logicalTime = 0
  /**
   * A table, indexed by key hash, that holds the logical time of the last invalidation in each slot. It is allocated
   * when the first near cache is created.
   */
  #changeTable: Float64Array | undefined
  /**
   * A table, indexed by tag hash, that holds the logical time of the last invalidation in each slot. It is allocated
   * when the first tag is invalidated.
   */
  #tagTable: Float64Array | undefined
  readonly #caches = new Map<string, NearCache>()
  readonly hashOf: (key: string) => number
  readonly #dependencies: NearCacheDependencies

  /** `hashOf` must be the hash function by which nodes identify keys in invalidation messages. */
  constructor(runtime: Runtime, hashOf: (key: string) => number, decode: NearCacheDependencies['decode']) {
    this.hashOf = hashOf
    this.#dependencies = { runtime, decode, all: this }
  }

  /**
   * Returns the near cache for a named cache, creating it if necessary, or undefined if `options` is undefined. Throws
   * RINGHOLD_BAD_OPTION if the options are invalid or differ from those of the existing near cache.
   */
  open(name: string, options: NearCacheOptions | undefined): NearCache | undefined {
    if (options === undefined) return undefined
    const settings = nearCacheSettingsOf(options)
    const present = this.#caches.get(name)
    if (present !== undefined) {
      const { bytesMax, ttlMs } = present.settings
      if (bytesMax === settings.bytesMax && ttlMs === settings.ttlMs) return present
      throw badOption(`the cache ${name} already has a \`nearCache\` with bytesMax ${bytesMax} and ttlMs ${ttlMs}`)
    }
    this.#changeTable ??= new Float64Array(slots)
    const near = new NearCache(name, settings, this.#dependencies)
    this.#caches.set(name, near)
    return near
  }

  /** Whether the client has any near cache. */
  get isInUse(): boolean {
    return this.#caches.size > 0
  }

  /** Advances the logical clock that orders requests and invalidations, and returns the new time. */
  next(): number {
    return ++this.logicalTime
  }

  /** Invalidates a key that this client is writing or has just written. */
  wrote({ cache, key }: { readonly cache: string; readonly key: string }): void {
    if (this.#changeTable !== undefined && this.#caches.has(cache)) this.#changeTable[this.slotOf(key)] = this.next()
  }

  /** Invalidates the keys with this hash, after a node has reported a change. */
  changed(hash: number): void {
    if (this.#changeTable !== undefined) this.#changeTable[hash & (slots - 1)] = this.next()
  }

  /** Returns a key's index in the hash table that records when keys were last invalidated. */
  slotOf(key: string): number {
    return this.hashOf(key) & (slots - 1)
  }

  /** Returns the logical time of the last invalidation of any key that hashes to this slot. */
  changedAt(slot: number): number {
    return (this.#changeTable as Float64Array)[slot] as number
  }

  /** Returns the indexes of an entry's packed tags in the hash table that records when tags were last invalidated. */
  tagSlotsOf(packed: Uint8Array): number[] {
    return tagsIn(packed).map((tag) => hash32Bytes(tag, tagHashSeed) & (slots - 1))
  }

  /** Returns whether a tag in any of these slots was invalidated after the logical time `logicalTime`. */
  isAnyTagInvalidated(tagSlots: readonly number[], logicalTime: number): boolean {
    const table = this.#tagTable
    if (table === undefined) return false
    for (const slot of tagSlots) if ((table[slot] as number) > logicalTime) return true
    return false
  }

  /** Invalidates the entries that have a tag with one of these hashes or, without `tags`, a whole near cache. */
  cleared(name: string, tags?: readonly number[]): void {
    const near = this.#caches.get(name)
    if (near === undefined) return
    const logicalTime = this.next()
    if (tags === undefined) {
      near.clearedAt = logicalTime
      return
    }
    this.#tagTable ??= new Float64Array(slots)
    for (const hash of tags) this.#tagTable[hash & (slots - 1)] = logicalTime
  }

  /** Invalidates every near cache. */
  clearAll(): void {
    for (const name of this.#caches.keys()) this.cleared(name)
  }

  /** Works like `clearAll`, but also drops the entries, so that the next reads fetch whole values. */
  emptyAll(): void {
    this.clearAll()
    for (const near of this.#caches.values()) near.empty()
  }

  /**
   * Invalidates the near cache's entries (all, or those with `tags`) for this client's own `clear` or `invalidateTag`.
   * It does so again when `done` settles, because a read in between may have cached an old value.
   */
  async clearing(name: string, done: Promise<void>, tags?: readonly string[]): Promise<void> {
    // Skip tags that are not strings. The `done` promise already rejects for such a tag.
    const hashes = tags?.filter((tag) => typeof tag === 'string').map((tag) => hash32(tag, tagHashSeed))
    this.cleared(name, hashes)
    try {
      await done
    } finally {
      this.cleared(name, hashes)
    }
  }

  stats(): NearCacheStats {
    const sums = { hits: 0, misses: 0, unchanged: 0, entries: 0, bytes: 0 }
    for (const near of this.#caches.values()) {
      for (const name of Object.keys(sums) as (keyof NearCacheStats)[]) sums[name] += near[name]
    }
    return sums
  }
}

function nearCacheSettingsOf(options: NearCacheOptions): NearCacheSettings {
  if (typeof options !== 'object' || options === null) {
    throw badOption(`\`nearCache\` must be an object like { bytesMax: ${defaultBytesMax}, ttlMs: ${defaultTtlMs} }`)
  }
  for (const name of Object.keys(options)) {
    if (name !== 'bytesMax' && name !== 'ttlMs')
      throw badOption(`unknown option \`${name}\` for \`nearCache\`; valid options are bytesMax, ttlMs`)
  }
  const { bytesMax = defaultBytesMax, ttlMs = defaultTtlMs } = options
  if (!Number.isInteger(bytesMax) || bytesMax < 1 || bytesMax > bytesMaxMax) {
    throw badOption(`\`nearCache.bytesMax\` must be an integer from 1 to ${bytesMaxMax}, not ${shown(bytesMax)}`)
  }
  if (ttlMs !== 0) checkTtlMs(ttlMs, Date.now)
  return { bytesMax, ttlMs }
}

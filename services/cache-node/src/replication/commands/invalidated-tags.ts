/** The tags that were invalidated in one cache while it had leases. */
interface CacheRecord {
  /** The number of leases in the cache. The record is dropped with the last one. */
  leases: number
  /** The number of each tag's latest invalidation, oldest first, by the hash of the tag. */
  readonly tags: Map<number, number>
  /** The number of the latest invalidation that was forgotten. */
  floor: number
}

/**
 * Records which tags were invalidated while leases were held, because a value that was loaded under a lease must not be
 * stored if one of its tags was invalidated during the load.
 *
 * Invalidations are numbered, and a lease remembers the number at which it was granted. Recording one therefore costs
 * the same however many leases there are. When the record is full, the cache with the most tags forgets its older half,
 * and every tag of that cache counts as invalidated for the leases that are older than what remains.
 */
export class InvalidatedTags {
  readonly #caches = new Map<string, CacheRecord>()
  readonly #sizeMax: number
  #size = 0
  #latest = 0

  constructor(sizeMax: number) {
    this.#sizeMax = sizeMax
  }

  /** The number of the latest invalidation. */
  get latest(): number {
    return this.#latest
  }

  /** Counts a new lease of a cache. Invalidations are recorded only for caches that have leases. */
  retain(cache: string): void {
    const record = this.#caches.get(cache)
    if (record === undefined) this.#caches.set(cache, { leases: 1, tags: new Map(), floor: 0 })
    else record.leases++
  }

  /** Records that a lease has ended, and forgets the cache's invalidations if it was the last one. */
  release(cache: string): void {
    const record = this.#caches.get(cache) as CacheRecord
    if (--record.leases > 0) return
    this.#size -= record.tags.size
    this.#caches.delete(cache)
  }

  add(cache: string, tag: number): void {
    const record = this.#caches.get(cache)
    if (record === undefined) return
    if (!record.tags.delete(tag)) this.#size++
    record.tags.set(tag, ++this.#latest)
    if (this.#size > this.#sizeMax) this.#shrink(record)
  }

  /** Returns whether one of the tags may have been invalidated after the invalidation with the number `since`. */
  hasAny(cache: string, tags: readonly number[], since: number): boolean {
    const record = this.#caches.get(cache)
    return record !== undefined && tags.some((tag) => (record.tags.get(tag) ?? record.floor) > since)
  }

  #shrink(growing: CacheRecord): void {
    let largest = growing
    for (const record of this.#caches.values()) if (record.tags.size > largest.tags.size) largest = record
    const kept = Math.floor(largest.tags.size / 2)
    for (const [tag, number] of largest.tags) {
      if (largest.tags.size === kept) return
      largest.tags.delete(tag)
      largest.floor = number
      this.#size--
    }
  }
}

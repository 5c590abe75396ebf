/**
 * Leases prevent a cache stampede by letting only one client load a missing key. Each key has at most one lease, kept
 * in its coordinator's memory.
 *
 *      request ─┬─► granted ─────────► the key is written: the lease ends and the waiters are notified
 *               └─► already held ─┬─► the key is written: as above
 *                                 ├─► the holder releases it: the waiters load without a lease
 *                                 ├─► it expires: the first waiter gets it
 *                                 └─► the wait times out: the client may request it again
 *
 * A loaded value is stored only if its lease is still valid, and any change to the key ends the lease. Leases do not
 * move with a token, so a change of coordinator costs one extra load. Keys are identified by a 32-bit hash; on a
 * collision, one key waits for the other or is loaded again.
 */
import { hash32, hash32Bytes } from '@ringhold/sdk/ring'
import { tagHashes } from '../../store/tag-log.ts'

/** The key that a lease is for, with its cache and ring token. */
export interface LeasedKey {
  readonly token: number
  readonly cache: string
  readonly key: Uint8Array
}

/**
 * The result of a lease request. 'given': the lease was granted. 'held': another client still holds it. 'changed': the
 * key was written or invalidated. 'free': the holder released it without a value, so all waiters should load
 * concurrently rather than in turn.
 */
export type LeaseResult = 'given' | 'held' | 'changed' | 'free'

export interface LeaseRequest {
  /** The lease id, chosen by the client. Requesting the same id again renews the lease. */
  readonly lease: number
  /** The duration of the lease in milliseconds. */
  readonly ttlMs: number
  /** How long to wait, in milliseconds, if another client holds the lease. */
  readonly waitMs: number
  readonly now: number
  /**
   * The id of the client that requests the lease. Clients without an id, such as plain HTTP clients, count as a single
   * client.
   */
  readonly client?: number
}

interface Waiter extends LeaseRequest {
  readonly onResult: (result: LeaseResult) => void
  readonly dueAt: number
}

interface Lease {
  readonly id: number
  readonly token: number
  readonly cache: string
  readonly waiters: Waiter[]
  readonly holder: LeaseHolder
  /**
   * The sequence number of the latest tag invalidation at the time when the lease was granted. Only later invalidations
   * affect the lease.
   */
  readonly since: number
  readonly until: number
}

/** The leases that one client holds in one cache. */
interface LeaseHolder {
  readonly name: string
  /** The hashes of the leased keys, oldest first. */
  readonly hashes: Set<number>
}

export interface LeasesLimits {
  /** The maximum number of leases. Beyond it, the holder with the most leases loses its oldest one. */
  readonly leasesMax: number
  /**
   * The maximum number of requests that may wait for leases. Further requests are told immediately that another client
   * holds the lease ('held'), and must retry.
   */
  readonly waitersMax: number
  /**
   * The maximum number of tag invalidations to remember. They are used to reject a value whose tag was invalidated
   * while a client was loading it under a lease.
   */
  readonly invalidatedTagsMax: number
}

/** The maximum duration of a lease. A holder that needs longer renews it. */
const ttlMsMax = 60_000
/** The longest that a request waits for a lease. It must be shorter than the timeout of a forwarded command. */
const waitMsMax = 500

const defaultLimits: LeasesLimits = { leasesMax: 65_536, waitersMax: 65_536, invalidatedTagsMax: 65_536 }

export class Leases {
  /** The active leases, by the hash of their cache and key. */
  readonly #leases = new Map<number, Lease>()
  readonly #holders = new Map<string, LeaseHolder>()
  /**
   * The client with the most leases, updated on each grant. When the lease table is full, this client loses a lease. A
   * client that floods the table therefore soon evicts only its own leases.
   */
  #largest: LeaseHolder | undefined
  readonly #invalidated: InvalidatedTags
  readonly #limits: LeasesLimits
  #waiting = 0
  /** The earliest time at which a lease can expire or a waiter can time out. */
  #dueAt = Number.POSITIVE_INFINITY

  constructor(limits: Partial<LeasesLimits> = {}) {
    this.#limits = { ...defaultLimits, ...limits }
    this.#invalidated = new InvalidatedTags(this.#limits.invalidatedTagsMax)
  }

  get size(): number {
    return this.#leases.size
  }

  /**
   * Requests or renews a lease. Returns the result if it is known immediately; otherwise returns undefined and calls
   * `onResult` once.
   */
  request(place: LeasedKey, request: LeaseRequest, onResult: (result: LeaseResult) => void): LeaseResult | undefined {
    const hash = hashOf(place)
    const present = this.#leases.get(hash)
    if (present === undefined || present.until <= request.now || present.id === request.lease) {
      const since = present?.id === request.lease ? present.since : this.#invalidated.latest
      this.#grant(hash, place, { request, waiters: present?.waiters ?? [], since })
      return 'given'
    }
    if (request.waitMs <= 0 || this.#waiting >= this.#limits.waitersMax) return 'held'
    const dueAt = request.now + Math.min(request.waitMs, waitMsMax)
    this.#waiting++
    present.waiters.push({ ...request, onResult, dueAt })
    this.#dueAt = Math.min(this.#dueAt, dueAt)
    return undefined
  }

  /**
   * Returns whether a lease is still valid: it has not expired, its key has not changed, and none of `tags` has been
   * invalidated since it was granted.
   */
  isHeld(place: LeasedKey, lease: number, now: number, tags?: Uint8Array): boolean {
    const hash = hashOf(place)
    const present = this.#leases.get(hash)
    if (present === undefined || present.id !== lease || present.until <= now) return false
    const isInvalidated = tags !== undefined && this.#invalidated.hasAny(present.cache, tagHashes(tags), present.since)
    if (isInvalidated) this.#drop(hash, present, 'changed')
    return !isInvalidated
  }

  /** Releases a lease without storing a value. */
  release(place: LeasedKey, lease: number): void {
    const hash = hashOf(place)
    const present = this.#leases.get(hash)
    if (present?.id === lease) this.#drop(hash, present, 'free')
  }

  /** Ends the lease on a key that was written or deleted. Returns immediately if there are no leases. */
  changed(place: LeasedKey): void {
    if (this.#leases.size === 0) return
    const hash = hashOf(place)
    const present = this.#leases.get(hash)
    if (present !== undefined) this.#drop(hash, present, 'changed')
  }

  /**
   * Ends all leases in a cleared cache, or records an invalidated tag. Tags are checked later, because a value's tags
   * are unknown until it has been loaded.
   */
  invalidated(cache: string, tag?: number): void {
    if (tag !== undefined) this.#invalidated.add(cache, tag)
    else for (const [hash, lease] of this.#leases) if (lease.cache === cache) this.#drop(hash, lease, 'changed')
  }

  /** Drops the leases of tokens that this node no longer coordinates. */
  retainTokens(isOurs: (token: number) => boolean): void {
    for (const [hash, lease] of this.#leases) if (!isOurs(lease.token)) this.#drop(hash, lease, 'held')
  }

  /** Expires leases and times out waiters. */
  tick(now: number): void {
    if (now < this.#dueAt) return
    this.#dueAt = Number.POSITIVE_INFINITY
    for (const [hash, lease] of this.#leases) {
      if (lease.until <= now) this.#grantToNext(hash, lease, now)
      else this.#timeOutWaiters(lease, now)
    }
  }

  #grant(
    hash: number,
    { token, cache }: Omit<LeasedKey, 'key'>,
    { request, waiters, since }: { request: LeaseRequest; waiters: Waiter[]; since: number },
  ): void {
    const until = request.now + Math.min(request.ttlMs, ttlMsMax)
    // Count the new lease before removing the old one. Otherwise, renewing a cache's only lease would drop the count to
    // zero and discard the tag invalidations recorded for that cache.
    this.#invalidated.retain(cache)
    this.#remove(hash)
    const holder = this.#holderOf(cache, request.client)
    holder.hashes.add(hash)
    this.#leases.set(hash, { id: request.lease, token, cache, waiters, holder, since, until })
    this.#dueAt = Math.min(this.#dueAt, until)
    if (this.#largest === undefined || holder.hashes.size > this.#largest.hashes.size) this.#largest = holder
    if (this.#leases.size <= this.#limits.leasesMax) return
    const oldest = this.#largest.hashes.values().next().value as number
    this.#drop(oldest, this.#leases.get(oldest) as Lease, 'held')
  }

  #holderOf(cache: string, client = 0): LeaseHolder {
    const name = `${cache}/${client}`
    const holder = this.#holders.get(name) ?? { name, hashes: new Set<number>() }
    this.#holders.set(name, holder)
    return holder
  }

  #remove(hash: number): void {
    const lease = this.#leases.get(hash)
    if (lease === undefined) return
    const { holder, cache } = lease
    this.#leases.delete(hash)
    this.#invalidated.release(cache)
    holder.hashes.delete(hash)
    if (holder.hashes.size === 0) this.#holders.delete(holder.name)
  }

  /** Passes an expired lease to its first waiter, if there is one. */
  #grantToNext(hash: number, lease: Lease, now: number): void {
    const [next, ...waiters] = lease.waiters
    this.#remove(hash)
    if (next === undefined) return
    this.#waiting--
    this.#grant(hash, lease, { request: { ...next, now }, waiters, since: this.#invalidated.latest })
    next.onResult('given')
  }

  #drop(hash: number, { waiters }: Lease, result: LeaseResult): void {
    this.#remove(hash)
    this.#waiting -= waiters.length
    for (const { onResult } of waiters) onResult(result)
  }

  #timeOutWaiters(lease: Lease, now: number): void {
    const { waiters, until } = lease
    for (let at = waiters.length - 1; at >= 0; at--) {
      const { dueAt, onResult } = waiters[at] as Waiter
      if (dueAt <= now) {
        waiters.splice(at, 1)
        this.#waiting--
        onResult('held')
      } else this.#dueAt = Math.min(this.#dueAt, dueAt)
    }
    this.#dueAt = Math.min(this.#dueAt, until)
  }
}

function hashOf({ cache, key }: LeasedKey): number {
  return hash32Bytes(key, hash32(cache, 0))
}

/** The tags that were invalidated in one cache while it had leases. */
interface CacheRecord {
  /**
   * The number of active leases in the cache. The cache's record of invalidated tags is dropped when its last lease
   * ends.
   */
  leases: number
  /** Maps the hash of each invalidated tag to the sequence number of the tag's latest invalidation, oldest first. */
  readonly tags: Map<number, number>
  /**
   * The highest sequence number among the tag invalidations that were dropped to save memory. Any tag without a record
   * is assumed to have been invalidated at this point.
   */
  floor: number
}

/**
 * Records which tags were invalidated while leases were held. A lease lets one client load a missing key, and the
 * loaded value must not be stored if one of its tags was invalidated during the load.
 *
 * Invalidations get sequence numbers, and each lease remembers the latest number at the time when it was granted.
 * Recording an invalidation therefore costs the same however many leases there are. When the table is full, the cache
 * with the most tags drops its older half. Leases granted before a dropped invalidation then treat every tag of that
 * cache as invalidated.
 */
export class InvalidatedTags {
  readonly #caches = new Map<string, CacheRecord>()
  readonly #sizeMax: number
  #size = 0
  #latest = 0

  constructor(sizeMax: number) {
    this.#sizeMax = sizeMax
  }

  /** The sequence number of the latest tag invalidation. */
  get latest(): number {
    return this.#latest
  }

  /**
   * Counts a new lease on a key in this cache. Tag invalidations are recorded only for caches that have active leases.
   */
  retain(cache: string): void {
    const record = this.#caches.get(cache)
    if (record === undefined) this.#caches.set(cache, { leases: 1, tags: new Map(), floor: 0 })
    else record.leases++
  }

  /**
   * Records that a lease has ended. If it was the cache's last lease, discards the tag invalidations recorded for that
   * cache.
   */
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

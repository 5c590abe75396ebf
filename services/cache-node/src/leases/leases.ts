/**
 * Tracks the clients that are loading a missing key, in the memory of the key's coordinator. Two things are kept:
 *
 *  - A load record keeps an outdated value out of the cache. A write, delete or clear of the key removes its records,
 *    and a loaded value is stored only if its record still exists. A key can have many records.
 *  - A lease prevents a cache stampede. At most one load of a key holds it, and other clients wait for that load.
 *
 *      request ─┬─► granted ─────────► the key is written: the lease ends and the waiters are notified
 *               └─► already held ─┬─► the key is written: as above
 *                                 ├─► the holder releases it: the waiters load without a lease
 *                                 ├─► it expires, or is given back unused: the first waiter gets it
 *                                 └─► the wait times out: the client may request it again
 *
 * A record lasts as long as its lease, or for `loadMs` if the client asked for longer. Neither moves with a token, so a
 * change of coordinator costs one extra load. Keys are identified by a 32-bit hash; on a collision, one key waits for
 * the other or is loaded again.
 *
 * The turns of `update` and `withLock` (turns.ts) are requested with the same command, and end on the same events.
 */

import { type Condition, InFlightMap, isLockTurn, listsTurn, lockType } from '@ringhold/sdk/internal/protocol'
import { hash32, hash32Bytes } from '@ringhold/sdk/ring'
import { loadKeyBytesMax } from '../memory/sizes.ts'
import { tagHashes } from '../store/tag-log.ts'
import { type TurnResult, Turns } from './turns.ts'

/** The key that a lease is for, with its cache and ring token. */
export interface LeasedKey {
  readonly token: number
  readonly cache: string
  readonly key: Uint8Array
}

/** The fields of a lease command or a write that decide about its turn. */
interface TurnCommand extends LeasedKey {
  readonly condition?: Condition | undefined
  readonly contentType?: string | undefined
  readonly client?: number
}

/**
 * The result of a lease request. 'given': the lease was granted. 'taken': another client still holds it. 'changed': the
 * key was written or invalidated. 'free': the holder released it without a value, so all waiters should load
 * concurrently rather than in turn.
 */
export type LeaseResult = 'given' | 'taken' | 'changed' | 'free'

export interface LoadRequest {
  /** The id of the load and of its lease, chosen by the client. Requesting the same id again renews the lease. */
  readonly lease: number
  /**
   * How long the client may take to load and store the value, in milliseconds, even without the lease. By default, the
   * client may store the value only while it holds the lease.
   */
  readonly loadMs?: number | undefined
  readonly now: number
  /** The id of the requesting client. Clients without an id, such as plain HTTP clients, count as a single client. */
  readonly client?: number
}

export interface LeaseRequest extends LoadRequest {
  /** The duration of the lease in milliseconds. */
  readonly ttlMs: number
  /** How long to wait, in milliseconds, if another client holds the lease. */
  readonly waitMs: number
}

interface Waiter extends LeaseRequest {
  readonly location: KeptKey
  readonly onResult: (result: LeaseResult) => void
  readonly dueAt: number
}

/** A key that stays valid after its receive buffer is reused. Each character of `key` is one byte. */
interface KeptKey {
  readonly token: number
  readonly cache: string
  readonly key: string
}

interface LoadRecord {
  readonly id: number
  readonly location: KeptKey
  readonly loads: KeyLoads
  readonly client: ClientLoads
  /** The sequence number of the latest tag invalidation when the load began. Only later ones affect the load. */
  readonly since: number
  until: number
}

/** The clients' attempts in progress to load one missing key, and the lease that one of them may hold. */
interface KeyLoads {
  readonly hash: number
  /** The key's loads in progress, by the id that their client chose. */
  readonly records: Map<number, LoadRecord>
  lease: Lease | undefined
  /** The misses of the reads that wait for the lease's holder. */
  deferred: DeferredMisses | undefined
}

interface DeferredMisses {
  count: number
  readonly onUnserved: (key: Uint8Array, count: number) => void
}

interface Lease {
  readonly holder: LoadRecord
  readonly waiters: Waiter[]
  readonly until: number
  /** Whether the lease was requested while it was held. Otherwise no reader is waiting for the load. */
  isContended: boolean
}

/** The missing keys that one client is loading into one cache. */
interface ClientLoads {
  readonly id: number
  readonly name: string
  /** The client's loads in progress, least recently renewed first. */
  readonly records: Set<LoadRecord>
}

export interface LeasesLimits {
  /**
   * The maximum number of tracked loads of missing keys, with or without a lease. Above this limit, the client with the
   * most loads loses its least recently renewed one.
   */
  readonly leasesMax: number
  /** The maximum total size of the keys that clients are loading. It is enforced in the same way as `leasesMax`. */
  readonly loadKeyBytesMax: number
  /**
   * The maximum number of requests that may wait for leases. Further requests are told immediately that another client
   * holds the lease ('taken'), and must retry.
   */
  readonly waitersMax: number
  /**
   * The maximum number of tag invalidations to remember. They are used to reject a value whose tag was invalidated
   * while a client was loading it.
   */
  readonly invalidatedTagsMax: number
}

/** The maximum duration of a lease. A holder that needs longer renews it. */
const ttlMsMax = 60_000
/** The longest that a request waits for a lease. It must be shorter than the timeout of a forwarded command. */
const waitMsMax = 500

const defaultLimits: LeasesLimits = {
  leasesMax: 65_536,
  loadKeyBytesMax,
  waitersMax: 65_536,
  invalidatedTagsMax: 65_536,
}

export class Leases {
  /** The keys that are being loaded, by the hash of their cache and key. */
  readonly #keys = new InFlightMap<number, KeyLoads>()
  readonly #clients = new InFlightMap<string, ClientLoads>()
  /**
   * The client with the most loads in progress, updated whenever a load is recorded. When the table is full, one of
   * this client's records is evicted. A client that floods the table therefore soon evicts only its own records.
   */
  #largest: ClientLoads | undefined
  readonly #invalidated: InvalidatedTags
  readonly #turns = new Turns()
  readonly #limits: LeasesLimits
  readonly #hasValue: (location: LeasedKey) => boolean
  #loads = 0
  #leases = 0
  #keyBytes = 0
  #waiting = 0
  /** The earliest time at which a lease or a load record can expire, or a waiter can time out. */
  #dueAt = Number.POSITIVE_INFINITY

  constructor(limits: Partial<LeasesLimits> = {}, hasValue: (location: LeasedKey) => boolean = () => false) {
    this.#hasValue = hasValue
    this.#limits = { ...defaultLimits, ...limits }
    this.#invalidated = new InvalidatedTags(this.#limits.invalidatedTagsMax)
  }

  /** The number of leases that clients have, and of turns that they have or wait for. */
  get size(): number {
    return this.#leases + this.#turns.size
  }

  /** Requests a turn to update or lock a key. It returns its result as `request` does. */
  requestTurn(
    command: TurnCommand,
    { lease: id, waitMs, now }: Omit<LeaseRequest, 'ttlMs'>,
    onResult: (result: TurnResult) => void,
  ): TurnResult | undefined {
    const { token, client = 0, condition } = command
    const isLocked = isLockTurn(condition) && this.#hasValue(command)
    const request = { id, token, waitMs: Math.min(waitMs, waitMsMax), now, client, isLocked }
    return this.#turns.request(turnHashOf(command), request, onResult)
  }

  releaseTurn(command: TurnCommand, lease: number, now: number): void {
    this.#turns.release(turnHashOf(command), lease, now)
  }

  /** Returns whether a write of `update` or `withLock` must fail, because it is another client's turn. */
  isOutOfTurn(write: TurnCommand): boolean {
    if (this.#turns.size === 0) return false
    const { condition, contentType, client = 0 } = write
    if (listsTurn(condition)) return this.#turns.isTaken(hashOf(write))
    const takesLock = condition?.type === 'absent' && contentType === lockType
    return takesLock && this.#turns.isReservedAgainst(lockHashOf(write), client)
  }

  /**
   * Requests or renews a lease. Returns the result if it is known immediately; otherwise returns undefined and calls
   * `onResult` once. The load is recorded if the result is 'given', or if it is 'free' and the request has `loadMs`.
   */
  request(
    location: LeasedKey,
    request: LeaseRequest,
    onResult: (result: LeaseResult) => void,
  ): LeaseResult | undefined {
    const hash = hashOf(location)
    const present = this.#keys.get(hash)?.lease
    if (present === undefined || present.until <= request.now || present.holder.id === request.lease) {
      this.#grant(this.#record(hash, keptKeyOf(location), request), request)
      this.#evict()
      return 'given'
    }
    present.isContended = true
    if (request.waitMs <= 0 || this.#waiting >= this.#limits.waitersMax) return 'taken'
    const dueAt = request.now + Math.min(request.waitMs, waitMsMax)
    const kept = keptKeyOf(location)
    const isSameKey = kept.key === present.holder.location.key && kept.cache === present.holder.location.cache
    this.#waiting++
    // A waiting request reuses the lease holder's copy of the key, so that long keys do not make waiters use more
    // memory.
    present.waiters.push({ ...request, location: isSameKey ? present.holder.location : kept, onResult, dueAt })
    this.#dueAt = Math.min(this.#dueAt, dueAt)
    return undefined
  }

  /**
   * Takes over the counting of a miss if another client holds the key's lease, and returns whether it has. If the key
   * is written after a client has waited for the lease, that client reads it again, and only that read counts. Otherwise
   * `onUnserved` gets the misses.
   */
  deferMiss(read: TurnCommand, now: number, onUnserved: DeferredMisses['onUnserved']): boolean {
    const loads = this.#leases === 0 ? undefined : this.#keys.get(hashOf(read))
    if (loads?.lease === undefined || loads.lease.until <= now) return false
    if (loads.lease.holder.client.id === (read.client ?? 0)) return false
    loads.deferred ??= { count: 0, onUnserved }
    loads.deferred.count++
    return true
  }

  /** Records that a client is loading a missing key without holding the key's lease. */
  register(location: LeasedKey, request: LoadRequest): void {
    this.#record(hashOf(location), keptKeyOf(location), request)
    this.#evict()
  }

  /**
   * Returns whether a client may still store the value that it loaded for a missing key. It may if the load has not
   * expired, and neither the key nor any of `tags` has been changed or invalidated since the load began.
   */
  isValid(location: LeasedKey, lease: number, now: number, tags?: Uint8Array): boolean {
    const record = this.#keys.get(hashOf(location))?.records.get(lease)
    if (record === undefined || record.until <= now) return false
    const isInvalidated = tags !== undefined && this.#invalidated.hasAny(location.cache, tagHashes(tags), record.since)
    if (isInvalidated) this.#drop(record, 'changed')
    return !isInvalidated
  }

  /**
   * Ends a client's load of a missing key without storing a value. If that client held the lease, all waiting clients
   * may now load the key.
   */
  release(location: LeasedKey, lease: number, now: number): void {
    const loads = this.#keys.get(hashOf(location))
    const record = loads?.records.get(lease)
    if (loads === undefined || record === undefined) return
    for (const waiter of loads.lease?.holder === record ? loads.lease.waiters : []) {
      if (waiter.loadMs !== undefined) this.#record(loads.hash, waiter.location, { ...waiter, now })
    }
    this.#drop(record, 'free')
    this.#evict()
  }

  /** Ends a load that never began. If it held the lease, the first waiting client gets that. */
  handOver(location: LeasedKey, lease: number, now: number): void {
    const record = this.#keys.get(hashOf(location))?.records.get(lease)
    if (record === undefined) return
    if (record.loads.lease?.holder === record) this.#grantToNext(record.loads.lease, now)
    this.#drop(record, 'taken')
  }

  /**
   * Cancels the loads in progress for a key that was written or deleted, so that they cannot store an outdated value.
   * Passes the key's turn on.
   */
  changed(location: LeasedKey): void {
    if (this.#turns.size > 0) {
      this.#turns.changed(hashOf(location))
      const lockHash = lockHashOf(location)
      if (this.#turns.isTaken(lockHash)) this.#turns.lockChanged(lockHash, this.#hasValue(location))
    }
    if (this.#keys.size === 0) return
    const loads = this.#keys.get(hashOf(location))
    if (loads !== undefined) for (const record of [...loads.records.values()]) this.#drop(record, 'changed')
  }

  /**
   * Ends all loads in a cleared cache, or records an invalidated tag. Tags are checked later, because a value's tags
   * are unknown until it has been loaded.
   */
  invalidated(cache: string, tag?: number): void {
    if (tag !== undefined) this.#invalidated.add(cache, tag)
    else for (const record of this.#records()) if (record.location.cache === cache) this.#drop(record, 'changed')
  }

  /** Returns the keys of a cache that are being loaded and start with a prefix, by their ring token. */
  loadingKeys(cache: string, prefix: Uint8Array): Map<number, Uint8Array[]> {
    const start = textOf(prefix)
    const found = new Map<number, Uint8Array[]>()
    const seen = new Set<string>()
    for (const { location } of this.#records()) {
      if (location.cache !== cache || !location.key.startsWith(start) || seen.has(location.key)) continue
      seen.add(location.key)
      const keys = found.get(location.token) ?? []
      keys.push(bytesOf(location.key))
      found.set(location.token, keys)
    }
    return found
  }

  /** Cancels the leases and loads in progress for keys that this node no longer coordinates. */
  retainTokens(isOurs: (token: number) => boolean): void {
    this.#turns.retainTokens(isOurs)
    for (const record of this.#records()) if (!isOurs(record.location.token)) this.#drop(record, 'taken')
  }

  /** Expires leases and load records, and times out waiters. */
  tick(now: number): void {
    this.#turns.tick(now)
    if (now < this.#dueAt) return
    this.#dueAt = Number.POSITIVE_INFINITY
    for (const record of this.#records()) {
      const { lease } = record.loads
      if (lease?.holder === record) {
        if (lease.until <= now) this.#grantToNext(lease, now)
        else this.#timeOutWaiters(lease, now)
      }
      if (record.until <= now) this.#drop(record, 'taken')
      else this.#dueAt = Math.min(this.#dueAt, record.until)
    }
    this.#evict()
  }

  *#records(): Generator<LoadRecord> {
    for (const { records } of this.#keys.values()) yield* records.values()
  }

  /**
   * Returns the record that tracks a client's load of a missing key, and creates the record if the load's id is new.
   * The record lasts for at least `loadMs` from now.
   */
  #record(
    hash: number,
    location: KeptKey,
    { lease: id, loadMs = 0, now, client: clientId = 0 }: LoadRequest,
  ): LoadRecord {
    const loads = this.#keys.get(hash) ?? {
      hash,
      records: new Map<number, LoadRecord>(),
      lease: undefined,
      deferred: undefined,
    }
    let record = loads.records.get(id)
    if (record === undefined) {
      const name = `${location.cache}/${clientId}`
      const client = this.#clients.get(name) ?? { id: clientId, name, records: new Set<LoadRecord>() }
      record = { id, location, loads, client, since: this.#invalidated.latest, until: now }
      this.#keys.set(hash, loads)
      if (client.records.size === 0) this.#clients.set(name, client)
      this.#loads++
      loads.records.set(id, record)
      this.#keyBytes += location.key.length
      this.#invalidated.retain(location.cache)
    } else record.client.records.delete(record)
    const { client } = record
    client.records.add(record)
    if (this.#largest === undefined || client.records.size > this.#largest.records.size) this.#largest = client
    record.until = Math.max(record.until, now + loadMs)
    if (loadMs > 0) this.#dueAt = Math.min(this.#dueAt, record.until)
    return record
  }

  #grant(holder: LoadRecord, { now, ttlMs }: Pick<LeaseRequest, 'now' | 'ttlMs'>): void {
    const { loads } = holder
    const until = now + Math.min(ttlMs, ttlMsMax)
    if (loads.lease === undefined) this.#leases++
    loads.lease = { holder, waiters: loads.lease?.waiters ?? [], until, isContended: loads.lease?.isContended ?? false }
    holder.until = Math.max(holder.until, until)
    this.#dueAt = Math.min(this.#dueAt, until)
  }

  /**
   * Passes an expired lease to its first waiter, if there is one. The previous holder may still store its value until
   * its own load expires.
   */
  #grantToNext({ holder, waiters }: Lease, now: number): void {
    const { loads } = holder
    endDeferredMisses(holder, 'taken')
    const next = waiters.shift()
    if (next === undefined) {
      loads.lease = undefined
      this.#leases--
      return
    }
    this.#waiting--
    this.#grant(this.#record(loads.hash, next.location, { ...next, now }), { ...next, now })
    this.#timeOutWaiters(loads.lease as Lease, now)
    next.onResult('given')
  }

  /** Evicts the records of loads in progress until the table is within its limits. */
  #evict(): void {
    while (this.#loads > this.#limits.leasesMax || this.#keyBytes > this.#limits.loadKeyBytesMax) {
      const [oldest] = this.#largest?.records.size ? this.#largest.records : this.#records()
      this.#drop(oldest as LoadRecord, 'taken')
    }
  }

  /**
   * Stops tracking a client's load of a missing key. If that client holds the key's lease, the lease ends and the
   * waiting clients get `result`.
   */
  #drop(record: LoadRecord, result: LeaseResult): void {
    const { id, location, loads, client } = record
    if (!client.records.delete(record)) return
    this.#loads--
    loads.records.delete(id)
    if (loads.records.size === 0) this.#keys.delete(loads.hash)
    if (client.records.size === 0) this.#clients.delete(client.name)
    this.#keyBytes -= location.key.length
    this.#invalidated.release(location.cache)
    if (loads.lease?.holder !== record) return
    endDeferredMisses(record, result)
    const { waiters } = loads.lease
    loads.lease = undefined
    this.#leases--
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
        onResult('taken')
      } else this.#dueAt = Math.min(this.#dueAt, dueAt)
    }
    this.#dueAt = Math.min(this.#dueAt, until)
  }
}

/** Reports the misses that were deferred during a lease that ends, unless their clients read the key again. */
function endDeferredMisses({ loads, location }: LoadRecord, result: LeaseResult): void {
  const isReadAgain = result === 'changed' && loads.lease?.isContended
  if (!isReadAgain) loads.deferred?.onUnserved(bytesOf(location.key), loads.deferred.count)
  loads.deferred = undefined
}

function keptKeyOf({ token, cache, key }: LeasedKey): KeptKey {
  return { token, cache, key: textOf(key) }
}

/** Returns a string with one character per byte, which takes less memory than a typed array. */
function textOf(bytes: Uint8Array): string {
  return String.fromCharCode.apply(undefined, bytes as unknown as number[])
}

function bytesOf(text: string): Uint8Array {
  return Uint8Array.from(text, (char) => char.charCodeAt(0))
}

function hashOf({ cache, key }: LeasedKey): number {
  return hash32Bytes(key, hash32(cache, 0))
}

/** The waiters for a lock have a queue of their own, so that they never hold up an update. */
function lockHashOf(location: LeasedKey): number {
  return hashOf(location) + 2 ** 32
}

function turnHashOf(command: TurnCommand): number {
  return isLockTurn(command.condition) ? lockHashOf(command) : hashOf(command)
}

/** The tags that were invalidated in one cache while keys in it were being loaded. */
interface CacheRecord {
  /** The number of loads in progress in the cache. Its invalidated tags are forgotten when the last load ends. */
  loads: number
  /** Maps the hash of each invalidated tag to the sequence number of the tag's latest invalidation, oldest first. */
  readonly tags: Map<number, number>
  /**
   * The highest sequence number among the tag invalidations that were dropped to save memory. Any tag without a record
   * is assumed to have been invalidated at this point.
   */
  highestDropped: number
}

/**
 * Records which tags were invalidated while clients were loading missing keys. A loaded value must not be stored if one
 * of its tags was invalidated during the load.
 *
 * Invalidations get sequence numbers, and each load remembers the latest number at the time when it began.
 * Recording an invalidation therefore costs the same however many loads there are. When the table is full, the cache
 * with the most tags drops its older half. Loads that began before a dropped invalidation then treat every tag of that
 * cache as invalidated.
 */
export class InvalidatedTags {
  readonly #caches = new InFlightMap<string, CacheRecord>()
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

  /** Counts a new load in this cache. Tag invalidations are recorded only for caches that have loads in progress. */
  retain(cache: string): void {
    const record = this.#caches.get(cache)
    if (record === undefined) this.#caches.set(cache, { loads: 1, tags: new Map(), highestDropped: 0 })
    else record.loads++
  }

  /** Records that a load has ended. After the cache's last load, discards the tag invalidations recorded for it. */
  release(cache: string): void {
    const record = this.#caches.get(cache) as CacheRecord
    if (--record.loads > 0) return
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
    return record !== undefined && tags.some((tag) => (record.tags.get(tag) ?? record.highestDropped) > since)
  }

  #shrink(growing: CacheRecord): void {
    let largest = growing
    for (const record of this.#caches.values()) if (record.tags.size > largest.tags.size) largest = record
    const kept = Math.floor(largest.tags.size / 2)
    for (const [tag, number] of largest.tags) {
      if (largest.tags.size === kept) return
      largest.tags.delete(tag)
      largest.highestDropped = number
      this.#size--
    }
  }
}

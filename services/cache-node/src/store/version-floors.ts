/**
 * Version floors let a store drop deletion records early without letting deleted data return.
 *
 * Tombstones, tag invalidations and the versions of expired entries are deletion records: they stop an old copy on
 * another node from coming back. Each kind has a fixed budget. When the store drops a record before its grace period
 * ends, it raises a floor, which replaces all dropped records with one rule:
 *
 *      an entry with a version below the floor, which this store does not hold, has been deleted
 *
 * That is only true for a copy that has missed no write. So each ring token also has a ceiling, the version up to which
 * its copy is known to be complete (see replication/completeness.ts), and the floor never exceeds it:
 *
 *      floor = min(highest dropped record, ceiling)
 *
 * A node that takes a ring token over without its entries must count its copy as complete, although the entries may
 * still exist on the other side of a network partition. The floor of such a token is filtered: the records that the store
 * drops from then on cover only their own keys (forgotten-keys.ts). See replication/empty-takeovers.ts.
 *
 * Floors end when the last dropped record would have expired.
 */
import type { Version } from '@ringhold/sdk/internal/protocol'
import { tokenCount } from '@ringhold/sdk/ring'
import { checksumOfKey, ForgottenKeys } from './forgotten-keys.ts'
import type { KeyLocation } from './store.ts'
import { tagRecordBytes } from './tag-log.ts'

/**
 * When the store forgets tag invalidations to save memory, it keeps their highest version for each of up to this many
 * caches. Further caches share one version, which then applies to all caches.
 */
export const cacheFloorsMax = 1_024

export type KeyFilter = (location: KeyLocation) => boolean

export class VersionFloors {
  /** When the last of the tombstones and invalidations that were dropped early would have expired (monotonic clock). */
  #expiresAt = Number.NEGATIVE_INFINITY
  #droppedUntil = Number.NEGATIVE_INFINITY
  /**
   * These arrays hold one version per ring token:
   *  - `#dropped`: the highest deletion record (such as a tombstone) that was dropped early.
   *  - `#lastDelete`: the highest tombstone seen.
   *  - `#ceilings`: the version up to which the local copy is known to have missed no write.
   */
  readonly #dropped = new Float64Array(tokenCount)
  readonly #lastDelete = new Float64Array(tokenCount)
  readonly #ceilings = new Float64Array(tokenCount)
  /** The ring tokens whose ceiling holds only for some keys, with the lower ceiling of all other keys. */
  readonly #narrowed = new Map<number, { readonly covers: KeyFilter; ofOthers: Version }>()
  /**
   * For each ring token, the version up to which tag invalidations are ignored when deciding whether an entry that this
   * node lacks was deleted. A node that took over a token without its data lacks entries that still exist elsewhere
   * (see `startEmpty`).
   */
  readonly #exemptUpTo = new Float64Array(tokenCount)
  /**
   * The highest version among each cache's tag invalidations that were dropped early. `#allInvalidations` covers all of
   * them. `#missedInvalidations` covers only invalidations that some fleet member may not have received.
   */
  readonly #missedInvalidations = new VersionsByCache()
  readonly #allInvalidations = new VersionsByCache()
  #lastMissedInvalidation: Version = 0
  #lastMergedInvalidation: Version = 0
  /** The ring tokens with a filtered floor, each with the part of `#dropped` that still covers all keys. */
  readonly #filtered = new Map<number, Version>()
  readonly #forgotten: ForgottenKeys
  /** For each ring token, the highest dropped record of the keys in `#forgotten`. */
  readonly #forgottenUpTo = new Float64Array(tokenCount)
  /** When the store last dropped each ring token's entries, on the monotonic clock. */
  readonly #resetAt = new Float64Array(tokenCount).fill(Number.NEGATIVE_INFINITY)

  constructor(storeBytes: number) {
    this.#forgotten = new ForgottenKeys(storeBytes)
  }

  /**
   * Whether any version floor is in effect. A floor replaces deletion records, such as tombstones, that were dropped
   * early to save memory, and lasts until those records would have expired.
   */
  get isActive(): boolean {
    return this.#expiresAt !== Number.NEGATIVE_INFINITY
  }

  /**
   * The time at which all version floors expire, on the monotonic clock. By then, every deletion record (such as a
   * tombstone) that was dropped early would have expired too.
   */
  get expiresAt(): number {
    return this.#expiresAt
  }

  /**
   * The latest expiry time among the deletion records, such as tombstones, that this store dropped early to save
   * memory. Records that peers have dropped do not count.
   */
  get droppedUntil(): number {
    return this.#droppedUntil
  }

  /**
   * Returns a ring token's version floor, or 0 if there is none. An entry below that version may count as deleted unless
   * this store holds it, as `floorOfKey` decides. Without `cache`, the result is the highest floor of any cache.
   */
  floor(token: number, cache?: string): Version {
    return this.isActive ? Math.min(this.dropped(token, cache), this.#ceilings[token] as number) : 0
  }

  /** Returns the version floor of one key. A filter or `narrowCeiling` can make it lower than its ring token's. */
  floorOfKey(location: KeyLocation): Version {
    const floor = this.isActive ? Math.min(this.#droppedOfKey(location), this.ceiling(location.token)) : 0
    const narrowed = floor === 0 ? undefined : this.#narrowed.get(location.token)
    return narrowed === undefined || narrowed.covers(location) ? floor : Math.min(floor, narrowed.ofOthers)
  }

  #droppedOfKey(location: KeyLocation): Version {
    const { token, cache } = location
    const ofAllKeys = this.#filtered.get(token) ?? (this.#dropped[token] as number)
    const version = Math.max(ofAllKeys, this.#invalidated(token, cache))
    const forgottenUpTo = this.#forgottenUpTo[token] as number
    return forgottenUpTo > version && this.#forgotten.mayHave(token, checksumOfKey(location)) ? forgottenUpTo : version
  }

  /**
   * Returns the version floor that a ring token would have if all its tombstones up to `version` had been dropped. An
   * entry below the floor counts as deleted unless this store holds it.
   */
  floorCovering(token: number, version: Version): Version {
    return Math.min(Math.max(this.dropped(token), version), this.#ceilings[token] as number)
  }

  /**
   * Returns the version below which this store may have forgotten a ring token's deletes and invalidations, or 0.
   * Unlike `floor`, the result can cover versions at which this node may also have missed writes.
   */
  dropped(token: number, cache?: string): Version {
    return this.isActive ? Math.max(this.#dropped[token] as number, this.#invalidated(token, cache)) : 0
  }

  #invalidated(token: number, cache?: string): Version {
    const invalidated = this.#missedInvalidations.get(cache)
    return invalidated > (this.#exemptUpTo[token] as number) ? Math.min(invalidated, this.ceiling(token)) : 0
  }

  get hasFiltered(): boolean {
    return this.#filtered.size > 0
  }

  isFiltered(token: number): boolean {
    return this.#filtered.has(token)
  }

  /** Makes the records that a ring token drops from now on cover only their own keys. */
  startFilter(token: number): void {
    if (!this.#filtered.has(token)) this.#filtered.set(token, this.#dropped[token] as number)
  }

  /** Makes a ring token's floor cover all keys again. */
  endFilter(token: number): void {
    this.#filtered.delete(token)
  }

  /** Returns the highest tombstone version that this store has seen for a token. */
  lastDelete(token: number): Version {
    return this.#lastDelete[token] as number
  }

  /**
   * Returns whether a tagged entry with this version may have been deleted by a tag invalidation that the store has
   * forgotten. The store forgets old invalidations when its tag log is full, and keeps only their highest version.
   */
  mayBeInvalidated(cache: string, version: Version): boolean {
    return this.isActive && version < this.#allInvalidations.get(cache)
  }

  /** Returns the version up to which the local copy of a ring token is known to have missed no write. */
  ceiling(token: number): Version {
    return this.#ceilings[token] as number
  }

  /**
   * Sets a ring token's ceiling, the version up to which the local copy is known to have missed no write. Only
   * replication/completeness.ts calls this method.
   */
  setCeiling(token: number, version: Version): void {
    this.#ceilings[token] = version
    this.#narrowed.delete(token)
  }

  /** Raises the ceiling of all keys in a ring token to at least this version. */
  raiseCeiling(token: number, version: Version): void {
    const narrowed = this.#narrowed.get(token)
    if (version > this.ceiling(token)) this.setCeiling(token, version)
    else if (narrowed !== undefined) narrowed.ofOthers = Math.max(narrowed.ofOthers, version)
  }

  /** Limits a ring token's ceiling to the keys that `covers` accepts, until the ceiling is set again. */
  narrowCeiling(token: number, covers: KeyFilter, ofOthers: Version): void {
    this.#narrowed.set(token, { covers, ofOthers })
  }

  noteDelete(token: number, version: Version): void {
    if (version > (this.#lastDelete[token] as number)) this.#lastDelete[token] = version
  }

  /** Records the version of a tag invalidation that some fleet member may not have received. */
  noteMissedInvalidation(version: Version): void {
    this.#lastMissedInvalidation = Math.max(this.#lastMissedInvalidation, version + 1)
  }

  /** Records that all nodes are reachable, so each has had the chance to receive every tag invalidation so far. */
  noteAllPresent(): void {
    this.#lastMergedInvalidation = this.#lastMissedInvalidation
  }

  /**
   * Records that a tombstone, or the version of an expired entry, was dropped before `keptUntil`, the end of its grace
   * period. `checksum` is that of its key.
   */
  dropRecord(token: number, checksum: number, version: Version, keptUntil: number): void {
    if (this.isFiltered(token)) this.#forget(token, checksum, version, keptUntil)
    this.#raise(token, version, keptUntil)
    this.#droppedUntil = Math.max(this.#droppedUntil, keptUntil)
  }

  /**
   * Works like `dropRecord` for the version of an expired entry, which was recorded by the time `notedBy`. If the store
   * has dropped the ring token's entries since, the record covers only its own key. It says nothing about a later copy.
   */
  dropExpiry(token: number, checksum: number, version: Version, times: { notedBy: number; keptUntil: number }): void {
    if (times.notedBy <= (this.#resetAt[token] as number)) this.#forget(token, checksum, version, times.keptUntil)
    else this.dropRecord(token, checksum, version, times.keptUntil)
  }

  #forget(token: number, checksum: number, version: Version, keptUntil: number): void {
    this.#forgotten.add(token, checksum)
    this.#forgottenUpTo[token] = Math.max(this.#forgottenUpTo[token] as number, version)
    this.#expiresAt = Math.max(this.#expiresAt, keptUntil)
  }

  /**
   * Records that a tag invalidation was dropped before the end of its grace period. The version floors, below which
   * absent entries count as deleted, rise only if some member missed the invalidation. Otherwise every member has
   * already applied it.
   */
  dropInvalidation(cache: string, version: Version, record: { isMissed: boolean; keptUntil: number }): void {
    this.#allInvalidations.raise(cache, version + 1)
    if (record.isMissed) this.#missedInvalidations.raise(cache, version + 1)
    this.#expiresAt = Math.max(this.#expiresAt, record.keptUntil)
    this.#droppedUntil = Math.max(this.#droppedUntil, record.keptUntil)
  }

  /**
   * Records that a peer may have dropped a ring token's tombstones up to `version`, which would have expired at
   * `keptUntil`. They cover all keys even of a filtered floor, unless this store has received those tombstones too.
   */
  adopt(token: number, version: Version, keptUntil: number, hasReceived: boolean): void {
    if (!hasReceived) this.#coverAllKeys(token, version)
    this.#raise(token, version, keptUntil)
  }

  #coverAllKeys(token: number, version: Version): void {
    const ofAllKeys = this.#filtered.get(token)
    if (ofAllKeys !== undefined && ofAllKeys < version) this.#filtered.set(token, version)
  }

  #raise(token: number, version: Version, keptUntil: number): void {
    if (version <= (this.#dropped[token] as number)) return
    this.#dropped[token] = version
    this.#expiresAt = Math.max(this.#expiresAt, keptUntil)
  }

  /**
   * Records that this node starts to coordinate a ring token without any of the token's data. This happens on the
   * minority side of a network partition. The token's owners on the other side still hold its entries, and
   * invalidations from before the partition must not delete them.
   */
  startEmpty(token: number): void {
    this.#exemptUpTo[token] = this.#lastMergedInvalidation
  }

  /**
   * Returns the version of the latest delete in a ring token. A tag invalidation that some member missed counts as a
   * delete too, because it may have removed entries of any token.
   */
  lastDeletion(token: number): Version {
    const deleted = Math.max(this.#dropped[token] as number, this.#lastDelete[token] as number)
    const isExempt = this.#lastMissedInvalidation <= (this.#exemptUpTo[token] as number)
    return Math.max(deleted, isExempt ? 0 : this.#lastMissedInvalidation)
  }

  /**
   * Pins the version below which a ring token's deletes may have been forgotten, so that it cannot decrease. Call it
   * before passing a lower version to `setCeiling`, because `dropped()` depends on that version.
   */
  keepDropped(token: number): void {
    this.#coverAllKeys(token, this.#invalidated(token))
    this.#dropped[token] = this.dropped(token)
  }

  /**
   * Forgets what is known about a ring token's deletions and the completeness of its copy, after the store has dropped
   * the token's entries.
   */
  reset(token: number, now: number): void {
    this.#resetAt[token] = now
    this.#filtered.delete(token)
    if (this.#forgottenUpTo[token] !== 0) this.#forgotten.reset(token)
    this.#forgottenUpTo[token] = 0
    this.#dropped[token] = 0
    this.#lastDelete[token] = 0
    this.setCeiling(token, 0)
    this.#exemptUpTo[token] = 0
  }

  /** Clears all version floors once the deletion records that they replace, such as tombstones, would have expired. */
  expire(now: number): void {
    if (!this.isActive || now < this.#expiresAt) return
    this.#expiresAt = Number.NEGATIVE_INFINITY
    this.#dropped.fill(0)
    for (const token of this.#filtered.keys()) this.#filtered.set(token, 0)
    this.#forgotten.clear()
    this.#forgottenUpTo.fill(0)
    this.#missedInvalidations.clear()
    this.#allInvalidations.clear()
  }
}

/** Tracks the highest version that was recorded for each cache, using bounded memory. */
class VersionsByCache {
  readonly #versions = new Map<string, Version>()
  #ofAllCaches: Version = 0
  #highest: Version = 0

  /** Returns the highest version recorded for a cache, or the highest for any cache if `cache` is undefined. */
  get(cache: string | undefined): Version {
    if (cache === undefined || this.#highest === 0) return this.#highest
    return Math.max(this.#ofAllCaches, this.#versions.get(cache) ?? 0)
  }

  raise(cache: string, version: Version): void {
    const before = this.#versions.get(cache)
    this.#highest = Math.max(this.#highest, version)
    if (before === undefined && this.#versions.size >= cacheFloorsMax) {
      this.#ofAllCaches = Math.max(this.#ofAllCaches, version)
    } else this.#versions.set(cache, Math.max(before ?? 0, version))
  }

  clear(): void {
    this.#versions.clear()
    this.#ofAllCaches = 0
    this.#highest = 0
  }
}

/** The fraction of the store's memory that tombstones may take. They count against the memory limit like entries. */
export const tombstonesShareMax = 1 / 16
/**
 * The memory budgets for remembering tag invalidations and the versions of expired entries. They are fractions of the
 * store's memory limit, and are allocated in addition to that limit.
 */
export const tagLogShareMax = 1 / 64
export const expiredVersionsShareMax = 1 / 64

/**
 * The memory budgets for the records that keep deleted data from returning: tombstones, tag invalidations and the
 * versions of expired entries. Beyond a budget, the oldest records are dropped and summarized by version floors.
 */
export interface DeletionBudgets {
  readonly tombstoneBytesMax: number
  readonly tagRecordsMax: number
  readonly expiredVersionBytesMax: number
  /** How long the version of an expired entry must be kept, in milliseconds. */
  readonly graceMs: number
}

/** Returns the budgets for deletion records in a store with the given memory limit. */
export function deletionBudgetsOf(bytesMax: number): DeletionBudgets {
  return {
    tombstoneBytesMax: bytesMax * tombstonesShareMax,
    tagRecordsMax: Math.floor((bytesMax * tagLogShareMax) / tagRecordBytes),
    expiredVersionBytesMax: bytesMax * expiredVersionsShareMax,
    graceMs: 600_000,
  }
}

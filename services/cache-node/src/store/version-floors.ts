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
 * its copy is known to be complete, and the floor never exceeds it:
 *
 *      floor = min(highest dropped record, ceiling)
 *
 *      no copy, or a replica that is still being filled     ceiling 0, so there is no floor
 *      a coordinator that has all entries                   no ceiling
 *      a confirmed replica, or a former coordinator         the last deletion that it knew of when it was complete
 *
 * The replication engine sets the ceilings. Floors end when the last dropped record would have expired.
 */
import type { Version } from '@ringhold/sdk/protocol'
import { tokenCount } from '@ringhold/sdk/ring'
import { tagRecordBytes } from './tag-log.ts'

/**
 * The maximum number of caches for which the store separately tracks the highest tag invalidation that it dropped
 * early. Further caches share one version, which applies to all caches.
 */
export const cacheFloorsMax = 1_024

const unlimited = Number.POSITIVE_INFINITY

export class VersionFloors {
  /**
   * The time at which the grace period of the last dropped deletion record (such as a tombstone) would have ended, on
   * the monotonic clock. Records that peers report as dropped count too.
   */
  #expiresAt = Number.NEGATIVE_INFINITY
  #droppedUntil = Number.NEGATIVE_INFINITY
  /**
   * Three versions for each ring token: that of the highest deletion record (such as a tombstone) that was dropped
   * early, that of the highest tombstone seen, and the ceiling, up to which the local copy is known to have missed no
   * write.
   */
  readonly #dropped = new Float64Array(tokenCount)
  readonly #lastDelete = new Float64Array(tokenCount)
  readonly #ceilings = new Float64Array(tokenCount)
  /**
   * For each ring token, the version up to which dropped tag invalidations are ignored when deciding whether a key that
   * this store lacks was deleted. See `startEmpty`.
   */
  readonly #exemptUpTo = new Float64Array(tokenCount)
  /**
   * For each cache, two versions of tag invalidations that were dropped early: the highest that some fleet member may
   * not have received, and the highest of all.
   */
  readonly #missedInvalidations = new VersionsByCache()
  readonly #allInvalidations = new VersionsByCache()
  #lastMissedInvalidation: Version = 0
  #lastMergedInvalidation: Version = 0

  /**
   * Whether any deletion record (such as a tombstone) was dropped early and would still be within its grace period. If
   * not, no version floors are needed to stand in for such records.
   */
  get isActive(): boolean {
    return this.#expiresAt !== Number.NEGATIVE_INFINITY
  }

  /**
   * The time at which all version floors end, on the monotonic clock. By then, the dropped tombstones and other
   * deletion records that the floors stand in for would have expired.
   */
  get expiresAt(): number {
    return this.#expiresAt
  }

  /**
   * The latest end of a grace period among the deletion records (such as tombstones) that this store itself has dropped
   * early. Records dropped by peers do not count.
   */
  get droppedUntil(): number {
    return this.#droppedUntil
  }

  /**
   * Returns a ring token's version floor: an entry with a lower version that this store does not hold counts as
   * deleted. Without `cache`, it returns the highest floor in any cache. Returns 0 if there is no floor.
   */
  floor(token: number, cache?: string): Version {
    return this.isActive ? Math.min(this.dropped(token, cache), this.#ceilings[token] as number) : 0
  }

  /**
   * Returns the version floor that a ring token would have if its tombstones and other deletion records up to `version`
   * had been dropped too. Below the floor, entries that this store does not hold count as deleted.
   */
  floorCovering(token: number, version: Version): Version {
    return Math.min(Math.max(this.dropped(token), version), this.#ceilings[token] as number)
  }

  /**
   * Returns the version below which this store may lack a ring token's tombstones and other deletion records, because
   * they were dropped early. Unlike `floor`, this also applies if the local copy of the token may have missed writes.
   */
  dropped(token: number, cache?: string): Version {
    if (!this.isActive) return 0
    const invalidated = this.#missedInvalidations.get(cache)
    const counted = invalidated > (this.#exemptUpTo[token] as number) ? invalidated : 0
    return Math.max(this.#dropped[token] as number, Math.min(counted, this.#ceilings[token] as number))
  }

  /** Returns the highest tombstone version that this store has seen for a token. */
  lastDelete(token: number): Version {
    return this.#lastDelete[token] as number
  }

  /**
   * Returns whether a tagged entry with this version may have been deleted by a tag invalidation that the store has
   * since dropped and can no longer check.
   */
  mayBeInvalidated(cache: string, version: Version): boolean {
    return this.isActive && version < this.#allInvalidations.get(cache)
  }

  /**
   * Returns whether this node's copy of a ring token is known to have held all of the token's entries at some point.
   */
  wasComplete(token: number): boolean {
    return (this.#ceilings[token] as number) > 0
  }

  noteDelete(token: number, version: Version): void {
    if (version > (this.#lastDelete[token] as number)) this.#lastDelete[token] = version
  }

  /** Records the version of a tag invalidation that some fleet member may not have received. */
  noteMissedInvalidation(version: Version): void {
    this.#lastMissedInvalidation = Math.max(this.#lastMissedInvalidation, version + 1)
  }

  /**
   * Records that no fleet member is absent, so every member has had the chance to receive all tag invalidations so far.
   */
  noteAllPresent(): void {
    this.#lastMergedInvalidation = this.#lastMissedInvalidation
  }

  /**
   * Records that a key's tombstone or expired version was dropped before its grace period ends at `keptUntil`. The ring
   * token's version floor, below which absent keys count as deleted, stands in for the dropped record.
   */
  dropRecord(token: number, version: Version, keptUntil: number): void {
    this.adopt(token, version, keptUntil)
    this.#droppedUntil = Math.max(this.#droppedUntil, keptUntil)
  }

  /**
   * Records that a tag invalidation was dropped before the end of its grace period. The version floor, below which
   * absent keys count as deleted, rises only if some fleet member missed the invalidation. Otherwise every member has
   * already applied it.
   */
  dropInvalidation(cache: string, version: Version, record: { isMissed: boolean; keptUntil: number }): void {
    this.#allInvalidations.raise(cache, version + 1)
    if (record.isMissed) this.#missedInvalidations.raise(cache, version + 1)
    this.#expiresAt = Math.max(this.#expiresAt, record.keptUntil)
    this.#droppedUntil = Math.max(this.#droppedUntil, record.keptUntil)
  }

  /**
   * Records a peer's report that it has dropped a ring token's tombstones and other deletion records below a version.
   * This store then treats those records as dropped too.
   */
  adopt(token: number, version: Version, keptUntil: number): void {
    if (version <= (this.#dropped[token] as number)) return
    this.#dropped[token] = version
    this.#expiresAt = Math.max(this.#expiresAt, keptUntil)
  }

  /**
   * Marks the local copy of a ring token as complete for all versions, because this node executes all of the token's
   * writes and has all of its entries. The token's version floor then has no upper limit (ceiling).
   */
  removeCeiling(token: number): void {
    this.#ceilings[token] = unlimited
  }

  /**
   * Records that this node starts to coordinate a token without having found a copy of it, as happens on the minority
   * side of a network partition. Invalidations from before the partition must not delete entries that the token's
   * owners on the other side still hold.
   */
  startEmpty(token: number): void {
    this.#exemptUpTo[token] = this.#lastMergedInvalidation
  }

  /**
   * Records that the local copy of a ring token is complete now, but may miss later writes. The token's ceiling, the
   * version up to which the copy counts as complete, is set to the last known deletion.
   */
  fixCeiling(token: number): void {
    const deleted = Math.max(this.#dropped[token] as number, this.#lastDelete[token] as number)
    const isExempt = this.#lastMissedInvalidation <= (this.#exemptUpTo[token] as number)
    this.#ceilings[token] = Math.max(1, deleted, isExempt ? 0 : this.#lastMissedInvalidation)
  }

  /** Records that the local copy of a ring token has missed no write up to at least this version. */
  raiseCeiling(token: number, version: Version): void {
    if (version > (this.#ceilings[token] as number)) this.#ceilings[token] = version
  }

  /**
   * Returns whether the local copy of a ring token counts as complete for all versions, as it does on a coordinator
   * that has all of the token's entries.
   */
  isOpen(token: number): boolean {
    return this.#ceilings[token] === unlimited
  }

  /** Records that the copy of a token lacks entries that still exist elsewhere. */
  markIncomplete(token: number): void {
    this.#dropped[token] = this.dropped(token)
    this.#ceilings[token] = 0
  }

  /**
   * Forgets what is known about a ring token's deletions and the completeness of its copy, after the store has dropped
   * the token's entries.
   */
  reset(token: number): void {
    this.#dropped[token] = 0
    this.#lastDelete[token] = 0
    this.#ceilings[token] = 0
    this.#exemptUpTo[token] = 0
  }

  /**
   * Clears all version floors once the dropped tombstones and other deletion records that they stand in for would all
   * have expired.
   */
  expire(now: number): void {
    if (!this.isActive || now < this.#expiresAt) return
    this.#expiresAt = Number.NEGATIVE_INFINITY
    this.#dropped.fill(0)
    this.#missedInvalidations.clear()
    this.#allInvalidations.clear()
  }
}

/** The highest version noted for each cache, in bounded memory. */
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
 * The fraction of the store's memory that tombstones may take while the fleet includes an older node that relies on
 * tombstones alone to keep deleted keys from returning.
 */
export const legacyTombstonesShareMax = 1 / 2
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

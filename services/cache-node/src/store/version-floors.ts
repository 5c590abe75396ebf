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
 * The maximum number of caches with their own version floor. Invalidations in further caches raise the floor of all.
 */
export const cacheFloorsMax = 1_024

const unlimited = Number.POSITIVE_INFINITY

export class VersionFloors {
  /** When the last dropped record would have expired, on the monotonic clock. Records of peers count too. */
  #expiresAt = Number.NEGATIVE_INFINITY
  #droppedUntil = Number.NEGATIVE_INFINITY
  /** For each ring token: the highest dropped deletion record, the highest tombstone version, and the ceiling. */
  readonly #dropped = new Float64Array(tokenCount)
  readonly #lastDelete = new Float64Array(tokenCount)
  readonly #ceilings = new Float64Array(tokenCount)
  /** For each ring token, the version up to which invalidations raise no floor. See `startEmpty`. */
  readonly #exemptUpTo = new Float64Array(tokenCount)
  /** The highest dropped tag invalidation that some member missed, and the highest of all dropped ones. */
  readonly #missedInvalidations = new VersionsByCache()
  readonly #allInvalidations = new VersionsByCache()
  #lastMissedInvalidation: Version = 0
  #lastMergedInvalidation: Version = 0

  /**
   * Whether any deletion record was dropped early and is still within its grace period. If not, there are no floors.
   */
  get isActive(): boolean {
    return this.#expiresAt !== Number.NEGATIVE_INFINITY
  }

  /** The time at which all version floors end, on the monotonic clock. */
  get expiresAt(): number {
    return this.#expiresAt
  }

  /** The end of the grace period of the newest deletion record that this store itself has dropped. */
  get droppedUntil(): number {
    return this.#droppedUntil
  }

  /** Returns the floor of a token in one cache, or the highest in any cache; 0 if there is none. */
  floor(token: number, cache?: string): Version {
    return this.isActive ? Math.min(this.dropped(token, cache), this.#ceilings[token] as number) : 0
  }

  /** Returns the floor that a token would have if its deletion records up to `version` had been dropped too. */
  floorCovering(token: number, version: Version): Version {
    return Math.min(Math.max(this.dropped(token), version), this.#ceilings[token] as number)
  }

  /**
   * Returns the version below which this store may lack deletion records of a token. Unlike `floor`, this also applies
   * if the token's copy is incomplete.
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

  /** Returns whether an entry with tags may be covered by a tag invalidation that has been dropped. */
  mayBeInvalidated(cache: string, version: Version): boolean {
    return this.isActive && version < this.#allInvalidations.get(cache)
  }

  /** Returns whether the copy of a token has been complete at any time. */
  wasComplete(token: number): boolean {
    return (this.#ceilings[token] as number) > 0
  }

  noteDelete(token: number, version: Version): void {
    if (version > (this.#lastDelete[token] as number)) this.#lastDelete[token] = version
  }

  /** Records a tag invalidation that some member has missed. */
  noteMissedInvalidation(version: Version): void {
    this.#lastMissedInvalidation = Math.max(this.#lastMissedInvalidation, version + 1)
  }

  /** Records that no member is absent, so that every member has had the chance to learn the invalidations so far. */
  noteAllPresent(): void {
    this.#lastMergedInvalidation = this.#lastMissedInvalidation
  }

  /** Records that the deletion record of a key was dropped, although it was to be kept until `keptUntil`. */
  dropRecord(token: number, version: Version, keptUntil: number): void {
    this.adopt(token, version, keptUntil)
    this.#droppedUntil = Math.max(this.#droppedUntil, keptUntil)
  }

  /**
   * Records that a tag invalidation was dropped early. This raises a floor only if some member missed the invalidation,
   * because all other members have already applied it.
   */
  dropInvalidation(cache: string, version: Version, record: { isMissed: boolean; keptUntil: number }): void {
    this.#allInvalidations.raise(cache, version + 1)
    if (record.isMissed) this.#missedInvalidations.raise(cache, version + 1)
    this.#expiresAt = Math.max(this.#expiresAt, record.keptUntil)
    this.#droppedUntil = Math.max(this.#droppedUntil, record.keptUntil)
  }

  /** Adopts a peer's report that a token's deletion records below a version have been dropped. */
  adopt(token: number, version: Version, keptUntil: number): void {
    if (version <= (this.#dropped[token] as number)) return
    this.#dropped[token] = version
    this.#expiresAt = Math.max(this.#expiresAt, keptUntil)
  }

  /** Removes the ceiling of a token: this node executes all of its writes and has all of its entries. */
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

  /** Fixes a token's ceiling at the last known deletion: the local copy is complete now, but may miss later writes. */
  fixCeiling(token: number): void {
    const deleted = Math.max(this.#dropped[token] as number, this.#lastDelete[token] as number)
    const isExempt = this.#lastMissedInvalidation <= (this.#exemptUpTo[token] as number)
    this.#ceilings[token] = Math.max(1, deleted, isExempt ? 0 : this.#lastMissedInvalidation)
  }

  /** Records that the copy of a token is complete at least up to a version. */
  raiseCeiling(token: number, version: Version): void {
    if (version > (this.#ceilings[token] as number)) this.#ceilings[token] = version
  }

  /** Returns whether a token has no ceiling. */
  isOpen(token: number): boolean {
    return this.#ceilings[token] === unlimited
  }

  /** Records that the copy of a token lacks entries that still exist elsewhere. */
  markIncomplete(token: number): void {
    this.#dropped[token] = this.dropped(token)
    this.#ceilings[token] = 0
  }

  /** Forgets a token whose entries were dropped. */
  reset(token: number): void {
    this.#dropped[token] = 0
    this.#lastDelete[token] = 0
    this.#ceilings[token] = 0
    this.#exemptUpTo[token] = 0
  }

  /** Ends all floors once the grace period of every dropped record is over. */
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

  /** Returns the version of a cache, or the highest of any cache. */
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
/** The tombstone budget while the fleet includes a node without version floors, which relies on tombstones alone. */
export const legacyTombstonesShareMax = 1 / 2
/** The budgets for tag invalidations and for expired versions, as fractions of the memory limit and on top of it. */
export const tagLogShareMax = 1 / 64
export const expiredVersionsShareMax = 1 / 64

/** The memory that a store spends on each kind of deletion record before version floors replace the oldest ones. */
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

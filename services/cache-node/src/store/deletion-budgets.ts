import { tagRecordBytes } from './tag-log.ts'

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

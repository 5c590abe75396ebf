/** The memory that a store spends on each kind of deletion record. Beyond it, see version-floors.ts. */
import { tagRecordBytes } from './tag-log.ts'

/** The share of the memory that tombstones may take. They count against the memory like entries. */
export const tombstonesShareMax = 1 / 16
/** The same while a node without version floors is in the fleet, which relies on tombstones alone. */
export const legacyTombstonesShareMax = 1 / 2
/** The share for tag invalidations, and for the versions of expired entries. Both come on top of the memory. */
export const tagLogShareMax = 1 / 64
export const expiredVersionsShareMax = 1 / 64

export interface DeletionBudgets {
  readonly tombstoneBytesMax: number
  readonly tagRecordsMax: number
  readonly expiredVersionBytesMax: number
  /** How long the version of an expired entry must be kept, in milliseconds. */
  readonly graceMs: number
}

/** Returns the budgets of a store with this much memory. */
export function deletionBudgetsOf(bytesMax: number): DeletionBudgets {
  return {
    tombstoneBytesMax: bytesMax * tombstonesShareMax,
    tagRecordsMax: Math.floor((bytesMax * tagLogShareMax) / tagRecordBytes),
    expiredVersionBytesMax: bytesMax * expiredVersionsShareMax,
    graceMs: 600_000,
  }
}

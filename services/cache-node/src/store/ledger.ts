import type { AbsenceReason } from './store.ts'

/** The store's memory use in bytes, broken down by kind of data. */
export interface BytesByKind {
  values: number
  keys: number
  /** Entry headers and alignment padding. */
  headers: number
  tombstones: number
  index: number
}

/** The number of misses for each reason. */
export type MissCounts = Record<AbsenceReason, number>

/** Running totals of what the store holds, and of its hits, misses, evictions and expirations. */
export class Ledger {
  readonly bytes: BytesByKind = { values: 0, keys: 0, headers: 0, tombstones: 0, index: 0 }
  readonly misses: MissCounts = { evicted: 0, expired: 0, deleted: 0, never: 0 }
  entries = 0
  tombstones = 0
  hits = 0
  evictions = 0
  expirations = 0

  /** Counts an entry that is added (`sign` is 1) or removed (`sign` is -1). */
  entry(sign: 1 | -1, size: number, lengths: { readonly key: number; readonly value: number }): void {
    this.entries += sign
    this.bytes.keys += sign * lengths.key
    this.bytes.values += sign * lengths.value
    this.bytes.headers += sign * (size - lengths.key - lengths.value)
  }

  /** Resets the counts of stored data. Event counts, such as hits and evictions, are kept. */
  clear(): void {
    this.entries = 0
    this.tombstones = 0
    Object.assign(this.bytes, { values: 0, keys: 0, headers: 0, tombstones: 0 })
  }

  tombstone(sign: 1 | -1, size: number): void {
    this.tombstones += sign
    this.bytes.tombstones += sign * size
  }

  /**
   * Subtracts the entries and tombstones of a dropped token from the counts. Their bytes are subtracted later, as each
   * one is freed.
   */
  leave({ entries, tombstones }: { readonly entries: number; readonly tombstones: number }): void {
    this.entries -= entries
    this.tombstones -= tombstones
  }
}

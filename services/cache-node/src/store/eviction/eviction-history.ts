/**
 * EvictionHistory remembers why and how long ago keys left the store, by 20-bit fingerprint. It explains misses, and
 * serves as S3-FIFO's ghost queue: a key that returns soon after its eviction skips the probation queue.
 *
 *       set of 8 × 32 bits, selected by the hash:   | fingerprint 20 | age 10 | reason 2 |
 *
 * Age is measured in evictions, in units of about a sixteenth of the stored entries. A full set overwrites its oldest
 * record. False positives occur for about 8 in a million unknown keys, and are harmless because both uses are hints.
 */
import type { MissReason } from '@ringhold/sdk/internal/protocol'

const ways = 8
const ageBits = 10
const ageMask = 2 ** ageBits - 1
const agesPerHistory = 16
/**
 * A key counts as recently evicted until this fraction of the store's entries has been evicted after it, as in
 * S3-FIFO's ghost queue.
 */
const historyShare = 0.9
const per32Bits = 2 ** -32

/**
 * The reason why an entry left the store. 'retired' means evicted from S3-FIFO's main queue, and 'evicted' covers all
 * other evictions, such as those from the probation queue, where new entries start. Only an 'evicted' key may go
 * straight to the main queue when it is written again.
 */
export type RemovalReason = 'retired' | 'deleted' | 'evicted' | 'expired'

const reasons: readonly RemovalReason[] = ['retired', 'deleted', 'evicted', 'expired']

export class EvictionHistory {
  readonly #records: Uint32Array
  readonly #sets: number
  #age = agesPerHistory
  #sinceAge = 0

  constructor(bytes: number) {
    this.#sets = Math.max(64, Math.floor(bytes / (4 * ways)))
    this.#records = new Uint32Array(this.#sets * ways)
  }

  /** Records why a key left the store. `entries` is the store's entry count, which determines how fast records age. */
  note(hash: number, departure: RemovalReason, entries: number): void {
    if (departure === 'evicted' && ++this.#sinceAge >= (entries * historyShare) / agesPerHistory) {
      this.#sinceAge = 0
      this.#age = (this.#age + 1) & ageMask
    }
    const fingerprint = fingerprintOf(hash)
    const from = this.#setOf(hash)
    let slot = from
    let oldest = -1
    for (let way = from; way < from + ways; way++) {
      const record = this.#records[way] as number
      const age = record === 0 || record >>> 12 === fingerprint ? Number.POSITIVE_INFINITY : this.#ageOf(record)
      if (age <= oldest) continue
      oldest = age
      slot = way
    }
    this.#records[slot] = (fingerprint << 12) | (this.#age << 2) | reasons.indexOf(departure)
  }

  /** Returns why a key last left the store, or undefined if that is unknown or has been forgotten. */
  reasonOf(hash: number): MissReason | undefined {
    const slot = this.#find(hash)
    if (slot < 0) return undefined
    const departure = reasons[(this.#records[slot] as number) & 3] as RemovalReason
    return departure === 'retired' ? 'evicted' : departure
  }

  /**
   * Removes the history record of a key that is being written again. Returns whether the key was recently evicted from
   * the probation queue, where new entries start (a ghost-queue hit in S3-FIFO).
   */
  readmit(hash: number): boolean {
    const slot = this.#find(hash)
    if (slot < 0) return false
    const record = this.#records[slot] as number
    this.#records[slot] = 0
    return reasons[record & 3] === 'evicted' && this.#ageOf(record) <= agesPerHistory
  }

  #ageOf(record: number): number {
    return (this.#age - ((record >>> 2) & ageMask)) & ageMask
  }

  #setOf(hash: number): number {
    return Math.floor((hash >>> 0) * this.#sets * per32Bits) * ways
  }

  #find(hash: number): number {
    const fingerprint = fingerprintOf(hash)
    const from = this.#setOf(hash)
    for (let way = from; way < from + ways; way++) {
      const record = this.#records[way] as number
      if (record >>> 12 === fingerprint && record !== 0) return way
    }
    return -1
  }
}

/**
 * Returns the fingerprint under which a key is remembered: the low 20 bits of its hash. The high bits select the
 * bucket, so one 32-bit hash serves both purposes.
 */
function fingerprintOf(hash: number): number {
  return hash & 0xfffff
}

/**
 * Counts how often each value has been read lately, which decides whether it is hot. A value is known by its version
 * and size, so counting needs no lookup of a key, and a value that keeps changing is never hot.
 *
 * The table has a fixed size. A value takes one off the count of another that occupies its slot, and gets the slot at
 * zero, as in the algorithm of Misra and Gries (1982). So values that are rarely read erase each other.
 */
import type { Version } from '../protocol/index.ts'
import { hash32 } from '../ring/index.ts'

/** A value that has been postponed needs this many further reads. */
export const readsAfterRefusal = 248
const slotBits = 14

export class ReadCounts {
  /** For each slot, the fingerprint of a value, the reads that it still needs, and the time of its first read. */
  readonly #fingerprints = new Int32Array(2 ** slotBits)
  readonly #missingReads = new Uint8Array(2 ** slotBits)
  readonly #firstReadAt = new Float64Array(2 ** slotBits)
  /** For each hash of a key, how often its values are still passed over. */
  readonly #skips = new Uint8Array(2 ** slotBits)
  /** The slot of the latest value that has been noted. */
  #slot = 0
  readonly #reads: number

  /** A value is hot after `reads` reads, which must be at least 2. */
  constructor(reads: number) {
    this.#reads = reads
  }

  /**
   * Counts a read at the time `now`. If that makes the value hot, it forgets the value, and returns the time of the
   * first read that it has counted.
   */
  note(version: Version, bytes: number, now: number): number | undefined {
    const fingerprint = Math.imul(version ^ Math.imul(bytes + version / 2 ** 32, 0x85ebca6b), 0x9e3779b1) | 1
    const slot = fingerprint >>> (32 - slotBits)
    const missing = this.#missingReads[slot] as number
    this.#slot = slot
    if (this.#fingerprints[slot] === fingerprint && missing > 0) {
      this.#missingReads[slot] = missing - 1
      return missing === 1 ? this.#firstReadAt[slot] : undefined
    }
    if (missing > 0 && missing < this.#reads - 1) this.#missingReads[slot] = missing + 1
    else {
      this.#fingerprints[slot] = fingerprint
      this.#missingReads[slot] = this.#reads - 1
      this.#firstReadAt[slot] = now
    }
    return undefined
  }

  /** Passes over the next `times` values of a key that become hot, because its values change too soon. */
  skip(key: string, times: number): void {
    this.#skips[slotOfKey(key)] = times
  }

  /** Returns whether to pass over a value that has just become hot, and counts that. */
  skips(key: string): boolean {
    const slot = slotOfKey(key)
    const left = this.#skips[slot] as number
    if (left > 0) this.#skips[slot] = left - 1
    return left > 0
  }

  /** Postpones the value that has just become hot, because the work of making its template was wasted. */
  postpone(): void {
    this.#missingReads[this.#slot] = readsAfterRefusal
  }
}

function slotOfKey(key: string): number {
  return hash32(key, 0) >>> (32 - slotBits)
}

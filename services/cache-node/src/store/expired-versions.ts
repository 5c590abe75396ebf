/**
 * A fixed-size table of the last versions of keys that have left the store without a tombstone, for example by expiry.
 * An older version of such a key may still exist on another node, and must not be replicated back.
 *
 * The table is set-associative with eight slots per set, and identifies a key by a 64-bit fingerprint. When a set is
 * full, its oldest record is displaced. A callback then lets the store raise the ring token's version floor, a single
 * version below which keys that the store does not hold count as deleted.
 */
import type { Version } from '@ringhold/sdk/internal/protocol'

const ways = 8
const bytesPerWay = 22
const per32Bits = 2 ** -32
export const secondMs = 1_000

/** The 64-bit fingerprint of a key, made of two independent 32-bit hashes. */
export interface KeyFingerprint {
  readonly hash: number
  readonly checksum: number
}

/**
 * Called when the table of expired versions overwrites an old record for lack of space. It receives the record's ring
 * token, its version, the start of the second in which it was recorded, and its key's checksum.
 */
export type OnDisplaced = (token: number, version: Version, notedAt: number, checksum: number) => void

export class ExpiredVersions {
  readonly #sets: number
  /** The key fingerprints, as two numbers per slot: the hash and the checksum. */
  readonly #fingerprints: Uint32Array
  readonly #versions: Float64Array
  readonly #tokens: Uint16Array
  /** The time at which each version was recorded, in whole seconds on the monotonic clock. */
  readonly #seconds: Int32Array
  readonly #onDisplaced: OnDisplaced | undefined
  #highest: Version = 0

  constructor(bytes: number, onDisplaced?: OnDisplaced) {
    this.#sets = Math.max(1, Math.floor(bytes / (ways * bytesPerWay)))
    this.#fingerprints = new Uint32Array(2 * this.#sets * ways)
    this.#versions = new Float64Array(this.#sets * ways)
    this.#tokens = new Uint16Array(this.#sets * ways)
    this.#seconds = new Int32Array(this.#sets * ways)
    this.#onDisplaced = onDisplaced
  }

  /** Whether no version has ever been recorded. */
  get isEmpty(): boolean {
    return this.#highest === 0
  }

  /** The highest version that has ever been recorded, or 0. */
  get highest(): Version {
    return this.#highest
  }

  note(fingerprint: KeyFingerprint, version: Version, token: number, now: number): void {
    if (version > this.#highest) this.#highest = version
    const known = this.#find(fingerprint)
    const slot = known < 0 ? this.#freeSlot(fingerprint) : known
    this.#fingerprints[2 * slot] = fingerprint.hash
    this.#fingerprints[2 * slot + 1] = fingerprint.checksum
    this.#versions[slot] = known < 0 ? version : Math.max(version, this.#versions[slot] as number)
    this.#tokens[slot] = token
    this.#seconds[slot] = Math.floor(now / secondMs)
  }

  /** Returns the highest version recorded for a key, or undefined if there is none or a newer record took its slot. */
  versionOf(fingerprint: KeyFingerprint): Version | undefined {
    const slot = this.#find(fingerprint)
    return slot < 0 ? undefined : this.#versions[slot]
  }

  #find(fingerprint: KeyFingerprint): number {
    const [hash, checksum] = [fingerprint.hash >>> 0, fingerprint.checksum >>> 0]
    const from = this.#setOf(fingerprint)
    for (let slot = from; slot < from + ways; slot++) {
      if (this.#fingerprints[2 * slot] !== hash || this.#fingerprints[2 * slot + 1] !== checksum) continue
      if ((this.#versions[slot] as number) > 0) return slot
    }
    return -1
  }

  #freeSlot(fingerprint: KeyFingerprint): number {
    const from = this.#setOf(fingerprint)
    const seconds = this.#seconds
    let oldest = from
    for (let slot = from; slot < from + ways; slot++) {
      if (this.#versions[slot] === 0) return slot
      const ageSeconds = (seconds[oldest] as number) - (seconds[slot] as number)
      const isLower = (this.#versions[slot] as number) < (this.#versions[oldest] as number)
      if (ageSeconds > 0 || (ageSeconds === 0 && isLower)) oldest = slot
    }
    const notedAt = (seconds[oldest] as number) * secondMs
    const checksum = this.#fingerprints[2 * oldest + 1] as number
    this.#onDisplaced?.(this.#tokens[oldest] as number, this.#versions[oldest] as number, notedAt, checksum)
    return oldest
  }

  #setOf({ hash }: KeyFingerprint): number {
    return Math.floor((hash >>> 0) * this.#sets * per32Bits) * ways
  }
}

/**
 * One Bloom filter for each ring token, of the keys whose deletion records were dropped early. It may report a key that
 * was never added, which costs an entry. It never overlooks one, which would let a deleted entry return.
 */
import { tokenCount } from '@ringhold/sdk/ring'
import { cacheChecksumOf, keyChecksum } from './digests.ts'
import type { KeyLocation } from './store.ts'

/** The fraction of the store's memory that the filters take in addition to it, and their least size in all. */
export const forgottenKeysShare = 1 / 128
const bytesMin = 512 * 1_024
/** This number is best for a filter that holds ten times as many keys as the budget for tombstones. */
const bitsPerKey = 5
const per32Bits = 2 ** -32

/** Returns the checksum that stands for a key. Unlike the store's keyed hash, it needs no record of the key's cache. */
export function checksumOfKey({ cache, key }: KeyLocation): number {
  return keyChecksum(cacheChecksumOf(cache), key, 0, key.length)
}

export class ForgottenKeys {
  readonly #bytesPerToken: number
  /** Most nodes never add a key, so the first one allocates the filters. */
  #bits: Uint8Array | undefined

  constructor(storeBytes: number) {
    this.#bytesPerToken = Math.floor(Math.max(bytesMin, storeBytes * forgottenKeysShare) / tokenCount)
  }

  add(token: number, checksum: number): void {
    this.#bits ??= new Uint8Array(tokenCount * this.#bytesPerToken)
    for (let round = 0; round < bitsPerKey; round++) {
      const bit = this.#bitOf(checksum, round)
      const at = token * this.#bytesPerToken + (bit >>> 3)
      this.#bits[at] = (this.#bits[at] as number) | (1 << (bit & 7))
    }
  }

  mayHave(token: number, checksum: number): boolean {
    for (let round = 0; round < bitsPerKey; round++) {
      const bit = this.#bitOf(checksum, round)
      if (((this.#bits?.[token * this.#bytesPerToken + (bit >>> 3)] ?? 0) & (1 << (bit & 7))) === 0) return false
    }
    return true
  }

  reset(token: number): void {
    this.#bits?.fill(0, token * this.#bytesPerToken, (token + 1) * this.#bytesPerToken)
  }

  clear(): void {
    this.#bits = undefined
  }

  /** Derives the positions from one checksum by double hashing (Kirsch and Mitzenmacher, 2006). */
  #bitOf(checksum: number, round: number): number {
    const step = Math.imul(checksum ^ (checksum >>> 16), 0x9e3779b1)
    return Math.floor(((checksum + round * step) >>> 0) * per32Bits * 8 * this.#bytesPerToken)
  }
}

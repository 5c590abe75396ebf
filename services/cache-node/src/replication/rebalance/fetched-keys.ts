/**
 * The keys of syncing tokens that were fetched from all their sources. The local state of such a key is authoritative
 * even when the key is absent: an older copy that arrives later must not replace a value that was written here in the
 * meantime and has since expired or been evicted.
 *
 * Keys are stored exactly up to `fetchedBytesMax`. Further keys go into a Bloom filter for each token and are fetched
 * again for every command. A false positive of the filter causes a miss, but never returns an old value.
 */
import { hash32, hash32Bytes, tokenCount } from '@ringhold/sdk/ring'
import type { Place } from '../../store/store.ts'
import { keyReferenceText } from '../key-reference.ts'

/** The heap memory that a key takes in a Set, in addition to its characters. */
const overheadBytes = 64
/** A sync takes time in proportion to the store's memory, so the filters of all tokens together get a share of it. */
const filterShare = 1 / 128
const filterBytesMin = 256
const bitsPerKey = 4

interface TokenKeys {
  readonly exact: Set<string>
  bytes: number
  filter: Uint8Array | undefined
}

export interface FetchedKeysOptions {
  readonly fetchedBytesMax: number
  /** The memory of the store. */
  readonly storeBytes: number
}

export class FetchedKeys {
  readonly #ofTokens = new Map<number, TokenKeys>()
  readonly #bytesMax: number
  readonly #filterBytes: number
  #bytes = 0

  constructor({ fetchedBytesMax, storeBytes }: FetchedKeysOptions) {
    this.#bytesMax = fetchedBytesMax
    this.#filterBytes = Math.max(filterBytesMin, Math.ceil((storeBytes * filterShare) / tokenCount))
  }

  /** Returns whether the key is known to have been fetched. */
  has(place: Place): boolean {
    return this.#ofTokens.get(place.token)?.exact.has(keyReferenceText(place)) ?? false
  }

  /** Returns whether the key may be one of those that were fetched while the exact table was full. */
  mayHaveOverflowed(place: Place): boolean {
    const filter = this.#ofTokens.get(place.token)?.filter
    if (filter === undefined) return false
    return bitsOf(place, filter).every((bit) => ((filter[bit >>> 3] as number) & (1 << (bit & 7))) !== 0)
  }

  add(place: Place): void {
    let keys = this.#ofTokens.get(place.token)
    if (keys === undefined) {
      keys = { exact: new Set(), bytes: 0, filter: undefined }
      this.#ofTokens.set(place.token, keys)
    }
    const text = keyReferenceText(place)
    if (keys.exact.has(text)) return
    const bytes = text.length + overheadBytes
    if (this.#bytes + bytes <= this.#bytesMax) {
      keys.exact.add(text)
      keys.bytes += bytes
      this.#bytes += bytes
      return
    }
    keys.filter ??= new Uint8Array(this.#filterBytes)
    const { filter } = keys
    for (const bit of bitsOf(place, filter)) filter[bit >>> 3] = (filter[bit >>> 3] as number) | (1 << (bit & 7))
  }

  /** Forgets the keys of a token that has finished syncing, or whose sources have changed. */
  forget(token: number): void {
    this.#bytes -= this.#ofTokens.get(token)?.bytes ?? 0
    this.#ofTokens.delete(token)
  }

  clear(): void {
    this.#ofTokens.clear()
    this.#bytes = 0
  }
}

function bitsOf({ cache, key }: Place, filter: Uint8Array): number[] {
  return Array.from({ length: bitsPerKey }, (_, seed) => hash32Bytes(key, hash32(cache, seed)) % (filter.length * 8))
}

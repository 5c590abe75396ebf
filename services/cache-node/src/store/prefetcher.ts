/**
 * Prefetcher loads the entries for a batch of commands into the CPU cache before the commands run.
 *
 * A read causes two dependent cache misses: the index bucket, then the entry. The misses of different commands are
 * independent and can overlap, but only if they are issued close together. A CPU executes a few hundred instructions
 * ahead, which is less than one command takes.
 *
 *       add        key ─► hash and ticket        for every key of the batch; arithmetic only
 *       prefetch   bucket, bucket, bucket, …     one short loop each, so that many loads are in flight
 *                  digest, digest, …             only for keys that will be written
 *                  entry, entry, entry, …
 *       find       ticket ─► address of the entry, which is now in the CPU cache
 *
 * Prefetching is only a hint. Whatever happened in between, `find` returns the entry of exactly that key or nothing. It
 * compares the key and checks the entry's freed flag. It ignores the whole batch once any segment has been freed,
 * because that memory may have been reused.
 */
import type { CacheState } from './cache-names.ts'
import type { EntryTable } from './entry-table.ts'
import { tagOf } from './hash-index.ts'
import { entryLines } from './memory/entry.ts'
import type { KeyRange } from './store.ts'

/** The maximum number of keys in a prefetch batch, chosen so that the loaded memory fits into the CPU's L1 cache. */
export const keysAheadMax = 32
/**
 * Each prefetched key gets an integer handle (ticket) for finding its lookup result later. The handle has `batchBits`
 * bits for the batch number, and `keyBits` bits for the key's position in the batch.
 */
const batchBits = 25
const keyBits = Math.log2(keysAheadMax)

export class Prefetcher {
  /** The XOR of the prefetched words. It is stored only so that V8 does not optimize the reads away. */
  seen = 0
  readonly #entryTable: EntryTable
  readonly #caches = new Int32Array(keysAheadMax)
  readonly #tokens = new Int32Array(keysAheadMax)
  readonly #hashes = new Int32Array(keysAheadMax)
  readonly #tags = new Int32Array(keysAheadMax)
  readonly #addresses = new Uint32Array(keysAheadMax)
  /** The ring tokens of the keys in the batch that will be written. */
  readonly #written = new Uint32Array(keysAheadMax)
  #batch = 0
  #count = 0
  #writes = 0
  #isFetched = false
  #freeCount = 0

  constructor(entryTable: EntryTable) {
    this.#entryTable = entryTable
  }

  /**
   * Adds a key to the prefetch batch, and stores its batch number and position in `key.ticket`. The key is ignored if
   * the batch is full or its cache is unknown.
   */
  add(token: number, key: KeyRange, isWrite: boolean): void {
    if (this.#isFetched) this.#begin()
    const cache = this.#entryTable.names.find(key.cache)
    if (cache === undefined || this.#count === keysAheadMax) return
    const at = this.#count++
    const hash = this.#entryTable.hashOf(cache, key)
    this.#caches[at] = cache.id
    this.#tokens[at] = token
    this.#hashes[at] = hash
    this.#tags[at] = tagOf(token, hash)
    if (isWrite) this.#written[this.#writes++] = token
    key.ticket = (this.#batch << keyBits) | at
  }

  /** Loads the index buckets, digests and entries of the batch's keys into the CPU cache, unless no key is new. */
  prefetch(): void {
    if (this.#isFetched) return
    const { index, segments, digests } = this.#entryTable
    const addresses = this.#addresses
    const count = this.#count
    for (let at = 0; at < count; at++) {
      addresses[at] = index.bucketAddressOf(this.#tokens[at] as number, this.#tags[at] as number)
    }
    let seen = segments.touch(addresses, count, 1) ^ digests.touch(this.#written, this.#writes)
    for (let at = 0; at < count; at++) {
      addresses[at] = index.guess(this.#tokens[at] as number, this.#tags[at] as number)
    }
    seen ^= segments.touch(addresses, count, entryLines)
    this.seen = seen
    this.#freeCount = segments.freeCount
    this.#isFetched = true
  }

  /**
   * Returns whether a key's ticket (its prefetch batch number and position) belongs to the last prefetched batch and to
   * this cache. Only then may the ticket be used with `hashOf` and `find`.
   */
  isValid(ticket: number, cache: CacheState): boolean {
    return ticket >> keyBits === this.#batch && this.#isFetched && this.#caches[ticket % keysAheadMax] === cache.id
  }

  hashOf(ticket: number): number {
    return this.#hashes[ticket % keysAheadMax] as number
  }

  /** Returns the prefetched address of a key's entry if the entry is still there, and 0 otherwise. */
  find(key: KeyRange, cache: CacheState): number {
    const { fields, segments } = this.#entryTable
    const address = this.#addresses[key.ticket % keysAheadMax] as number
    if (address === 0 || segments.freeCount !== this.#freeCount || fields.isFreed(address)) return 0
    return fields.hasKey(address, cache.id, key) ? address : 0
  }

  #begin(): void {
    this.#batch = (this.#batch + 1) % 2 ** batchBits
    this.#count = 0
    this.#writes = 0
    this.#isFetched = false
  }
}

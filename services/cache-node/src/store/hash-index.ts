/**
 * HashIndex maps keys to entry addresses. It consists of 1,024 hash tables, one for every 16 ring tokens, which grow
 * independently. Each table uses bucketed two-choice hashing, with one step of cuckoo displacement.
 *
 *       token, 14 bits                keyed hash of the key, 28 bits
 *       | table 10 | low 4 |          selects two buckets of the table
 *
 *       bucket, 64 bytes: | tag | tag | … 8 | address | address | … 8 |      tag = low 4 token bits + 28 hash bits
 *
 *       table: buckets 0 … n-1, in pages allocated from segments; a key is always in one of its two buckets
 *
 * A table that is 7/8 full grows in place by a quarter. Both bucket numbers are hashes scaled to the number of buckets,
 * so every entry either stays or moves to a higher bucket, and a pass from the last bucket to the first visits each
 * entry once. Growing needs no second copy of the table, involves no other table, and reads no keys.
 *
 * A lookup reads at most two buckets (16 slots), whatever the keys are. Keys that were built to share a ring token all
 * land in one table, but the keyed hash still spreads them evenly there. All keys of a token can be found by scanning
 * one table.
 */
import { assert } from '@ringhold/sdk/internal/protocol'
import { type ByteRange, tokenCount } from '@ringhold/sdk/ring'
import { IndexPages } from './memory/index-pages.ts'
import type { Segments } from './memory/segments.ts'

/** The number of hash tables in the index. */
export const tableCount = 1_024
const tableShift = Math.log2(tokenCount / tableCount)
const hashBits = 32 - tableShift
const slots = 8
const bucketShift = 4
/**
 * Selects the size of an index page (2 ** `shift` buckets) from the store's memory limit. Each of the 1,024 hash tables
 * needs at least one page, so small stores use small pages.
 */
const pageShifts = [
  { belowBytes: 128 * 2 ** 20, shift: 0 },
  { belowBytes: 2 ** 30, shift: 3 },
  { belowBytes: Number.POSITIVE_INFINITY, shift: 6 },
] as const
/** The load factor above which a table grows. */
const loadMax = 0.875
/** The load factor below which a table shrinks. */
const loadMin = 0.4
const growth = 0.25
const per32Bits = 2 ** -32
/** `eachOfTokens` loads about this many entries together. */
const batchAddresses = 64

/** The number of ring tokens that share one table of the index. */
export const tokensPerTable = tokenCount / tableCount

/** Checks whether the entry at an address has the key that is being looked up. */
export interface KeyMatcher {
  hasKey(address: number, cache: number, key: ByteRange): boolean
}

/** A range of consecutive buckets in one table of the index. */
export interface BucketRange {
  readonly from: number
  readonly count: number
}

const allBuckets: BucketRange = { from: 0, count: 2 ** 30 - 1 }

/**
 * Returns a key's index tag: the signed 32-bit fingerprint that the index stores instead of the key. It combines the
 * low bits of the ring token with the key's hash.
 */
export function tagOf(token: number, hash: number): number {
  return ((token & (tokensPerTable - 1)) << hashBits) | (hash >>> tableShift)
}

/** Returns the number of the index table that holds the keys of a ring token. */
export function tableOf(token: number): number {
  return token >>> tableShift
}

/**
 * Recovers an entry's ring token from the number of its hash table (high bits) and its fingerprint `tag` (low bits).
 */
export function tokenOfTag(table: number, tag: number): number {
  return (table << tableShift) | (tag >>> hashBits)
}

/** Extracts the key's hash from its index fingerprint `tag`. Paged scans return entries in the order of this hash. */
export function hashOfTag(tag: number): number {
  return tag & (hashCount - 1)
}

/** The number of distinct values that `hashOfTag` can return. */
export const hashCount = 2 ** hashBits

export class HashIndex {
  /** The number of entries and tombstones in the index. */
  entries = 0
  /** The XOR of the prefetched words. It is stored only so that V8 does not optimize the reads away. */
  touched = 0
  readonly #batch = new Uint32Array(batchAddresses + slots)
  readonly #segments: Segments
  readonly #matcher: KeyMatcher
  readonly #pageShift: number
  readonly #pageBytes: number
  readonly #pages: number[][] = Array.from({ length: tableCount }, () => [])
  /**
   * Two numbers for each hash table: its page count and the address of its first page. With this compact copy, most
   * lookups do not have to read `#pages`.
   */
  readonly #heads = new Uint32Array(2 * tableCount)
  readonly #counts = new Uint32Array(tableCount)
  readonly #allocator: IndexPages

  constructor(segments: Segments, matcher: KeyMatcher, bytesMax: number) {
    this.#segments = segments
    this.#matcher = matcher
    this.#pageShift = pageShifts.find(({ belowBytes }) => bytesMax < belowBytes)?.shift ?? 0
    this.#pageBytes = 4 << (bucketShift + this.#pageShift)
    this.#allocator = new IndexPages(segments, this.#pageBytes, (owner, page) => {
      const table = owner % tableCount
      const pages = this.#pages[table] as number[]
      pages[Math.floor(owner / tableCount)] = page
      this.#notePages(table)
    })
  }

  /** The memory that the index's pages take, in bytes. */
  get bytes(): number {
    return this.#allocator.count * this.#pageBytes
  }

  /** The load factor: the fraction of slots that are occupied. */
  get load(): number {
    return this.#allocator.count === 0 ? 0 : this.entries / (this.#allocator.count << (this.#pageShift + 3))
  }

  /** Returns the address of a key's entry, or 0 if there is none. */
  find(token: number, tag: number, cache: number, key: ByteRange): number {
    const table = token >>> tableShift
    const buckets = (this.#heads[2 * table] as number) << this.#pageShift
    if (buckets === 0) return 0
    let bucket = firstBucket(tag, buckets)
    for (let choice = 0; choice < 2; choice++) {
      const page = this.#pageOf(table, bucket)
      const words = this.#segments.wordsOf(page)
      const at = this.#bucketIn(page, bucket)
      for (let slot = at; slot < at + slots; slot++) {
        if (((words[slot] as number) | 0) !== tag) continue
        const address = words[slot + slots] as number
        if (address !== 0 && this.#matcher.hasKey(address, cache, key)) return address
      }
      bucket = secondBucket(tag, buckets)
    }
    return 0
  }

  /**
   * Returns the address of a key's first hash bucket, given the key's ring token and index tag. Every key has two
   * candidate buckets. Returns 0 if the ring token's hash table has no buckets yet.
   */
  bucketAddressOf(token: number, tag: number): number {
    const table = token >>> tableShift
    const buckets = (this.#heads[2 * table] as number) << this.#pageShift
    if (buckets === 0) return 0
    const first = firstBucket(tag, buckets)
    const inPage = first & ((1 << this.#pageShift) - 1)
    return this.#pageOf(table, first) + this.#segments.unitsOf(inPage << (bucketShift + 2))
  }

  /**
   * Returns the address of an entry whose key has the fingerprint `tag`, or 0 if there is none. The key itself is not
   * compared, so in rare cases the entry belongs to another key.
   */
  guess(token: number, tag: number): number {
    const table = token >>> tableShift
    const buckets = (this.#heads[2 * table] as number) << this.#pageShift
    if (buckets === 0) return 0
    let bucket = firstBucket(tag, buckets)
    for (let choice = 0; choice < 2; choice++) {
      const page = this.#pageOf(table, bucket)
      const words = this.#segments.wordsOf(page)
      const at = this.#bucketIn(page, bucket)
      for (let slot = at; slot < at + slots; slot++) {
        if (((words[slot] as number) | 0) === tag && words[slot + slots] !== 0) return words[slot + slots] as number
      }
      bucket = secondBucket(tag, buckets)
    }
    return 0
  }

  /** Adds an entry. Its key must not be in the index yet. */
  add(token: number, tag: number, address: number): void {
    const table = token >>> tableShift
    const pages = this.#pages[table] as number[]
    const count = (this.#counts[table] as number) + 1
    if (count > (pages.length << (this.#pageShift + 3)) * loadMax) this.#grow(table)
    while (!this.#put(pages, tag, address)) this.#grow(table)
    this.#counts[table] = count
    this.entries++
  }

  /** Updates the address of an entry that has moved. */
  replace(token: number, tag: number, from: number, to: number): void {
    const pages = this.#pages[token >>> tableShift] as number[]
    const slot = this.#slotOf(pages, tag, from)
    this.#segments.wordsOf(this.#found)[slot + slots] = to
  }

  remove(token: number, tag: number, address: number): void {
    const table = token >>> tableShift
    const pages = this.#pages[table] as number[]
    const slot = this.#slotOf(pages, tag, address)
    const words = this.#segments.wordsOf(this.#found)
    words[slot] = 0
    words[slot + slots] = 0
    const count = (this.#counts[table] as number) - 1
    this.#counts[table] = count
    this.entries--
    if (pages.length > 1 && count < (pages.length << (this.#pageShift + 3)) * loadMin) this.#shrink(table)
  }

  /** Calls `visit` with the key fingerprint and address of every entry in a table. It must not remove entries. */
  each(table: number, visit: (tag: number, address: number) => void): void {
    this.scan(table, allBuckets, visit)
  }

  /** Visits the entries in a range of buckets. Returns the next bucket, or undefined at the end of the table. */
  scan(table: number, range: BucketRange, visit: (tag: number, address: number) => void): number | undefined {
    const pages = this.#pages[table] as number[]
    const buckets = pages.length << this.#pageShift
    const end = Math.min(buckets, range.from + range.count)
    for (let bucket = range.from; bucket < end; bucket++) {
      const page = pages[bucket >>> this.#pageShift] as number
      const words = this.#segments.wordsOf(page)
      const at = this.#bucketIn(page, bucket)
      for (let slot = at; slot < at + slots; slot++) {
        const address = words[slot + slots] as number
        if (address !== 0) visit(words[slot] as number, address)
      }
    }
    return end < buckets ? end : undefined
  }

  /**
   * Calls `visit` with the address of every entry that belongs to some of a table's ring tokens. Bit `n` of `tokens`
   * selects the table's token `n`. `visit` must not change the index, nor call this method.
   *
   * It collects addresses without a branch for each slot, which the CPU could not predict, and then loads their entries
   * together, so that the cache misses overlap.
   */
  eachOfTokens(table: number, tokens: number, visit: (address: number) => void): void {
    const segments = this.#segments
    const batch = this.#batch
    let unseen = this.#counts[table] as number
    let count = 0
    for (const page of this.#pages[table] as number[]) {
      const words = segments.wordsOf(page)
      const first = segments.wordIn(page)
      for (let at = first; unseen > 0 && at < first + this.#pageBytes / 4; at += 2 * slots) {
        if (isEmptyBucket(words, at)) continue
        for (let slot = at; slot < at + slots; slot++) {
          const address = words[slot + slots] as number
          const isUsed = (address | -address) >>> 31
          batch[count] = address
          count += isUsed & (tokens >>> ((words[slot] as number) >>> hashBits))
          unseen -= isUsed
        }
        if (count < batchAddresses && unseen > 0) continue
        this.touched = segments.touch(batch, count, 1)
        for (let index = 0; index < count; index++) visit(batch[index] as number)
        count = 0
      }
    }
  }

  clear(): void {
    for (const pages of this.#pages) pages.length = 0
    this.#allocator.clear()
    this.#heads.fill(0)
    this.#counts.fill(0)
    this.entries = 0
  }

  /** Returns the number of entries in one table. */
  countOf(table: number): number {
    return this.#counts[table] as number
  }

  /** Returns the highest number of slots that any lookup would currently read. */
  longestProbe(): number {
    let longest = 0
    for (let table = 0; table < tableCount; table++) {
      const buckets = (this.#pages[table] as number[]).length << this.#pageShift
      if (longest < slots && buckets > 0) longest = slots
      for (let from = 0; from < buckets && longest < 2 * slots; from++) {
        this.scan(table, { from, count: 1 }, (tag) => {
          if (firstBucket(tag, buckets) !== from) longest = 2 * slots
        })
      }
    }
    return longest
  }

  get ownedSegments(): readonly number[] {
    return this.#allocator.ownedSegments
  }

  /** Asserts that the counters and pages match the tables. Returns the addresses of all entries. */
  audit(): number[] {
    const addresses: number[] = []
    const collect = (_tag: number, address: number) => addresses.push(address)
    const pagesByOwner = new Map<number, number>()
    for (let table = 0; table < tableCount; table++) {
      const pages = this.#pages[table] as number[]
      const hasHead = this.#heads[2 * table] === pages.length && this.#heads[2 * table + 1] === (pages[0] ?? 0)
      assert(hasHead, "an index table's head matches its pages")
      for (let at = 0; at < pages.length; at++) pagesByOwner.set(at * tableCount + table, pages[at] as number)
      const before = addresses.length
      this.each(table, collect)
      assert(this.#counts[table] === addresses.length - before, "an index table's counter matches its slots")
    }
    assert(this.entries === addresses.length, "the index's counter matches its tables")
    this.#allocator.audit(pagesByOwner)
    return addresses
  }

  #pageOf(table: number, bucket: number): number {
    const at = bucket >>> this.#pageShift
    return (at === 0 ? this.#heads[2 * table + 1] : (this.#pages[table] as number[])[at]) as number
  }

  #bucketIn(page: number, bucket: number): number {
    return this.#segments.wordIn(page) + ((bucket & ((1 << this.#pageShift) - 1)) << bucketShift)
  }

  /** The page that contains the slot most recently found by `#slotOf`. */
  #found = 0

  #slotOf(pages: number[], tag: number, address: number): number {
    const buckets = pages.length << this.#pageShift
    let bucket = firstBucket(tag, buckets)
    for (let choice = 0; choice < 2; choice++) {
      const page = pages[bucket >>> this.#pageShift] as number
      const words = this.#segments.wordsOf(page)
      const at = this.#bucketIn(page, bucket)
      for (let slot = at; slot < at + slots; slot++) {
        if (words[slot + slots] !== address) continue
        this.#found = page
        return slot
      }
      bucket = secondBucket(tag, buckets)
    }
    throw new Error(`Internal error: the store's index has no entry for address ${address}`)
  }

  #put(pages: number[], tag: number, address: number): boolean {
    const buckets = pages.length << this.#pageShift
    if (buckets === 0) return false
    const first = firstBucket(tag, buckets)
    const second = secondBucket(tag, buckets)
    if (this.#putInto(pages, first, tag, address) || this.#putInto(pages, second, tag, address)) return true
    return this.#displace(pages, first, tag, address) || this.#displace(pages, second, tag, address)
  }

  #putInto(pages: number[], bucket: number, tag: number, address: number): boolean {
    const page = pages[bucket >>> this.#pageShift] as number
    const words = this.#segments.wordsOf(page)
    const at = this.#bucketIn(page, bucket)
    for (let slot = at; slot < at + slots; slot++) {
      if (words[slot + slots] !== 0) continue
      words[slot] = tag
      words[slot + slots] = address
      return true
    }
    return false
  }

  /** Moves one entry of a full bucket to its alternative bucket, and puts the new entry into the freed slot. */
  #displace(pages: number[], bucket: number, tag: number, address: number): boolean {
    const buckets = pages.length << this.#pageShift
    const page = pages[bucket >>> this.#pageShift] as number
    const words = this.#segments.wordsOf(page)
    const at = this.#bucketIn(page, bucket)
    for (let slot = at; slot < at + slots; slot++) {
      const resident = words[slot] as number
      const first = firstBucket(resident, buckets)
      const other = first === bucket ? secondBucket(resident, buckets) : first
      if (other === bucket || !this.#putInto(pages, other, resident, words[slot + slots] as number)) continue
      words[slot] = tag
      words[slot + slots] = address
      return true
    }
    return false
  }

  #grow(table: number): void {
    const pages = this.#pages[table] as number[]
    const before = pages.length << this.#pageShift
    const perSegment = this.#segments.bytes / this.#pageBytes
    const more = Math.max(1, Math.min(perSegment, Math.ceil(pages.length * growth)))
    for (let page = 0; page < more; page++) pages.push(this.#takePage(pages.length * tableCount + table))
    this.#notePages(table)
    const unplaced = this.#rescale(pages, before, pages.length << this.#pageShift)
    this.#reinsert(table, unplaced)
  }

  #shrink(table: number): void {
    const pages = this.#pages[table] as number[]
    const moved: number[] = []
    this.each(table, (tag, address) => moved.push(tag, address))
    const keep = Math.max(1, pages.length >>> 1)
    while (pages.length > keep) this.#allocator.free(pages.pop() as number)
    this.#notePages(table)
    for (const page of pages) this.#clear(page)
    this.#reinsert(table, moved)
  }

  #notePages(table: number): void {
    const pages = this.#pages[table] as number[]
    this.#heads[2 * table] = pages.length
    this.#heads[2 * table + 1] = pages[0] as number
  }

  #reinsert(table: number, entries: number[]): void {
    const pages = this.#pages[table] as number[]
    for (let index = 0; index < entries.length; index += 2) {
      while (!this.#put(pages, entries[index] as number, entries[index + 1] as number)) this.#grow(table)
    }
  }

  /**
   * Moves every entry to its bucket in a table that has grown. Returns the tags and addresses of the entries whose new
   * bucket was full.
   */
  #rescale(pages: number[], before: number, after: number): number[] {
    const unplaced: number[] = []
    for (let bucket = before - 1; bucket >= 0; bucket--) {
      const page = pages[bucket >>> this.#pageShift] as number
      const words = this.#segments.wordsOf(page)
      const at = this.#bucketIn(page, bucket)
      for (let slot = at; slot < at + slots; slot++) {
        const address = words[slot + slots] as number
        if (address === 0) continue
        const tag = words[slot] as number
        const isFirst = firstBucket(tag, before) === bucket
        const target = isFirst ? firstBucket(tag, after) : secondBucket(tag, after)
        if (target === bucket) continue
        words[slot] = 0
        words[slot + slots] = 0
        if (!this.#putInto(pages, target, tag, address)) unplaced.push(tag, address)
      }
    }
    return unplaced
  }

  /**
   * Allocates a zeroed page of index buckets. `owner` encodes two numbers: the page's hash table, and the page's
   * position in that table.
   */
  #takePage(owner: number): number {
    const page = this.#allocator.take(owner)
    this.#clear(page)
    return page
  }

  #clear(page: number): void {
    const from = this.#segments.wordIn(page)
    this.#segments.wordsOf(page).fill(0, from, from + this.#pageBytes / 4)
  }
}

/** Returns whether the bucket that begins at the word `at` has no entry. Most buckets of a small store have none. */
function isEmptyBucket(words: Uint32Array, at: number): boolean {
  const low = (words[at + 8] as number) | (words[at + 9] as number) | (words[at + 10] as number)
  const middle = (words[at + 11] as number) | (words[at + 12] as number) | (words[at + 13] as number)
  return (low | middle | (words[at + 14] as number) | (words[at + 15] as number)) === 0
}

/**
 * Returns the first of a key's two buckets, by scaling the hash in its index tag to the number of buckets. Scaling
 * preserves order, so when a table grows, entries move only to higher buckets.
 */
function firstBucket(tag: number, buckets: number): number {
  return (((tag << tableShift) >>> 0) * buckets * per32Bits) | 0
}

function secondBucket(tag: number, buckets: number): number {
  const hash = tag << tableShift
  const mixed = Math.imul(hash ^ (hash >>> 15), 0x2c1b3c6d)
  return ((Math.imul(mixed ^ (mixed >>> 13), 0x297a2d39) >>> 0) * buckets * per32Bits) | 0
}

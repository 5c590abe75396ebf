/**
 * The tag log holds the tag invalidations of a store in a ring buffer outside the JavaScript heap, with a hash index by
 * cache and tag. Records have consecutive positions. Peers read the log by position, and the background scan that frees
 * invalidated entries tracks its progress by position.
 *
 * A tag has one current record. Invalidating the tag again appends a new record and leaves the old one as a gap.
 */
import { tagHashSeed, tagsIn, type Version, violated } from '@ringhold/sdk/internal/protocol'
import { hash32Bytes } from '@ringhold/sdk/ring'

/** The bytes that one tag invalidation takes in the log, including its part of the log's index. */
export const tagRecordBytes = 31

/** A tag invalidation: the entries of a cache that have this tag count as deleted up to a version. */
export interface TagRecord {
  /** The id of the cache in this store. */
  readonly cache: number
  /** The hash of the tag, as returned by `tagHash`. */
  readonly tag: number
  readonly version: Version
  /** Until when the store should remember the invalidation, on the monotonic clock. */
  readonly keptUntil: number
  /**
   * Whether this is the first phase of a two-phase tag invalidation. The second phase invalidates the same tag again,
   * with a higher version.
   */
  readonly isFirstPhase: boolean
  /** Whether some member may not have received this invalidation. */
  readonly isMissed: boolean
}

const flags = { current: 1, firstPhase: 2, missed: 4 } as const
/** A link in a hash chain is the slot number plus one, so that 0 can mark the end of the chain. */
const endOfChain = 0

export class TagLog {
  readonly capacity: number
  /** The log position of the oldest record, and the position that the next record will get. */
  start = 0
  end = 0
  /** The log position just after the newest tag invalidation that some node may not have received. */
  missedEnd = 0
  readonly #multiplier: number
  readonly #heads: Uint32Array
  readonly #next: Uint32Array
  readonly #caches: Uint16Array
  readonly #tags: Uint32Array
  readonly #versions: Float64Array
  readonly #keptUntil: Float64Array
  readonly #flags: Uint8Array

  /** `secret` is a random number that prevents clients from choosing tags that collide in the log's hash index. */
  constructor(capacity: number, secret: number) {
    this.capacity = capacity
    this.#multiplier = Math.imul(secret | 1, 0x9e3779b1)
    this.#heads = new Uint32Array(capacity)
    this.#next = new Uint32Array(capacity)
    this.#caches = new Uint16Array(capacity)
    this.#tags = new Uint32Array(capacity)
    this.#versions = new Float64Array(capacity)
    this.#keptUntil = new Float64Array(capacity)
    this.#flags = new Uint8Array(capacity)
  }

  get isFull(): boolean {
    return this.end - this.start === this.capacity
  }

  /** Returns the version up to which a tag is invalidated, or -1. */
  versionOf(cache: number, tag: number): Version {
    const slot = this.#find(cache, tag)
    return slot < 0 ? -1 : (this.#versions[slot] as number)
  }

  /** Returns the latest invalidation of a tag, or undefined if the log has none. */
  get(cache: number, tag: number): TagRecord | undefined {
    const slot = this.#find(cache, tag)
    return slot < 0 ? undefined : this.#recordIn(slot)
  }

  /**
   * Returns the record at a log position, or undefined if a later record has replaced it. The position must be at least
   * `start` and below `end`.
   */
  at(position: number): TagRecord | undefined {
    const slot = position % this.capacity
    return this.#flags[slot] === 0 ? undefined : this.#recordIn(slot)
  }

  /**
   * Appends a tag invalidation, and returns whether it replaces an earlier one for the same tag. The log must not be
   * full.
   */
  append({ cache, tag, version, keptUntil, isFirstPhase, isMissed }: TagRecord): boolean {
    if (this.isFull) violated('the tag log has space for a new record')
    const replaced = this.#find(cache, tag)
    if (replaced >= 0) this.#unlink(replaced)
    const slot = this.end++ % this.capacity
    const chain = this.#chainOf(cache, tag)
    this.#next[slot] = this.#heads[chain] as number
    this.#heads[chain] = slot + 1
    this.#caches[slot] = cache
    this.#tags[slot] = tag
    this.#versions[slot] = version
    this.#keptUntil[slot] = keptUntil
    this.#flags[slot] = flags.current | (isFirstPhase ? flags.firstPhase : 0) | (isMissed ? flags.missed : 0)
    if (isMissed) this.missedEnd = this.end
    return replaced >= 0
  }

  /** Removes and returns the oldest record. Returns undefined if a newer invalidation of its tag had superseded it. */
  shift(): TagRecord | undefined {
    if (this.start === this.end) violated('the tag log has a record to remove')
    const record = this.at(this.start)
    if (record !== undefined) this.#unlink(this.start % this.capacity)
    this.start++
    return record
  }

  #recordIn(slot: number): TagRecord {
    const bits = this.#flags[slot] as number
    return {
      cache: this.#caches[slot] as number,
      tag: this.#tags[slot] as number,
      version: this.#versions[slot] as number,
      keptUntil: this.#keptUntil[slot] as number,
      isFirstPhase: (bits & flags.firstPhase) !== 0,
      isMissed: (bits & flags.missed) !== 0,
    }
  }

  #find(cache: number, tag: number): number {
    let link = this.#heads[this.#chainOf(cache, tag)] as number
    while (link !== endOfChain && (this.#tags[link - 1] !== tag || this.#caches[link - 1] !== cache)) {
      link = this.#next[link - 1] as number
    }
    return link - 1
  }

  #unlink(slot: number): void {
    const chain = this.#chainOf(this.#caches[slot] as number, this.#tags[slot] as number)
    const following = this.#next[slot] as number
    this.#flags[slot] = 0
    let link = this.#heads[chain] as number
    if (link === slot + 1) {
      this.#heads[chain] = following
      return
    }
    while (this.#next[link - 1] !== slot + 1) link = this.#next[link - 1] as number
    this.#next[link - 1] = following
  }

  /** Returns the hash chain for a cache and tag, using multiply-shift hashing (Dietzfelbinger et al., 1997). */
  #chainOf(cache: number, tag: number): number {
    const hash = Math.imul(tag ^ Math.imul(cache, 0x85ebca6b), this.#multiplier) >>> 0
    return Math.floor((hash / 2 ** 32) * this.capacity)
  }
}

/** The size of the length prefix before each tag in an encoded list of tags. */
const lengthBytes = 2

/**
 * Returns the 32-bit hash by which nodes identify a tag. Two tags of one cache that share a hash invalidate each
 * other's entries, which only causes extra misses.
 */
export function tagHash(tag: Uint8Array): number {
  return hash32Bytes(tag, tagHashSeed) >>> 0
}

/** Returns the hash of each tag in an encoded list of tags. */
export function tagHashes(packed: Uint8Array): number[] {
  return tagsIn(packed).map(tagHash)
}

/** Returns whether the hash of any of the packed tags passes a test. The tags must have been validated. */
export function someTagHash(packed: Uint8Array, test: (hash: number) => boolean): boolean {
  for (let to = 0; to < packed.length;) {
    const from = to + lengthBytes
    to = Math.min(packed.length, from + ((packed[to] as number) | ((packed[to + 1] as number) << 8)))
    if (test(tagHash(packed.subarray(from, to)))) return true
  }
  return false
}

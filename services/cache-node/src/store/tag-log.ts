/**
 * The tag log holds the tag invalidations of a store in a ring buffer outside the JavaScript heap, with a hash index by
 * cache and tag. Records have consecutive positions, by which peers read the log and the sweep reports its progress.
 *
 * A tag has one current record. Invalidating it again appends a new one and leaves the old one as a gap.
 */
import type { Version } from '@ringhold/sdk/protocol'

/** The memory that one record takes, with its part of the index. */
export const tagRecordBytes = 31

/** TagRecord says that the entries of a cache with a tag count as deleted up to a version. */
export interface TagRecord {
  /** The number of the cache in this store. */
  readonly cache: number
  /** The hash of the tag, see tag-hash.ts. */
  readonly tag: number
  readonly version: Version
  /** The end of its grace period, on the monotonic clock. */
  readonly keptUntil: number
  /** Whether it is from the first phase of an invalidation, so that a higher version is to follow. */
  readonly isComing: boolean
  /** Whether some member may not have received it. */
  readonly isMissed: boolean
}

const flags = { current: 1, coming: 2, missed: 4 } as const
/** Links in the index are a slot plus one, so that 0 ends a chain. */
const endOfChain = 0

export class TagLog {
  readonly capacity: number
  /** The position of the oldest record, and the position that the next one gets. */
  start = 0
  end = 0
  /** The position after the last record that some member has missed. */
  missedEnd = 0
  readonly #multiplier: number
  readonly #heads: Uint32Array
  readonly #next: Uint32Array
  readonly #caches: Uint16Array
  readonly #tags: Uint32Array
  readonly #versions: Float64Array
  readonly #keptUntil: Float64Array
  readonly #flags: Uint8Array

  /** `secret` is a random number that keeps clients from choosing tags that share a chain of the index. */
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

  /** Returns the current record of a tag. */
  get(cache: number, tag: number): TagRecord | undefined {
    const slot = this.#find(cache, tag)
    return slot < 0 ? undefined : this.#recordIn(slot)
  }

  /** Returns the record at a position from `start` to before `end`; undefined if a later one has replaced it. */
  at(position: number): TagRecord | undefined {
    const slot = position % this.capacity
    return this.#flags[slot] === 0 ? undefined : this.#recordIn(slot)
  }

  /** Appends a record, and returns whether it replaces another. The log must not be full. */
  append({ cache, tag, version, keptUntil, isComing, isMissed }: TagRecord): boolean {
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
    this.#flags[slot] = flags.current | (isComing ? flags.coming : 0) | (isMissed ? flags.missed : 0)
    if (isMissed) this.missedEnd = this.end
    return replaced >= 0
  }

  /** Removes the oldest position, and returns its record unless that had been replaced. */
  shift(): TagRecord | undefined {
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
      isComing: (bits & flags.coming) !== 0,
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

  /** Multiply-shift hashing (Dietzfelbinger et al., 1997). */
  #chainOf(cache: number, tag: number): number {
    const hash = Math.imul(tag ^ Math.imul(cache, 0x85ebca6b), this.#multiplier) >>> 0
    return Math.floor((hash / 2 ** 32) * this.capacity)
  }
}

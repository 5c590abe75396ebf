/**
 * Reads and changes the members of a set or a sorted set. Both are stored in order, so a member is addressed by its
 * rank, and found by binary search. A plain set behaves like a sorted set in which every score is 0.
 */
import {
  type CollectionType,
  FrameWriter,
  hashFieldsMax,
  hashItemEnd,
  hashItemHeadBytes as headBytes,
} from '@ringhold/sdk/protocol'
import type { KeyState } from '../key-state.ts'
import { copy } from '../wire/copy.ts'
import type { Request } from '../wire/request.ts'
import { Slices } from '../wire/slices.ts'
import { corrupt, namedWork, StoredCollection } from './stored-collection.ts'

/** The estimated CPU cost of comparing two members, in nanoseconds. Long members add an eighth for each byte. */
const compareWork = 60
/** Beyond this many bytes, Node's native comparison is faster than a loop. */
const nativeCompareBytes = 64
/**
 * The offset of each member, followed by the end of the value. All instances share it, so an instance must not be used
 * after the next one was created. That holds because a command has one key, and runs to its end before the next.
 */
const starts = new Int32Array(hashFieldsMax + 1)
const scoreBytes = new Uint8Array(8)
const scoreView = new DataView(scoreBytes.buffer)

/** A member that a request adds, as a range of the request's bytes. */
export interface Addition {
  readonly from: number
  readonly to: number
  readonly score: number
}

export class StoredMembers extends StoredCollection {
  constructor(key: KeyState, type: CollectionType) {
    super(key, type, starts)
    starts[this.size] = this.bytes.length
  }

  /** Returns the first rank for which `isBefore` is false. */
  search(isBefore: (rank: number) => boolean): number {
    let low = 0
    for (let high = this.size; low < high; ) {
      const middle = (low + high) >>> 1
      if (isBefore(middle)) low = middle + 1
      else high = middle
    }
    return low
  }

  /** Returns the rank of the member that starts at an offset, which `find` has returned. */
  rankAt(offset: number): number {
    return this.search((rank) => startOf(rank) < offset)
  }

  /** Returns the rank of an argument in a plain set, or -1 if it is not a member. */
  rankOf(request: Request, index: number): number {
    const [from, to] = [request.from(index), request.to(index)]
    const rank = this.#placeOf(request.bytes, { from, to, score: 0 })
    return rank < this.size && this.compare(rank, request.bytes, from, to) === 0 ? rank : -1
  }

  /** Compares the bytes of a member with a range of a buffer. The result is negative if the member comes first. */
  compare(rank: number, other: Uint8Array, from: number, to: number): number {
    const at = startOf(rank)
    this.key.work += compareWork + ((to - from) >>> 3)
    return compareRanges(this.bytes, at + headBytes, hashItemEnd(this.bytes, at), other, from, to)
  }

  memberOf(rank: number): Uint8Array {
    const at = startOf(rank)
    return this.bytes.subarray(at + headBytes, hashItemEnd(this.bytes, at))
  }

  scoreOf(rank: number): number {
    return this.type.name === 'set' ? 0 : this.scoreAt(startOf(rank))
  }

  /** Returns the score of the member of a sorted set that starts at an offset. */
  scoreAt(offset: number): number {
    const from = hashItemEnd(this.bytes, offset)
    for (let at = 0; at < scoreBytes.length; at++) scoreBytes[at] = this.bytes[from + at] as number
    const score = scoreView.getFloat64(0, true)
    if (Number.isNaN(score)) throw corrupt(this.type)
    return score
  }

  /** Returns the members with the given ranks as a reply. */
  list(ranks: readonly number[], shape: Slices['shape'] = 'array'): Slices {
    const reply = new Slices(this.bytes, ranks.length, shape)
    for (const rank of ranks) {
      const at = startOf(rank)
      reply.add(at + headBytes, hashItemEnd(this.bytes, at))
    }
    this.key.work += namedWork * ranks.length
    return reply
  }

  /** Removes the members with the given ranks, which must be distinct, and returns their number. */
  remove(ranks: readonly number[]): number {
    if (ranks.length > 0) this.#rewrite(ranks, [], this.bytes, 'update')
    return ranks.length
  }

  /**
   * Adds members that the collection does not have, or whose old ranks are in `replaced`. Returns their number, in which
   * equal additions count once.
   */
  add(request: Request, added: Addition[], replaced: readonly number[], effect: 'update' | 'overwrite'): number {
    const { bytes } = request
    const order = (one: Addition, other: Addition): number => {
      this.key.work += compareWork + ((one.to - one.from) >>> 3)
      if (one.score !== other.score) return one.score < other.score ? -1 : 1
      return compareRanges(bytes, one.from, one.to, bytes, other.from, other.to)
    }
    const distinct = added.sort(order).filter((each, at) => at === 0 || order(each, added[at - 1] as Addition) !== 0)
    if (distinct.length > 0) this.#rewrite(replaced, distinct, bytes, effect)
    return distinct.length
  }

  /** Returns the number of members that come before the given one. */
  #placeOf(source: Uint8Array, { from, to, score }: Addition): number {
    return this.search((rank) => {
      const own = this.scoreOf(rank)
      return own === score ? this.compare(rank, source, from, to) < 0 : own < score
    })
  }

  /** Stores the value without the `removed` ranks, and with the `added` members of `source`, which are in order. */
  #rewrite(
    removed: readonly number[],
    added: readonly Addition[],
    source: Uint8Array,
    effect: 'update' | 'overwrite',
  ): void {
    const { bytes, size, type } = this
    const gaps = removed.length > 1 ? Int32Array.from(removed).sort() : removed
    let length = bytes.length
    for (const rank of gaps) length -= startOf(rank + 1) - startOf(rank)
    for (const { from, to } of added) length += headBytes + to - from + type.tailBytes
    this.key.work += namedWork * (gaps.length + added.length)
    const newSize = size - gaps.length + added.length
    this.checkChange(newSize, length)
    const writer = new FrameWriter(length)
    let [next, gap] = [0, 0]
    const copyUpTo = (end: number): void => {
      for (; gap < gaps.length && (gaps[gap] as number) < end; next = (gaps[gap++] as number) + 1)
        copy(writer, bytes, startOf(next), startOf(gaps[gap] as number))
      copy(writer, bytes, startOf(next), startOf(end))
      next = end
    }
    for (const addition of added) {
      const { from, to, score } = addition
      copyUpTo(this.#placeOf(source, addition))
      writer.u32(to - from)
      copy(writer, source, from, to)
      // Adding 0 turns -0 into 0, as Redis does in a small sorted set.
      scoreView.setFloat64(0, score + 0, true)
      copy(writer, scoreBytes, 0, type.tailBytes)
    }
    copyUpTo(size)
    this.write(writer.buffer, newSize, effect)
  }
}

function startOf(rank: number): number {
  return starts[rank] as number
}

/** Returns the ranks from `from` up to `to`, which is exclusive. */
export function ranksOf(from: number, to: number): number[] {
  const ranks: number[] = []
  for (let rank = from; rank < to; rank++) ranks.push(rank)
  return ranks
}

/** Compares two ranges of bytes. The result is negative if the first one comes first, and 0 if they are equal. */
export function compareRanges(
  one: Uint8Array,
  from: number,
  to: number,
  other: Uint8Array,
  otherFrom: number,
  otherTo: number,
): number {
  const length = Math.min(to - from, otherTo - otherFrom)
  if (length > nativeCompareBytes) return Buffer.compare(one.subarray(from, to), other.subarray(otherFrom, otherTo))
  for (let at = 0; at < length; at++) {
    const difference = (one[from + at] as number) - (other[otherFrom + at] as number)
    if (difference !== 0) return difference
  }
  return to - from - (otherTo - otherFrom)
}

/**
 * Reads and changes the members of a set or a sorted set. Both are stored in order, so a member is addressed by its
 * rank, and found by binary search. A plain set behaves like a sorted set in which every score is 0.
 */
import { hashItemEnd, hashItemHeadBytes as headBytes } from '@ringhold/sdk/internal/protocol'
import { CorruptCollectionError } from '../wire/collection-errors.ts'
import { copy } from '../wire/copy.ts'
import type { Request } from '../wire/request.ts'
import { Slices } from '../wire/slices.ts'
import { inStoredOrder, type NamedMember } from './member-order.ts'
import { namedWork, StoredCollection } from './stored-collection.ts'

/** The estimated CPU cost of comparing two members, in nanoseconds. Long members add an eighth for each byte. */
const compareWork = 60
/** Up to this many names, a binary search for each is used. More are hashed, and found in one pass over the set. */
const searchedNames = 8_192
/** Beyond this many bytes, Node's native comparison is faster than a loop. */
const nativeCompareBytes = 64
const scoreBytes = new Uint8Array(8)
const scoreView = new DataView(scoreBytes.buffer)

export class StoredMembers extends StoredCollection {
  /** Returns the first rank from `low` up to `high` for which `isBefore` is false, or else `high`. */
  search(isBefore: (rank: number) => boolean, low = 0, high = this.size): number {
    while (low < high) {
      const middle = (low + high) >>> 1
      if (isBefore(middle)) low = middle + 1
      else high = middle
    }
    return low
  }

  /** Returns the rank of the member that starts at an offset, which `find` has returned. */
  rankAt(offset: number): number {
    return this.search((rank) => this.startOf(rank) < offset)
  }

  /** Returns the rank of each member that a command on a plain set names, or -1 if the set does not have it. */
  namedRanks(request: Request): number[] {
    if (this.size > 0 && request.count - 2 > searchedNames) {
      const { named, offsets } = this.find(request, 1)
      return Array.from(named, (member) => (offsets[member] === -1 ? -1 : this.rankAt(offsets[member] as number)))
    }
    const { bytes } = request
    const ranks: number[] = []
    for (let index = 2; index < request.count; index++) {
      const from = request.from(index)
      const to = request.to(index)
      const rank = this.#placeOf(bytes, { from, to, score: 0 }, 0, this.size)
      ranks.push(rank < this.size && this.compare(rank, bytes, from, to) === 0 ? rank : -1)
    }
    return ranks
  }

  /** Compares the bytes of a member with a range of a buffer. The result is negative if the member comes first. */
  compare(rank: number, other: Uint8Array, from: number, to: number): number {
    const at = this.load(rank)
    this.key.work += compareWork + ((to - from) >>> 3)
    return compareRanges(this.sparse, at + headBytes, hashItemEnd(this.sparse, at), other, from, to)
  }

  memberOf(rank: number): Uint8Array {
    const at = this.load(rank)
    return this.sparse.subarray(at + headBytes, hashItemEnd(this.sparse, at))
  }

  scoreOf(rank: number): number {
    return this.type.name === 'set' ? 0 : this.scoreAt(this.load(rank))
  }

  /** Returns the score of the member of a sorted set that starts at an offset, which `find` has returned. */
  scoreAt(offset: number): number {
    const from = hashItemEnd(this.sparse, offset)
    for (let at = 0; at < scoreBytes.length; at++) scoreBytes[at] = this.sparse[from + at] as number
    const score = scoreView.getFloat64(0, true)
    if (Number.isNaN(score)) throw new CorruptCollectionError(this.type)
    return score
  }

  /** Returns the members with the given ranks as a reply. */
  list(ranks: readonly number[], shape: Slices['shape'] = 'array'): Slices {
    const reply = new Slices(this.sparse, ranks.length, shape)
    for (const rank of ranks) {
      const at = this.load(rank)
      reply.add(at + headBytes, hashItemEnd(this.sparse, at))
    }
    this.key.work += namedWork * ranks.length
    return reply
  }

  /** Removes the members with the given ranks, which must be distinct, and returns their number. */
  remove(ranks: readonly number[]): number {
    if (ranks.length > 0) this.#rewrite(ranks, [], this.sparse, 'update')
    return ranks.length
  }

  /** Adds distinct members that the collection does not have, or whose old ranks are in `replaced`. */
  add(
    request: Request,
    added: readonly NamedMember[],
    replaced: readonly number[],
    effect: 'update' | 'overwrite',
  ): void {
    if (added.length > 0) this.#rewrite(replaced, added, request.bytes, effect)
  }

  /** Returns the number of members that come before the given one, which is known to be between `low` and `high`. */
  #placeOf(source: Uint8Array, { from, to, score }: NamedMember, low: number, high: number): number {
    const isBefore = (rank: number): boolean => {
      const own = this.scoreOf(rank)
      return own === score ? this.compare(rank, source, from, to) < 0 : own < score
    }
    return this.search(isBefore, low, high)
  }

  /**
   * Returns the places of members that are in order. The place of the middle one narrows the search for both halves, so
   * that many members take about one comparison each.
   */
  #placesOf(source: Uint8Array, members: readonly NamedMember[]): number[] {
    const places = new Array<number>(members.length)
    const place = (first: number, end: number, low: number, high: number): void => {
      if (first === end) return
      const middle = (first + end) >>> 1
      const found = this.#placeOf(source, members[middle] as NamedMember, low, high)
      places[middle] = found
      place(first, middle, low, found)
      place(middle + 1, end, found, high)
    }
    place(0, members.length, 0, this.size)
    return places
  }

  /** Stores the value without the `removed` ranks, and with the `added` members of `source`. */
  #rewrite(
    removed: readonly number[],
    added: readonly NamedMember[],
    source: Uint8Array,
    effect: 'update' | 'overwrite',
  ): void {
    const { sparse: bytes, size, type } = this
    let length = bytes.length
    for (const rank of removed) length -= this.startOf(rank + 1) - this.startOf(rank)
    for (const { from, to } of added) length += headBytes + to - from + type.tailBytes
    const newSize = size - removed.length + added.length
    this.key.work += namedWork * (removed.length + added.length)
    // Sorting takes most of the time of a large command, so the limits are checked first.
    this.checkChange(newSize, length)
    const gaps = removed.length > 1 ? Int32Array.from(removed).sort() : removed
    const sorted = inStoredOrder(source, added)
    if (added.length > 1) this.key.work += 2 * compareWork * (added.length - 1)
    const places = this.#placesOf(source, sorted)
    const editor = this.edit(length)
    let [next, gap] = [0, 0]
    const copyUpTo = (end: number): void => {
      for (; gap < gaps.length && (gaps[gap] as number) < end; next = (gaps[gap++] as number) + 1)
        editor.keep(this.startOf(next), this.startOf(gaps[gap] as number))
      editor.keep(this.startOf(next), this.startOf(end))
      next = end
    }
    for (let at = 0; at < sorted.length; at++) {
      const { from, to, score } = sorted[at] as NamedMember
      copyUpTo(places[at] as number)
      const writer = editor.insert(headBytes + to - from + type.tailBytes)
      writer.u32(to - from)
      copy(writer, source, from, to)
      // Adding 0 turns -0 into 0, as Redis does in a small sorted set.
      scoreView.setFloat64(0, score + 0, true)
      copy(writer, scoreBytes, 0, type.tailBytes)
    }
    copyUpTo(size)
    this.write(editor, newSize, effect)
  }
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

/**
 * The index of a large collection: the offset of each element, and a hash of its name. It is kept with the stored value
 * (store/value-notes.ts) and follows each patch, so a small command reads only the elements that it needs.
 */
import {
  type CollectionType,
  elementEnd,
  hashFieldsMax,
  hashItemEnd,
  hashItemHeadBytes as headBytes,
} from '@ringhold/sdk/internal/protocol'
import { Pieces } from '../../replication/patch.ts'
import type { ValueIndex } from '../../store/value-notes.ts'

/** The memory of an index apart from its arrays. */
const overheadBytes = 512
const noElements = new Int32Array(0)
const noSteps = new Uint8Array(0)
/** The arrays in which an update collects the elements, because it reads the old ones meanwhile. */
const newStarts = new Int32Array(hashFieldsMax)
const newHashes = new Int32Array(hashFieldsMax)

export class ElementIndex implements ValueIndex {
  readonly type: CollectionType
  size = 0
  /** The offset of each element, followed by the end of the value. */
  starts = noElements
  #hashes = noElements

  /** Returns the index of a value, or undefined if that is not a valid collection of this type. */
  static of(type: CollectionType, value: Uint8Array): ElementIndex | undefined {
    const index = new ElementIndex(type)
    return index.update(noSteps, value) ? index : undefined
  }

  private constructor(type: CollectionType) {
    this.type = type
  }

  get bytes(): number {
    return overheadBytes + this.starts.byteLength + this.#hashes.byteLength
  }

  copy(): ElementIndex {
    const copy = new ElementIndex(this.type)
    copy.size = this.size
    copy.starts = this.starts.slice()
    copy.#hashes = this.#hashes.slice()
    return copy
  }

  /** Adds to `ranks` those of the elements that may have a name. */
  addCandidates(ranks: Set<number>, bytes: Uint8Array, from: number, to: number): void {
    const hashes = this.#hashes.subarray(0, this.size)
    const hash = hashOf(viewOf(bytes), from, to)
    for (let rank = hashes.indexOf(hash); rank >= 0; rank = hashes.indexOf(hash, rank + 1)) ranks.add(rank)
  }

  /** Takes over the elements that lie within a range that the patch keeps, and parses only the others. */
  update(steps: Uint8Array, value: Uint8Array): boolean {
    const { starts } = this
    let [unchanged, count] = [0, 0]
    let at = 0
    const parseUpTo = (end: number): void => {
      if (at < end) [count, at] = this.#parse(value, count, at, end)
    }
    for (const pieces = new Pieces(steps); pieces.next();) {
      if (!pieces.isKept) continue
      parseUpTo(pieces.at)
      const shift = pieces.at - pieces.from
      const first = this.#lastRankUpTo(at - shift)
      const end = this.#lastRankUpTo(pieces.from + pieces.length)
      if (at < pieces.at || starts[first] !== at - shift || end <= first) continue
      if (count + end - first > hashFieldsMax) return false
      if (at === 0 && shift === 0) unchanged = end
      else this.#move(first, end, count, shift)
      count += end - first
      at = (starts[end] as number) + shift
    }
    parseUpTo(value.length)
    if (at !== value.length || count === 0) return false
    this.#adopt(unchanged, count, at)
    return true
  }

  /** Parses the elements that start from `start` up to `end`. Returns the new count, and the end of the last element. */
  #parse(value: Uint8Array, before: number, start: number, end: number): [count: number, at: number] {
    const { type } = this
    const view = viewOf(value)
    let [count, at] = [before, start]
    for (; at < end && count < hashFieldsMax; count++) {
      const nameEnd = hashItemEnd(value, at)
      if (nameEnd > value.length) return [count, Number.POSITIVE_INFINITY]
      newStarts[count] = at
      newHashes[count] = hashOf(view, at + headBytes, nameEnd)
      at = elementEnd(type, value, nameEnd)
    }
    return [count, at]
  }

  #move(first: number, end: number, target: number, shift: number): void {
    const { starts } = this
    if (shift === 0) newStarts.set(starts.subarray(first, end), target)
    else for (let rank = first; rank < end; rank++) newStarts[target + rank - first] = (starts[rank] as number) + shift
    newHashes.set(this.#hashes.subarray(first, end), target)
  }

  /** Copies the collected elements after the first `unchanged` ones. */
  #adopt(unchanged: number, count: number, length: number): void {
    if (count >= this.starts.length) {
      const capacity = Math.min(hashFieldsMax, count + (count >>> 4)) + 1
      this.starts = grown(this.starts, capacity)
      this.#hashes = grown(this.#hashes, capacity)
    }
    this.starts.set(newStarts.subarray(unchanged, count), unchanged)
    this.#hashes.set(newHashes.subarray(unchanged, count), unchanged)
    this.starts[count] = length
    this.size = count
  }

  /** Returns the highest rank, up to `size`, whose start is at most this offset. */
  #lastRankUpTo(offset: number): number {
    let [low, high] = [0, this.size]
    while (low < high) {
      const middle = (low + high + 1) >>> 1
      if ((this.starts[middle] as number) <= offset) low = middle
      else high = middle - 1
    }
    return low
  }
}

/** Hashes a name. Names that a client makes collide only cost the pass over the collection that the index saves. */
function hashOf(view: DataView, from: number, to: number): number {
  let hash = to - from
  let at = from
  for (; at + 4 <= to; at += 4) hash = Math.imul(hash ^ (hash >>> 15) ^ view.getInt32(at, true), 0x9e3779b1)
  for (; at < to; at++) hash = Math.imul(hash ^ (hash >>> 15) ^ view.getUint8(at), 0x9e3779b1)
  return hash
}

function viewOf({ buffer, byteOffset, length }: Uint8Array): DataView {
  return new DataView(buffer, byteOffset, length)
}

function grown(array: Int32Array, length: number): Int32Array<ArrayBuffer> {
  const larger = new Int32Array(length)
  larger.set(array)
  return larger
}

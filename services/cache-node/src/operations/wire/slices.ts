import { type IntegerArray, integerArray } from './integer-array.ts'
import { latin1Of } from './request.ts'

/**
 * A reply that lists ranges of one buffer as bulk strings. It needs no object for each element, which makes listing a
 * large collection several times faster.
 */
export class Slices {
  readonly bytes: Uint8Array
  /** The type of the reply in RESP3. The elements of a map are alternating keys and values. */
  readonly shape: 'array' | 'map' | 'set'
  /** The start and the end of each element. Both are -1 for a null. */
  readonly offsets: IntegerArray
  length = 0
  /** The total size of the elements. */
  contentBytes = 0

  constructor(bytes: Uint8Array, capacity: number, shape: Slices['shape'] = 'array') {
    this.offsets = integerArray(2 * capacity)
    this.bytes = bytes
    this.shape = shape
  }

  add(from: number, to: number): void {
    this.offsets[2 * this.length] = from
    this.offsets[2 * this.length++ + 1] = to
    this.contentBytes += to - from
  }

  addNull(): void {
    this.add(-1, -1)
  }

  toArray(): (Uint8Array | null)[] {
    return Array.from({ length: this.length }, (_, index) => (this.offsets[2 * index] === -1 ? null : this.#at(index)))
  }

  toMap(): Map<string, Uint8Array> {
    const map = new Map<string, Uint8Array>()
    for (let index = 0; index < this.length; index += 2) map.set(latin1Of(this.#at(index)), this.#at(index + 1))
    return map
  }

  #at(index: number): Uint8Array {
    return this.bytes.subarray(this.offsets[2 * index], this.offsets[2 * index + 1])
  }
}

import { latin1Of } from './request.ts'

/**
 * A reply that lists ranges of one buffer as bulk strings. It needs no object for each element, which makes listing a
 * large hash several times faster.
 */
export class Slices {
  readonly bytes: Uint8Array
  /** Whether the elements are alternating keys and values of a map. */
  readonly isMap: boolean
  /** The start and the end of each element. */
  readonly offsets: number[] = []
  /** The total size of the elements. */
  contentBytes = 0

  constructor(bytes: Uint8Array, isMap: boolean) {
    this.bytes = bytes
    this.isMap = isMap
  }

  get length(): number {
    return this.offsets.length >>> 1
  }

  add(from: number, to: number): void {
    this.offsets.push(from, to)
    this.contentBytes += to - from
  }

  toArray(): Uint8Array[] {
    return Array.from({ length: this.length }, (_, index) => this.#at(index))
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

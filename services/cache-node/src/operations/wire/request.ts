/** One parsed request: a command name and its arguments, as ranges of a buffer that is never overwritten. */
import { parseInteger } from './integer.ts'

/** From this size on, a request has a buffer of its own. */
export const largeRequestBytes = 16_384
/** The heap memory that a request and each of its arguments take in addition to their bytes. */
const requestOverheadBytes = 192
const argumentOverheadBytes = 16

/** Returns the memory that a request with this many bytes and arguments occupies while the node holds it. */
export function memoryOf(bytes: number, count: number): number {
  return bytes + requestOverheadBytes + count * argumentOverheadBytes
}

export class Request {
  readonly bytes: Uint8Array
  /** The number of arguments, including the command name at index 0. It is 0 for an empty line. */
  readonly count: number
  /** The memory that the request occupies, in bytes. */
  readonly memoryBytes: number
  /**
   * Whether `bytes` is freed as soon as the request has been answered, because it is too large to leave to the garbage
   * collector.
   */
  readonly isTransient: boolean
  readonly #base: number
  readonly #offsets: ArrayLike<number>

  /** `offsets` has the start and the end of each argument, counted from `base`. */
  constructor(bytes: Uint8Array, base: number, offsets: ArrayLike<number>, isTransient = false) {
    this.isTransient = isTransient
    this.bytes = bytes
    this.count = offsets.length >>> 1
    this.memoryBytes = memoryOf(offsets[offsets.length - 1] ?? 0, this.count)
    this.#base = base
    this.#offsets = offsets
  }

  /** Returns the offset in `bytes` at which an argument starts. */
  from(index: number): number {
    return this.#base + (this.#offsets[2 * index] as number)
  }

  /** Returns the offset in `bytes` at which an argument ends. */
  to(index: number): number {
    return this.#base + (this.#offsets[2 * index + 1] as number)
  }

  lengthOf(index: number): number {
    return this.to(index) - this.from(index)
  }

  /**
   * Returns an argument's bytes, which are safe to keep. They are copied only if the request's buffer will be freed.
   */
  view(index: number): Uint8Array {
    return this.isTransient ? this.borrow(index).slice() : this.borrow(index)
  }

  /** Returns an argument's bytes without copying them. They must not be used after the request has been answered. */
  borrow(index: number): Uint8Array {
    return this.bytes.subarray(this.from(index), this.to(index))
  }

  /** Returns the start of an argument as a string with one character per byte. */
  text(index: number, chars = 128): string {
    const from = this.from(index)
    return latin1Of(this.bytes.subarray(from, Math.min(this.to(index), from + chars)))
  }

  /** Returns whether an argument is the given lowercase word, in any case. */
  is(index: number, word: string): boolean {
    if (this.lengthOf(index) !== word.length) return false
    const from = this.from(index)
    for (let at = 0; at < word.length; at++) {
      const byte = this.bytes[from + at] as number
      if ((byte >= 0x41 && byte <= 0x5a ? byte | 0x20 : byte) !== word.charCodeAt(at)) return false
    }
    return true
  }

  /** Returns an argument as a signed 64-bit integer, or undefined if it is not one. */
  integer(index: number): bigint | undefined {
    return parseInteger(this.bytes, this.from(index), this.to(index))
  }
}

/** This method decodes any Uint8Array, and so saves the Buffer that `toString` would need. */
const { latin1Slice } = Buffer.prototype as { latin1Slice(this: Uint8Array, from: number, to: number): string }

/** Returns bytes as a string with one character per byte. */
export function latin1Of(bytes: Uint8Array): string {
  return latin1Slice.call(bytes, 0, bytes.length)
}

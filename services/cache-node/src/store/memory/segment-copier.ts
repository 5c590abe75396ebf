/**
 * Copies bytes into, out of and between the segments of a log. A range that does not fit into its segment continues at
 * the start of the next one.
 */
import { copyBytes } from './copy-bytes.ts'
import type { Segments } from './segments.ts'

/** Up to this length, a loop is faster than a bulk copy. */
const loopBytesMax = 24

export class SegmentCopier {
  readonly #segments: Segments

  constructor(segments: Segments) {
    this.#segments = segments
  }

  /** Copies the bytes of `from` between `start` and `end` (exclusive) to the position `skip` bytes after `address`. */
  write(address: number, skip: number, from: Uint8Array, start = 0, end = from.length): void {
    const segments = this.#segments
    const at = segments.byteIn(address) + skip
    const bytesLeft = segments.bytes - segments.offsetOf(address) - skip
    const bytes = segments.bytesOf(address)
    const length = end - start
    if (length <= loopBytesMax && length <= bytesLeft) {
      for (let index = 0; index < length; index++) bytes[at + index] = from[start + index] as number
      return
    }
    if (length <= bytesLeft) {
      copyBytes(from, start, end, bytes, at)
      return
    }
    this.#eachPiece(address, skip, length, (piece, pieceAt, done, count) => {
      piece.set(from.subarray(start + done, start + done + count), pieceAt)
    })
  }

  /** Copies `length` bytes from the position `skip` bytes after `address` into `target`, starting at offset `to`. */
  read(address: number, skip: number, length: number, target: Uint8Array, to: number): void {
    const segments = this.#segments
    const at = segments.byteIn(address) + skip
    if (length <= segments.bytes - segments.offsetOf(address) - skip) {
      if (length > loopBytesMax) target.set(new Uint8Array(segments.bufferOf(address), at, length), to)
      else {
        const bytes = segments.bytesOf(address)
        for (let index = 0; index < length; index++) target[to + index] = bytes[at + index] as number
      }
      return
    }
    this.#eachPiece(address, skip, length, (piece, pieceAt, done, count) => {
      target.set(piece.subarray(pieceAt, pieceAt + count), to + done)
    })
  }

  /**
   * Copies `length` bytes from one address to another. The length must be a multiple of the address unit (4 bytes or
   * more), and neither range may cross the end of its segment.
   */
  move(from: number, to: number, length: number): void {
    const source = this.#segments.wordsOf(from)
    const target = this.#segments.wordsOf(to)
    const sourceAt = this.#segments.wordIn(from)
    const targetAt = this.#segments.wordIn(to)
    const words = length >>> 2
    if (words <= loopBytesMax)
      for (let index = 0; index < words; index++) target[targetAt + index] = source[sourceAt + index] as number
    else if (source === target) target.copyWithin(targetAt, sourceAt, sourceAt + words)
    else target.set(source.subarray(sourceAt, sourceAt + words), targetAt)
  }

  #nextPiece(address: number): number {
    return this.#segments.addressOf(this.#segments.next[this.#segments.segmentOf(address)] as number, 0)
  }

  #eachPiece(
    address: number,
    skip: number,
    length: number,
    visit: (bytes: Uint8Array, at: number, done: number, count: number) => void,
  ): void {
    const segments = this.#segments
    let pieceAddress = address
    let at = segments.byteIn(pieceAddress) + skip
    let bytesLeft = segments.bytes - segments.offsetOf(pieceAddress) - skip
    // Advance to the segment that contains the first byte to copy, because a large entry spans several segments.
    for (; bytesLeft < 0; bytesLeft += segments.bytes) {
      pieceAddress = this.#nextPiece(pieceAddress)
      at = segments.byteIn(pieceAddress) - bytesLeft
    }
    for (let done = 0; done < length;) {
      const count = Math.min(bytesLeft, length - done)
      if (count > 0) visit(segments.bytesOf(pieceAddress), at, done, count)
      done += count
      if (done === length) break
      pieceAddress = this.#nextPiece(pieceAddress)
      at = segments.byteIn(pieceAddress)
      bytesLeft = segments.bytes
    }
  }
}

/**
 * Splits a byte stream into frames, regardless of where the chunk boundaries fall.
 *
 *       chunk   │ frame │ frame │ fra            A frame inside one chunk is read in place, without copying.
 *       chunk   me │ frame │ frame │             A frame that spans chunks is assembled in a separate buffer.
 *
 * After `next()` returns true, the caller reads the fields of the current frame in order. The reader buffers at most
 * one partial frame. It starts with a small buffer and allocates the full size only once the small one has filled up,
 * so a peer cannot use up memory just by announcing a large frame. Malformed input throws an error with the configured
 * code, after which the reader must not be used.
 *
 * With the `room` option, large buffers are borrowed from a pool, and a frame is valid only until the next call to
 * `next()` or `release()`.
 */
import { type ErrorCode, RingholdError } from './errors.ts'
import { headBytes, lengthBytes } from './frame-layout.ts'

export interface FrameReaderOptions {
  /** Maximum frame size in bytes. A larger frame causes an error as soon as its length field is read. */
  readonly frameBytesMax: number
  /** The error code for malformed frames, which differs between the client and the node. */
  readonly fault: ErrorCode
  /** A buffer pool for large frames that span chunks. By default, a new buffer is allocated for each such frame. */
  readonly room?: FrameRoom
}

/** A buffer pool from which a frame reader borrows one buffer at a time. */
export interface FrameRoom {
  /**
   * Borrows a buffer of `bytes` bytes. Returns undefined if none is available; the pool then notifies the reader's
   * owner when to try again.
   */
  take(bytes: number): Uint8Array | undefined
  give(bytes: Uint8Array): void
}

/** Size of the initial buffer for a partial frame when no pool is used, in bytes. */
const firstBytes = 65_536
/** Size range of the initial buffer for a partial frame when a pool is used. This buffer is reused for later frames. */
const smallBytesMin = 256
const smallBytesMax = 4_096
const two32 = 4_294_967_296
const two21 = 2_097_152
const none = new Uint8Array(0)

export class FrameReader {
  id = 0
  type = 0
  flags = 0
  /** The buffer that contains the current frame. Its unread fields run from offset `at` up to `end`. */
  bytes: Uint8Array = none
  at = 0
  end = 0
  readonly #options: FrameReaderOptions
  /** The chunk most recently passed to `feed()`. */
  chunk: Uint8Array = none
  #chunkAt = 0
  /** The chunk's underlying ArrayBuffer, cached because reading `.buffer` takes longer than creating a view. */
  #chunkBuffer: ArrayBufferLike = none.buffer
  #chunkOffset = 0
  /** The buffer of a frame that has not fully arrived. `#partialLength` counts the bytes received so far. */
  #partial: Uint8Array | undefined
  #partialLength = 0
  /** The reusable initial buffer for partial frames. Used only with a buffer pool. */
  #small: Uint8Array = none
  #borrowed: Uint8Array | undefined
  /** Whether `next()` returned false because the pool had no buffer available. */
  isWaiting = false

  constructor(options: FrameReaderOptions) {
    this.#options = options
  }

  /** Supplies the next chunk of input. Call it only after `next()` has returned false for the previous chunk. */
  feed(chunk: Uint8Array): void {
    // An empty chunk drops the reference to the last frame, so that an idle connection retains no input.
    if (chunk.length === 0) this.bytes = none
    this.chunk = chunk
    this.#chunkAt = 0
    this.#chunkBuffer = chunk.buffer
    this.#chunkOffset = chunk.byteOffset
  }

  /** Advances to the next frame. Returns false if the reader needs more input, or has to wait for a buffer. */
  next(): boolean {
    if (this.#borrowed !== undefined && this.#partial === undefined) this.release()
    if (this.#partial !== undefined) return this.#nextAcrossChunks()
    const left = this.chunk.length - this.#chunkAt
    if (left < lengthBytes) return this.#begin(lengthBytes)
    const bytes = lengthBytes + this.#lengthAt(this.chunk, this.#chunkAt)
    if (left < bytes) return this.#begin(bytes)
    this.#open(this.chunk, this.#chunkAt, bytes)
    this.#chunkAt += bytes
    return true
  }

  /**
   * Calls `visit` for each complete frame after the current one in the chunk, until it returns false. Does not advance
   * the reader.
   */
  ahead(visit: (type: number, body: number, end: number) => boolean): void {
    if (this.#partial !== undefined) return
    const { length } = this.chunk
    for (let at = this.#chunkAt; at + headBytes <= length;) {
      const end = at + lengthBytes + u32At(this.chunk, at)
      if (end < at + headBytes || end > length || !visit(this.chunk[at + 8] as number, at + headBytes, end)) return
      at = end
    }
  }

  /** Copies the unread part of the chunk, so that the caller can reuse the chunk's memory. */
  keepChunk(): void {
    this.feed(this.chunk.slice(this.#chunkAt))
  }

  /** Number of bytes in the chunk that have not been consumed. */
  get unread(): number {
    return this.chunk.length - this.#chunkAt
  }

  /** The type of a frame of which only a part has arrived, or undefined if there is none or its head is incomplete. */
  get partialType(): number | undefined {
    return this.#partialLength < headBytes ? undefined : this.#partial?.[8]
  }

  /** Returns the current frame's buffer to the pool, if it was borrowed. */
  release(): void {
    if (this.#borrowed === undefined || this.#partial !== undefined) return
    this.#options.room?.give(this.#borrowed)
    this.#borrowed = undefined
  }

  /**
   * Copies the unread part of the current frame, so that it stays valid when the chunk or the pooled buffer is reused.
   */
  keep(): void {
    this.bytes = new Uint8Array(this.bytes.subarray(this.at, this.end))
    this.end -= this.at
    this.at = 0
    this.release()
  }

  /** Returns any borrowed buffer to the pool. The reader must not be used afterwards. */
  close(): void {
    this.#partial = undefined
    this.chunk = none
    this.#chunkAt = 0
    this.release()
  }

  /** Signals the end of the stream. Throws if the stream ended in the middle of a frame. */
  finish(): void {
    if (this.#partial !== undefined || this.unread > 0) throw this.bad('the stream ended in the middle of the frame')
  }

  u8(): number {
    this.#need(1)
    return this.bytes[this.at++] as number
  }

  u16(): number {
    this.#need(2)
    const { bytes, at } = this
    this.at = at + 2
    return (bytes[at] as number) | ((bytes[at + 1] as number) << 8)
  }

  u32(): number {
    this.#need(4)
    this.at += 4
    return u32At(this.bytes, this.at - 4)
  }

  i64(): bigint {
    const low = BigInt(this.u32())
    return BigInt.asIntN(64, (BigInt(this.u32()) << 32n) | low)
  }

  /** Reads an unsigned 8-byte integer. Returns NaN if it exceeds 2^53 − 1. */
  u53(): number {
    this.#need(8)
    const low = u32At(this.bytes, this.at)
    const high = u32At(this.bytes, this.at + 4)
    this.at += 8
    return high < two21 ? high * two32 + low : Number.NaN
  }

  /** Reads `length` bytes without copying them. */
  view(length: number): Uint8Array {
    this.#need(length)
    const { at } = this
    this.at = at + length
    // The constructor is twice as fast as `subarray()`, which has to look up `Symbol.species`.
    if (this.bytes === this.chunk) return new Uint8Array(this.#chunkBuffer, this.#chunkOffset + at, length)
    return this.bytes.subarray(at, this.at)
  }

  /** Reads `length` bytes like `view`, but points `range` at them instead of creating a view. */
  valueInto(range: ValueRange, length: number): void {
    this.#need(length)
    // Skip redundant assignments: storing a new array in a long-lived object triggers V8's write barrier.
    if (range.valueBuffer !== this.bytes) range.valueBuffer = this.bytes
    range.valueAt = this.at
    range.valueLength = length
    this.at += length
  }

  /** Reads the remaining bytes of the frame without copying them. */
  rest(): Uint8Array {
    return this.view(this.end - this.at)
  }

  /** Reads `length` bytes as a Latin-1 string. */
  latin1(length: number): string {
    this.#need(length)
    let text = ''
    for (const end = this.at + length; this.at < end; this.at++)
      text += String.fromCharCode(this.bytes[this.at] as number)
    return text
  }

  /** Throws if the current frame has unread bytes. */
  done(): void {
    if (this.at !== this.end) throw this.bad(`the frame has ${this.end - this.at} unexpected trailing bytes`)
  }

  /** Creates the error for a malformed frame. */
  bad(detail: string): RingholdError {
    return new RingholdError(this.#options.fault, { detail: `malformed frame of type ${this.type}: ${detail}` })
  }

  #need(bytes: number): void {
    if (this.at + bytes > this.end) throw this.bad('the frame is too short')
  }

  #open(bytes: Uint8Array, start: number, length: number): void {
    // Skip redundant assignments: storing a new array in a long-lived object triggers V8's write barrier.
    if (this.bytes !== bytes) this.bytes = bytes
    this.id = u32At(bytes, start + 4)
    this.type = bytes[start + 8] as number
    this.flags = bytes[start + 9] as number
    this.at = start + headBytes
    this.end = start + length
  }

  #lengthAt(bytes: Uint8Array, at: number): number {
    const length = u32At(bytes, at)
    if (length < headBytes - lengthBytes || length > this.#options.frameBytesMax) {
      const detail = `invalid frame length ${length}: must be from ${headBytes - lengthBytes} to ${this.#options.frameBytesMax} bytes`
      throw new RingholdError(this.#options.fault, { detail })
    }
    return length
  }

  /** Starts assembling a partial frame from the rest of the chunk. */
  #begin(bytes: number): boolean {
    if (this.unread === 0) return false
    this.#partial = this.#small
    this.#partialLength = 0
    return this.#fill(bytes) && this.#nextAcrossChunks()
  }

  #nextAcrossChunks(): boolean {
    if (!this.#fill(lengthBytes)) return false
    const bytes = lengthBytes + this.#lengthAt(this.#partial as Uint8Array, 0)
    if (!this.#fill(bytes)) return false
    const whole = this.#partial as Uint8Array
    this.#partial = undefined
    this.#open(whole, 0, bytes)
    return true
  }

  /** Copies input into the partial frame, and returns whether its first `bytes` bytes are now complete. */
  #fill(bytes: number): boolean {
    if (this.#partialLength >= bytes) return true
    const have = Math.min(bytes, this.#partialLength + this.unread)
    if (have > (this.#partial as Uint8Array).length && !this.#grow(have, bytes)) return false
    this.#take(this.#partial as Uint8Array, have - this.#partialLength)
    return have === bytes
  }

  /**
   * Enlarges the buffer of a partially received frame. The buffer stays small while the `have` bytes received so far
   * fit, and then grows to the full frame size. Returns false if the pool has no buffer available.
   */
  #grow(have: number, bytes: number): boolean {
    const { room } = this.#options
    let larger: Uint8Array | undefined
    if (room === undefined) larger = new Uint8Array(have > firstBytes ? bytes : Math.min(bytes, firstBytes))
    else if (have <= smallBytesMax) {
      larger = new Uint8Array(Math.min(smallBytesMax, Math.max(smallBytesMin, bytes)))
      this.#small = larger
    } else {
      larger = room.take(bytes)
      this.#borrowed = larger
    }
    this.isWaiting = larger === undefined
    if (larger === undefined) return false
    larger.set((this.#partial as Uint8Array).subarray(0, this.#partialLength))
    this.#partial = larger
    return true
  }

  #take(into: Uint8Array, wanted: number): void {
    const count = Math.min(wanted, this.unread)
    into.set(this.chunk.subarray(this.#chunkAt, this.#chunkAt + count), this.#partialLength)
    this.#chunkAt += count
    this.#partialLength += count
  }
}

function u32At(bytes: Uint8Array, at: number): number {
  return (
    ((bytes[at] as number) |
      ((bytes[at + 1] as number) << 8) |
      ((bytes[at + 2] as number) << 16) |
      ((bytes[at + 3] as number) << 24)) >>>
    0
  )
}

/** A value inside a larger buffer, such as a received frame. This saves allocating a view for each value. */
export interface ValueRange {
  valueBuffer: Uint8Array
  valueAt: number
  valueLength: number
}

/** Returns the bytes of a value, without copying them. Like any view, the result is empty once the buffer is freed. */
export function valueIn({ valueBuffer, valueAt, valueLength }: ValueRange): Uint8Array {
  return valueLength >= valueBuffer.length ? valueBuffer : valueBuffer.subarray(valueAt, valueAt + valueLength)
}

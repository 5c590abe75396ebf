/**
 * Queues one connection's input chunks for the frame reader, and frees each chunk once it has been consumed. A borrowed
 * chunk, whose memory the caller will reuse, is parsed in place, and only a remainder that cannot be processed yet is
 * copied.
 */
import type { FrameReader } from '@ringhold/sdk/internal/protocol'
import { freeRead } from '../runtime/tuning/free.ts'

const nothing = new Uint8Array(0)

export class FrameBuffer {
  /** The number of commands read so far. The caller increments it. */
  commands = 0
  readonly #reader: FrameReader
  readonly #chunks: Uint8Array[] = []
  /** The number of commands that had been read when the reader started on the current input chunk. */
  #commandsBefore = 0
  /**
   * The input chunk whose memory still belongs to the caller, if any. It is always the most recently received chunk.
   */
  #borrowed: Uint8Array | undefined

  constructor(reader: FrameReader) {
    this.#reader = reader
  }

  /** Adds a chunk. A borrowed one must stay valid until `keep()` is called, and must not be a Buffer. */
  add(received: Uint8Array, isBorrowed: boolean): boolean {
    // Use a plain Uint8Array. Each key needs a subarray, and creating a subarray of a Buffer is several times slower.
    const chunk = isBorrowed ? received : new Uint8Array(received.buffer, received.byteOffset, received.length)
    if (isBorrowed) this.#borrowed = chunk
    if (this.#chunks.length > 0 || this.#reader.chunk.length > 0) this.#chunks.push(chunk)
    else this.#reader.feed(chunk)
    return false
  }

  /** Copies the unread remainder of a borrowed chunk, so that the caller can reuse the chunk's memory. */
  keep(): void {
    const borrowed = this.#borrowed
    this.#borrowed = undefined
    if (this.#chunks.length > 0) this.#chunks.push(new Uint8Array(this.#chunks.pop() as Uint8Array))
    else if (this.#reader.chunk === borrowed) this.#reader.keepChunk()
  }

  /**
   * Advances to the next frame. Returns false if no complete frame has arrived, or if the reader waits for a buffer.
   */
  next(): boolean {
    const reader = this.#reader
    while (!reader.next()) {
      if (reader.isWaiting) return false
      this.#consumed(reader.chunk)
      const chunk = this.#chunks.shift()
      reader.feed(chunk ?? nothing)
      if (chunk === undefined) return false
    }
    return true
  }

  /** Returns whether any received bytes are still unread. */
  hasMore(): boolean {
    return this.#chunks.length > 0 || this.#reader.unread > 0
  }

  /** Discards all unread input and releases the reader's buffer. */
  clear(): void {
    this.#chunks.length = 0
    this.#reader.close()
  }

  #consumed(chunk: Uint8Array): void {
    if (chunk !== this.#borrowed) freeRead(chunk, this.commands - this.#commandsBefore)
    this.#commandsBefore = this.commands
  }
}

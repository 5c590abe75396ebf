import { Buffer } from 'node:buffer'
import type { FrameWriter } from '@ringhold/sdk/internal/protocol'

/** A view of a larger buffer is not kept, because the writer may discard that buffer. */
const keptBytes = 16_384

/**
 * Provides the view of a writer's bytes that a socket needs. It is a Buffer, because Node.js would wrap any other view
 * in one. A connection's small messages tend to have the same size, so the last view is often still right.
 */
export class WriteView {
  #buffer: Uint8Array | undefined = undefined
  #memory: ArrayBufferLike | undefined = undefined
  #view: Uint8Array | undefined = undefined

  of({ buffer, length }: Pick<FrameWriter, 'buffer' | 'length'>): Uint8Array {
    if (buffer.length > keptBytes) return Buffer.from(buffer.buffer, buffer.byteOffset, length)
    if (this.#buffer !== buffer) {
      this.#buffer = buffer
      this.#memory = buffer.buffer
    } else if (this.#view?.length === length) return this.#view
    this.#view = Buffer.from(this.#memory as ArrayBufferLike, buffer.byteOffset, length)
    return this.#view
  }
}

/**
 * Sizes the socket reads of a Redis connection. The first read of a burst is short, because many idle clients can start
 * to send at once, before the memory budget could stop them.
 */
import { readBytes, shortReadBytes } from '../runtime/tuning/shared-read-buffer.ts'

export class ReadSizes {
  isNextShort = true
  /** Whether the last read returned all input that had arrived. */
  isDrained = true
  readonly #fits: (bytes: number) => boolean

  /** `fits` returns whether the connection may read that many more bytes. */
  constructor(fits: (bytes: number) => boolean) {
    this.#fits = fits
  }

  /** Records a read. Returns true if it was short, and a full read continues it at once. */
  received(bytes: number): boolean {
    const wasShort = this.isNextShort
    this.isDrained = bytes < (wasShort ? shortReadBytes : readBytes)
    this.isNextShort = this.isDrained || !this.#fits(readBytes)
    return wasShort && !this.isNextShort
  }
}

/**
 * Writes many short lines to a stream with few system calls. Lines wait only until the end of the event-loop iteration,
 * so the output of a slow command still appears as it is found.
 */
import type { Writable } from 'node:stream'
import { writeTo } from './terminal.ts'

/** A batch is written at once when it has this many characters. */
export const batchChars = 65_536

export class BatchedOutput {
  readonly #stream: Writable
  #batch = ''
  #scheduled: NodeJS.Immediate | undefined
  #written = Promise.resolve()

  constructor(stream: Writable) {
    this.#stream = stream
  }

  /**
   * Adds text. The result resolves when the stream has accepted the earlier batches, which gives the caller
   * backpressure. It rejects like `writeTo` if the stream has failed.
   */
  add(text: string): Promise<void> {
    this.#batch += text
    if (this.#batch.length >= batchChars) return this.flush()
    // The next call of either method reports a failure.
    this.#scheduled ??= setImmediate(() => this.flush().catch(() => {}))
    return this.#written
  }

  /** Writes the waiting text, and resolves when the stream has accepted it. Call it after the last `add`. */
  flush(): Promise<void> {
    const batch = this.#batch
    clearImmediate(this.#scheduled)
    this.#scheduled = undefined
    this.#batch = ''
    if (batch !== '') this.#written = this.#written.then(() => writeTo(this.#stream, batch))
    return this.#written
  }
}

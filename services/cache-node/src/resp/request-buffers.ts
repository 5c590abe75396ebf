/** Frees the buffers of a connection's large requests once they are answered, without waiting for garbage collection. */
import { free, leaveToCollector } from '../runtime/tuning/free.ts'

export class RequestBuffers {
  /** The buffers of requests that have not started, such as those that `MULTI` has queued. */
  readonly #waiting: Uint8Array[] = []
  /** The other buffers, oldest first. They are needed until the input up to position `end` has been answered. */
  readonly #started: { readonly buffers: readonly Uint8Array[]; readonly end: number }[] = []

  add(bytes: Uint8Array): void {
    this.#waiting.push(bytes)
  }

  /** Records that all requests so far have started, and end at or before this position in the input. */
  neededUntil(end: number): void {
    if (this.#waiting.length > 0) this.#started.push({ buffers: this.#waiting.splice(0), end })
  }

  /** Frees the buffers of the requests before a position, up to which all input has been answered. */
  freeUpTo(position: number): void {
    const started = this.#started
    while (started.length > 0 && (started[0]?.end as number) <= position) started.shift()?.buffers.forEach(free)
  }

  /** Gives up all buffers. While commands are in flight, only the garbage collector knows when they can be freed. */
  close(state: 'unused' | 'in-use'): void {
    this.neededUntil(Number.POSITIVE_INFINITY)
    for (const { buffers } of this.#started.splice(0)) buffers.forEach(state === 'unused' ? free : leaveToCollector)
  }
}

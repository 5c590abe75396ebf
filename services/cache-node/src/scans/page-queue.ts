import { setImmediate as nextIteration } from 'node:timers/promises'

export const activePagesMax = 4

/**
 * Limits how many pages of scans a node works on at once, which bounds the memory for their keys and the deletes that
 * `clear` with a prefix has in flight. Further pages wait and are never refused. Caches are served round-robin, so many
 * scans of one cache do not starve a scan of another.
 */
export class PageQueue {
  /** The waiting pages of each cache. The first cache is served next. */
  readonly #waiting = new Map<string, (() => void)[]>()
  #active = 0

  /** Runs `work` when a slot is free, and returns its result. */
  async run<Result>(cache: string, work: () => Promise<Result>): Promise<Result> {
    if (this.#active < activePagesMax) this.#active++
    else await new Promise<void>((start) => this.#enqueue(cache, start))
    try {
      // A single node finds a page without any I/O, so a long scan would otherwise block the event loop until its end.
      await nextIteration()
      return await work()
    } finally {
      this.#startNext()
    }
  }

  #enqueue(cache: string, start: () => void): void {
    const queue = this.#waiting.get(cache)
    if (queue === undefined) this.#waiting.set(cache, [start])
    else queue.push(start)
  }

  #startNext(): void {
    const [next] = this.#waiting
    if (next === undefined) {
      this.#active--
      return
    }
    const [cache, queue] = next
    const start = queue.shift() as () => void
    this.#waiting.delete(cache)
    if (queue.length > 0) this.#waiting.set(cache, queue)
    start()
  }
}

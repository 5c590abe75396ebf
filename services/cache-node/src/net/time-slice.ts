/**
 * Limits how much of one event-loop iteration a single connection may use, however much it sends, so that the other
 * connections are served too.
 */

/** The length of a time slice. */
export const sliceMs = 5

export interface TimeSliceOptions {
  readonly loop: LoopCounter
  /** Returns the monotonic time in milliseconds. */
  readonly now: () => number
}

export class TimeSlice {
  readonly #loop: LoopCounter
  readonly #now: () => number
  #iteration = -1
  #usedMs = 0

  constructor({ loop, now }: TimeSliceOptions) {
    this.#loop = loop
    this.#now = now
  }

  /** Adds the time since `startedMs` to this iteration's usage, and returns whether the slice is used up. */
  isExhausted(startedMs: number): boolean {
    const { iteration } = this.#loop
    if (iteration !== this.#iteration) {
      this.#iteration = iteration
      this.#usedMs = 0
    }
    this.#usedMs += this.#now() - startedMs
    return this.#usedMs >= sliceMs
  }
}

/**
 * Numbers the iterations of the event loop, for fair scheduling. A connection that has used up its time slice continues
 * in the next iteration, after the others have run.
 */
export class LoopCounter {
  #iteration = 0
  #isArmed = false
  readonly #next = (): void => {
    this.#isArmed = false
    this.#iteration++
  }

  /** A number that identifies the current event-loop iteration. It differs in any later iteration. */
  get iteration(): number {
    if (!this.#isArmed) {
      this.#isArmed = true
      setImmediate(this.#next)
    }
    return this.#iteration
  }
}

/**
 * Limits how much of one event-loop iteration a single connection may use, however much it sends, so that the other
 * connections are served too. Slices get shorter when many connections are busy, so that an iteration stays short
 * enough for gossip, replication and probes.
 */

/** The length of a time slice. */
export const sliceMs = 5
/** The time that all busy connections of one protocol share in an event-loop iteration. */
export const allSlicesMs = 50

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
  #isCounted = false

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
      this.#isCounted = false
    }
    this.#usedMs += this.#now() - startedMs
    if (this.#usedMs < this.#loop.sliceMs) return false
    if (!this.#isCounted) this.#loop.countBusyConnection()
    this.#isCounted = true
    return true
  }
}

/**
 * Numbers the iterations of the event loop, for fair scheduling. A connection that has used up its time slice continues
 * in the next iteration, after the others have run.
 */
export class LoopCounter {
  /** The length of a time slice in this iteration. */
  sliceMs = sliceMs
  #iteration = 0
  #isArmed = false
  #busyConnections = 0
  readonly #next = (): void => {
    this.#isArmed = false
    this.#iteration++
    this.sliceMs = Math.min(sliceMs, allSlicesMs / this.#busyConnections)
    this.#busyConnections = 0
  }

  /** Whether so many connections are busy that their time slices are shortened. */
  get isCrowded(): boolean {
    return this.sliceMs < sliceMs
  }

  /** Records that a connection has used up its time slice in this iteration. */
  countBusyConnection(): void {
    this.#busyConnections++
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

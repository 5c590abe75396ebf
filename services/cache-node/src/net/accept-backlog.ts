/**
 * Detects a long accept backlog, which is the kernel's queue of new connections. Clients may time out while they wait
 * in that queue. Node.js accepts one connection per event-loop iteration, so the wait can take seconds although no
 * timer is late. The length of the backlog cannot be queried. However, an iteration without a new connection shows that
 * the backlog is empty.
 */

/**
 * If every event-loop iteration accepts a connection for this many milliseconds, the accept backlog is considered long.
 */
export const waitedMsMin = 100
/** The most event-loop iterations that pass between accepting a connection and reading its first request. */
export const iterationsToRead = 4

export class AcceptBacklog {
  readonly #now: () => number
  #emptyAt = 0
  /** Event-loop iterations since the last accepted connection. Counting stops at `iterationsToRead`. */
  #iterations = iterationsToRead
  /** Whether a request that is read now may have waited a long time in the accept backlog. */
  isLong = false

  /** `now` returns the monotonic time in milliseconds. */
  constructor(now: () => number) {
    this.#now = now
  }

  /** Records a newly accepted connection. */
  accepted(): void {
    if (this.#iterations === iterationsToRead) setImmediate(this.#countIteration)
    if (this.#iterations > 1) this.#emptyAt = this.#now()
    else this.isLong ||= this.#now() - this.#emptyAt >= waitedMsMin
    this.#iterations = 0
  }

  readonly #countIteration = (): void => {
    if (++this.#iterations < iterationsToRead) setImmediate(this.#countIteration)
    else this.isLong = false
  }
}

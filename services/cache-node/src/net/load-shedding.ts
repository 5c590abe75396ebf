/**
 * Load shedding: detects that HTTP cache requests arrive faster than the event loop can serve them. The node then
 * rejects some requests at once, because most clients would time out anyway. This also keeps peer traffic from queueing
 * behind client requests.
 *
 * The node counts as overloaded after two consecutive timer ticks that are each over 500 ms late. The overload ends
 * when no request has been shed for a second. An overloaded node accepts requests only during the first 100 ms of each
 * event-loop iteration. It therefore keeps working, and answers the accepted requests quickly.
 *
 * A single late tick is ignored, because the whole machine may have been paused. Late ticks with few requests are also
 * ignored. Other processes cause those delays, so shedding would not help.
 */
import type { LoopCounter } from './time-slice.ts'

/** The interval between calls of `Overload.tick()`. */
export const overloadTickMs = 100
/** A call of `Overload.tick()` counts as late if its timer fires more than this many milliseconds after it was due. */
export const lateMsMax = 500
/**
 * The node counts as overloaded when its timer fires late `lateTicksMin` times in a row, with at least `requestsMin`
 * new requests each time.
 */
const lateTicksMin = 2
export const requestsMin = 100
/** An overloaded node accepts requests only for this long in each event-loop iteration. */
export const acceptingMsMax = 100
/** The overload ends after this many ticks in which no request was shed. */
const recoveryTicks = 10

export interface OverloadOptions {
  readonly loop: Pick<LoopCounter, 'iteration'>
  /** Returns the monotonic time in milliseconds. */
  readonly now: () => number
}

export class Overload {
  readonly #loop: Pick<LoopCounter, 'iteration'>
  readonly #now: () => number
  #tickAt: number
  #lateTicks = 0
  #requests = 0
  /** Ticks left until the overload ends, or 0 if the node is not overloaded. */
  #overloadedTicks = 0
  #iteration = -1
  #iterationStartedAt = 0

  constructor({ loop, now }: OverloadOptions) {
    this.#loop = loop
    this.#now = now
    this.#tickAt = now()
  }

  /** Measures the event-loop delay and updates the overload state. Call it every `overloadTickMs`. */
  tick(): void {
    const now = this.#now()
    const isLate = now - this.#tickAt - overloadTickMs > lateMsMax && this.#requests >= requestsMin
    this.#requests = 0
    this.#lateTicks = isLate ? this.#lateTicks + 1 : 0
    this.#tickAt = now
    if (this.#lateTicks >= lateTicksMin) this.#overloadedTicks = recoveryTicks
    else if (this.#overloadedTicks > 0) this.#overloadedTicks--
  }

  /** Counts a request and returns whether it should be shed. */
  sheds(): boolean {
    this.#requests++
    if (this.#overloadedTicks === 0) return false
    const now = this.#now()
    const { iteration } = this.#loop
    if (iteration !== this.#iteration) {
      this.#iteration = iteration
      this.#iterationStartedAt = now
    }
    if (now - this.#iterationStartedAt < acceptingMsMax) return false
    this.#overloadedTicks = recoveryTicks
    return true
  }
}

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

/**
 * Load shedding: detects that HTTP cache requests arrive faster than the event loop can serve them. Rejecting some at
 * once is then better, because most clients would time out anyway, and peer traffic must not queue behind them.
 *
 * The node is overloaded after two consecutive ticks that are each over 500 ms late, and stays so until it has shed
 * nothing for a second. Meanwhile it accepts requests only during the first 100 ms of each event-loop iteration, so it
 * keeps working and answers those quickly. One late tick may be a pause of the whole machine. Late ticks with few
 * requests are caused by other processes, and shedding would not help.
 */
import type { LoopCounter } from './time-slice.ts'

/** The interval between calls of `Overload.tick()`. */
export const overloadTickMs = 100
/** A tick counts as late if it is delayed by more than this. */
export const lateMsMax = 500
/** The node is overloaded after this many consecutive late ticks, each with at least `requestsMin` new requests. */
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
 * Detects a long accept backlog, the kernel queue in which new connections wait while their clients may give up.
 * Node.js accepts one connection per event-loop iteration, so the backlog can be seconds long although no timer is
 * late. Its length cannot be queried, but an iteration without a new connection shows that it is empty.
 */

/** The accept backlog counts as long once every event-loop iteration for this long has accepted a connection. */
export const waitedMsMin = 100
/** A connection's first request is read within this many event-loop iterations after it was accepted. */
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

/**
 * Load shedding: detects that HTTP cache requests arrive faster than the event loop can serve them. Rejecting some at
 * once is then better, because most clients would time out anyway, and peer traffic must not queue behind them.
 *
 * The node is overloaded after two consecutive ticks that are each over 500 ms late, and stays so until it has shed
 * nothing for a second. Meanwhile it accepts requests only during the first 100 ms of each event-loop iteration, so it
 * keeps working and answers those quickly. One late tick may be a pause of the whole machine. Late ticks with few
 * requests are caused by other processes, and shedding would not help.
 */
import type { TurnClock } from './slice.ts'

/** The interval between calls of `Overload.tick()`. */
export const beatEveryMs = 100
/** A tick counts as late if it is delayed by more than this. */
export const lateMsMax = 500
/** The node is overloaded after this many consecutive late ticks, each with at least `requestsMin` new requests. */
const lateBeatsMin = 2
export const requestsMin = 100
/** An overloaded node accepts requests only for this long in each event-loop iteration. */
export const takingMsMax = 100
/** The overload ends after this many ticks in which no request was shed. */
const calmBeats = 10

export interface OverloadOptions {
  readonly turns: Pick<TurnClock, 'turn'>
  /** Returns the monotonic time in milliseconds. */
  readonly now: () => number
}

export class Overload {
  readonly #turns: Pick<TurnClock, 'turn'>
  readonly #now: () => number
  #beatAt: number
  #lateBeats = 0
  #requests = 0
  /** Ticks left until the overload ends, or 0 if the node is not overloaded. */
  #fullBeats = 0
  #turn = -1
  #turnBegunAt = 0

  constructor({ turns, now }: OverloadOptions) {
    this.#turns = turns
    this.#now = now
    this.#beatAt = now()
  }

  /** Measures the event-loop delay and updates the overload state. Call it every `overloadTickMs`. */
  beat(): void {
    const now = this.#now()
    const isLate = now - this.#beatAt - beatEveryMs > lateMsMax && this.#requests >= requestsMin
    this.#requests = 0
    this.#lateBeats = isLate ? this.#lateBeats + 1 : 0
    this.#beatAt = now
    if (this.#lateBeats >= lateBeatsMin) this.#fullBeats = calmBeats
    else if (this.#fullBeats > 0) this.#fullBeats--
  }

  /** Counts a request and returns whether it should be shed. */
  sheds(): boolean {
    this.#requests++
    if (this.#fullBeats === 0) return false
    const now = this.#now()
    const { turn } = this.#turns
    if (turn !== this.#turn) {
      this.#turn = turn
      this.#turnBegunAt = now
    }
    if (now - this.#turnBegunAt < takingMsMax) return false
    this.#fullBeats = calmBeats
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
export const turnsToRead = 4

export class AcceptBacklog {
  readonly #now: () => number
  #emptyAt = 0
  /** Event-loop iterations since the last accepted connection. Counting stops at `iterationsToRead`. */
  #turns = turnsToRead
  /** Whether a request that is read now may have waited a long time in the accept backlog. */
  isLong = false

  /** `now` returns the monotonic time in milliseconds. */
  constructor(now: () => number) {
    this.#now = now
  }

  /** Records a newly accepted connection. */
  accepted(): void {
    if (this.#turns === turnsToRead) setImmediate(this.#countTurn)
    if (this.#turns > 1) this.#emptyAt = this.#now()
    else this.isLong ||= this.#now() - this.#emptyAt >= waitedMsMin
    this.#turns = 0
  }

  readonly #countTurn = (): void => {
    if (++this.#turns < turnsToRead) setImmediate(this.#countTurn)
    else this.isLong = false
  }
}

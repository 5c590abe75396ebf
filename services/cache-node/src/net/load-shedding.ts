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

/** Between two looks. */
export const beatEveryMs = 100
/** How late a look may be. */
export const lateMsMax = 500
/** So many looks in a row must be late, each with so many requests since the one before. */
const lateBeatsMin = 2
export const requestsMin = 100
/** For how long a turn takes requests where the node is full. */
export const takingMsMax = 100
/** After so many looks without anybody who was sent away it is not full any more. */
const calmBeats = 10

export interface OverloadOptions {
  readonly turns: Pick<TurnClock, 'turn'>
  /** Milliseconds on the monotonic clock. */
  readonly now: () => number
}

export class Overload {
  readonly #turns: Pick<TurnClock, 'turn'>
  readonly #now: () => number
  #beatAt: number
  #lateBeats = 0
  #requests = 0
  /** Looks for which it stays full. */
  #fullBeats = 0
  #turn = -1
  #turnBegunAt = 0

  constructor({ turns, now }: OverloadOptions) {
    this.#turns = turns
    this.#now = now
    this.#beatAt = now()
  }

  /** beat is to be called every beatEveryMs. */
  beat(): void {
    const now = this.#now()
    const isLate = now - this.#beatAt - beatEveryMs > lateMsMax && this.#requests >= requestsMin
    this.#requests = 0
    this.#lateBeats = isLate ? this.#lateBeats + 1 : 0
    this.#beatAt = now
    if (this.#lateBeats >= lateBeatsMin) this.#fullBeats = calmBeats
    else if (this.#fullBeats > 0) this.#fullBeats--
  }

  /** sheds counts a request, and tells whether it is to be sent away. */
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

/** Without such a turn for so long, connections count as having waited. */
export const waitedMsMin = 100
/** What they sent is read a few turns after they were accepted. */
export const turnsToRead = 4

export class AcceptBacklog {
  readonly #now: () => number
  #emptyAt = 0
  /** Since the last connection; at turnsToRead they are not counted on. */
  #turns = turnsToRead
  /** Whether a request that is read now may have waited there. */
  isLong = false

  /** `now` gives milliseconds on the monotonic clock. */
  constructor(now: () => number) {
    this.#now = now
  }

  /** accepted is to be called for each connection. */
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

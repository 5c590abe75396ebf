/**
 * The backlog is where connections wait until the process accepts them, with their requests, whose callers may hang up meanwhile.
 * Node.js accepts one in each turn of its event loop: so it can be seconds long while no timer is late. Nobody tells how long
 * it is, but a turn without a connection shows that it is empty.
 */

/** Without such a turn for so long, connections count as having waited. */
export const waitedMsMin = 100
/** What they sent is read a few turns after they were accepted. */
export const turnsToRead = 4

export class Backlog {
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

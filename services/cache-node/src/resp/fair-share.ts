/**
 * Divides what each Redis connection may always use among the connections. A fixed amount per connection would let
 * a thousand busy clients exhaust the node's memory, and overflow its queue of forwarded commands.
 */

/** The most unanswered steps of a connection. A step is typically one command, or one key of a multi-key command. */
export const stepsMax = 256
/** While all connections together have this many unanswered steps, each is limited to an equal share of that number. */
export const nodeStepsMax = 2_048
/** The smallest share fits the header of an `MGET` and one of its reads. */
const stepsMin = 2

/** The largest allowance. A connection has one allowance for its input, and one for replies that wait for earlier ones. */
export const allowanceBytes = 65_536
/**
 * Beyond this many busy connections, the allowance shrinks with the square of their number. Earlier connections keep
 * what they have read, so the total would have no bound if it shrank only in proportion.
 */
export const fullAllowancesMax = 128
const allowanceBytesMin = 8_192

export class FairShare {
  /** The unanswered steps of all connections. */
  steps = 0
  /** The connections that hold input or unanswered requests. */
  busyConnections = 0
  #stepsEach = stepsMax

  /** The number of unanswered steps at which a connection must wait now. */
  get stepsLimit(): number {
    return this.steps < nodeStepsMax ? stepsMax : this.#stepsEach
  }

  /** The bytes that a connection may hold even while the shared memory is used up. */
  get allowanceBytes(): number {
    if (!this.isCrowded) return allowanceBytes
    return Math.max(allowanceBytesMin, Math.floor(allowanceBytes * (fullAllowancesMax / this.busyConnections) ** 2))
  }

  /** Whether so many connections are busy that their allowances are reduced. */
  get isCrowded(): boolean {
    return this.busyConnections > fullAllowancesMax
  }

  /** Sets the number of open connections. Idle ones count, because a share of steps cannot be taken back. */
  setConnections(count: number): void {
    this.#stepsEach = Math.max(stepsMin, Math.min(stepsMax, Math.floor(nodeStepsMax / count)))
  }
}

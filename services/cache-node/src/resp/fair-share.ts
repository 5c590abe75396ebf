/**
 * Divides the commands in flight among the Redis connections. A fixed number per connection would let a thousand busy
 * clients overflow the node's queue of forwarded commands.
 */

/** The most unanswered steps of a connection. A step is typically one command, or one key of a multi-key command. */
export const stepsMax = 256
/** While all connections together have this many unanswered steps, each is limited to an equal share of that number. */
export const nodeStepsMax = 2_048
/** The smallest share fits the header of an `MGET` and one of its reads. */
const stepsMin = 2

export class FairShare {
  /** The unanswered steps of all connections. */
  steps = 0
  #stepsEach = stepsMax

  /** The number of unanswered steps at which a connection must wait now. */
  get stepsLimit(): number {
    return this.steps < nodeStepsMax ? stepsMax : this.#stepsEach
  }

  /** Sets the number of open connections. Idle ones count, because a share of steps cannot be taken back. */
  setConnections(count: number): void {
    this.#stepsEach = Math.max(stepsMin, Math.min(stepsMax, Math.floor(nodeStepsMax / count)))
  }
}

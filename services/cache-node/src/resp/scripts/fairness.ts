/**
 * Lets a node serve its other clients between slow scripts, by whatever path the scripts reach it.
 *
 * A coordinator has a budget for slow scripts in each event-loop iteration. Once that is used up, it still runs quick
 * scripts, but postpones the operations of slow ones, which then change nothing. The client's node queues those
 * operations and sends them again one at a time. They have a second budget, so new arrivals cannot starve them.
 */

/** A script is quick if it needs at most this much work, which takes about 0.1 ms. */
export const quickWork = 200_000
/** Once an operation has done this much work, its further scripts count as slow, however short they are. */
const quickOperationWork = 2_000_000
/** The work of slow scripts after which a node starts no more of them in one event-loop iteration. It takes about 5 ms. */
export const slowWorkMax = 10_000_000
/** An operation that waits for a silent node gives up its turn after this time. */
const turnMs = 100

export class SlowBudget {
  /** The scripts that have been slow in this iteration. */
  readonly #shas = new Set<string>()
  #work = 0

  get isUsedUp(): boolean {
    return this.#work >= slowWorkMax
  }

  /** Returns whether a script is expected to be slow. `workBefore` is the work of its operation so far. */
  isSlow(sha: string, workBefore: number): boolean {
    return workBefore > quickOperationWork || this.#shas.has(sha)
  }

  record(sha: string, work: number, workBefore: number): void {
    const slowWork = workBefore > quickOperationWork ? work : work - quickWork
    if (slowWork <= 0) return
    if (this.#work === 0) setImmediate(() => this.#reset())
    this.#work += slowWork
    if (work > quickWork) this.#shas.add(sha)
  }

  #reset(): void {
    this.#work = 0
    this.#shas.clear()
  }
}

/** The queue of postponed operations. Each connection has at most one in it, so the connections take turns. */
export class Turns {
  readonly #waiting: ((end: () => void) => void)[] = []

  /** Calls `start` when the earlier turns have ended, and never at once. */
  wait(start: (end: () => void) => void): void {
    if (this.#waiting.push(start) === 1) setImmediate(() => this.#startFirst())
  }

  #startFirst(): void {
    const [start] = this.#waiting
    const end = (): void => {
      if (this.#waiting[0] !== start) return
      clearTimeout(timer)
      this.#waiting.shift()
      if (this.#waiting.length > 0) setImmediate(() => this.#startFirst())
    }
    const timer = setTimeout(end, turnMs)
    start?.(end)
  }
}

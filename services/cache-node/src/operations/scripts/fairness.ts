/**
 * Keeps slow scripts from starving a node's other clients.
 *
 * A coordinator has a CPU budget for slow scripts in each event-loop iteration. Once that is used up, it still runs
 * quick scripts, but postpones requests with slow ones, which then change nothing. The client's node queues those
 * requests and resends them one at a time. They have a second budget, so new arrivals cannot starve them.
 */

/** The CPU cost up to which a script counts as quick, and runs even on a busy node (about 0.1 ms). */
export const quickWork = 200_000
/** Once a batch of commands on one key exceeds this CPU cost, all its remaining scripts count as slow. */
const quickOperationWork = 2_000_000
/** The CPU budget for slow scripts per event-loop iteration (about 5 ms). Further ones are postponed. */
export const slowWorkMax = 10_000_000
/** The longest time that a resent script holds up the queue of postponed scripts, if its coordinator does not reply. */
const blockingMs = 100

export class SlowBudget {
  /** The SHA-1 digests of the scripts that have run slowly in this event-loop iteration. */
  readonly #shas = new Set<string>()
  #work = 0

  get isUsedUp(): boolean {
    return this.#work >= slowWorkMax
  }

  /** Returns whether a script is expected to be slow. `workBefore` is the CPU cost of earlier commands in its batch. */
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

/** Retries postponed slow scripts one at a time. Each connection has at most one entry, so connections alternate. */
export class PostponedScripts {
  readonly #waiting: ((end: () => void) => void)[] = []

  /**
   * Calls `start` asynchronously once all earlier entries have finished. It must call `end` to let the next one run.
   */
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
    const timer = setTimeout(end, blockingMs)
    start?.(end)
  }
}

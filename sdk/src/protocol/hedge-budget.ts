/**
 * Limits hedged reads to a small share of all requests, so that they cannot multiply the load on a fleet that is slow
 * because it is overloaded. Clients and forwarding nodes use the same rule.
 *
 * A hedge for a responding coordinator is paid for when it is sent. A hedge for a silent coordinator is paid for only
 * if it turns out to be useless, and earns another hedge if it replaces the read at the coordinator. Hedging around a
 * paused node is therefore unlimited for as long as the replicas answer.
 */

/** The number of hedged reads that a full budget allows in a burst. */
export const hedgeBurstMax = 100
/** The budget gains one hedged read for every this many requests. */
export const requestsPerHedge = 50

export class HedgeBudget {
  #hedges = hedgeBurstMax
  #requests = 0

  /**
   * Returns whether the budget allows another hedged read. `requests` is the total number of requests so far, which
   * refills the budget.
   */
  allows(requests: number): boolean {
    this.#hedges = Math.min(hedgeBurstMax, this.#hedges + (requests - this.#requests) / requestsPerHedge)
    this.#requests = requests
    return this.#hedges >= 1
  }

  spend(): void {
    this.#hedges = Math.max(-hedgeBurstMax, this.#hedges - 1)
  }

  earn(): void {
    this.#hedges = Math.min(hedgeBurstMax, this.#hedges + 1)
  }
}

/**
 * Limits hedged reads to a small share of all requests, so that they cannot multiply the load on a fleet that is slow
 * because it is overloaded. Clients and forwarding nodes use the same rule.
 */

/** The number of hedges that a full budget allows in a burst. */
export const hedgeBurstMax = 100
/** The number of requests that earn one hedge. */
export const requestsPerHedge = 50

export class HedgeBudget {
  #hedges = hedgeBurstMax
  #requests = 0

  /** Returns whether a hedge can be paid for. `requests` is the total number of requests so far. */
  allows(requests: number): boolean {
    this.#hedges = Math.min(hedgeBurstMax, this.#hedges + (requests - this.#requests) / requestsPerHedge)
    this.#requests = requests
    return this.#hedges >= 1
  }

  spend(): void {
    this.#hedges--
  }
}

export const failuresToOpen = 3
export const openMs = 1000

export type BreakerState = 'closed' | 'open' | 'half-open'

/**
 * A circuit breaker for one node. After three consecutive failures, nothing is sent to the node for a second, and then
 * one call may probe it.
 *
 *       closed ──3 failures──▶ open ──1 s──▶ half-open ──▶ closed on success, open again on failure
 *
 * Concurrent attempts that fail count as one failure, because a hundred calls failing from one socket reset or one
 * event-loop stall are a single piece of evidence. Any response from the node counts as a success, even an error.
 */
export class Breaker {
  /** Number of consecutive failures since the last success. */
  failures = 0
  #lastFailureMs = Number.NEGATIVE_INFINITY
  #openUntilMs = 0

  state(now: number): BreakerState {
    if (this.failures < failuresToOpen) return 'closed'
    return now < this.#openUntilMs ? 'open' : 'half-open'
  }

  allows(now: number): boolean {
    return this.failures < failuresToOpen || now >= this.#openUntilMs
  }

  /**
   * Records that an attempt is being sent. If the breaker is half-open, this attempt is the probe, and other calls are
   * blocked again.
   */
  sent(now: number): void {
    if (this.failures >= failuresToOpen) this.#openUntilMs = now + openMs
  }

  succeeded(): void {
    this.failures = 0
  }

  /** Records that an attempt, which started at `startedMs`, got no response. */
  failed(startedMs: number, now: number): void {
    if (startedMs < this.#lastFailureMs) return
    this.#lastFailureMs = now
    this.failures++
    if (this.failures >= failuresToOpen) this.#openUntilMs = now + openMs
  }
}

/**
 * The retry budget, a token bucket that keeps a client from multiplying the load on a struggling fleet. Retries and
 * timeouts cost tokens and successes earn them, so a healthy client always has a full budget. The numbers are those of
 * the AWS SDKs' standard retry mode.
 *
 * If every call in flight is waiting for tokens, no call can succeed and earn any. The budget therefore also refills
 * over time once it has been exhausted for a while.
 */
export const tokensMax = 500
export const retryCost = 5
export const timeoutCost = 10
/**
 * How long after the retry budget runs out it starts to refill over time. It then gains `tokensPerMs` tokens per
 * millisecond.
 */
export const refillDelayMs = 500
export const tokensPerMs = 2

export class RetryBudget {
  tokens = tokensMax
  /**
   * The time from which the next refill of the token bucket is calculated. It is undefined until the budget runs out,
   * and is then set `refillDelayMs` into the future.
   */
  #filledUntil: number | undefined

  /** Pays for one retry. Returns false, and takes nothing, if there are not enough tokens. */
  take(now: number): boolean {
    if (this.tokens < retryCost) this.#fill(now)
    if (this.tokens < retryCost) return false
    this.tokens -= retryCost
    return true
  }

  /** Charges the budget for a call that timed out. */
  timedOut(): void {
    this.tokens = Math.max(0, this.tokens - timeoutCost)
  }

  succeeded(): void {
    if (this.tokens < tokensMax) this.tokens++
    if (this.tokens === tokensMax) this.#filledUntil = undefined
  }

  #fill(now: number): void {
    this.#filledUntil ??= now + refillDelayMs
    const filled = Math.max(0, Math.floor((now - this.#filledUntil) * tokensPerMs))
    this.tokens = Math.min(tokensMax, this.tokens + filled)
    this.#filledUntil += filled / tokensPerMs
  }
}

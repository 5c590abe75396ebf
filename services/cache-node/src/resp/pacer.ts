/**
 * Slows a connection down to the rate limit of its access token. A Redis client cannot be told to retry one command of
 * a pipeline, so a command waits until the limit has allowed each of its keys, and is never refused.
 */
import { setTimeout as pause } from 'node:timers/promises'
import type { Principal, RateLimits } from '../auth/principal.ts'

/** A command with many keys takes this many seconds' worth of quota at a time, so other connections do not starve. */
const portionSeconds = 0.02
/** For this long after being throttled, a connection may not use the quota that is reserved for other clients. */
const throttledMs = 1_000

export class Pacer {
  readonly #limits: RateLimits
  readonly #onAdmitted: () => void
  #state: 'idle' | 'waiting' | 'admitted' | 'closed' = 'idle'
  #throttledUntil = 0

  constructor(limits: RateLimits, onAdmitted: () => void) {
    this.#limits = limits
    this.#onAdmitted = onAdmitted
  }

  get isWaiting(): boolean {
    return this.#state === 'waiting'
  }

  /**
   * Returns whether a command with `count` keys may run now. If not, `onAdmitted` is called when it may, and the next
   * call, which must be for the same command, returns true.
   */
  admits(principal: Principal, count: number): boolean {
    if (principal.perSecond === undefined) return true
    if (this.#state === 'admitted') {
      this.#state = 'idle'
      return true
    }
    const missing = count - this.#limits.takeAvailable(principal, count, performance.now() > this.#throttledUntil)
    if (missing === 0) return true
    this.#limits.onThrottled(principal.name)
    this.#state = 'waiting'
    void this.#wait(principal, missing, Math.ceil(principal.perSecond * portionSeconds))
    return false
  }

  close(): void {
    this.#state = 'closed'
  }

  async #wait(principal: Principal, count: number, portionCount: number): Promise<void> {
    const limits = this.#limits
    for (let missing = count; missing > 0; missing -= limits.takeAvailable(principal, missing, false)) {
      const portion = Math.min(missing, portionCount)
      const ticket = limits.enqueue(principal, portion)
      do {
        await pause(Math.ceil(limits.msUntil(principal, ticket)), undefined, { ref: false })
        if (!this.isWaiting) return
      } while (limits.msUntil(principal, ticket) > 0)
      missing -= portion
    }
    this.#throttledUntil = performance.now() + throttledMs
    this.#state = 'admitted'
    this.#onAdmitted()
  }
}

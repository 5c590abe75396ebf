/** The bucket's capacity, in seconds of traffic. */
const burstSeconds = 0.1
const secondMs = 1_000

/**
 * A token bucket that limits bytes per second. Sizes are known only afterwards, so an overdraft delays the next
 * request.
 */
export class Throttle {
  readonly #bytesPerSecond: number
  #left: number
  #at: number | undefined

  constructor(bytesPerSecond: number) {
    this.#bytesPerSecond = bytesPerSecond
    this.#left = bytesPerSecond * burstSeconds
  }

  /** Refills the bucket and returns whether another request may be sent. */
  allows(now: number): boolean {
    const elapsedMs = now - (this.#at ?? now)
    const earned = (elapsedMs / secondMs) * this.#bytesPerSecond
    this.#left = Math.min(this.#bytesPerSecond * burstSeconds, this.#left + Math.max(0, earned))
    this.#at = now
    return this.#left > 0
  }

  spend(bytes: number): void {
    this.#left -= bytes
  }
}

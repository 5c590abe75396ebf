/**
 * Counts, per cache, the `EXPIRE … NX` commands that have probably failed because the key had the cache's default TTL.
 * A rate limiter that sets its window in this way blocks its users for the default TTL instead, without any error.
 */
export class KeptDefaultTtls {
  /** It is bounded, because only configured caches have a default TTL. */
  readonly #counts = new Map<string, number>()

  get counts(): Record<string, number> {
    return Object.fromEntries(this.#counts)
  }

  record(cache: string): void {
    this.#counts.set(cache, (this.#counts.get(cache) ?? 0) + 1)
  }
}

/** A reply is quick if it takes this long at most, or a few round trips of replicated writes if those take longer. */
const quickMs = 20
const quickRoundTrips = 3
/** The weight of the latest sample in the moving average of round-trip times. */
const latestWeight = 1 / 8
/** The effect of a late reply on timeouts halves in this time. */
const halfLifeMs = 5_000

/**
 * Estimates how long peers take to reply, so that timeouts and background work adapt to load. With fixed timeouts, a
 * busy fleet would discard replies that are merely late and repeat the requests, which makes it busier (congestion
 * collapse).
 */
export class RoundTrips {
  #meanMs = 0
  #slowest = { ms: 0, at: 0 }

  /** Records the round trip of a replicated write. */
  noteWrite(tookMs: number): void {
    this.#meanMs += latestWeight * (tookMs - this.#meanMs)
  }

  /** Records a reply that arrived after its request's regular timeout. */
  noteLate(tookMs: number, now: number): void {
    if (tookMs > this.#slowestMs(now)) this.#slowest = { ms: tookMs, at: now }
  }

  /**
   * Returns whether a reply was about as fast as is currently normal. Background work slows down when its own requests
   * are slow. The threshold rises with load, because on a busy node every request is slow and smaller batches would
   * only add round trips.
   */
  isQuick(tookMs: number): boolean {
    return tookMs <= Math.max(quickMs, quickRoundTrips * this.#meanMs)
  }

  /** Returns a timeout, which is raised by up to `factor` while replies have recently been late. */
  stretched(timeoutMs: number, factor: number, now: number): number {
    return Math.min(factor * timeoutMs, Math.max(timeoutMs, 2 * this.#slowestMs(now)))
  }

  #slowestMs(now: number): number {
    const { ms, at } = this.#slowest
    return ms === 0 ? 0 : ms * 2 ** ((at - now) / halfLifeMs)
  }
}

/**
 * Estimates the largest request body that the proxies in front of a node accept. The estimate is halved by a refusal,
 * and grows again over time, because a reset connection may have had another cause.
 */

/** The initial and largest estimate. It is just below the default limit of nginx. */
export const bodyBytesMax = 1_000_000
/** The time in which the estimate doubles. */
export const doublingMs = 5_000

export class BodyLimit {
  #bytes = bodyBytesMax
  #refusedMs = 0

  /** Returns the size up to which commands may share a request. */
  bytesAt(nowMs: number): number {
    return Math.min(bodyBytesMax, this.#bytes * 2 ** Math.floor((nowMs - this.#refusedMs) / doublingMs))
  }

  /** Records that a body of this size was refused. */
  refused(bytes: number, nowMs: number): void {
    this.#bytes = Math.min(this.bytesAt(nowMs), bytes / 2)
    this.#refusedMs = nowMs
  }
}

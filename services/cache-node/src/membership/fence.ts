/**
 * Keeps a node that was paused (SIGSTOP, a paused VM, a blocked event loop) from serving entries that other nodes may
 * have taken over. The fence closes when too much time has passed since the last tick. It opens on the first reply to a
 * request that was sent after the node resumed. Replies to earlier requests prove nothing, because they may have been
 * waiting in socket buffers.
 *
 * Every check takes the current real time, because socket callbacks can run before the first timer after a pause.
 */
export class Fence {
  readonly #afterMs: number
  #tickedAt: number
  #wokeAt: number | undefined

  constructor(now: number, afterMs: number) {
    this.#tickedAt = now
    this.#afterMs = afterMs
  }

  /** Returns true if the node is fenced, which means that it must not serve commands right now. */
  isClosed(now: number): boolean {
    return this.#wokeAt !== undefined || now - this.#tickedAt > this.#afterMs
  }

  /**
   * Detects a pause of this process from the time since the last tick. After a pause, it fences the node (stops it from
   * serving commands) and returns the pause's length. Otherwise it returns undefined. Call it before handling any
   * membership input.
   */
  detectPause(now: number): number | undefined {
    const pausedMs = now - this.#tickedAt
    if (pausedMs <= this.#afterMs) return undefined
    this.#tickedAt = now
    this.#wokeAt = now
    return pausedMs
  }

  /** Fences the node, so that it stops serving commands, even though the clock shows no pause. */
  close(now: number): void {
    this.#wokeAt = now
  }

  tick(now: number): void {
    this.#tickedAt = now
  }

  /**
   * Handles a peer's reply. If the request was sent after this node resumed from its pause, the node is unfenced and
   * may serve commands again. Returns true in that case.
   */
  replied(sentAt: number): boolean {
    if (this.#wokeAt === undefined || sentAt < this.#wokeAt) return false
    this.#wokeAt = undefined
    return true
  }

  /** Lets the node serve commands again without a reply. Used when it has no peers that could declare it dead. */
  open(): void {
    this.#wokeAt = undefined
  }
}

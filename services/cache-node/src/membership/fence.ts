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
   * Closes the fence and returns the length of the pause if the last tick was too long ago. Otherwise returns
   * undefined. Must be called first for every input.
   */
  detectPause(now: number): number | undefined {
    const pausedMs = now - this.#tickedAt
    if (pausedMs <= this.#afterMs) return undefined
    this.#tickedAt = now
    this.#wokeAt = now
    return pausedMs
  }

  /** Closes the fence even though the clock shows no pause. */
  close(now: number): void {
    this.#wokeAt = now
  }

  tick(now: number): void {
    this.#tickedAt = now
  }

  /**
   * Opens the fence if the request that got a reply was sent after the node resumed. Returns true if it opened the
   * fence.
   */
  replied(sentAt: number): boolean {
    if (this.#wokeAt === undefined || sentAt < this.#wokeAt) return false
    this.#wokeAt = undefined
    return true
  }

  /** Opens the fence unconditionally. Used when the node has no peers that could have declared it dead. */
  open(): void {
    this.#wokeAt = undefined
  }
}

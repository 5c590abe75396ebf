/**
 * Bounds the memory for the input of all Redis connections: incomplete requests, requests in flight, and commands
 * queued by `MULTI`. The size of a request is not known in advance, so it cannot borrow a buffer from the node's pool.
 *
 * When the budget is used up, connections that hold more than their allowance stop reading. One of them at a time may
 * continue, because they could otherwise all wait for each other with half a request.
 */

/**
 * The bytes of input that each connection may buffer without using the shared budget, so that small commands never
 * wait.
 */
export const allowanceBytes = 131_072

/** A connection whose buffered input counts against the budget. */
export interface InputHolder {
  /** Called when a connection that had to stop reading should call `mayRead` again. */
  readonly onBudget: () => void
}

export class InputBudget {
  readonly #bytesMax: number
  /** The bytes by which each connection exceeds its allowance. */
  readonly #excess = new Map<InputHolder, number>()
  /** The connections that have stopped reading, in the order of their arrival. */
  readonly #waiting = new Set<InputHolder>()
  /** The one connection that may keep reading while the budget is used up, so that some request can always complete. */
  #overdrawn: InputHolder | undefined
  #usedBytes = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** Returns whether a connection uses the budget while others are waiting for it. */
  holdsUpOthers(holder: InputHolder): boolean {
    return this.#waiting.size > 0 && this.#excess.has(holder) && !this.#waiting.has(holder)
  }

  /** Records how much input a connection holds. */
  set(holder: InputHolder, bytes: number): void {
    const excess = Math.max(0, bytes - allowanceBytes)
    if (excess === 0 && !this.#excess.has(holder)) return
    this.#usedBytes += excess - (this.#excess.get(holder) ?? 0)
    if (excess > 0) this.#excess.set(holder, excess)
    else {
      this.#excess.delete(holder)
      this.#waiting.delete(holder)
      if (this.#overdrawn === holder) this.#overdrawn = undefined
    }
    if (this.#usedBytes <= this.#bytesMax) for (const waiting of this.#waiting) this.#wake(waiting)
    else if (this.#overdrawn === undefined) {
      const [longestWaiting] = this.#waiting
      this.#overdrawn = longestWaiting
      if (longestWaiting !== undefined) this.#wake(longestWaiting)
    }
  }

  /**
   * Returns whether a connection may read more input. `isBusy` is true if it has commands in flight, whose completion
   * will free memory. If a connection without any is refused, its `onBudget` is called later.
   */
  mayRead(holder: InputHolder, isBusy: boolean): boolean {
    if (this.#usedBytes <= this.#bytesMax || !this.#excess.has(holder)) return true
    if (isBusy) return false
    this.#overdrawn ??= holder
    if (this.#overdrawn !== holder) this.#waiting.add(holder)
    return this.#overdrawn === holder
  }

  #wake(holder: InputHolder): void {
    this.#waiting.delete(holder)
    holder.onBudget()
  }
}

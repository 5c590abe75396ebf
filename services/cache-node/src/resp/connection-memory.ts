/** Counts one Redis connection's requests and listed keys against the node's budget (input-budget.ts). */
import type { FairShare } from './fair-share.ts'
import type { InputBudget, InputHolder, Need } from './input-budget.ts'

export class ConnectionMemory implements InputHolder {
  readonly onBudget: () => void
  readonly #budget: InputBudget
  readonly #share: FairShare
  readonly #inputBytes: () => number
  /** The bytes held for a `KEYS` or `SCAN` reply. `#wanted` is a pending request for a larger total. */
  #listingBytes = 0
  #wanted: { readonly bytes: number; readonly grant: () => void } | undefined
  /** Whether the connection counts in `FairShare.busyConnections`. */
  #isBusy = false
  #isClosed = false

  /** `inputBytes` returns the memory that the connection's requests occupy now. */
  constructor(
    { budget, share }: { readonly budget: InputBudget; readonly share: FairShare },
    inputBytes: () => number,
    onBudget: () => void,
  ) {
    this.#budget = budget
    this.#share = share
    this.#inputBytes = inputBytes
    this.onBudget = onBudget
  }

  /**
   * Returns whether the connection may read more input. `isBlocked` says that it can free no memory without that input,
   * in which case it queues for the budget.
   */
  mayRead(need: Need, isBlocked: boolean): boolean {
    const budget = this.#budget
    const bytes = this.#update()
    if (this.#wanted === undefined) {
      if (isBlocked) return budget.acquire(this, bytes, need)
      budget.stopWaiting(this)
    }
    // Do not queue for more memory, because the commands in flight will free some. A connection that is allowed to
    // exceed the budget stops reading if others are waiting for that permission.
    return budget.hasTurn(this) ? !budget.holdsUpOthers(this) : budget.fits(this, bytes, need)
  }

  /** Records that the connection wants no more input for now. */
  stopReading(): void {
    this.#update()
    if (this.#wanted === undefined) this.#budget.stopWaiting(this)
  }

  /** Returns whether the next read from the socket may have this size. */
  fitsRead(moreBytes: number): boolean {
    const budget = this.#budget
    const bytes = this.#update()
    return !this.#share.isCrowded || budget.hasTurn(this) || budget.fits(this, bytes + moreBytes, 'request')
  }

  /** Resolves when a listing may hold `bytes` in total, or when the connection has closed. */
  grow(bytes: number): Promise<void> {
    return new Promise((grant) => {
      if (this.#isClosed) return grant()
      this.#wanted = { bytes, grant }
      this.grantListing()
    })
  }

  /** Records that a listing now holds only `bytes`. */
  shrink(bytes: number): void {
    this.#listingBytes = bytes
  }

  /** Lets a listing continue, if the budget allows the memory that it is waiting for. */
  grantListing(): void {
    const wanted = this.#wanted
    if (wanted === undefined) return
    const bytes = this.#inputBytes() + wanted.bytes
    if (!this.#budget.acquire(this, bytes, 'batch')) return
    this.#account(bytes)
    this.#listingBytes = wanted.bytes
    this.#wanted = undefined
    wanted.grant()
  }

  close(): void {
    this.#isClosed = true
    this.#wanted?.grant()
    this.#wanted = undefined
    this.#budget.stopWaiting(this)
    this.#account(0)
  }

  /** Records how much memory the connection holds now, and returns that amount. */
  #update(): number {
    const bytes = this.#inputBytes() + this.#listingBytes
    this.#account(bytes)
    return bytes
  }

  #account(bytes: number): void {
    const isBusy = bytes > 0
    if (isBusy !== this.#isBusy) this.#share.busyConnections += isBusy ? 1 : -1
    this.#isBusy = isBusy
    this.#budget.set(this, bytes)
  }
}

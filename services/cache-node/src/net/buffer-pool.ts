/**
 * A buffer pool hands out pieces of one fixed-size block for large commands and replies. This bounds their memory for
 * any number of connections, and avoids the garbage collector, which lets tens of megabytes accumulate.
 *
 * Stalled borrowers must not hold up others. A borrower that makes no progress is evicted once another user waits. Its
 * idle time is counted in ticks, so a pause of the whole process evicts no borrower. Waiting users are served newest
 * first, because the oldest have often stalled or timed out, and some capacity is reserved for new arrivals.
 *
 * The pool cannot deadlock, because a user requests everything that it needs at once.
 */

/** A borrower of buffers, such as a session or an HTTP request. */
export interface PoolUser {
  /**
   * Called when a buffer has become free. The borrower must call `take` again promptly, because others wait behind it.
   */
  readonly onAvailable: () => void
  /**
   * Called at every tick once the borrower has held a buffer without progress while others wait. It must return the
   * buffer, but may take a little longer unless `isUrgent` says that a waiting user has a deadline.
   */
  readonly evicted: (isUrgent: boolean) => void
  /** Whether the user's commands can wait without timing out. Default: false. */
  readonly hasNoDeadline?: boolean | undefined
}

export interface BufferPoolOptions {
  readonly bytes: number
  /**
   * The bytes that are kept free for new borrowers, instead of being offered to those in the wait queue. Default: 0.
   */
  readonly spareBytes?: number
  /**
   * How many calls of `tick()` a borrower may go without progress before it loses its buffer to a waiting user. The
   * time is shorter when many users wait.
   */
  readonly idleTicksMax: number
}

interface Range {
  at: number
  bytes: number
}

interface Loan extends Range {
  readonly user: PoolUser
  /** Ticks since the borrower last made progress. */
  idleTicks: number
}

interface PoolWaiter {
  readonly user: PoolUser
  bytes: number
}

/** A stalled borrower keeps its buffer for at least this many calls of `tick()`, however many others are waiting. */
const idleTicksMin = 2

/** Buffers are aligned to this many bytes. */
const granuleBytes = 4_096

export class BufferPool {
  readonly #idleTicksMax: number
  readonly #spareBytes: number
  readonly #memory: ArrayBuffer
  /** The free ranges, sorted by offset. Adjacent ranges are merged. */
  readonly #free: Range[]
  /** The borrowed buffers, by offset. */
  readonly #loans = new Map<number, Loan>()
  #borrowedBytes = 0
  #credit = Number.POSITIVE_INFINITY
  /** The wait queue, with the newest user last. */
  readonly #waiting: PoolWaiter[] = []

  constructor({ bytes, spareBytes = 0, idleTicksMax }: BufferPoolOptions) {
    this.#idleTicksMax = idleTicksMax
    this.#spareBytes = spareBytes
    this.#memory = new ArrayBuffer(roundedUp(bytes))
    this.#free = [{ at: 0, bytes: this.bytes }]
  }

  /** The capacity of the pool in bytes. */
  get bytes(): number {
    return this.#memory.byteLength
  }

  /** The number of bytes currently borrowed. */
  get borrowedBytes(): number {
    return this.#borrowedBytes
  }

  /** The number of users waiting for a buffer. */
  get waiting(): number {
    return this.#waiting.length
  }

  /** The bytes that `take` may still hand out. Users wait while it is not positive. Default: infinite. */
  get credit(): number {
    return this.#credit
  }

  set credit(bytes: number) {
    const wasUsedUp = this.#credit <= 0
    this.#credit = bytes
    if (!wasUsedUp || bytes <= 0) return
    // Notify the oldest first, because these users have not stalled, and new arrivals would otherwise starve them.
    let left = Math.min(bytes, this.bytes)
    for (const waiter of [...this.#waiting]) {
      waiter.user.onAvailable()
      left -= waiter.bytes
      if (left <= 0) break
    }
    this.#notifyNewest()
  }

  /**
   * Borrows a buffer of the given size, which must be at least 1. If none is free, it returns undefined and queues the
   * user, whose `onAvailable` is called when it should retry.
   */
  take(bytes: number, user: PoolUser): Uint8Array | undefined {
    this.#check(bytes)
    const range = this.#credit > 0 ? this.#rangeOf(bytes) : undefined
    if (range === undefined) {
      const waiting = this.#waiting.find((each) => each.user === user)
      if (waiting === undefined) this.#waiting.push({ user, bytes })
      else waiting.bytes = bytes
      return undefined
    }
    this.#credit -= bytes
    const piece = this.#allocate(range, bytes, user)
    this.leave(user)
    return piece
  }

  /** Borrows a buffer without queueing. Returns undefined if none is free or other users are waiting. */
  takeNow(bytes: number, user: PoolUser): Uint8Array | undefined {
    const range = this.#waiting.length === 0 ? this.#rangeOf(bytes) : undefined
    return range && this.#allocate(range, bytes, user)
  }

  /** Returns whether a buffer belongs to this pool. */
  owns(bytes: Uint8Array): boolean {
    return bytes.buffer === this.#memory
  }

  /** Returns a borrowed buffer to the pool. */
  give(bytes: Uint8Array): void {
    const loan = this.owns(bytes) ? this.#loans.get(bytes.byteOffset) : undefined
    if (loan === undefined) throw new TypeError('the buffer is not currently borrowed from this pool')
    this.#loans.delete(loan.at)
    this.#borrowedBytes -= loan.bytes
    this.#insert(loan)
    this.#notifyNewest()
  }

  /** Resets a borrowed buffer's idle time, so that its borrower is not treated as stalled. */
  progress(bytes: Uint8Array): void {
    const loan = this.owns(bytes) ? this.#loans.get(bytes.byteOffset) : undefined
    if (loan !== undefined) loan.idleTicks = 0
  }

  /** Removes a user from the wait queue. */
  leave(user: PoolUser): void {
    const at = this.#waiting.findLastIndex((each) => each.user === user)
    if (at < 0) return
    this.#waiting.splice(at, 1)
    this.#notifyNewest()
  }

  /**
   * Evicts borrowers that hold a buffer without making progress while others wait. Call it periodically. The allowed
   * idle time shrinks as the wait queue grows relative to the number of borrowers.
   */
  tick(): void {
    const loan = [...this.#loans.values()]
    const idleTicksMax = Math.max(idleTicksMin, (this.#idleTicksMax * loan.length) / (loan.length + this.waiting))
    // Users that wait only for credit would gain nothing from an eviction.
    const isShort = this.#waiting.some(({ bytes }) => !this.#canOffer(bytes))
    const isUrgent = this.#waiting.some(({ user }) => !user.hasNoDeadline)
    for (const each of loan) {
      if (++each.idleTicks > idleTicksMax && this.waiting > 0 && isShort) each.user.evicted(isUrgent)
    }
  }

  #check(bytes: number): void {
    if (!(bytes > 0 && bytes <= this.bytes))
      throw new TypeError(`cannot borrow ${bytes} bytes: the size must be from 1 to ${this.bytes}`)
  }

  #rangeOf(bytes: number): Range | undefined {
    return this.#free.find((range) => range.bytes >= bytes)
  }

  #allocate(range: Range, bytes: number, user: PoolUser): Uint8Array {
    const { at } = range
    const taken = roundedUp(bytes)
    range.at += taken
    range.bytes -= taken
    if (range.bytes === 0) this.#free.splice(this.#free.indexOf(range), 1)
    this.#loans.set(at, { at, bytes: taken, user, idleTicks: 0 })
    this.#borrowedBytes += taken
    return new Uint8Array(this.#memory, at, bytes)
  }

  /** Adds a range to the free list and merges it with adjacent ranges. */
  #insert({ at, bytes }: Range): void {
    const free = this.#free
    const next = free.findIndex((range) => range.at > at)
    const index = next < 0 ? free.length : next
    const before = free[index - 1]
    const after = free[index]
    const begin = before !== undefined && before.at + before.bytes === at ? before.at : at
    const end = after !== undefined && at + bytes === after.at ? after.at + after.bytes : at + bytes
    const first = begin < at ? index - 1 : index
    free.splice(first, (begin < at ? 1 : 0) + (end > at + bytes ? 1 : 0), { at: begin, bytes: end - begin })
  }

  #notifyNewest(): void {
    const newest = this.#waiting.at(-1)
    if (newest !== undefined && this.#credit > 0 && this.#canOffer(newest.bytes)) newest.user.onAvailable()
  }

  /** Returns whether the pool has a buffer of this size for a waiting user. */
  #canOffer(bytes: number): boolean {
    const leavesReserve = this.#borrowedBytes + bytes <= this.bytes - this.#spareBytes
    return (leavesReserve || this.#borrowedBytes === 0) && this.#rangeOf(bytes) !== undefined
  }
}

function roundedUp(bytes: number): number {
  return Math.ceil(bytes / granuleBytes) * granuleBytes
}

/**
 * An account bounds the memory that all client connections together hold for input, or for output. It only counts, and
 * uses no clock and no sockets.
 *
 *      allowance   each connection's own, so that small commands never wait
 *      shared      for all connections; batches and read-ahead may fill only half of it
 *      overdraft   a connection that has one may exceed the account, and does not use the shared memory
 *
 * A connection that does not fit waits. Shared memory goes to the newest waiter, because the oldest have often stalled
 * or timed out. An overdraft goes to the oldest, so that none starves, and ends when the connection is back within its
 * allowance. Read-ahead gets only one of the two overdrafts, so that a slow client does not hold up the others.
 *
 * Every wait ends. One of the two overdrafts can always grow, so connections cannot deadlock with half a request each,
 * and a connection that stalls while others need its memory is closed.
 *
 * Every balance has one owner, its holder. When the holder closes, its bytes, its overdraft and its place in the queue
 * return to the account, so returning them earlier is only an optimization.
 */
import { violated } from '@ringhold/sdk/internal/protocol'

export const allowanceBytes = 16_384
/** How many connections may exceed the shared memory at the same time. */
export const overdraftsMax = 2
/** How long a client may make no progress while others need its memory. */
export const stalledMs = 3_000
/** A longer wait for memory is reported, because closing stalled clients should have ended it. */
export const longWaitMs = 4_000
/** HTTP and SDK calls would time out within `stalledMs`, so it passes this many times faster while one of them waits. */
const urgency = 4
/** The interval between calls of `tick`. Time is counted in ticks, so that a pause of the process closes no connection. */
export const tickMs = 100

/**
 * What a connection needs memory for: one request or reply, a batch (a transaction, a request with many arguments, or a
 * list of keys), or input that it cannot execute because its client has not read the earlier replies.
 */
export type Need = 'request' | 'batch' | 'read-ahead'

/** A connection or an HTTP request that holds memory. */
export interface Holder {
  /** Whether its client gives up after a short time, as the SDK and HTTP clients of single keys do. */
  readonly hasDeadline: boolean
  /** Called when the memory that it has waited for is reserved. It must not use the account before it has returned. */
  onAvailable(): void
  /** Returns a number that changes when the client makes progress, or undefined unless the node waits for the client. */
  progress(): number | undefined
  /** Closes the connection, because it has stalled. */
  close(): void
  /** Calls `release` once, when the holder has ended for any reason and no longer uses its memory. */
  whenClosed(release: () => void): void
}

/** The state of an account. `bytes` and `waiting` are 0 when no client is connected. */
export interface AccountUsage {
  readonly bytes: number
  readonly bytesMax: number
  /** The number of requests that wait for memory, and the longest time that one of them has waited so far. */
  readonly waiting: number
  readonly waitedMs: number
  /** The number of waits that have reached `longWaitMs` since the node started. */
  readonly longWaits: number
}

export class Account {
  readonly bytesMax: number
  /** The size beyond which only one of the overdrafts may grow with a batch or read-ahead. */
  readonly overdraftBytes: number
  /** The held and reserved bytes of all balances, including their allowances and overdrafts. */
  bytes = 0
  /** The used part of the shared memory. Memory that cannot wait (`Balance.hold`) can take it beyond `bytesMax`. */
  sharedBytes = 0
  /** The balances that exceed their allowance. */
  readonly debtors = new Set<Balance>()
  /** The balances that wait, oldest first. */
  readonly waiting = new Set<Balance>()
  readonly overdrafts = new Map<Balance, Need>()
  /** The balance that may exceed `overdraftBytes`, until its overdraft ends. */
  oversized: Balance | undefined
  #longWaits = 0

  constructor(bytesMax: number, overdraftBytes: number) {
    this.bytesMax = bytesMax
    this.overdraftBytes = overdraftBytes
  }

  /** Whether connections should take less of the memory for which they do not wait, such as that of small replies. */
  get isScarce(): boolean {
    return this.sharedBytes > this.bytesMax / 2
  }

  get usage(): AccountUsage {
    const [oldest] = this.waiting
    const { bytes, bytesMax, waiting } = this
    return { bytes, bytesMax, waiting: waiting.size, waitedMs: oldest?.waitedMs ?? 0, longWaits: this.#longWaits }
  }

  /** Reserves memory for the waiting balances that can have it now. */
  serve(): void {
    if (this.waiting.size === 0) return
    const waiting = [...this.waiting]
    for (const balance of waiting) {
      if (this.overdrafts.size === overdraftsMax) break
      const isTaken = balance.need === 'read-ahead' && [...this.overdrafts.values()].includes('read-ahead')
      if (!isTaken) balance.beginOverdraft()
    }
    for (const balance of waiting.reverse()) balance.serve()
  }

  /** Closes the stalled connections whose memory others need, and returns their number. Call it every `tickMs`. */
  tick(): number {
    this.#longWaits += tickWaits(this.waiting)
    if (this.debtors.size === 0 && (this.sharedBytes !== 0 || this.overdrafts.size > 0))
      violated('only a balance that exceeds its allowance has shared memory or an overdraft')
    if (this.debtors.size === 0) return 0
    const isUrgent = [...this.waiting].some(({ holder }) => holder.hasDeadline)
    const msMax = isUrgent ? stalledMs / urgency : stalledMs
    const stalled = [...this.debtors].filter((balance) => balance.countIdleTick() * tickMs >= msMax)
    const closed = stalled.filter(({ holdsUpOthers }) => holdsUpOthers)
    for (const { holder } of closed) holder.close()
    return closed.length
  }
}

/** Adds a tick to each wait, and returns how many have just become long. */
export function tickWaits(waits: Iterable<{ waitedMs: number }>): number {
  let count = 0
  for (const wait of waits) {
    wait.waitedMs += tickMs
    if (wait.waitedMs === longWaitMs) count++
  }
  return count
}

/** The memory of one connection in an account. */
export class Balance {
  readonly account: Account
  readonly holder: Holder
  heldBytes = 0
  need: Need = 'request'
  /** The memory that the connection may still take. It counts like held memory. */
  reservedBytes = 0
  waitedMs = 0
  /** Whether the holder has closed. The balance then counts nothing, and grants no reservation. */
  isClosed = false
  /** The reservation that the connection waits for, or 0. */
  #wantedBytes = 0
  /** The held and reserved bytes as the account knows them, and their part beyond the allowance. */
  #countedBytes = 0
  #excessBytes = 0
  #progress: number | undefined
  #idleTicks = 0

  constructor(account: Account, holder: Holder) {
    this.account = account
    this.holder = holder
    holder.whenClosed(() => {
      this.#setReserved(0)
      this.hold(0)
      this.isClosed = true
    })
  }

  get hasOverdraft(): boolean {
    return this.account.overdrafts.has(this)
  }

  get isWaiting(): boolean {
    return this.#wantedBytes > 0
  }

  /**
   * Whether the account lacks memory that this connection holds. That is so if others wait, or if memory that could not
   * wait has filled the account twice over. Small holders, which together have at most a quarter, do not count.
   */
  get holdsUpOthers(): boolean {
    const { waiting, overdrafts, debtors, sharedBytes, bytesMax } = this.account
    if (this.#excessBytes <= (this.hasOverdraft ? 0 : bytesMax / 4 / debtors.size)) return false
    if (sharedBytes > 2 * bytesMax) return true
    return waiting.size > 0 && (overdrafts.size === overdraftsMax || overdrafts.get(this) === 'read-ahead')
  }

  /** Records how much memory the connection holds, whether or not that fits. Growth uses up the reservation. */
  hold(bytes: number): void {
    if (this.isClosed) return
    if (!(bytes >= 0)) return void violated('a balance never holds a negative number of bytes')
    if (bytes > this.heldBytes) this.reservedBytes = Math.max(0, this.reservedBytes - (bytes - this.heldBytes))
    this.heldBytes = bytes
    if (this.#count()) this.account.serve()
  }

  add(bytes: number): void {
    this.hold(this.heldBytes + bytes)
  }

  /** Returns whether the connection could take more memory without waiting, and without making others wait longer. */
  hasRoom(bytes: number, need: Need): boolean {
    if (!this.hasOverdraft) return this.#fits(bytes, need)
    return !this.holdsUpOthers && this.heldBytes + bytes <= this.account.overdraftBytes
  }

  /**
   * Reserves more memory, in place of an earlier reservation. If that is not possible, it returns false, and waits until
   * it calls `onAvailable`. The connection must then call `reserve` again, or `cancel`.
   */
  reserve(bytes: number, need: Need = 'request'): boolean {
    const { account } = this
    if (this.isClosed) return false
    this.need = need
    if (need === 'read-ahead' && this.hasOverdraft) account.overdrafts.set(this, need)
    if (this.#mayTake(bytes)) this.#setReserved(bytes)
    else {
      account.waiting.add(this)
      this.#wantedBytes = bytes
      this.reservedBytes = 0
    }
    if (this.#count() || (this.isWaiting && account.overdrafts.size < overdraftsMax)) account.serve()
    return !this.isWaiting
  }

  /** Gives up the reservation, or stops waiting for it. */
  cancel(): void {
    this.#setReserved(0)
    if (this.#count()) this.account.serve()
  }

  /** For the account: takes the connection's memory out of the shared memory. */
  beginOverdraft(): void {
    if (this.hasOverdraft) return
    this.account.overdrafts.set(this, this.need)
    this.account.sharedBytes -= this.#excessBytes
  }

  /** For the account: ends the wait if the memory is available. */
  serve(): void {
    if (!this.#mayTake(this.#wantedBytes)) return
    this.#setReserved(this.#wantedBytes)
    this.#count()
    this.holder.onAvailable()
  }

  /** For the account: returns for how many ticks the node has waited for the client in vain. */
  countIdleTick(): number {
    const progress = this.holder.progress()
    this.#idleTicks = progress !== undefined && progress === this.#progress ? this.#idleTicks + 1 : 0
    this.#progress = progress
    return this.#idleTicks
  }

  #mayTake(bytes: number): boolean {
    const { account, need } = this
    if (!this.hasOverdraft) return this.#fits(bytes, need)
    if (need === 'request' || this.heldBytes + bytes <= account.overdraftBytes) return true
    account.oversized ??= this
    return account.oversized === this
  }

  /** A quarter of the shared memory is kept for new requests, which a queue of stalled clients would otherwise delay. */
  #fits(bytes: number, need: Need): boolean {
    const excessBytes = this.heldBytes + bytes - allowanceBytes
    if (excessBytes <= 0) return true
    const { sharedBytes, bytesMax } = this.account
    const share = need !== 'request' ? 1 / 2 : this.isWaiting ? 3 / 4 : 1
    return sharedBytes - this.#excessBytes + excessBytes <= bytesMax * share
  }

  #setReserved(bytes: number): void {
    if (this.isWaiting) this.account.waiting.delete(this)
    this.#wantedBytes = 0
    this.waitedMs = 0
    this.reservedBytes = bytes
  }

  /** Brings the account up to date with this balance. Returns whether that has freed memory or an overdraft. */
  #count(): boolean {
    const { account } = this
    const before = this.#excessBytes
    const bytes = this.heldBytes + this.reservedBytes
    account.bytes += bytes - this.#countedBytes
    this.#countedBytes = bytes
    const excessBytes = Math.max(0, bytes - allowanceBytes)
    if (excessBytes === 0 && before === 0 && account.overdrafts.size === 0) return false
    this.#excessBytes = excessBytes
    if (before === 0) this.#progress = undefined
    if (excessBytes > 0) account.debtors.add(this)
    else account.debtors.delete(this)
    if (!this.hasOverdraft) {
      account.sharedBytes += excessBytes - before
      return excessBytes < before
    }
    if (excessBytes > 0) return false
    if (account.oversized === this) account.oversized = undefined
    return account.overdrafts.delete(this)
  }
}

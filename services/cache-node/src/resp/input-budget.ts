/**
 * Bounds the memory that all Redis connections hold together: incomplete requests, requests in flight, commands queued
 * by `MULTI`, input that waits behind unread replies, and the keys that `KEYS` and `SCAN` have collected. None of these
 * sizes is known in advance, so they cannot be borrowed from the node's buffer pool.
 *
 *      allowance     each connection's own, so that small commands never wait (fair-share.ts)
 *      shared        for all connections; batches and read-ahead may fill only half of it
 *      turns         a connection that has a turn does not use the shared memory
 *
 * A connection that does not fit into the shared memory waits for a turn, and keeps it until it is back within its
 * allowance. There are two turns, of which read-ahead gets only one, so that a slow client does not hold up the others.
 * Only one of them at a time grows beyond `turnBytesMax`. That connection never waits for memory, so connections cannot
 * deadlock with half a request each.
 */
import type { FairShare } from './fair-share.ts'

/** How many connections may exceed the shared budget at the same time. */
export const turnsMax = 2
/** The size that both of those connections may reach with a batch or read-ahead. It fits 16 MiB of large values. */
export const turnBytesMax = 17_825_792

/** Returns the value of `turnBytesMax` for a container that lacks `shortfallBytes` (config/container.ts). */
export function turnBytesFor(shortfallBytes: number): number {
  return turnBytesMax - shortfallBytes / 4
}

/**
 * What a connection needs more memory for: a request on one key, a batch (a transaction, a request with many arguments,
 * or a list of keys), or input that it cannot execute because its client has not read the earlier replies.
 */
export type Need = 'request' | 'batch' | 'read-ahead'

/** A connection whose memory counts against the budget. */
export interface InputHolder {
  /** Called when a waiting connection should call `acquire` again. */
  readonly onBudget: () => void
}

export class InputBudget {
  readonly #bytesMax: number
  readonly #turnBytes: number
  readonly #share: FairShare
  /** The bytes by which each connection exceeds its allowance. */
  readonly #excess = new Map<InputHolder, number>()
  /** The connections that are waiting for memory, oldest first, with the amount that each has requested. */
  readonly #waiting = new Map<InputHolder, { readonly bytes: number; readonly need: Need }>()
  readonly #turns = new Map<InputHolder, Need>()
  /** The connection that may exceed `#turnBytes`, until its turn ends. */
  #oversized: InputHolder | undefined
  /** The used part of the shared budget. Connections that are allowed to exceed it (`#turns`) do not count. */
  #sharedBytes = 0

  constructor(bytesMax: number, share: FairShare, turnBytes = turnBytesMax) {
    this.#turnBytes = turnBytes
    this.#share = share
    this.#bytesMax = bytesMax
  }

  hasTurn(holder: InputHolder): boolean {
    return this.#turns.has(holder)
  }

  isWaiting(holder: InputHolder): boolean {
    return this.#waiting.has(holder)
  }

  /** Returns whether other connections are waiting for memory because of this one. */
  holdsUpOthers(holder: InputHolder): boolean {
    if (this.#waiting.size === 0 || !this.#excess.has(holder) || this.#waiting.has(holder)) return false
    return this.#turns.size === turnsMax || this.#turns.get(holder) === 'read-ahead'
  }

  /** Records how much memory a connection holds. */
  set(holder: InputHolder, bytes: number): void {
    const excess = Math.max(0, bytes - this.#share.allowanceBytes)
    const before = this.#excess.get(holder) ?? 0
    if (excess === before) return
    if (excess > 0) this.#excess.set(holder, excess)
    else this.#excess.delete(holder)
    if (!this.#turns.has(holder)) this.#sharedBytes += excess - before
    else if (excess > 0) return
    else this.#endTurn(holder)
    if (excess < before) this.#wakeAll()
  }

  /** Returns whether `bytes` in total fit into a connection's own allowance plus the shared budget. */
  fits(holder: InputHolder, bytes: number, need: Need): boolean {
    const { allowanceBytes } = this.#share
    if (bytes <= allowanceBytes) return true
    const ownBytes = this.#turns.has(holder) ? 0 : (this.#excess.get(holder) ?? 0)
    const sharedBytes = this.#sharedBytes - ownBytes + bytes - allowanceBytes
    return sharedBytes <= (need === 'request' ? this.#bytesMax : this.#bytesMax / 2)
  }

  /**
   * Returns whether a connection may hold `bytes` in total. If they do not fit, it queues for a turn, which is the
   * permission to exceed the budget. It stays queued until it calls `stopWaiting` or a later call succeeds.
   */
  acquire(holder: InputHolder, bytes: number, need: Need): boolean {
    if (this.#turns.has(holder)) {
      if (need === 'read-ahead') this.#turns.set(holder, need)
      const isOversized = need !== 'request' && bytes > this.#turnBytes
      if (isOversized) this.#oversized ??= holder
      if (isOversized && this.#oversized !== holder) this.#waiting.set(holder, { bytes, need })
      else this.#waiting.delete(holder)
      return !this.#waiting.has(holder)
    }
    if (this.fits(holder, bytes, need)) {
      this.stopWaiting(holder)
      return true
    }
    this.#waiting.set(holder, { bytes, need })
    const next = this.#nextForTurn()
    if (next !== holder) {
      next?.onBudget()
      return false
    }
    this.#waiting.delete(holder)
    this.#turns.set(holder, need)
    this.#sharedBytes -= this.#excess.get(holder) ?? 0
    this.#wakeAll()
    return true
  }

  stopWaiting(holder: InputHolder): void {
    if (this.#waiting.size > 0 && this.#waiting.delete(holder)) this.#nextForTurn()?.onBudget()
  }

  #endTurn(holder: InputHolder): void {
    this.#turns.delete(holder)
    if (this.#oversized !== holder) return
    this.#oversized = undefined
    for (const other of this.#turns.keys()) if (this.#waiting.delete(other)) other.onBudget()
  }

  /** Returns the longest-waiting connection that can now be allowed to exceed the budget, if any. */
  #nextForTurn(): InputHolder | undefined {
    if (this.#waiting.size === 0 || this.#turns.size === turnsMax) return undefined
    const isReadAheadTaken = [...this.#turns.values()].includes('read-ahead')
    for (const [holder, { need }] of this.#waiting) if (need !== 'read-ahead' || !isReadAheadTaken) return holder
    return undefined
  }

  /** Notifies the waiting connections that can now continue. */
  #wakeAll(): void {
    this.#nextForTurn()?.onBudget()
    for (const [holder, { bytes, need }] of this.#waiting) if (this.fits(holder, bytes, need)) holder.onBudget()
  }
}

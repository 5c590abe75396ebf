/**
 * A coordinator's anti-entropy state for one replica: which ring tokens' digests to compare with that replica, and
 * when.
 */
import { tokenCount } from '@ringhold/sdk/ring'
import { TokenSet } from '../token-set.ts'

/**
 * One in this many periodic digest comparisons with a replica covers all ring tokens. The others skip tokens whose
 * digests matched last time and have not changed locally.
 */
const comparisonsPerFull = 6

export class Comparison {
  /** When the next digest comparison with the replica is due, and (`periodicAt`) when the next periodic one is due. */
  dueAt: number
  periodicAt: number
  backoffMs = 0
  isInFlight = false
  /**
   * The value of the `Confirmations.revocations` counter when the replica was found to be in sync for all ring tokens.
   * It is undefined if the replica was not in sync. While the counter is unchanged, the tokens need not be checked one
   * by one.
   */
  confirmedAt: number | undefined
  /**
   * The ring tokens to compare with the replica again, for example because their digests differed while a write was in
   * flight.
   */
  readonly toRecheck = new TokenSet()
  /** The ring tokens for which the replica has missed a write since the current digest comparison started. */
  readonly missed = new TokenSet()
  /** The ring tokens whose digests matched the replica's, and (`#agreedOn`) the low 32 bits of those digests. */
  readonly #agreed = new TokenSet()
  readonly #agreedOn = new Uint32Array(tokenCount)
  #comparisons = 0
  readonly #begun = new TokenSet()
  readonly #served = new TokenSet()

  constructor(now: number) {
    this.dueAt = now
    this.periodicAt = now
  }

  /**
   * Starts a periodic digest comparison with the replica. Occasionally forgets which ring tokens matched, so that all
   * of them are compared again.
   */
  beginPeriodic(nextAt: number): void {
    this.periodicAt = nextAt
    if (this.#comparisons++ % comparisonsPerFull === 0) this.#agreed.clear()
  }

  /** Records that the coordinator and the replica have the same digest of a ring token, given as its low 32 bits. */
  agree(token: number, low: number): void {
    this.#agreed.add(token)
    this.#agreedOn[token] = low
  }

  hasAgreed(token: number, low: number): boolean {
    return this.#agreed.has(token) && this.#agreedOn[token] === low
  }

  /**
   * Tracks the progress of a replica that is pulling the entries of these ring tokens. Records when the coordinator
   * sends the first page and the last page.
   */
  serve(tokens: TokenSet, page: { readonly isFirst: boolean; readonly isLast: boolean }): void {
    if (!page.isFirst && !page.isLast) return
    for (const token of tokens) {
      if (page.isFirst) this.#begun.add(token)
      if (page.isLast && this.#begun.delete(token)) this.#served.add(token)
    }
  }

  /**
   * Marks the replica's pull of this ring token as outdated. The pages sent so far no longer contain all of the token's
   * entries.
   */
  markServedPagesOutdated(token: number): void {
    this.#begun.delete(token)
    this.#served.delete(token)
  }

  /** Marks the replica's pulls of all ring tokens as outdated, except for the tokens that `isKept` selects. */
  retainServed(isKept: (token: number) => boolean): void {
    for (const token of [...this.#begun, ...this.#served]) if (!isKept(token)) this.markServedPagesOutdated(token)
  }

  /**
   * Returns whether the replica has pulled all entries of the ring token and has missed no write since, and resets that
   * flag.
   */
  takeServed(token: number): boolean {
    return this.#served.delete(token)
  }

  miss(token: number): void {
    this.missed.add(token)
    this.#agreed.delete(token)
    this.markServedPagesOutdated(token)
  }

  /** Schedules the next digest comparison with the replica for no later than `at`, and resets the retry backoff. */
  scheduleBy(at: number): void {
    this.dueAt = Math.min(this.dueAt, at)
    this.backoffMs = 0
  }
}

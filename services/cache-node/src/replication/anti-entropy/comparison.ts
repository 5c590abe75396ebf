/** A coordinator's anti-entropy state for one replica: which tokens to compare with it, and when. */
import { tokenCount } from '@ringhold/sdk/ring'
import { TokenSet } from '../token-set.ts'

/**
 * One in this many periodic comparisons covers all tokens. The others skip tokens that were equal and have not changed
 * locally.
 */
const comparisonsPerFull = 6

export class Comparison {
  /** When the next comparison is due, and (`periodicAt`) the next periodic one. */
  dueAt: number
  periodicAt: number
  backoffMs = 0
  isInFlight = false
  /** The revocation count at which the replica had confirmed all tokens, or undefined if it had not. */
  confirmedAt: number | undefined
  /** Tokens whose digests differed once, possibly because of a write in flight. */
  readonly toRecheck = new TokenSet()
  /** Tokens for which the replica has missed a write since the comparison started. */
  readonly missed = new TokenSet()
  /** The tokens whose digests were equal, and (`#agreedOn`) the low 32 bits of those digests. */
  readonly #agreed = new TokenSet()
  readonly #agreedOn = new Uint32Array(tokenCount)
  #comparisons = 0
  readonly #begun = new TokenSet()
  readonly #served = new TokenSet()

  constructor(now: number) {
    this.dueAt = now
    this.periodicAt = now
  }

  /** Starts a periodic comparison, and occasionally forgets which tokens were equal. */
  beginPeriodic(nextAt: number): void {
    this.periodicAt = nextAt
    if (this.#comparisons++ % comparisonsPerFull === 0) this.#agreed.clear()
  }

  /** Records that both nodes have the same digest of a token, given as its low 32 bits. */
  agree(token: number, low: number): void {
    this.#agreed.add(token)
    this.#agreedOn[token] = low
  }

  hasAgreed(token: number, low: number): boolean {
    return this.#agreed.has(token) && this.#agreedOn[token] === low
  }

  /** Records that the replica was sent the first or the last page of these tokens. */
  serve(tokens: TokenSet, page: { readonly isFirst: boolean; readonly isLast: boolean }): void {
    if (!page.isFirst && !page.isLast) return
    for (const token of tokens) {
      if (page.isFirst) this.#begun.add(token)
      if (page.isLast && this.#begun.delete(token)) this.#served.add(token)
    }
  }

  /** Records that the pages sent to the replica no longer cover all entries of the token. */
  markServedPagesOutdated(token: number): void {
    this.#begun.delete(token)
    this.#served.delete(token)
  }

  /** Returns whether the replica has pulled the whole token and missed no write since, and resets that flag. */
  takeServed(token: number): boolean {
    return this.#served.delete(token)
  }

  miss(token: number): void {
    this.missed.add(token)
    this.#agreed.delete(token)
    this.markServedPagesOutdated(token)
  }

  /** Moves the next comparison forward and resets the backoff. */
  scheduleBy(at: number): void {
    this.dueAt = Math.min(this.dueAt, at)
    this.backoffMs = 0
  }
}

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
  /** When the replica last pulled a page of entries from this node. */
  pulledAt = Number.NEGATIVE_INFINITY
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

  miss(token: number): void {
    this.missed.add(token)
    this.#agreed.delete(token)
  }

  /** Schedules the next digest comparison with the replica for no later than `at`, and resets the retry backoff. */
  scheduleBy(at: number): void {
    this.dueAt = Math.min(this.dueAt, at)
    this.backoffMs = 0
  }
}

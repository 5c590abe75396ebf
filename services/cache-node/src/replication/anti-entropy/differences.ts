/**
 * Tracks the ring tokens whose digests differ between this node and each peer, for anti-entropy repair.
 *
 * Digests differ briefly during writes, so a token is pulled only after it has differed in two comparisons. A
 * difference that remains after all of the peer's keys were listed (because a replica is out of memory, or an entry is
 * being evicted) is called known, and is ignored until it changes.
 *
 *      equal ─► new ─► again: pull ─► listed ─► known, while the difference stays exactly the same
 *        ^────────────── equal ───────────────────┘                                 otherwise again
 */

import type { ReplicationContext } from '../context.ts'
import type { EmptyTakeovers } from '../empty-takeovers.ts'
import type { FloorExchange } from '../floor-exchange.ts'
import type { TokenSet } from '../token-set.ts'
import type { TokenDigest } from '../wire/messages.ts'

export type DifferenceStatus = 'equal' | 'new' | 'again' | 'known'

/** The mismatch between two nodes' digests of a ring token: the local entry count and hash, minus the peer's. */
interface Difference {
  readonly entries: number
  readonly low: number
  readonly high: number
  noticedAt: number
  /**
   * Anti-entropy repair ignores this digest mismatch until this time, because a pull has already failed to resolve it.
   */
  knownUntil: number
  /** Whether this node has told the peer to evict keys of the ring token since the last completed pull from it. */
  isEvictionPending: boolean
  /** Whether this node has applied a whole pull from the peer since this mismatch was last compared. */
  isApplied: boolean
}

/**
 * The number of anti-entropy intervals after which an unresolved digest mismatch is checked again. By then the replica
 * may have free memory for the missing entries.
 */
const comparisonsPerRecheck = 64

export interface DifferencesOptions {
  readonly context: ReplicationContext
  readonly floorExchange: FloorExchange
  readonly emptyTakeovers: EmptyTakeovers
}

export class Differences {
  readonly #context: ReplicationContext
  readonly #floorExchange: FloorExchange
  readonly #emptyTakeovers: EmptyTakeovers
  readonly #byPeer = new Map<string, Map<number, Difference>>()

  constructor({ context, floorExchange, emptyTakeovers }: DifferencesOptions) {
    this.#context = context
    this.#floorExchange = floorExchange
    this.#emptyTakeovers = emptyTakeovers
  }

  classify(peer: string, theirs: TokenDigest): DifferenceStatus {
    const { token } = theirs
    const mine = this.#floorExchange.counterpart(theirs)
    const entries = mine.entries - theirs.entries
    const low = (mine.low - theirs.low) | 0
    const high = (mine.high - theirs.high) | 0
    const known = this.#byPeer.get(peer)
    const before = known?.get(token)
    const isEqual = entries === 0 && low === 0 && high === 0
    // Adopt the peer's version floor (the version below which absent entries count as deleted) only if this node lacks
    // none of the peer's entries. Otherwise the floor could make this node reject entries that it has yet to pull.
    if (theirs.floor !== undefined && (isEqual || theirs.entries === 0)) this.#floorExchange.adopt(theirs.floor, peer)
    else this.#floorExchange.follow(theirs)
    if (isEqual) {
      this.equal(peer, [token])
      return 'equal'
    }
    const isSame = before?.entries === entries && before.low === low && before.high === high
    if (isSame && before.knownUntil > this.#context.now) return 'known'
    const noticedAt = isSame ? before.noticedAt : this.#context.now
    const isEvictionPending = isSame && before.isEvictionPending
    const difference = { entries, low, high, noticedAt, knownUntil: 0, isEvictionPending, isApplied: false }
    this.#differencesOf(peer).set(token, difference)
    return before === undefined ? 'new' : 'again'
  }

  /**
   * Records that a pull of a token has completed. A mismatch that the pull did not resolve is then ignored for a while,
   * unless it was first noticed after the pull started.
   */
  listed(peer: string, { token, startedAt }: { readonly token: number; readonly startedAt: number }): void {
    const { now, settings } = this.#context
    const difference = this.#byPeer.get(peer)?.get(token)
    if (difference === undefined) return
    difference.isApplied = true
    if (difference.noticedAt > startedAt) return
    if (!difference.isEvictionPending) difference.knownUntil = now + comparisonsPerRecheck * settings.compareIntervalMs
    difference.isEvictionPending = false
  }

  /** Returns whether this node has applied a whole pull of the token from the peer since the last call of `classify`. */
  isApplied(peer: string, token: number): boolean {
    return this.#byPeer.get(peer)?.get(token)?.isApplied === true
  }

  /** Forgets which pulls were applied. Call it when this node may have dropped the entries that they brought. */
  forgetApplied(): void {
    for (const differences of this.#byPeer.values()) {
      for (const difference of differences.values()) difference.isApplied = false
    }
  }

  /** Records that the peer was told to evict one of the ring token's keys, because this node no longer has that key. */
  evictionRequested(peer: string, token: number): void {
    const difference = this.#byPeer.get(peer)?.get(token)
    if (difference !== undefined) difference.isEvictionPending = true
  }

  /** Records that the peer's digests of these tokens equal the local ones. */
  equal(peer: string, tokens: TokenSet | readonly number[]): void {
    this.#emptyTakeovers.matched(tokens)
    const known = this.#byPeer.get(peer)
    if (known === undefined || known.size === 0) return
    for (const token of tokens) known.delete(token)
  }

  forget(peer: string): void {
    this.#byPeer.delete(peer)
  }

  /** Forgets the recorded digest mismatches with all peers except the given ones. */
  retain(peers: readonly string[]): void {
    for (const peer of this.#byPeer.keys()) if (!peers.includes(peer)) this.#byPeer.delete(peer)
  }

  /**
   * Makes repair retry the digest mismatches that it had given up on. Call it after dropping local entries, because a
   * pull could now restore them even if the mismatch looks unchanged.
   */
  reopenAll(): void {
    for (const differences of this.#byPeer.values()) {
      for (const difference of differences.values()) this.#reopen(difference)
    }
  }

  /**
   * Makes repair retry a ring token's digest mismatches that it had given up on. Call it after the token has received
   * records, because a mismatch that looks unchanged could now have a different cause.
   */
  reopenToken(token: number): void {
    for (const differences of this.#byPeer.values()) {
      const difference = differences.get(token)
      if (difference !== undefined) this.#reopen(difference)
    }
  }

  #reopen(difference: Difference): void {
    difference.knownUntil = 0
    difference.noticedAt = this.#context.now
  }

  #differencesOf(peer: string): Map<number, Difference> {
    let differences = this.#byPeer.get(peer)
    if (differences === undefined) {
      differences = new Map()
      this.#byPeer.set(peer, differences)
    }
    return differences
  }
}

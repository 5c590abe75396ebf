/**
 * Tracks this node's relation to each ring token: its position in the token's replica set, and whether it actually
 * coordinates the token.
 *
 *      none ──► claiming ──► held          by asking the peers to release the token (claims.ts)
 *        └──► provisional                  through failover from an unreachable coordinator (commands/routing.ts)
 *      any state ──► none                  by releasing the token
 *      held, provisional ──► claiming      when other nodes may have taken the token over
 *
 * Releasing a token stops new commands at once, but completes only after the token's last write in flight. The next
 * coordinator therefore sees all writes.
 */

import { violated } from '@ringhold/sdk/internal/protocol'
import { type Ring, tokenCount } from '@ringhold/sdk/ring'
import type { Completeness } from '../completeness.ts'
import type { ReplicationContext } from '../context.ts'
import { reduced } from '../counts.ts'
import { type MemberTokens, tokensOf } from '../ring-tokens.ts'
import { TokenSet } from '../token-set.ts'

/**
 * This node's ownership state for a ring token. It is 'claiming' while the node waits for its peers to release the
 * token, 'held' once they have, and 'provisional' while the node has taken over from an unreachable coordinator.
 */
export type TokenState = 'none' | 'claiming' | 'held' | 'provisional'

type ActiveState = Exclude<TokenState, 'none'>

/** A number of copies that no write reaches. Unlike Infinity, V8 stores it in an object without an allocation. */
const anyCopies = 0xffff

interface Release {
  /** The released tokens that still have writes in flight. */
  readonly busy: TokenSet
  readonly done: () => void
}

export interface OwnershipOptions {
  readonly context: ReplicationContext
  readonly completeness: Completeness
}

export class Ownership {
  readonly #context: ReplicationContext
  readonly #completeness: Completeness
  /**
   * The ring tokens that this node currently coordinates, including those taken over by failover. Every command checks
   * this set, so it is a bitmap that fits in the CPU cache.
   */
  readonly #holding = new TokenSet()
  readonly #writes = new Uint32Array(tokenCount)
  /** The tokens in each state other than 'none'. */
  readonly #byState = { claiming: new TokenSet(), held: new TokenSet(), provisional: new TokenSet() }
  readonly #heldSince = new Float64Array(tokenCount)
  readonly #inheritedUpTo = new Float64Array(tokenCount)
  readonly #releases = new Set<Release>()
  /** This node's tokens, and the ring that assigns them. */
  #assigned: MemberTokens
  #ring: Ring
  /**
   * A counter that increases when the node was paused or its store was emptied. Writes that began before the last
   * increase are not acknowledged.
   */
  epoch = 0
  /** The ring tokens whose ownership state has changed. The replication engine clears the set after processing it. */
  readonly changed = new TokenSet()
  /** The total number of times that the ownership state of a ring token has changed on this node. */
  changes = 0

  constructor({ context, completeness }: OwnershipOptions) {
    this.#context = context
    this.#completeness = completeness
    this.#ring = context.ring
    this.#assigned = tokensOf(context.ring, context.self)
  }

  /**
   * Returns whether this node currently coordinates the ring token, either as its regular coordinator or after a
   * failover.
   */
  holds(token: number): boolean {
    return this.#holding.has(token)
  }

  /** The tokens for which `holds` is true. Callers must not change the set. */
  get holding(): TokenSet {
    return this.#holding
  }

  state(token: number): TokenState {
    if (this.#holding.has(token)) return this.#byState.held.has(token) ? 'held' : 'provisional'
    return this.#byState.claiming.has(token) ? 'claiming' : 'none'
  }

  /**
   * Returns the most copies that a write of the ring token may report if it begins now. After a failover, that is less
   * than the replication factor. The regular coordinator may still be serving, and under a newer ring it has replicas
   * that know nothing of the failover. A write with all its copies therefore comes from the node that claimed the token.
   */
  copiesMaxOf(token: number): number {
    return this.#byState.provisional.has(token) ? this.#context.ring.ownersPerToken - 1 : anyCopies
  }

  /** Returns the time at which this node last acquired the ring token, that is, when its state became 'held'. */
  heldSince(token: number): number {
    return this.#heldSince[token] as number
  }

  /**
   * Returns the hybrid logical clock at the time when this node began to coordinate the ring token. Entries up to that
   * version were written under an earlier coordinator.
   */
  inheritedUpTo(token: number): number {
    return this.#inheritedUpTo[token] as number
  }

  count(state: ActiveState): number {
    return this.#byState[state].size
  }

  get isClaiming(): boolean {
    return this.count('claiming') > 0
  }

  /**
   * Returns whether the ring makes this node the token's coordinator, even if the node has not taken ownership of the
   * token yet.
   */
  isMine(token: number): boolean {
    return this.coordinated.has(token)
  }

  isOwner(token: number): boolean {
    return this.owned.has(token)
  }

  /** The tokens for which the ring makes this node the coordinator. */
  get coordinated(): TokenSet {
    return this.#currentlyAssigned().coordinated
  }

  /** The tokens for which the ring makes this node the coordinator or a replica. */
  get owned(): TokenSet {
    return this.#currentlyAssigned().owned
  }

  #currentlyAssigned(): MemberTokens {
    const { ring, self } = this.#context
    if (ring !== this.#ring) {
      this.#ring = ring
      this.#assigned = tokensOf(ring, self)
    }
    return this.#assigned
  }

  /** Moves many tokens at once from the state 'none' to 'claiming'. */
  beginClaiming(tokens: TokenSet): void {
    if (tokens.within(this.#holding).size > 0) violated('a queued claim has no ring token that the node coordinates')
    this.#byState.claiming.addAll(tokens)
    this.changed.addAll(tokens)
    this.changes += tokens.size
  }

  set(token: number, state: TokenState): void {
    const before = this.state(token)
    if (before === state) return
    if (state === 'held' && before !== 'claiming') violated('a ring token is held only after a claim')
    if (state === 'provisional' && before !== 'none') violated("a node fails over only another node's ring token")
    if (state === 'held' || state === 'provisional') {
      this.#holding.add(token)
      this.#inheritedUpTo[token] = this.#context.clock.last
    } else this.#holding.delete(token)
    if (state === 'provisional') this.#completeness.failedOver(token)
    else this.#completeness.mayMissWrites(token)
    if (state === 'held') this.#heldSince[token] = this.#context.now
    if (before !== 'none') this.#byState[before].delete(token)
    if (state !== 'none') this.#byState[state].add(token)
    this.changed.add(token)
    this.changes++
  }

  /** Returns the tokens that are in any of the given states. */
  tokensInState(...wanted: readonly ActiveState[]): TokenSet {
    const found = new TokenSet()
    for (const state of wanted) if (this.count(state) > 0) found.addAll(this.#byState[state])
    return found
  }

  /** Returns whether the token has writes in flight. */
  hasWritesInFlight(token: number): boolean {
    return (this.#writes[token] as number) > 0
  }

  writeBegan(token: number): void {
    this.#writes[token] = (this.#writes[token] as number) + 1
  }

  writeEnded(token: number): void {
    const left = reduced(this.#writes[token] as number, 1, "a ring token's writes in flight")
    this.#writes[token] = left
    if (left > 0 || this.#releases.size === 0) return
    for (const release of this.#releases) {
      if (!release.busy.delete(token) || release.busy.size > 0) continue
      this.#releases.delete(release)
      release.done()
    }
  }

  /** Stops coordinating the ring tokens. Calls `done`, possibly synchronously, once they have no writes in flight. */
  release(tokens: TokenSet, done: () => void): void {
    const busy = new TokenSet()
    for (const token of tokens) {
      this.set(token, 'none')
      if ((this.#writes[token] as number) > 0) busy.add(token)
    }
    if (busy.size === 0) done()
    else this.#releases.add({ busy, done })
  }
}

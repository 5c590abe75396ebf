/**
 * Tracks this node's relation to each ring token: its position in the token's replica set, and whether it actually
 * coordinates the token.
 *
 *      none ──► claiming ──► held          by asking the peers to release the token (claims.ts)
 *        └──► provisional                  through failover from an unreachable coordinator (commands/routing.ts)
 *      held, provisional ──► none          by releasing the token
 *
 * Releasing a token stops new commands at once, but completes only after the token's last write in flight. The next
 * coordinator therefore sees all writes.
 */
import { type Ring, tokenCount } from '@ringhold/sdk/ring'
import type { Completeness } from '../completeness.ts'
import type { ReplicationContext } from '../context.ts'
import { TokenSet } from '../token-set.ts'

/**
 * This node's ownership state for a ring token. It is 'claiming' while the node waits for its peers to release the
 * token, 'held' once they have, and 'provisional' while the node has taken over from an unreachable coordinator.
 */
export type TokenState = 'none' | 'claiming' | 'held' | 'provisional'

type ActiveState = Exclude<TokenState, 'none'>

const noOwner = -1
const states = ['none', 'claiming', 'held', 'provisional'] as const
const codes: Record<TokenState, number> = { none: 0, claiming: 1, held: 2, provisional: 3 }
const heldCode = codes.held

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
  readonly #states = new Uint8Array(tokenCount)
  /**
   * The ring tokens that this node currently coordinates, including those taken over by failover. Every command checks
   * this set, so it is a bitmap that fits in the CPU cache.
   */
  readonly #holding = new TokenSet()
  readonly #writes = new Uint32Array(tokenCount)
  /** The tokens in each state other than 'none', so that they can be listed without a pass over all tokens. */
  readonly #byState = { claiming: new TokenSet(), held: new TokenSet(), provisional: new TokenSet() }
  readonly #heldSince = new Float64Array(tokenCount)
  readonly #inheritedUpTo = new Float64Array(tokenCount)
  readonly #releases = new Set<Release>()
  /** The ring from which this node's position in each token's replica set was computed. */
  #ring: Ring | undefined
  readonly #ranks = new Int16Array(tokenCount).fill(noOwner)
  #coordinated: readonly number[] = []
  #coordinatedSet = new TokenSet()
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
  }

  /**
   * Returns whether this node currently coordinates the ring token, either as its regular coordinator or after a
   * failover.
   */
  holds(token: number): boolean {
    return this.#holding.has(token)
  }

  state(token: number): TokenState {
    return states[this.#states[token] as number] as TokenState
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
    return this.rank(token) === 0
  }

  /** Returns this node's position among the token's owners: 0 for the coordinator, or −1 if it is not an owner. */
  rank(token: number): number {
    if (this.#ring !== this.#context.ring) this.#computeRanks(this.#context.ring)
    return this.#ranks[token] as number
  }

  isOwner(token: number): boolean {
    return this.rank(token) !== noOwner
  }

  /** The tokens for which the ring makes this node the coordinator, in ascending order. */
  get coordinated(): readonly number[] {
    if (this.#ring !== this.#context.ring) this.#computeRanks(this.#context.ring)
    return this.#coordinated
  }

  /** The same tokens as `coordinated`, as a set. */
  get coordinatedSet(): TokenSet {
    if (this.#ring !== this.#context.ring) this.#computeRanks(this.#context.ring)
    return this.#coordinatedSet
  }

  #computeRanks(ring: Ring): void {
    this.#ring = ring
    this.#ranks.fill(noOwner)
    this.#coordinated = []
    this.#coordinatedSet = new TokenSet()
    const self = ring.members.findIndex(({ name }) => name === this.#context.self)
    if (self < 0) return
    const { table, ownersPerToken } = ring
    const coordinated: number[] = []
    // `indexOf` skips the other members' tokens in native code, which is much faster than a loop that V8 has not
    // compiled.
    for (let at = table.indexOf(self); at >= 0; at = table.indexOf(self, at + 1)) {
      const rank = at % ownersPerToken
      const token = (at - rank) / ownersPerToken
      this.#ranks[token] = rank
      if (rank === 0) coordinated.push(token)
    }
    this.#coordinated = coordinated
    this.#coordinatedSet = TokenSet.of(coordinated)
  }

  set(token: number, state: TokenState): void {
    const before = this.#states[token] as number
    const code = codes[state]
    if (before === code) return
    this.#states[token] = code
    if (code >= heldCode) this.#holding.add(token)
    else this.#holding.delete(token)
    if (code >= heldCode) this.#inheritedUpTo[token] = this.#context.clock.last
    if (state === 'provisional') this.#completeness.failedOver(token)
    else this.#completeness.mayMissWrites(token)
    if (state === 'held') this.#heldSince[token] = this.#context.now
    if (before !== codes.none) this.#byState[states[before] as ActiveState].delete(token)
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
    const left = (this.#writes[token] as number) - 1
    this.#writes[token] = left
    if (left > 0 || this.#releases.size === 0) return
    for (const release of this.#releases) {
      if (!release.busy.delete(token) || release.busy.size > 0) continue
      this.#releases.delete(release)
      release.done()
    }
  }

  /**
   * Stops coordinating the ring tokens, and calls `done` once they have no writes in flight. The call may be
   * synchronous.
   */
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

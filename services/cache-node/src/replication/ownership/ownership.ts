/**
 * Tracks this node's relation to each ring token: its replica rank in the ring, and whether it actually coordinates the
 * token.
 *
 *      none ──► claiming ──► held          through a claim (claims.ts)
 *        └──► provisional                  through failover from an unreachable coordinator (commands/routing.ts)
 *      held, provisional ──► none          through a release
 *
 * A release stops new commands at once, but completes only after the last write in flight on its tokens. The next
 * coordinator therefore sees all writes.
 */
import { type Ring, tokenCount } from '@ringhold/sdk/ring'
import type { ReplicationContext } from '../context.ts'
import { TokenSet } from '../token-set.ts'

/**
 * This node's state for a token. It is 'held' once the node's claim has succeeded, and 'provisional' while the node has
 * failed over from an unreachable coordinator.
 */
export type TokenState = 'none' | 'claiming' | 'held' | 'provisional'

const noOwner = -1
const states = ['none', 'claiming', 'held', 'provisional'] as const
const codes: Record<TokenState, number> = { none: 0, claiming: 1, held: 2, provisional: 3 }
const heldCode = codes.held

interface Release {
  /** The released tokens that still have writes in flight. */
  readonly busy: TokenSet
  readonly done: () => void
}

export class Ownership {
  readonly #context: ReplicationContext
  readonly #states = new Uint8Array(tokenCount)
  /**
   * The tokens that are held or provisional. Every command checks this, so it is a bitmap that fits in the CPU cache.
   */
  readonly #holding = new TokenSet()
  readonly #writes = new Uint32Array(tokenCount)
  readonly #counts = [tokenCount, 0, 0, 0]
  readonly #heldSince = new Float64Array(tokenCount)
  readonly #releases = new Set<Release>()
  /** The ring from which the replica ranks were computed. */
  #ring: Ring | undefined
  readonly #ranks = new Int16Array(tokenCount).fill(noOwner)
  #coordinated: readonly number[] = []
  /**
   * Incremented when the node was paused or its store was emptied. Writes from an earlier epoch are not acknowledged.
   */
  epoch = 0
  /** The tokens whose state has changed. The replication engine clears the set after processing it. */
  readonly changed = new TokenSet()
  /** The total number of token state changes. */
  changes = 0

  constructor(context: ReplicationContext) {
    this.#context = context
  }

  /** Returns whether this node currently coordinates the token, after a claim or provisionally. */
  holds(token: number): boolean {
    return this.#holding.has(token)
  }

  state(token: number): TokenState {
    return states[this.#states[token] as number] as TokenState
  }

  /** Returns the time at which the token entered the state 'held'. */
  heldSince(token: number): number {
    return this.#heldSince[token] as number
  }

  count(state: TokenState): number {
    return this.#counts[codes[state]] as number
  }

  get isClaiming(): boolean {
    return this.count('claiming') > 0
  }

  /** Returns whether the ring makes this node the token's coordinator, even if it has not claimed the token yet. */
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

  #computeRanks(ring: Ring): void {
    this.#ring = ring
    this.#ranks.fill(noOwner)
    this.#coordinated = []
    const self = ring.members.findIndex(({ name }) => name === this.#context.self)
    if (self < 0) return
    const { table, ownersPerToken } = ring
    const coordinated: number[] = []
    for (let token = 0, at = 0; token < tokenCount; token++) {
      for (let rank = 0; rank < ownersPerToken; rank++, at++) {
        if (table[at] !== self) continue
        this.#ranks[token] = rank
        if (rank === 0) coordinated.push(token)
      }
    }
    this.#coordinated = coordinated
  }

  set(token: number, state: TokenState): void {
    const before = this.#states[token] as number
    const code = codes[state]
    if (before === code) return
    this.#states[token] = code
    if (code >= heldCode) this.#holding.add(token)
    else this.#holding.delete(token)
    this.#setCeiling(token, state)
    if (state === 'held') this.#heldSince[token] = this.#context.now
    this.#counts[before] = (this.#counts[before] as number) - 1
    this.#counts[code] = (this.#counts[code] as number) + 1
    this.changed.add(token)
    this.changes++
  }

  /**
   * Updates the ceiling of the token's version floor. A held token keeps its ceiling until it is synced (see
   * rebalance/sync.ts).
   */
  #setCeiling(token: number, state: TokenState): void {
    const { floors } = this.#context.store
    if (state === 'provisional') {
      if (!floors.wasComplete(token)) floors.startEmpty(token)
      floors.removeCeiling(token)
    } else if (floors.isOpen(token)) floors.fixCeiling(token)
  }

  /** Returns the tokens that are in any of the given states. */
  tokensInState(...wanted: readonly TokenState[]): TokenSet {
    const found = new TokenSet()
    if (wanted.every((state) => this.count(state) === 0)) return found
    for (let token = 0; token < tokenCount; token++) if (wanted.includes(this.state(token))) found.add(token)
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

  /** Gives up the tokens, and calls `done` once they have no writes in flight, which may be synchronously. */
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

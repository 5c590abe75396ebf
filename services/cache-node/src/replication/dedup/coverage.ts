/**
 * Records for each ring token since when the deduplication table has covered its writes. A retry that has no entry in
 * the table is new only if its first attempt was sent after that time.
 *
 * A node's coverage begins when it becomes an owner of the token. A claim extends it back to the start of the peers'
 * coverage, because their replies include their deduplication entries. Coverage is therefore lost only if all owners
 * stop before any has handed those over, or if the node has missed a write (gaps.ts).
 */
import type { Version } from '@ringhold/sdk/internal/protocol'
import { type Ring, tokenCount } from '@ringhold/sdk/ring'
import type { ReplicationContext } from '../context.ts'
import type { Ownership } from '../ownership/ownership.ts'
import type { PeerStates } from '../peer-states.ts'
import { tokensOf } from '../ring-tokens.ts'
import type { TokenSet } from '../token-set.ts'
import type { Gaps } from './gaps.ts'
import { watermarkKeptMs } from './sequence-watermarks.ts'

const uncovered = Number.POSITIVE_INFINITY

export interface CoverageOptions {
  readonly context: ReplicationContext
  readonly peers: PeerStates
  readonly ownership: Ownership
  readonly gaps: Gaps
}

export class Coverage {
  readonly #options: CoverageOptions
  readonly #since = new Float64Array(tokenCount).fill(uncovered)
  /** For each ring token, the members whose deduplication entries have not arrived since this node claimed it. */
  readonly #missingMembers = new Array<ReadonlySet<string> | undefined>(tokenCount)

  constructor(options: CoverageOptions) {
    this.#options = options
  }

  /** Returns whether the table has an entry or a watermark for every write of a ring token since the time `at`. */
  covers(token: number, at: number): boolean {
    if (this.#options.gaps.hasSince(token, at, this.hasEntriesOfAll(token))) return false
    return this.#options.context.now - at < this.#coveredMs(token)
  }

  /** Returns whether this node coordinates a ring token, and has every member's deduplication entries for it. */
  hasEntriesOfAll(token: number): boolean {
    return this.#options.ownership.state(token) === 'held' && this.#missingMembers[token]?.size === 0
  }

  /** Records the claim that has acquired a ring token. The claim updates `missingMembers` as further replies arrive. */
  acquired(token: number, missingMembers: ReadonlySet<string>): void {
    this.#missingMembers[token] = missingMembers
  }

  /**
   * Begins to cover the ring tokens that this node owns now, and stops covering the others. It keeps those for which the
   * next coordinator depends on this node, because it still coordinates them or their coordinator has just crashed.
   */
  ringChanged(before: Ring): void {
    const { context, peers, ownership } = this.#options
    const kept = ownership.holding.copy()
    for (const { name } of before.members) if (peers.hasCrashed(name)) kept.addAll(tokensOf(before, name).coordinated)
    const { owned } = ownership
    const since = this.#since
    for (let token = 0; token < tokenCount; token++) {
      if (owned.has(token)) since[token] = Math.min(since[token] as number, context.now)
      else if (!kept.has(token)) since[token] = uncovered
    }
  }

  /**
   * Returns for how many milliseconds each claimed ring token has been covered, followed by the token and the age of
   * each gap. A former owner's coverage ends here.
   */
  handOver(tokens: TokenSet): number[] {
    const covered = Array.from(tokens, (token) => {
      const coveredMs = Math.floor(this.#coveredMs(token))
      if (!this.#options.ownership.isOwner(token)) this.#since[token] = uncovered
      return coveredMs
    })
    for (const [token, at] of this.#options.gaps.orphansIn(tokens)) {
      const ageMs = Math.floor(this.#options.context.now - at)
      if (ageMs < watermarkKeptMs) covered.push(token, ageMs)
    }
    return covered
  }

  /** Adds the coverage and the gaps that the peer `from` has handed over when its clock read `upTo`. */
  takeOver(tokens: TokenSet, coveredMs: readonly number[], from: string, upTo: Version): void {
    const { context, ownership, gaps } = this.#options
    let at = 0
    for (const token of tokens) {
      const ms = coveredMs[at++] ?? 0
      if (ownership.isOwner(token)) this.#since[token] = Math.min(this.#since[token] as number, context.now - ms)
      gaps.close(token, from, { since: context.now - ms, upTo })
    }
    for (; at + 1 < coveredMs.length; at += 2) {
      const token = coveredMs[at] as number
      if (tokens.has(token)) gaps.open(token, undefined, context.now - (coveredMs[at + 1] as number))
    }
  }

  #coveredMs(token: number): number {
    return Math.max(0, Math.min(watermarkKeptMs, this.#options.context.now - (this.#since[token] as number)))
  }
}

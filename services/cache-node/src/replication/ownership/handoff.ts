/** The other side of a claim: giving tokens to the node that the ring gives them to. */

import type { Core } from '../context.ts'
import type { Cuts } from '../invalidation/invalidations.ts'
import type { Sync } from '../parts.ts'
import { TokenSet } from '../token-set.ts'
import type { PeerReply, PeerRequest, TokenDigest } from '../wire/messages.ts'
import type { Claims } from './claims.ts'
import type { Answers } from './decide.ts'
import type { Ownership } from './ownership.ts'

export interface HandoffOptions {
  readonly core: Core
  readonly ownership: Ownership
  readonly claims: Claims
  readonly sync: Pick<Sync, 'isSettled' | 'released'>
  readonly cuts: Pick<Cuts, 'forClaim'>
  readonly answers: (now: number) => Answers
}

export class Handoff {
  readonly #options: HandoffOptions

  constructor(options: HandoffOptions) {
    this.#options = options
  }

  /** Releases the tokens that a peer claims, and replies once the writes in flight on them have completed. */
  claimed(claim: PeerRequest & { type: 'claim' }, from: string, reply: (reply: PeerReply) => void): void {
    const { core, ownership, claims, sync, cuts } = this.#options
    if (claim.ring !== core.ring.checksum) {
      core.effects.push({ type: 'suspect-ring', member: from })
      reply({ type: 'other-ring', ring: core.ring.checksum })
      return
    }
    claims.abort(claim.tokens)
    const held = this.#soleHoldings(claim.tokens)
    sync.released(claim.tokens)
    ownership.release(claim.tokens, () => {
      // Deletes that were in flight have been applied since the tokens were released.
      for (const token of held) if (!ownership.holds(token)) core.store.floors.seal(token)
      const outcomes = core.outcomes.of(claim.tokens)
      reply({ type: 'released', held, digests: this.#digests(claim.tokens), outcomes, ...cuts.forClaim(claim) })
    })
  }

  /** Returns the given tokens that only this node coordinates and that it has fully synced. */
  #soleHoldings(tokens: TokenSet): TokenSet {
    const { core, ownership, sync, answers } = this.#options
    const held = new TokenSet()
    if (answers(core.now) === 'fenced') return held
    for (const token of tokens) if (ownership.state(token) === 'held' && sync.isSettled(token)) held.add(token)
    return held
  }

  #digests(tokens: TokenSet): TokenDigest[] {
    const digests: TokenDigest[] = []
    for (const token of tokens) {
      const digest = this.#options.core.floors.digest(token, true)
      if (digest.entries > 0 || digest.floor !== undefined) digests.push(digest)
    }
    return digests
  }
}

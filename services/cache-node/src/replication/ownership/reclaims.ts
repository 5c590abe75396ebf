/**
 * Reclaims: a node that coordinates tokens provisionally calls back the one in whose stead it does, until that one has
 * claimed them; and the one that is called claims anew, also when it held them all the time and was merely out of reach.
 *
 * So does a node that holds what the ring gives to another, if that one does not claim it: two fleets that came up apart
 * and then met both held every token, and no death made anybody claim.
 */
import { type Ring, tokenCount } from '@ringhold/sdk/ring'
import type { Core } from '../context.ts'
import { TokenSet } from '../token-set.ts'
import type { Claims } from './claims.ts'
import type { Ownership } from './ownership.ts'

export class Reclaims {
  readonly #core: Core
  readonly #ownership: Ownership
  readonly #claims: Claims
  #dueAt = 0
  /**
   * The ring and the ownership change count at the last scan that found nothing to fail back. The scan is skipped until
   * either changes.
   */
  #calm: { readonly ring: Ring; readonly changes: number } | undefined

  constructor({ core, ownership, claims }: { core: Core; ownership: Ownership; claims: Claims }) {
    this.#core = core
    this.#ownership = ownership
    this.#claims = claims
  }

  /**
   * Claims tokens again because peer `by` has been coordinating them too, even if this node held them all along and was
   * only unreachable. Tokens acquired a moment ago are skipped: the peer's message may predate its release, and another
   * claim would delay commands again. The peer repeats its message if it still applies.
   */
  reclaimed(tokens: TokenSet, by: string): void {
    const { ring, now, settings } = this.#core
    const [asOwner, asStranger] = [new TokenSet(), new TokenSet()]
    for (const token of tokens) {
      const isNew =
        this.#ownership.state(token) === 'held' && now - this.#ownership.heldSince(token) < settings.recallIntervalMs
      if (!isNew && this.#ownership.isMine(token)) (ring.owners(token).includes(by) ? asOwner : asStranger).add(token)
    }
    this.#claims.claimAnew(asOwner, 'owners')
    this.#claims.claimAnew(asStranger, 'everybody')
  }

  tick(): void {
    const { now, settings } = this.#core
    if (now < this.#dueAt) return
    this.#dueAt = now + settings.recallIntervalMs
    const { ring } = this.#core
    const { changes } = this.#ownership
    if (this.#calm?.ring === ring && this.#calm.changes === changes) return
    const tokensOf = new Map<string, TokenSet>()
    for (let token = 0; token < tokenCount; token++) {
      if (!this.#ownership.holds(token) || this.#ownership.isMine(token)) continue
      const coordinator = ring.coordinator(token)
      if (coordinator === undefined) continue
      const tokens = tokensOf.get(coordinator) ?? new TokenSet()
      tokens.add(token)
      tokensOf.set(coordinator, tokens)
    }
    this.#calm = tokensOf.size === 0 ? { ring, changes } : undefined
    for (const [coordinator, tokens] of tokensOf) this.#core.ask(coordinator, { type: 'reclaim', tokens }, () => {})
  }
}

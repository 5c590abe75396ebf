/** Derives the hash ring from this node's member list, and recomputes it only when a change affects the ring. */
import type { View } from '@ringhold/sdk/internal/membership'
import { isOnRing } from '@ringhold/sdk/internal/protocol'
import { Ring, type RingInput } from '@ringhold/sdk/ring'
import { tokensOf } from '../replication/ring-tokens.ts'

/** How many rings are cached. Four covers the rings that occur while one or two members restart. */
const ringsMax = 4

export class RingOfView {
  readonly #seed: number
  readonly #copies: number
  readonly #ringOf: (input: RingInput) => Ring
  /** The ring for the current member list. */
  ring: Ring
  /**
   * Recent rings, keyed by the JSON of their members. Comparing keys is far cheaper than computing a ring, and a member
   * that rejoins restores an earlier ring.
   */
  readonly #rings = new Map<string, Ring>()

  /** `ringOf` computes a ring. Callers that run many nodes in one process can pass a memoized function. */
  constructor(
    fleet: { readonly seed: number; readonly copies: number },
    ringOf: (input: RingInput) => Ring = (input) => new Ring(input),
  ) {
    this.#seed = fleet.seed
    this.#copies = fleet.copies
    this.#ringOf = ringOf
    this.ring = ringOf({ members: [], seed: fleet.seed, copies: fleet.copies })
  }

  /** Updates the ring for a new view of the members, and returns true if the ring changed. */
  update(view: View): boolean {
    const before = this.ring
    this.ring = this.including(view)
    if (this.ring.checksum !== before.checksum) return true
    this.ring = before
    return false
  }

  /** Returns the ring of a view, with a member added that is not on it yet. */
  including(view: View, joining?: string): Ring {
    const members = [...view.values()]
      .filter(({ name, status }) => isOnRing(status) || name === joining)
      .map(({ name, zone, weight }) => ({ name, zone, weight }))
      .sort((a, b) => (a.name < b.name ? -1 : 1))
    const basis = JSON.stringify(members)
    const ring = this.#rings.get(basis) ?? this.#ringOf({ members, seed: this.#seed, copies: this.#copies })
    this.#remember(basis, ring)
    return ring
  }

  /** Computes the ring that results when a member leaves, and its bitmaps, so that `update` will find them cached. */
  prepareWithout(view: View, leaving: string): void {
    tokensOf(this.including(new Map([...view].filter(([name]) => name !== leaving))), leaving)
  }

  /** Caches a ring as the most recently used one, and evicts the least recently used ring if the cache is full. */
  #remember(basis: string, ring: Ring): void {
    this.#rings.delete(basis)
    this.#rings.set(basis, ring)
    const [oldest = ''] = this.#rings.keys()
    if (this.#rings.size > ringsMax) this.#rings.delete(oldest)
  }
}

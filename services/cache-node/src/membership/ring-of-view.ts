/** Derives the hash ring from this node's member list, and recomputes it only when a change affects the ring. */
import type { View } from '@ringhold/sdk/membership'
import { isOnRing } from '@ringhold/sdk/protocol'
import { Ring, type RingInput } from '@ringhold/sdk/ring'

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
    const members = [...view.values()]
      .filter(({ status }) => isOnRing(status))
      .map(({ name, zone, weight }) => ({ name, zone, weight }))
      .sort((a, b) => (a.name < b.name ? -1 : 1))
    const basis = JSON.stringify(members)
    const known = this.#rings.get(basis)
    if (known !== undefined && known === this.ring) return false
    const ring = known ?? this.#ringOf({ members, seed: this.#seed, copies: this.#copies })
    const isNew = ring.checksum !== this.ring.checksum
    this.ring = ring
    this.#remember(basis, ring)
    return isNew
  }

  /** Caches a ring as the most recently used one, and evicts the least recently used ring if the cache is full. */
  #remember(basis: string, ring: Ring): void {
    this.#rings.delete(basis)
    this.#rings.set(basis, ring)
    const [oldest = ''] = this.#rings.keys()
    if (this.#rings.size > ringsMax) this.#rings.delete(oldest)
  }
}

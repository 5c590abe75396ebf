/**
 * Decides which ring tokens have a filtered version floor (store/version-floors.ts): those that this side of a network
 * partition has taken over without their entries. A floor for all keys would delete those entries when they return.
 *
 *      a token's floor           when
 *      gets a filter             all of its former owners are dead, or this node takes over with a partial copy
 *      loses its filter          the copy matches a peer's after all members are back, or the token is dropped
 *
 * A filter holds only the deletes that this node has received. A peer's floor can stand for others, so it covers all
 * keys here too. The exception is a peer that has taken the token over together with this node: the two have received
 * the same deletes since, so each has its own record of them. That ends when one of them has served without the other.
 */
import type { Ring } from '@ringhold/sdk/ring'
import type { VersionFloors } from '../store/version-floors.ts'
import type { ReplicationContext } from './context.ts'
import type { PeerStates } from './peer-states.ts'
import { tokensOf } from './ring-tokens.ts'
import { TokenSet } from './token-set.ts'

/** A partition's members are declared dead one by one within this time, so a ring that lasts longer has its copies. */
const stableRingMs = 30_000

export class EmptyTakeovers {
  readonly #context: ReplicationContext
  readonly #peers: PeerStates
  readonly #floors: VersionFloors
  /** For each fellow owner, the ring tokens with a filtered floor in which this node receives the same deletes. */
  readonly #shared = new Map<string, TokenSet>()
  /** The ring whose owners had the entries before the latest deaths. */
  #stableRing: Ring | undefined
  /** From when the current ring counts as stable. */
  #stableAt = 0

  constructor({ context, peers }: { readonly context: ReplicationContext; readonly peers: PeerStates }) {
    this.#context = context
    this.#peers = peers
    this.#floors = context.store.floors
  }

  viewChanged(previousRing: Ring): void {
    const { ring, self, view, now } = this.#context
    const { owned } = tokensOf(ring, self)
    for (const [peer, tokens] of this.#shared) {
      const isStaying = !this.#peers.isAway(peer) && view.get(peer)?.status !== 'leaving'
      if (isStaying && !this.#peers.hasCrashed(peer)) this.#shared.set(peer, tokens.within(owned))
      else this.#shared.delete(peer)
    }
    if (ring.checksum === previousRing.checksum) return
    if (now >= this.#stableAt) this.#stableRing = previousRing
    this.#stableAt = this.#peers.isAnyAbsent ? now + stableRingMs : now
    const { members, table, ownersPerToken } = this.#stableRing ?? previousRing
    const isDead = members.map(({ name }) => view.get(name)?.status === 'dead')
    if (!isDead.includes(true)) return
    const hasOnlyShrunk = ring.members.every(({ name }) => tokensOf(previousRing, name).owned.size > 0)
    for (const token of owned) {
      const formerOwners = table.subarray(token * ownersPerToken, (token + 1) * ownersPerToken)
      if (!formerOwners.every((owner) => isDead[owner])) continue
      if (!this.#floors.isFiltered(token)) this.#floors.startEmpty(token)
      this.add(token)
      if (hasOnlyShrunk) this.#share(token)
    }
  }

  #share(token: number): void {
    for (const peer of this.#context.ring.owners(token)) {
      if (!this.#shared.has(peer)) this.#shared.set(peer, new TokenSet())
      this.#shared.get(peer)?.add(token)
    }
  }

  /** Records that this node has come to own a ring token whose entries it cannot get. */
  add(token: number): void {
    if (this.#floors.isFiltered(token)) return
    for (const tokens of this.#shared.values()) tokens.delete(token)
    this.#floors.startFilter(token)
  }

  /** Records that a peer has coordinated a ring token in place of this node, and may have forgotten those deletes. */
  servedBy(peer: string, token: number): void {
    this.#shared.get(peer)?.delete(token)
  }

  /** Records the end of a pause, during which the peers may have gone on without this node. */
  woke(): void {
    this.#shared.clear()
  }

  /** Records that a peer has the same entries in these ring tokens. */
  matched(tokens: Iterable<number>): void {
    if (!this.#floors.hasFiltered || this.#peers.isAnyAbsent || this.#peers.isMerging) return
    for (const token of tokens) this.#floors.endFilter(token)
  }

  /** Returns whether this node has received the deletes for which a peer's floor of a ring token stands. */
  sharesDeletes(peer: string, token: number): boolean {
    return this.#shared.get(peer)?.has(token) === true
  }
}

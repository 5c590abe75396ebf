/**
 * Tracks which replicas are confirmed to be in sync, that is, to hold the same entries as this coordinator. There is
 * one bit for each ring token and each position (rank) in the token's replica set. A replica stays confirmed across a
 * ring change.
 */
import { type Ring, tokenCount } from '@ringhold/sdk/ring'
import { TokenSet } from '../token-set.ts'

/**
 * The number of positions in a ring token's replica set for which the coordinator tracks whether the replica is in
 * sync. Replicas at later positions always count as in sync.
 */
const ranksMax = 32

export class Confirmations {
  readonly #bits = new Uint32Array(tokenCount)
  #ring: Ring
  /** The last member looked up and its index in the ring, cached because callers check many tokens in a row. */
  #name = ''
  #index = -1
  /**
   * A counter that increases whenever a replica may have lost its in-sync status for a ring token. Callers use it to
   * detect that a cached result is outdated.
   */
  revocations = 0
  /** A counter that increases whenever a replica gains the in-sync status for a ring token. */
  gains = 0

  constructor(ring: Ring) {
    this.#ring = ring
  }

  /**
   * Switches to a new ring, and moves each replica's in-sync flag to the replica's new position in the token's replica
   * set.
   */
  setRing(ring: Ring): void {
    const before = this.#ring
    if (before === ring) return
    this.#ring = ring
    this.#name = ''
    this.revocations++
    const { table, ownersPerToken } = before
    const indexes = before.members.map(({ name }) => ring.members.findIndex((member) => member.name === name))
    for (let token = 0; token < tokenCount; token++) {
      const bits = this.#bits[token] as number
      if (bits === 0) continue
      this.#bits[token] = 0
      for (let rank = 0; rank < Math.min(ownersPerToken, ranksMax); rank++) {
        if ((bits & (1 << rank)) === 0) continue
        const now = this.#rankAt(token, indexes[table[token * ownersPerToken + rank] as number] as number)
        if (now >= 0) this.#bits[token] = (this.#bits[token] as number) | (1 << now)
      }
    }
  }

  confirm(token: number, owner: string): void {
    const rank = this.#rankOf(token, owner)
    if (rank < 0 || ((this.#bits[token] as number) & (1 << rank)) !== 0) return
    this.#bits[token] = (this.#bits[token] as number) | (1 << rank)
    this.gains++
  }

  revoke(token: number, owner: string): void {
    const rank = this.#rankOf(token, owner)
    if (rank < 0) return
    this.revocations++
    this.#bits[token] = (this.#bits[token] as number) & ~(1 << rank)
  }

  /** Marks a replica as no longer known to be in sync for any ring token. */
  revokeAll(owner: string): void {
    if (this.#indexOf(owner) < 0) return
    for (let token = 0; token < tokenCount; token++) if (this.#bits[token] !== 0) this.revoke(token, owner)
  }

  /** Marks all replicas of a ring token as no longer known to be in sync with this coordinator. */
  clear(token: number): void {
    this.revocations++
    this.#bits[token] = 0
  }

  /**
   * Returns whether the member is a replica of the ring token and is not yet known to hold the same entries as this
   * coordinator.
   */
  isUnconfirmed(token: number, member: string): boolean {
    const rank = this.#rankOf(token, member)
    return rank > 0 && ((this.#bits[token] as number) & (1 << rank)) === 0
  }

  /** Returns those of the given ring tokens for which the member is a replica that is in sync. */
  confirmedAmong(tokens: readonly number[], member: string): TokenSet {
    const index = this.#indexOf(member)
    const confirmed = new TokenSet()
    for (const token of tokens) {
      const bits = this.#bits[token] as number
      if (bits !== 0 && (bits & (1 << Math.max(0, this.#rankAt(token, index))) & ~1) !== 0) confirmed.add(token)
    }
    return confirmed
  }

  isOwner(token: number, member: string): boolean {
    return this.#rankOf(token, member) > 0
  }

  /**
   * Returns the number of the ring token's replicas that are not yet known to hold the same entries as this
   * coordinator.
   */
  unconfirmedReplicas(token: number): number {
    let unconfirmedReplicas = Math.min(this.#ring.ownersPerToken, ranksMax) - 1
    for (let rest = (this.#bits[token] as number) & ~1; rest !== 0; rest &= rest - 1) unconfirmedReplicas--
    return Math.max(0, unconfirmedReplicas)
  }

  /**
   * Returns a member's position in the ring token's replica set (0 for the coordinator), or −1 if the member is not
   * among the first `ranksMax` owners.
   */
  #rankOf(token: number, name: string): number {
    return this.#rankAt(token, this.#indexOf(name))
  }

  #rankAt(token: number, index: number): number {
    if (index < 0) return -1
    const { table, ownersPerToken } = this.#ring
    for (let rank = 0; rank < Math.min(ownersPerToken, ranksMax); rank++) {
      if (table[token * ownersPerToken + rank] === index) return rank
    }
    return -1
  }

  #indexOf(name: string): number {
    if (name !== this.#name) {
      this.#name = name
      this.#index = this.#ring.members.findIndex((member) => member.name === name)
    }
    return this.#index
  }
}

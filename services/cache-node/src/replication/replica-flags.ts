/**
 * One bit for each ring token and each of its replicas. A bit follows its replica to a new position (rank) among the
 * token's owners when the ring changes.
 */
import { type Ring, tokenCount } from '@ringhold/sdk/ring'
import { TokenSet } from './token-set.ts'

/** The most owners per ring token that can be tracked, because a token's flags are one 32-bit integer. */
const ranksMax = 32

export class ReplicaFlags {
  readonly #bits = new Uint32Array(tokenCount)
  #ring: Ring
  /** The last member looked up and its index in the ring, cached because callers check many tokens in a row. */
  #name = ''
  #index = -1
  /** A counter that increases whenever a bit may have been unset. */
  revocations = 0
  /** A counter that increases whenever a bit is set. */
  gains = 0

  constructor(ring: Ring) {
    this.#ring = ring
  }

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

  set(token: number, owner: string): void {
    const rank = this.#rankOf(token, owner)
    if (rank < 0 || ((this.#bits[token] as number) & (1 << rank)) !== 0) return
    this.#bits[token] = (this.#bits[token] as number) | (1 << rank)
    this.gains++
  }

  unset(token: number, owner: string): void {
    const rank = this.#rankOf(token, owner)
    if (rank < 0) return
    this.revocations++
    this.#bits[token] = (this.#bits[token] as number) & ~(1 << rank)
  }

  unsetMember(owner: string): void {
    if (this.#indexOf(owner) < 0) return
    for (let token = 0; token < tokenCount; token++) if (this.#bits[token] !== 0) this.unset(token, owner)
  }

  unsetToken(token: number): void {
    this.revocations++
    this.#bits[token] = 0
  }

  has(token: number, member: string): boolean {
    const rank = this.#rankOf(token, member)
    return rank >= 0 && ((this.#bits[token] as number) & (1 << rank)) !== 0
  }

  /** Filters `tokens` to those that the member replicates and for which its flag is set. */
  setAmong(tokens: readonly number[], member: string): TokenSet {
    const index = this.#indexOf(member)
    const found = new TokenSet()
    for (const token of tokens) {
      const bits = this.#bits[token] as number
      if (bits !== 0 && (bits & (1 << Math.max(0, this.#rankAt(token, index))) & ~1) !== 0) found.add(token)
    }
    return found
  }

  isReplica(token: number, member: string): boolean {
    return this.#rankOf(token, member) > 0
  }

  /** Returns the number of a token's replicas whose bit is not set. */
  countUnset(token: number): number {
    let count = Math.min(this.#ring.ownersPerToken, ranksMax) - 1
    for (let rest = (this.#bits[token] as number) & ~1; rest !== 0; rest &= rest - 1) count--
    return Math.max(0, count)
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

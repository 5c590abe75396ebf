/** One bit for each ring token and each of its owners. A bit survives a ring change if the member still owns the token. */
import type { Ring } from '@ringhold/sdk/ring'
import { type MemberTokens, tokensOf } from './ring-tokens.ts'
import { TokenSet } from './token-set.ts'

interface MemberFlags {
  readonly tokens: MemberTokens
  readonly bits: TokenSet
}

export class ReplicaFlags {
  #ring: Ring
  #byName = new Map<string, MemberFlags>()
  /** The same flags in the order of the ring's members. */
  #byIndex: MemberFlags[] = []
  /** A counter that increases whenever a bit may have been unset. */
  revocations = 0
  /** A counter that increases whenever a bit is set. */
  gains = 0

  constructor(ring: Ring) {
    this.#ring = ring
    this.#adoptRing()
  }

  setRing(ring: Ring): void {
    if (ring === this.#ring) return
    this.#ring = ring
    this.revocations++
    this.#adoptRing()
  }

  set(token: number, owner: string): void {
    const flags = this.#byName.get(owner)
    if (flags?.tokens.owned.has(token) && flags.bits.add(token)) this.gains++
  }

  unset(token: number, owner: string): void {
    const flags = this.#byName.get(owner)
    if (!flags?.tokens.owned.has(token)) return
    this.revocations++
    flags.bits.delete(token)
  }

  unsetMember(owner: string): void {
    this.revocations++
    this.#byName.get(owner)?.bits.clear()
  }

  unsetToken(token: number): void {
    this.revocations++
    for (let rank = 0; rank < this.#ring.ownersPerToken; rank++) this.#bitsAt(token, rank).delete(token)
  }

  has(token: number, member: string): boolean {
    return this.#byName.get(member)?.bits.has(token) === true
  }

  /** Filters `tokens` to those that the member replicates and for which its bit is set. */
  setAmong(tokens: TokenSet, member: string): TokenSet {
    const flags = this.#byName.get(member)
    return flags === undefined ? new TokenSet() : tokens.within(flags.bits).without(flags.tokens.coordinated)
  }

  /** Filters `tokens` to those that the member replicates and for which its bit is not set. */
  unsetAmong(tokens: TokenSet, member: string): TokenSet {
    const flags = this.#byName.get(member)
    if (flags === undefined) return new TokenSet()
    return tokens.within(flags.tokens.owned).without(flags.tokens.coordinated).without(flags.bits)
  }

  isReplica(token: number, member: string): boolean {
    const tokens = this.#byName.get(member)?.tokens
    return tokens?.owned.has(token) === true && !tokens.coordinated.has(token)
  }

  /** Returns the number of a token's replicas whose bit is not set. */
  countUnset(token: number): number {
    let count = 0
    for (let rank = 1; rank < this.#ring.ownersPerToken; rank++) if (!this.#bitsAt(token, rank).has(token)) count++
    return count
  }

  /** Returns the bits of the member that has the given position among a token's owners. */
  #bitsAt(token: number, rank: number): TokenSet {
    const { table, ownersPerToken } = this.#ring
    return (this.#byIndex[table[token * ownersPerToken + rank] as number] as MemberFlags).bits
  }

  #adoptRing(): void {
    const before = this.#byName
    this.#byName = new Map()
    for (const { name } of this.#ring.members) {
      const tokens = tokensOf(this.#ring, name)
      this.#byName.set(name, { tokens, bits: before.get(name)?.bits.within(tokens.owned) ?? new TokenSet() })
    }
    this.#byIndex = [...this.#byName.values()]
  }
}

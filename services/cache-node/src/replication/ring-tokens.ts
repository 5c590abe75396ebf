/**
 * The ring tokens of each member as bitmaps. With them, a ring change takes a few operations on whole sets instead of
 * many passes over all tokens, which would block the event loop.
 */
import { type Ring, tokenCount } from '@ringhold/sdk/ring'
import { TokenSet } from './token-set.ts'

/** The ring tokens that a ring assigns to one member. The sets are shared, so callers must not change them. */
export interface MemberTokens {
  readonly coordinated: TokenSet
  /** The tokens that the member coordinates or replicates. */
  readonly owned: TokenSet
}

const none: MemberTokens = { coordinated: new TokenSet(), owned: new TokenSet() }
const cache = new WeakMap<Ring, ReadonlyMap<string, MemberTokens>>()

/** Returns the tokens of a member. The sets are empty if the member is not on the ring. */
export function tokensOf(ring: Ring, member: string): MemberTokens {
  let byMember = cache.get(ring)
  if (byMember === undefined) {
    byMember = tokensByMember(ring)
    cache.set(ring, byMember)
  }
  return byMember.get(member) ?? none
}

function tokensByMember({ members, table, ownersPerToken }: Ring): Map<string, MemberTokens> {
  const bytes = tokenCount / 8
  const owned = new Uint8Array(members.length * bytes)
  let coordinated = owned
  for (let rank = 0; rank < ownersPerToken; rank++) {
    for (let at = rank, token = 0; at < table.length; at += ownersPerToken, token++) {
      const byte = (table[at] as number) * bytes + (token >>> 3)
      owned[byte] = (owned[byte] as number) | (1 << (token & 7))
    }
    if (rank === 0) coordinated = owned.slice()
  }
  const setOf = (bits: Uint8Array, at: number) => new TokenSet(bits.subarray(at * bytes, (at + 1) * bytes))
  return new Map(
    members.map(({ name }, at) => [name, { coordinated: setOf(coordinated, at), owned: setOf(owned, at) }]),
  )
}

/**
 * The consistent-hash ring. It assigns owners to each token, as a pure function of the members, the seed and the
 * replication factor.
 *
 *       key ── hash32 ──► token (one of 16,384) ──► owners, coordinator first
 *
 *       token   owners               Each token ranks all members by score(token, member) and picks the
 *         0     node-3  node-1       highest one with spare capacity (rendezvous hashing with bounded loads).
 *         1     node-5  node-2       Capacity is 1.05 × the mean, so no member owns much more than another.
 *        ...    ...                  If a member is full, the token goes to the next best member. That is
 *      16383    node-2  node-3       the only cause of movement beyond the unavoidable minimum.
 *
 * Guarantees:
 *
 *  - The same input gives the same table on every machine, whatever the order of the members.
 *  - No member owns more than 1.05 × the weighted mean, unless the mean is so small that rounding up exceeds that.
 *  - Adding or removing a member moves little more than that member's share of the tokens.
 *  - When a member leaves, the first replica becomes the coordinator for nearly all of its tokens.
 *
 * Sources: Thaler and Ravishankar, "Using name-based mappings to increase hit rates" (rendezvous hashing, 1998);
 * Mirrokni, Thorup and Zadimoghaddam, "Consistent Hashing with Bounded Loads" (2018).
 */

import { type ByteRange, finalMix, hash32, tokenCount, tokenOf, tokenOfBytes, tokenOfRange } from './hash.ts'
import { Scores, scoreBits } from './scores.ts'

/** Maximum number of members in a ring: one per token. */
export const maxMembers = tokenCount

/** Maximum weight of a ring member. */
export const maxWeight = 100

const headroom = 1.05

// Priority bits that are added above a member's hash score when a ring token's owners are chosen, so that they outweigh
// the score.
const couldCoordinate = 1 << scoreBits
const inNewZone = 2 << scoreBits
const hasCapacity = 4 << scoreBits
// The score of a member that already owns the token. It stays negative with any priority bits.
const taken = -0x80000000

/** The properties of a member that determine which tokens it owns. */
export interface RingMember {
  /** The node's unique name, from which its score for each token is derived. */
  readonly name: string
  /** The node's availability zone. The ring prefers to place replicas in different zones. Default: `''` (no zone). */
  readonly zone?: string
  /**
   * Relative capacity, an integer from 1 to 100. A member with weight 3 owns three times as many tokens. Default: 1.
   */
  readonly weight?: number
}

/** The inputs that fully determine a ring. */
export interface RingInput {
  readonly members: readonly RingMember[]
  /** The fleet's 32-bit hash seed, as published in its topology. */
  readonly seed: number
  /** The replication factor: the number of owners per token, limited by the number of members. Default: 2. */
  readonly copies?: number
}

/** Derives the ring seed from the fleet's name, so that two fleets do not share a ring by accident. */
export function seedOfFleet(fleet: string): number {
  return hash32(fleet, 0)
}

/** An immutable mapping from tokens to their owners. A membership change creates a new ring. */
export class Ring {
  readonly seed: number
  /** Number of owners per token: the replication factor, or the number of members if that is smaller. */
  readonly ownersPerToken: number
  /** The members, sorted by name. */
  readonly members: readonly Required<RingMember>[]
  /** A checksum of 16 hexadecimal digits. Nodes and clients with the same checksum have computed the same ring. */
  readonly checksum: string
  /**
   * The owners of all tokens as indexes into `members`: `ownersPerToken` entries per token, coordinator first. Empty if
   * the ring has no members.
   */
  readonly table: Uint16Array

  /**
   * Computes the ring. Throws a TypeError if a name is duplicated, there are too many members, a weight is not an
   * integer from 1 to 100, or `copies` is not a positive integer.
   */
  constructor(input: RingInput) {
    const copies = input.copies ?? 2
    if (!Number.isInteger(copies) || copies < 1)
      throw new TypeError(`copies must be an integer of at least 1, not ${copies}`)
    this.seed = input.seed >>> 0
    this.members = sortedMembers(input.members)
    this.ownersPerToken = Math.min(copies, this.members.length)
    this.table = assignTokens(this.members, this.ownersPerToken)
    this.checksum = checksumOf(this)
  }

  /** Returns the ring token of a key. */
  token(key: string): number {
    return tokenOf(key, this.seed)
  }

  /** Returns the ring token of a key given as UTF-8 bytes. */
  tokenOfBytes(key: Uint8Array): number {
    return tokenOfBytes(key, this.seed)
  }

  /** Returns the ring token of a key given as a slice of a byte array. */
  tokenOfRange(key: ByteRange): number {
    return tokenOfRange(key, this.seed)
  }

  /** Returns the name of a token's coordinator (its first owner), or undefined if the ring has no members. */
  coordinator(token: number): string | undefined {
    return this.members[this.table[token * this.ownersPerToken] as number]?.name
  }

  /** Returns the index of a token's coordinator in `members`, or −1 if the ring has no members. */
  coordinatorIndex(token: number): number {
    return this.table[token * this.ownersPerToken] ?? -1
  }

  /** Returns the names of a token's owners, coordinator first. */
  owners(token: number): string[] {
    const names: string[] = []
    for (let rank = 0; rank < this.ownersPerToken; rank++) {
      names.push((this.members[this.table[token * this.ownersPerToken + rank] as number] as RingMember).name)
    }
    return names
  }

  /**
   * Returns how many tokens each member owns at the given rank, by member name. Rank 0 is the coordinator, rank 1 the
   * first replica, and so on.
   */
  tokensOf(rank = 0): Map<string, number> {
    const { table, ownersPerToken } = this
    const counts = new Uint32Array(this.members.length)
    for (let at = rank; rank < ownersPerToken && at < table.length; at += ownersPerToken) {
      const member = table[at] as number
      counts[member] = (counts[member] as number) + 1
    }
    return new Map(this.members.map(({ name }, member) => [name, counts[member] as number]))
  }
}

function sortedMembers(members: readonly RingMember[]): Required<RingMember>[] {
  if (members.length > maxMembers)
    throw new TypeError(`a ring can have at most ${maxMembers} members, not ${members.length}`)
  const sorted = members
    .map(({ name, zone = '', weight = 1 }) => ({ name, zone, weight }))
    .sort((a, b) => (a.name < b.name ? -1 : a.name > b.name ? 1 : 0))
  for (const [index, { name, weight }] of sorted.entries()) {
    if (name === sorted[index - 1]?.name) throw new TypeError(`duplicate ring member name ${name}`)
    if (!Number.isInteger(weight) || weight < 1 || weight > maxWeight) {
      throw new TypeError(`the weight of ${name} must be an integer from 1 to ${maxWeight}, not ${weight}`)
    }
  }
  return sorted
}

/**
 * Keeps the helper objects of the last ring computation alive. V8 discards compiled code when no object of a shape that
 * the code uses is left, so every ring would otherwise be computed by the interpreter and be compiled again.
 */
const lastComputation: { objects?: readonly object[] } = {}

function assignTokens(members: readonly Required<RingMember>[], ownersPerToken: number): Uint16Array {
  const scores = new Scores(members)
  const mean = tokenCount / scores.vnodes
  const capacityPerWeight = Math.max(Math.ceil(mean), Math.floor(mean * headroom))
  const capacity = Array.from({ length: ownersPerToken }, () =>
    Int32Array.from(members, ({ weight }) => weight * capacityPerWeight),
  )
  const zones = zoneNumbers(members)
  const lastTokenOfZone = new Int32Array(members.length).fill(-1)
  const table = new Uint16Array(tokenCount * ownersPerToken)
  // Fast path for a node that has just started and is alone: the zero-filled table already assigns every token to
  // member 0. The table of a ring without members is empty.
  if (members.length <= 1) return table
  const candidates = { token: 0, scores: scores.of(0), zones, lastTokenOfZone }
  lastComputation.objects = [scores, candidates]
  for (let token = 0; token < tokenCount; token++) {
    candidates.token = token
    candidates.scores = scores.of(token)
    for (let rank = 0; rank < ownersPerToken; rank++) {
      const left = capacity[rank] as Int32Array
      const owner = bestMember(candidates, left, capacity[0] as Int32Array)
      table[token * ownersPerToken + rank] = owner
      left[owner] = (left[owner] as number) - 1
      candidates.scores[owner] = taken
      lastTokenOfZone[zones[owner] as number] = token
    }
  }
  return table
}

/** The inputs for choosing the owners of one token. */
interface Candidates {
  readonly token: number
  /** Each member's score for the token, or `taken` if the member already owns it. */
  readonly scores: Int32Array
  /** The zone number of each member. */
  readonly zones: Uint16Array
  /** For each zone, the most recent token that was given an owner in that zone. */
  readonly lastTokenOfZone: Int32Array
}

/**
 * Returns the best member to be a token's next owner. The criteria, from most to least important, are:
 *
 *       capacity at this rank  >  a zone without an owner yet  >  capacity as coordinator  >  score
 *
 * The third criterion makes the replica the member that would coordinate the token if its coordinator left. If no
 * member has capacity, which happens only for replicas in very small fleets, the capacity is exceeded. When choosing
 * the coordinator, the first and third criteria are the same and every zone is new.
 */
function bestMember(candidates: Candidates, left: Int32Array, leftAsCoordinator: Int32Array): number {
  const { token, scores, zones, lastTokenOfZone } = candidates
  let best = -1
  let bestWorth = -1
  for (let member = 0; member < scores.length; member++) {
    let worth = scores[member] as number
    if ((left[member] as number) > 0) worth += hasCapacity
    if (lastTokenOfZone[zones[member] as number] !== token) worth += inNewZone
    if ((leftAsCoordinator[member] as number) > 0) worth += couldCoordinate
    if (worth > bestWorth) {
      best = member
      bestWorth = worth
    }
  }
  return best
}

function zoneNumbers(members: readonly Required<RingMember>[]): Uint16Array {
  const numbers = new Map<string, number>()
  return Uint16Array.from(members, ({ zone }) => {
    if (!numbers.has(zone)) numbers.set(zone, numbers.size)
    return numbers.get(zone) as number
  })
}

function checksumOf(ring: Pick<Ring, 'seed' | 'ownersPerToken' | 'members' | 'table'>): string {
  let low = finalMix(ring.seed ^ ring.ownersPerToken)
  let high = finalMix(~ring.seed)
  for (const { name, zone, weight } of ring.members) {
    low = finalMix(Math.imul(low, 31) + hash32(name, weight))
    high = finalMix(Math.imul(high, 37) + hash32(zone, hash32(name, 1)))
  }
  for (let at = 0; at < ring.table.length; at++) {
    low = (Math.imul(low, 31) + (ring.table[at] as number)) | 0
    high = (Math.imul(high, 0x01000193) ^ (ring.table[at] as number)) | 0
  }
  return hex(finalMix(high)) + hex(finalMix(low))
}

function hex(value: number): string {
  return value.toString(16).padStart(8, '0')
}

/** A set of ring tokens whose coordinator changes from one member to another. */
export interface Move {
  /** The previous coordinator, or undefined if the old ring had no members. */
  readonly from: string | undefined
  /** The new coordinator, or undefined if the new ring has no members. */
  readonly to: string | undefined
  /** The tokens that move, in ascending order. Never empty. */
  readonly tokens: readonly number[]
}

/**
 * Returns the tokens whose coordinator differs between two rings, in one list per old and new coordinator. The lists are
 * sorted by their first token.
 *
 *       before:  0 A   1 B   2 A   3 C          moves:  A → D  [2]
 *       after:   0 A   1 B   2 D   3 C
 */
export function moves(before: Ring, after: Ring): Move[] {
  const found: Move[] = []
  const tokensTo = new Map<string | undefined, Map<string | undefined, number[]>>()
  for (let token = 0; token < tokenCount; token++) {
    const from = before.coordinator(token)
    const to = after.coordinator(token)
    if (from === to) continue
    const tokensFrom = tokensTo.get(to) ?? new Map<string | undefined, number[]>()
    if (tokensFrom.size === 0) tokensTo.set(to, tokensFrom)
    const tokens = tokensFrom.get(from)
    if (tokens) tokens.push(token)
    else {
      const first = [token]
      tokensFrom.set(from, first)
      found.push({ from, to, tokens: first })
    }
  }
  return found
}

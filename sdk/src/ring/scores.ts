/**
 * Rendezvous hashing scores, by which each token ranks the members. Higher is better.
 *
 *       score(token, member)   27 ........ 14 13 ......... 0
 *                                   rank       tie-breaker
 *
 * With random ranks, the number of tokens that a member wins would vary by 7.8 % at 100 members, because it counts only
 * about 164 rare events. That is well above the 5 % headroom, so a quarter of the members would be full and every
 * membership change would displace extra tokens. Instead, each member's ranks are a permutation of all tokens: the
 * member has every rank from 0 to 16,383 exactly once. This halves the variance (5.5 % at 100 members) and the needless
 * movement. Growing from 100 to 101 members moves 1.14 × the minimum, against 1.26 × with random ranks.
 *
 * The permutation is a keyed 14-bit bijection made of three rounds of xor, odd multiplication and shift. Ties between
 * members are broken by bits of their name hashes, which are flipped differently for each token.
 */
import { finalMix, hash32, tokenBits, tokenCount } from './hash.ts'

/** Number of bits in a score. */
export const scoreBits = 2 * tokenBits

const rounds = 3
const mask = tokenCount - 1
const halfBits = tokenBits / 2
const goldenRatio = 0x9e3779b9

/**
 * The hash seed of a member's first virtual node. Any seed works on average. This one was chosen from 3,000 candidates,
 * tested with 28 common naming schemes (node-1, node-0, cache-01, 10.0.0.1:7001, …).
 *
 * With each scheme, adding one member moves at most this multiple of an even share of the tokens: 1.02 from 5 members,
 * 1.06 from 20, and 1.2 from 100. The most loaded of node-1 … node-5 owns 1.009 × the mean.
 */
const firstVnodeSeed = 2_106_000

/** Computes the scores of all members, one token at a time. */
export class Scores {
  /**
   * The number of virtual nodes, which is the sum of all weights. A member's score is the best score among its virtual
   * nodes.
   */
  readonly vnodes: number
  readonly #memberOfVnode: Uint16Array
  /**
   * The permutation key for each virtual node and round: an xor mask in the low 14 bits, and a multiplier (made odd) in
   * the high 18 bits.
   */
  readonly #keys: Int32Array
  readonly #ties: Int32Array
  readonly #scores: Int32Array

  constructor(members: readonly { readonly name: string; readonly weight: number }[]) {
    this.#memberOfVnode = Uint16Array.from(members.flatMap(({ weight }, index) => Array(weight).fill(index)))
    this.vnodes = this.#memberOfVnode.length
    this.#keys = Int32Array.from(members.flatMap(({ name, weight }) => vnodeKeys(name, weight)))
    this.#ties = Int32Array.from(members, ({ name }) => hash32(name, 0) & mask)
    this.#scores = new Int32Array(members.length)
  }

  /** Returns each member's score for a token. The returned array is reused by the next call. */
  of(token: number): Int32Array {
    const scores = this.#scores
    const ties = this.#ties
    const keys = this.#keys
    const memberOfVnode = this.#memberOfVnode
    const flips = finalMix(token + 1) & mask
    scores.fill(-1)
    for (let vnode = 0; vnode < memberOfVnode.length; vnode++) {
      const member = memberOfVnode[vnode] as number
      const score = (permute(token, keys, vnode * rounds) << tokenBits) | ((ties[member] as number) ^ flips)
      if (score > (scores[member] as number)) scores[member] = score
    }
    return scores
  }
}

function vnodeKeys(name: string, weight: number): number[] {
  const keys: number[] = []
  for (let vnode = 0; vnode < weight; vnode++) {
    let key = hash32(name, firstVnodeSeed + vnode)
    for (let round = 0; round < rounds; round++) {
      key = finalMix((key + goldenRatio) | 0)
      keys.push(key)
    }
  }
  return keys
}

function permute(token: number, keys: Int32Array, from: number): number {
  let rank = token
  for (let at = from; at < from + rounds; at++) {
    const key = keys[at] as number
    rank = Math.imul(rank ^ (key & mask), (key >>> tokenBits) | 1) & mask
    rank ^= rank >>> halfBits
  }
  return rank
}

/**
 * Groups the ring tokens that a coordinator shares with one replica into buckets, so that anti-entropy repair can
 * compare one digest sum per bucket instead of one digest per token, like a one-level Merkle tree. Of a few hundred
 * tokens written since the last comparison, typically two or three differ because a write or an eviction is in flight.
 * Only their buckets are then compared token by token.
 *
 *       tokens    0 ─────────── width ─────────── 2·width ─ …       only the tokens that the two nodes share
 *       sums      │ Σ of their digests │ Σ of their digests │ …
 *
 * Both nodes derive the same buckets from the ring and the bucket width. The number of buckets is about twice the
 * square root of the number of shared tokens, which minimizes the total bytes sent for sums and digests.
 */
import { type Ring, tokenCount } from '@ringhold/sdk/ring'
import type { ReplicatedStore } from '../../store/store.ts'
import type { BucketSum, TokenDigest } from '../wire/messages.ts'

/**
 * The maximum number of buckets into which anti-entropy repair groups the ring tokens that a coordinator shares with
 * one replica.
 */
const bucketsMax = 1_024
/**
 * Anti-entropy repair compares a bucket of ring tokens by the sum of their digests only if at least this many of the
 * tokens have changed.
 */
const changedMin = 2

/**
 * A coordinator and one of its replicas. Anti-entropy repair compares the digests of the ring tokens that both hold.
 */
export interface ReplicaPair {
  readonly coordinator: string
  readonly owner: string
}

/**
 * The input for grouping ring tokens into buckets during anti-entropy repair. `changed` lists the tokens to compare
 * with a replica. `isEligible` says whether a token may be compared through its bucket's digest sum instead of
 * individually.
 */
export interface BucketSelection {
  /** The ring tokens that have changed since the last digest comparison with the replica, in ascending order. */
  readonly changed: readonly number[]
  readonly isEligible: (token: number) => boolean
}

type Tokens = readonly number[]

export class DigestBuckets {
  /** The number of consecutive ring tokens that a bucket spans. Token t is in bucket ⌊t / width⌋. */
  readonly width: number
  readonly #tokens: ReadonlyMap<number, Tokens>

  /** Takes the bucket width and a map from each bucket number to its tokens. */
  constructor(width: number, tokens: ReadonlyMap<number, Tokens>) {
    this.width = width
    this.#tokens = tokens
  }

  /** Returns all buckets of the given width for the tokens that a coordinator shares with a replica. */
  static all(ring: Ring, pair: ReplicaPair, width: number): DigestBuckets {
    return new DigestBuckets(width, groupByBucket(tokensOfPair(ring, pair), width))
  }

  /**
   * Returns the buckets of ring tokens that are worth comparing with the replica by one digest sum each: those in which
   * enough tokens have changed and every token passes `isEligible`.
   */
  static of(ring: Ring, pair: ReplicaPair, { changed, isEligible }: BucketSelection): DigestBuckets {
    if (changed.length < changedMin) return new DigestBuckets(tokenCount, new Map())
    const tokens = tokensOfPair(ring, pair)
    const width = widthFor(tokens.length)
    const buckets = new Map<number, Tokens>()
    const ofPair = groupByBucket(tokens, width)
    for (const [bucket, { length }] of groupByBucket(changed, width)) {
      const members = ofPair.get(bucket) ?? []
      if (length >= changedMin && members.every(isEligible)) buckets.set(bucket, members)
    }
    return new DigestBuckets(width, buckets)
  }

  get size(): number {
    return this.#tokens.size
  }

  /** Returns whether a ring token that the coordinator shares with the replica falls into one of these buckets. */
  covers(token: number): boolean {
    return this.#tokens.has(Math.floor(token / this.width))
  }

  tokens(bucket: number): Tokens {
    return this.#tokens.get(bucket) ?? []
  }

  /** Returns the store's current digest sum of each bucket, and the digests of its tokens by bucket number. */
  snapshot(store: ReplicatedStore): {
    readonly sums: BucketSum[]
    readonly digests: Map<number, readonly TokenDigest[]>
  } {
    const sums: BucketSum[] = []
    const digests = new Map<number, readonly TokenDigest[]>()
    for (const [bucket, tokens] of this.#tokens) {
      sums.push(this.sum(store, bucket))
      digests.set(
        bucket,
        tokens.map((token) => ({ token, ...store.digest(token) })),
      )
    }
    return { sums, digests }
  }

  sum(store: ReplicatedStore, bucket: number): BucketSum {
    let low = 0
    let high = 0
    for (const token of this.tokens(bucket)) {
      const digest = store.digest(token)
      low = (low + digest.low) >>> 0
      high = (high + digest.high) >>> 0
    }
    return { block: bucket, low, high }
  }
}

/** Returns the tokens that the coordinator shares with the replica, in ascending order. */
function tokensOfPair({ table, members, ownersPerToken }: Ring, { coordinator, owner }: ReplicaPair): number[] {
  const tokens: number[] = []
  const first = members.findIndex(({ name }) => name === coordinator)
  const other = members.findIndex(({ name }) => name === owner)
  if (first < 0 || other < 0) return tokens
  for (let token = 0, at = 0; token < tokenCount; token++, at += ownersPerToken) {
    if (table[at] !== first) continue
    for (let rank = 1; rank < ownersPerToken; rank++) if (table[at + rank] === other) tokens.push(token)
  }
  return tokens
}

function widthFor(tokens: number): number {
  let buckets = 1
  while (buckets < bucketsMax && buckets * buckets < 4 * tokens) buckets *= 2
  return tokenCount / buckets
}

function groupByBucket(tokens: Tokens, width: number): Map<number, number[]> {
  const buckets = new Map<number, number[]>()
  for (const token of tokens) {
    const bucket = Math.floor(token / width)
    const present = buckets.get(bucket)
    if (present === undefined) buckets.set(bucket, [token])
    else present.push(token)
  }
  return buckets
}

/**
 * The arithmetic of a rate limiter: a token bucket, computed like the generic cell rate algorithm (GCRA). Nodes apply it
 * to an entry, and a client that fails open applies it to a bucket in its own process. bucket-format.ts explains the debt.
 */
import type { StoredBucket } from './bucket-format.ts'

export interface TokenRequest {
  /** It must be positive. */
  readonly limit: number
  readonly periodMs: number
  readonly burst: number
  readonly cost: number
}

/** A bucket that is not full. Its age is its stored TTL minus the remaining one. */
export interface ExpiringBucket extends StoredBucket {
  readonly expiresAt: number
}

export interface TokenDecision {
  readonly remaining: number
  /** It is 0 if the request is allowed. */
  readonly retryAfterMs: number
  readonly resetAfterMs: number
  /** The bucket to store, or undefined if no token was taken. */
  readonly changed: ExpiringBucket | undefined
}

/**
 * Takes `cost` tokens if the bucket has them. With a cost of 0, it only reports whether the bucket has one. A bucket that
 * is undefined is full.
 */
export function takeTokens(request: TokenRequest, bucket: ExpiringBucket | undefined, now: number): TokenDecision {
  const { limit, periodMs, burst, cost } = request
  const capacity = burst * periodMs
  const before = bucket === undefined ? 0 : debtOf(bucket, request, now)
  const lack = Math.max(0, before + Math.max(1, cost) * periodMs - capacity)
  const isTaken = lack === 0 && cost > 0
  const debt = isTaken ? before + cost * periodMs : before
  const remaining = Math.max(0, Math.floor((capacity - debt) / periodMs))
  const ttlMs = Math.ceil(debt / limit)
  // After a change to a slower policy, the bucket expires before the debt is paid, which fills it.
  const resetAfterMs = isTaken ? ttlMs : Math.min(ttlMs, Math.max(1, Math.ceil((bucket?.expiresAt ?? now) - now)))
  // No wait helps a cost above the burst, but clients need a finite time for `Retry-After`.
  const retryAfterMs = Math.max(1, cost) > burst ? periodMs : Math.min(Math.ceil(lack / limit), resetAfterMs)
  const changed = isTaken ? { debt, periodMs, ttlMs, expiresAt: now + ttlMs } : undefined
  return { remaining, retryAfterMs, resetAfterMs, changed }
}

function debtOf(bucket: ExpiringBucket, { limit, periodMs }: TokenRequest, now: number): number {
  const { debt, periodMs: storedPeriodMs, ttlMs, expiresAt } = bucket
  // The write computed `expiresAt` with the same addition, so at the same instant the difference is exactly 0.
  const elapsedMs = now + ttlMs - expiresAt
  // A changed policy keeps the number of missing tokens.
  const scaled = storedPeriodMs === periodMs ? debt : (debt / storedPeriodMs) * periodMs
  return Math.max(0, scaled - elapsedMs * limit)
}

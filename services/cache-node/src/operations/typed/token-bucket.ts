/**
 * The rate limiter: a token bucket, computed like the generic cell rate algorithm (GCRA). Its entry expires when the
 * bucket is full again, so idle buckets take no memory.
 *
 *      value    debt f64 · periodMs f64 · TTL f64          all as they were when the entry was written
 *
 * The debt is the number of missing tokens times `periodMs`. It shrinks by `limit` per millisecond, so whole tokens and
 * whole milliseconds are exact integers. The time since the write is the stored TTL minus the remaining one. Nodes
 * replicate remaining TTLs, so a failover needs no common clock, and can only delay the refill by one message's transit.
 */
import { float64At, float64Bytes, type OperationHead, putFloat64, RingholdError } from '@ringhold/sdk/protocol'
import type { OperationEntry, OperationResult } from '../../replication/commands/operation.ts'
import { numbersResult } from './results.ts'

export const bucketType = 'application/vnd.ringhold.limiter'
const bucketBytes = 3 * float64Bytes
/** Each replication rounds the remaining TTL up, so that can exceed the stored one by this much. */
const ttlRoundingMs = 5

/** Takes `cost` tokens if the bucket has them. With a cost of 0, it only reports whether the bucket has one. */
export function consume(head: OperationHead, stored: OperationEntry | undefined, now: number): OperationResult {
  const { limit, periodMs, burst, cost } = head
  if (limit === 0) return { isWritten: false, entry: stored, reply: numbersResult(0, periodMs, 0), hits: 0, misses: 0 }
  const capacity = burst * periodMs
  const before = stored === undefined ? 0 : debtOf(stored, limit, periodMs, now)
  const lack = Math.max(0, before + Math.max(1, cost) * periodMs - capacity)
  const isWritten = lack === 0 && cost > 0
  const debt = isWritten ? before + cost * periodMs : before
  const remaining = Math.max(0, Math.floor((capacity - debt) / periodMs))
  const ttlMs = Math.ceil(debt / limit)
  // After a change to a slower policy, the entry expires before the debt is paid, which fills the bucket.
  const fullInMs = isWritten ? ttlMs : Math.min(ttlMs, Math.max(1, Math.ceil((stored?.expiresAt ?? now) - now)))
  // No wait helps a cost above the burst, but clients need a finite time for `Retry-After`.
  const retryAfterMs = Math.max(1, cost) > burst ? periodMs : Math.min(Math.ceil(lack / limit), fullInMs)
  const reply = numbersResult(remaining, retryAfterMs, fullInMs)
  if (!isWritten) return { isWritten, entry: stored, reply, hits: 0, misses: 0 }
  const value = new Uint8Array(bucketBytes)
  putFloat64(value, 0, debt)
  putFloat64(value, float64Bytes, periodMs)
  putFloat64(value, 2 * float64Bytes, ttlMs)
  const entry = { value, valueBytes: bucketBytes, contentType: bucketType, expiresAt: now + ttlMs, tags: undefined }
  return { isWritten, entry, reply, hits: 0, misses: 0 }
}

function debtOf(stored: OperationEntry, limit: number, periodMs: number, now: number): number {
  if (stored.contentType !== bucketType || stored.valueBytes !== bucketBytes) throw notABucket(stored)
  const { value, expiresAt } = stored
  const debt = float64At(value, 0)
  const storedPeriodMs = float64At(value, float64Bytes)
  const ttlMs = float64At(value, 2 * float64Bytes)
  const isValid = Number.isSafeInteger(storedPeriodMs) && storedPeriodMs > 0 && Number.isSafeInteger(ttlMs)
  if (!isValid || !Number.isFinite((debt / storedPeriodMs) * periodMs)) throw notABucket(stored)
  // A bucket whose TTL was removed or extended has lost its age. It counts as full, because it would not refill.
  if (expiresAt === undefined || expiresAt - now > ttlMs + ttlRoundingMs) return 0
  // The write computed `expiresAt` with the same addition, so at the same instant the difference is exactly 0.
  const elapsedMs = now + ttlMs - expiresAt
  // A changed policy keeps the number of missing tokens.
  const scaled = storedPeriodMs === periodMs ? debt : (debt / storedPeriodMs) * periodMs
  return Math.max(0, scaled - elapsedMs * limit)
}

function notABucket({ contentType }: OperationEntry): RingholdError {
  const detail = `the key holds a value of the type ${contentType}, which is not the state of a rate limiter`
  return new RingholdError('RINGHOLD_NOT_A_LIMITER', { detail })
}

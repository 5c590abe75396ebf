/**
 * The rate limiter: a token bucket, computed like the generic cell rate algorithm (GCRA). Its entry expires when the
 * bucket is full again, so idle buckets take no memory.
 *
 * The SDK's protocol/bucket-format.ts has the stored form. Its age is the stored TTL minus the remaining one. Nodes
 * replicate remaining TTLs, so a failover needs no common clock, and can only delay the refill by one message's transit.
 */
import {
  bucketBytes,
  bucketType,
  encodeBucket,
  isBucketExtended,
  type OperationHead,
  RingholdError,
  readBucket,
} from '@ringhold/sdk/internal/protocol'
import type { OperationEntry, OperationResult } from '../../replication/commands/operation.ts'
import { numbersResult } from './results.ts'

/** Takes `cost` tokens if the bucket has them. With a cost of 0, it only reports whether the bucket has one. */
export function consume(head: OperationHead, stored: OperationEntry | undefined, now: number): OperationResult {
  const { limit, periodMs, burst, cost } = head
  if (limit === 0) return nothingTaken(stored, numbersResult(0, periodMs, 0), cost)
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
  if (!isWritten) return nothingTaken(stored, reply, cost)
  const value = encodeBucket(debt, periodMs, ttlMs)
  const entry = { value, valueBytes: bucketBytes, contentType: bucketType, expiresAt: now + ttlMs, tags: undefined }
  return { isWritten, entry, reply, hits: 0, misses: 0 }
}

function nothingTaken(entry: OperationEntry | undefined, reply: Uint8Array, cost: number): OperationResult {
  return { isWritten: false, entry, reply, hits: 0, misses: 0, denials: cost > 0 ? 1 : 0 }
}

function debtOf(stored: OperationEntry, limit: number, periodMs: number, now: number): number {
  if (stored.contentType !== bucketType || stored.valueBytes !== bucketBytes) throw notABucket(stored)
  const { value, expiresAt = Number.POSITIVE_INFINITY } = stored
  const bucket = readBucket(value)
  if (bucket === undefined || !Number.isFinite((bucket.debt / bucket.periodMs) * periodMs)) throw notABucket(stored)
  if (isBucketExtended(bucket, expiresAt - now)) return 0
  const { debt, periodMs: storedPeriodMs, ttlMs } = bucket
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

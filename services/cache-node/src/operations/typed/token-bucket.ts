/**
 * The rate limiter: a token bucket in an entry. The SDK's protocol/token-bucket.ts has the arithmetic. The entry expires
 * when the bucket is full again, so idle buckets take no memory.
 *
 * The SDK's protocol/bucket-format.ts has the stored form. Its age is the stored TTL minus the remaining one. Nodes
 * replicate remaining TTLs, so a failover needs no common clock, and can only delay the refill by one message's transit.
 */
import {
  bucketBytes,
  bucketType,
  type ExpiringBucket,
  encodeBucket,
  isBucketExtended,
  type OperationHead,
  RingholdError,
  readBucket,
  takeTokens,
} from '@ringhold/sdk/internal/protocol'
import type { OperationEntry, OperationResult } from '../../replication/commands/operation.ts'
import { numbersResult } from './results.ts'

/** Takes `cost` tokens if the bucket has them. With a cost of 0, it only reports whether the bucket has one. */
export function consume(head: OperationHead, stored: OperationEntry | undefined, now: number): OperationResult {
  const { limit, periodMs, cost } = head
  if (limit === 0) return nothingTaken(stored, numbersResult(0, periodMs, 0), cost)
  const { remaining, retryAfterMs, resetAfterMs, changed } = takeTokens(
    head,
    stored && bucketIn(stored, head, now),
    now,
  )
  const reply = numbersResult(remaining, retryAfterMs, resetAfterMs)
  if (changed === undefined) return nothingTaken(stored, reply, cost)
  const { debt, ttlMs, expiresAt } = changed
  const value = encodeBucket(debt, periodMs, ttlMs)
  const entry = { value, valueBytes: bucketBytes, contentType: bucketType, expiresAt, tags: undefined }
  return { isWritten: true, entry, reply, hits: 0, misses: 0 }
}

function nothingTaken(entry: OperationEntry | undefined, reply: Uint8Array, cost: number): OperationResult {
  return { isWritten: false, entry, reply, hits: 0, misses: 0, denials: cost > 0 ? 1 : 0 }
}

/** Returns the bucket in an entry, or undefined if it counts as full. */
function bucketIn(stored: OperationEntry, { periodMs }: OperationHead, now: number): ExpiringBucket | undefined {
  if (stored.contentType !== bucketType || stored.valueBytes !== bucketBytes) throw notABucket(stored)
  const { value, expiresAt = Number.POSITIVE_INFINITY } = stored
  const bucket = readBucket(value)
  if (bucket === undefined || !Number.isFinite((bucket.debt / bucket.periodMs) * periodMs)) throw notABucket(stored)
  if (isBucketExtended(bucket, expiresAt - now)) return undefined
  return { debt: bucket.debt, periodMs: bucket.periodMs, ttlMs: bucket.ttlMs, expiresAt }
}

function notABucket({ contentType }: OperationEntry): RingholdError {
  const detail = `the key holds a value of the type ${contentType}, which is not the state of a rate limiter`
  return new RingholdError('RINGHOLD_NOT_A_LIMITER', { detail })
}

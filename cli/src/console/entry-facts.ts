/** Describes the entries of rate limiters and locks, whose stored values mean nothing to a reader. */
import { bucketType, isBucketExtended, lockType, readBucket, type StoredBucket } from '@ringhold/sdk/internal/protocol'
import { countText, durationText, plural } from '../output/format.ts'

export interface EntryFacts {
  readonly type: 'limiter' | 'lock'
  /** One line for the key list. */
  readonly summary: string
  readonly rows: readonly (readonly [title: string, text: string])[]
}

/** Returns the facts about a limiter's bucket or a lock, and undefined for any other entry. */
export function factsOf(value: Uint8Array, contentType: string, leftMs: number | undefined): EntryFacts | undefined {
  if (contentType === lockType) return lockFacts(Buffer.from(value).toString(), leftMs)
  const bucket = contentType === bucketType ? readBucket(value) : undefined
  return bucket && bucket.debt > 0 && bucket.ttlMs > 0 ? bucketFacts(bucket, leftMs) : undefined
}

function lockFacts(holder: string, leftMs: number | undefined): EntryFacts {
  const expiry = leftMs === undefined ? 'never' : `in ${waitText(leftMs)}, unless the holder renews it`
  return {
    type: 'lock',
    summary: `held by ${holder}`,
    rows: [
      ['Holder', holder],
      ['Expires', expiry],
    ],
  }
}

/** A bucket stores neither `limit` nor `burst`. The limit follows from the TTL, unless rounding leaves several. */
function bucketFacts(bucket: StoredBucket, leftMs = Number.POSITIVE_INFINITY): EntryFacts {
  const { debt, periodMs, ttlMs } = bucket
  const limit = Math.ceil(debt / ttlMs)
  const bound = Math.ceil(debt / (limit + 1)) === ttlMs ? 'at least ' : ''
  const fullInMs = isBucketExtended(bucket, leftMs) ? 0 : Math.min(leftMs, ttlMs)
  const used = Math.max(0, Math.ceil((debt - (ttlMs - fullInMs) * limit) / periodMs))
  const remaining =
    debt > limit * periodMs
      ? `the policy's burst minus ${countText(used)}`
      : `${bound}${countText(limit - used)}, unless the policy sets a burst`
  return {
    type: 'limiter',
    summary: `${plural(used, 'token')} used`,
    rows: [
      ['Tokens used', countText(used)],
      ['Tokens remaining', remaining],
      ['Limit', `${bound}${countText(limit)} per ${durationText(periodMs)}`],
      ['Full again', fullInMs === 0 ? 'now' : `in ${waitText(fullInMs)}`],
    ],
  }
}

function waitText(ms: number): string {
  return durationText(Math.ceil(ms / 1_000) * 1_000)
}

/** Copies as they travel, and changes as the store knows them. Times to live are what remains; deadlines are of this node's clock. */

import type { Change, KeyLocation } from '../store/store.ts'
import type { IdempotencyKey } from './dedup/dedup-table.ts'
import { ttlMsLeft } from './hit-sink.ts'
import type { ReplicatedRecord } from './wire/messages.ts'

/** copyOf makes a copy for the way; undefined when its time is over. The bytes are not copied. `identity`: of the write that made it. */
export function recordOf(
  { cache, key }: KeyLocation,
  change: Change,
  now: number,
  idempotencyKey?: IdempotencyKey,
): ReplicatedRecord | undefined {
  const { version } = change
  if (change.type === 'tombstone') {
    const ttlMs = Math.ceil(change.keptUntil - now)
    return ttlMs > 0 ? { type: 'tombstone', cache, key, version, ttlMs, identity: idempotencyKey } : undefined
  }
  const { value, contentType, expiresAt, tags } = change
  const ttlMs = ttlMsLeft(expiresAt, now)
  if (ttlMs !== undefined && ttlMs <= 0) return undefined
  return { type: 'entry', cache, key, version, value, contentType, tags, ttlMs, identity: idempotencyKey }
}

/** changeOf makes of a copy that arrived what the store can apply. */
export function changeOf(record: ReplicatedRecord, now: number): Change {
  const { version } = record
  if (record.type === 'tombstone') return { type: 'tombstone', version, keptUntil: now + record.ttlMs }
  const { value, contentType, tags, ttlMs } = record
  return { type: 'entry', version, value, contentType, expiresAt: ttlMs === undefined ? undefined : now + ttlMs, tags }
}

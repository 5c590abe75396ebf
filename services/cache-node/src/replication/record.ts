/**
 * Converts between the records that nodes replicate and the changes that the store applies, and estimates record sizes.
 * A record carries its remaining TTL, whereas a change has a deadline on the local monotonic clock.
 */

import type { Change, KeyLocation } from '../store/store.ts'
import type { IdempotencyKey } from './dedup/dedup-table.ts'
import { ttlMsLeft } from './hit-sink.ts'
import type { KeyReference, ReplicatedRecord } from './wire/messages.ts'
import type { RecordView } from './wire/records.ts'

/**
 * Converts a store change into a record for peers, without copying its bytes. Returns undefined if the change has
 * expired. `idempotencyKey` identifies the write that made the change.
 */
export function recordOf(
  { cache, key }: KeyLocation,
  change: Change,
  now: number,
  idempotencyKey?: IdempotencyKey,
): ReplicatedRecord | undefined {
  const { version } = change
  const ttlMs = ttlMsOf(change, now)
  if (ttlMs !== undefined && ttlMs <= 0) return undefined
  if (change.type === 'tombstone')
    return { type: 'tombstone', cache, key, version, ttlMs: ttlMs as number, idempotencyKey }
  const { value, contentType, tags } = change
  return { type: 'entry', cache, key, version, value, contentType, tags, ttlMs, idempotencyKey }
}

/** Returns the remaining TTL of an entry or the remaining grace period of a tombstone, or undefined if it has none. */
export function ttlMsOf(change: Change, now: number): number | undefined {
  return ttlMsLeft(change.type === 'tombstone' ? change.keptUntil : change.expiresAt, now)
}

/** Converts a record received from a peer into a change that the store can apply. */
export function changeOf(record: ReplicatedRecord | RecordView, now: number): Change {
  const { version } = record
  if (record.type === 'tombstone') return { type: 'tombstone', version, keptUntil: now + (record.ttlMs as number) }
  const { value, contentType, tags, ttlMs } = record
  return { type: 'entry', version, value, contentType, expiresAt: ttlMs === undefined ? undefined : now + ttlMs, tags }
}

/** The approximate bytes that a record's version, TTL and length fields take in a peer message. */
const overheadBytes = 32

/** Estimates the bytes that a key and its metadata take in a peer message. */
export function keyReferenceBytes({ cache, key }: KeyReference): number {
  return overheadBytes + cache.length + key.length
}

export function recordBytes(record: ReplicatedRecord): number {
  return keyReferenceBytes(record) + (record.type === 'entry' ? record.value.length + record.contentType.length : 0)
}

export function isSameKey({ cache, key }: KeyReference, other: KeyReference): boolean {
  const { key: otherKey } = other
  return cache === other.cache && key.length === otherKey.length && key.every((byte, at) => byte === otherKey[at])
}

/** Returns a string that identifies a cache and key, for use as a Map key. */
export function keyReferenceText({ cache, key }: KeyReference): string {
  let text = `${cache}/`
  for (const byte of key) text += String.fromCharCode(byte)
  return text
}

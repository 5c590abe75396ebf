/** Copies as they travel, and changes as the store knows them. Times to live are what remains; deadlines are of this node's clock. */

import type { Change, KeyLocation } from '../store/store.ts'
import type { Identity } from './dedup/dedup-table.ts'
import { ttlMsLeft } from './hit-sink.ts'
import type { Copy } from './wire/messages.ts'

/** copyOf makes a copy for the way; undefined when its time is over. The bytes are not copied. `identity`: of the write that made it. */
export function copyOf(
  { cache, key }: KeyLocation,
  change: Change,
  now: number,
  identity?: Identity,
): Copy | undefined {
  const { version } = change
  if (change.type === 'tombstone') {
    const ttlMs = Math.ceil(change.keptUntil - now)
    return ttlMs > 0 ? { type: 'tombstone', cache, key, version, ttlMs, identity } : undefined
  }
  const { value, contentType, expiresAt, tags } = change
  const ttlMs = ttlMsLeft(expiresAt, now)
  if (ttlMs !== undefined && ttlMs <= 0) return undefined
  return { type: 'entry', cache, key, version, value, contentType, tags, ttlMs, identity }
}

/** changeOf makes of a copy that arrived what the store can apply. */
export function changeOf(copy: Copy, now: number): Change {
  const { version } = copy
  if (copy.type === 'tombstone') return { type: 'tombstone', version, keptUntil: now + copy.ttlMs }
  const { value, contentType, tags, ttlMs } = copy
  return { type: 'entry', version, value, contentType, expiresAt: ttlMs === undefined ? undefined : now + ttlMs, tags }
}

/** Test helpers that write and remove store entries through the same methods that the node uses. */
import type { ByteStore } from '#node/store/byte-store.js'
import { type Entry, type KeyLocation, rangeOf, type WriteResult } from '#node/store/store.js'

/** Stores an entry. Throws if its version is not higher than the stored one, so that no write is silently ignored. */
export function writeEntry(store: ByteStore, location: KeyLocation, entry: Entry, now: number): WriteResult {
  const written = store.writeIfNewer(location.token, rangeOf(location), entry, now)
  if (written === 'stale') throw new Error(`version ${entry.version} is not higher than the key's stored version`)
  return written
}

/** Removes a key's entry without leaving a tombstone. Returns whether there was an entry to remove. */
export function removeEntry(store: ByteStore, location: KeyLocation, now: number): boolean {
  const change = store.change(location, now)
  return change?.type === 'entry' && store.discard(location, change.version, now)
}

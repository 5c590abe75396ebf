import { missingType, staleMsOf, unmarkedType } from '@ringhold/sdk/protocol'
import type { Entry } from './store.ts'

/**
 * Returns an entry as ordinary reads see it, or undefined if they miss. Only `getOrSet` sees stale values, which are
 * kept past their TTL, and cached misses. For other reads, a stale value has expired and a cached miss does not exist.
 */
export function freshOf<E extends Pick<Entry, 'contentType' | 'expiresAt'>>(entry: E, now: number): E | undefined {
  const { contentType, expiresAt = Number.POSITIVE_INFINITY } = entry
  if (contentType === missingType) return undefined
  const staleMs = staleMsOf(contentType)
  if (staleMs === undefined) return entry
  const freshUntil = expiresAt - staleMs
  return freshUntil > now ? { ...entry, contentType: unmarkedType(contentType), expiresAt: freshUntil } : undefined
}

/** Finds and names the stale values and cached misses of `getOrSet`, which ordinary reads and listings leave out. */
import type { Cache } from '@ringhold/sdk'
import { missingType, staleMsOf, unmarkedType } from '@ringhold/sdk/internal/protocol'
import type { Context } from '../context.ts'
import { inspectCache } from './with-cache.ts'

export const stateLabels = { stale: 'stale value', missing: 'cached miss' } as const

export interface StaleEntry {
  readonly state: keyof typeof stateLabels
  readonly value: Uint8Array
  readonly contentType: string
  /** The time until the nodes remove the entry. */
  readonly ttlMs: number | undefined
  readonly tags: readonly string[] | undefined
}

/** How long a command may search for stale entries that it only mentions. */
export const staleCheckMs = 1_000

/** Returns a key's stale value or cached miss, and undefined if the key is fresh or absent. */
export async function readStale(cache: Cache, key: string, signal?: AbortSignal): Promise<StaleEntry | undefined> {
  const entry = await cache.exportEntry(key, { signal })
  if (entry === undefined) return undefined
  const { value, contentType, expiresAt, tags } = entry
  const ttlMs = expiresAt && Math.max(1, expiresAt - Date.now())
  if (contentType === missingType) return { state: 'missing', value, contentType: 'application/json', ttlMs, tags }
  if (ttlMs === undefined || ttlMs > (staleMsOf(contentType) ?? 0)) return undefined
  return { state: 'stale', value, contentType: unmarkedType(contentType), ttlMs, tags }
}

/** Warns if a key that was not found can still be served. It never rejects, and its read counts as no second miss. */
export async function warnIfStale(context: Context, cache: string, key: string): Promise<void> {
  const read = (target: Cache) => readStale(target, key, AbortSignal.timeout(staleCheckMs))
  const entry = await inspectCache(context, cache, read).catch(() => undefined)
  if (entry !== undefined)
    context.warn(`${servedText(entry)}; \`ringhold get --stale\` shows it, and \`ringhold del\` deletes it`)
}

export function servedText({ state }: StaleEntry): string {
  return `the key holds a ${stateLabels[state]}, which getOrSet can still serve`
}

/** Finds the entries that can hold a key. It uses the nodes' own code, so that the console cannot name another entry. */
import type { StoredNames } from '@ringhold/cache-node/internal/key-location'
import { checkCacheName, RingholdError } from '@ringhold/sdk/internal/protocol'
import type { CacheTotals } from '../fleet/cache-totals.ts'

/** `groups` is undefined if the cache's settings are unknown. `group` is then the one that the key would have. */
export type LocatedKey = StoredNames & { readonly groups: boolean | undefined }

/** Returns the stored forms of a key. `contents` is undefined for a page that may not see the caches. */
export async function locateKey(cache: unknown, key: unknown, contents: CacheTotals | undefined): Promise<LocatedKey> {
  checkCacheName(cache)
  if (typeof key !== 'string') throw new RingholdError('RINGHOLD_BAD_KEY', { detail: '"key" must be a string' })
  // The import is lazy, because it would slow down the start of every command.
  const { cacheGroups, locationOf } = await import('@ringhold/cache-node/internal/key-location')
  const settings = contents?.caches.find(({ name }) => name === cache)?.settings
  const isKnown = settings !== undefined || contents?.truncated === false
  const groups = cacheGroups(cache, settings?.groupByHashTag === true) || (isKnown ? false : undefined)
  return { ...(key === '' ? { key } : locationOf(cache, key, groups !== false)), groups }
}

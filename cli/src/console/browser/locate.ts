/** Finds out where a key is stored, for the Keys and Ring views. */
import type { KeyLocation } from '../key-location.ts'
import type { Live } from './live.ts'

/** Where a key is stored. `groups` is undefined if the page cannot see the cache's settings. */
export type LocatedKey = KeyLocation & { readonly groups: boolean | undefined }

/** Returns the stored forms of a key, and whether its cache groups by hash tag. Rejects for an invalid cache name. */
export async function locate(live: Live, cache: string, key: string, signal?: AbortSignal): Promise<LocatedKey> {
  const location = await live.ask<KeyLocation>('POST', '/entries/locate', { cache, key }, signal)
  const contents = live.picture?.contents
  const settings = contents?.caches.find(({ name }) => name === cache)?.settings
  const isKnown = settings !== undefined || contents?.truncated === false
  return { ...location, groups: location.alwaysGroups || (isKnown ? settings?.groupByHashTag === true : undefined) }
}

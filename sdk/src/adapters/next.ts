/**
 * Cache handlers that let all processes of a Next.js application share one cache. Make each handler the default export
 * of a file that next.config refers to:
 *
 *       cacheHandler            cacheHandler(client.cache('pages'))                  pages, route handlers, fetch, images
 *       cacheHandlers.default   cacheComponentsHandler(client.cache('components'))   'use cache'
 *
 * Invalidating a tag deletes the entries that were stored with it. That is not enough for Next.js: entries under a path
 * do not carry the path's tag, and stale entries must be served while they are regenerated. So each tag also has a
 * marker entry that records when it was invalidated.
 *
 * If the fleet is unreachable, requests do not fail; Next.js renders each of them without the cache.
 */
import { buffer } from 'node:stream/consumers'
import { deserialize, serialize } from 'node:v8'
import type { Cache } from '../cache.ts'
import { tagBytesMax, tagsMax, ttlMsMax } from '../protocol/limits.ts'

/** A response as Next.js caches it, or null if there was no response. */
type Page = { readonly kind: string; readonly headers?: Record<string, unknown> | undefined } | null

interface CachedPage {
  readonly lastModified: number
  readonly value: Page
  readonly cacheControl?: Lifetime | undefined
}

/** How many seconds a page stays fresh (`revalidate`), and how many seconds it may be served at all (`expire`). */
interface Lifetime {
  readonly revalidate: number | false
  readonly expire?: number | undefined
}

interface PageContext {
  readonly tags?: string[]
  readonly softTags?: string[]
  readonly cacheControl?: Lifetime
}

/** Returns the class for the `cacheHandler` option of Next.js. */
export function cacheHandler(cache: Cache) {
  return class RingholdCacheHandler {
    async get(key: string, { tags = [], softTags = [] }: PageContext = {}): Promise<CachedPage | null> {
      const page = await read<CachedPage>(cache, key)
      if (page === undefined) return null
      const { stale, expired } = await latestMarkerOf(cache, [...tagsOf(page.value), ...tags, ...softTags])
      if (expired >= page.lastModified) return null
      if (stale < page.lastModified) return page
      // Make Next.js treat the entry as stale: backdate fetched data, and give a page a lifetime of one second.
      if (page.value?.kind === 'FETCH') return { ...page, lastModified: Number.MIN_SAFE_INTEGER }
      return { ...page, cacheControl: { ...page.cacheControl, revalidate: 1 } }
    }

    async set(key: string, value: Page, { tags = [], cacheControl }: PageContext = {}): Promise<void> {
      const page: CachedPage = { lastModified: Date.now(), value, cacheControl }
      await write(cache, key, page, [...tagsOf(value), ...tags], cacheControl?.expire)
    }

    revalidateTag(tags: string | string[], durations?: Durations): Promise<void> {
      return invalidate(cache, [tags].flat(), durations)
    }

    resetRequestCache(): void {}
  }
}

function tagsOf(page: Page): string[] {
  const tags = page?.headers?.['x-next-cache-tags']
  return typeof tags === 'string' ? tags.split(',') : []
}

/** A 'use cache' result from Next.js, with its creation time and its lifetimes in seconds. */
export interface ComponentEntry {
  readonly value: ReadableStream<Uint8Array>
  readonly tags: string[]
  readonly timestamp: number
  readonly stale: number
  readonly expire: number
  readonly revalidate: number
}

/** Returns a handler for the `cacheHandlers` option of Next.js. */
export function cacheComponentsHandler(cache: Cache) {
  /** The writes in flight, by key. A read in this process waits for the pending write of its key. */
  const writing = new Map<string, Promise<void>>()

  async function keep(key: string, pending: Promise<ComponentEntry>): Promise<void> {
    const { value, ...entry } = await pending
    await write(cache, key, { ...entry, bytes: await buffer(value) }, entry.tags, entry.expire)
  }

  return {
    async get(key: string): Promise<ComponentEntry | undefined> {
      await writing.get(key)
      const kept = await read<ComponentEntry & { readonly bytes: Uint8Array<ArrayBuffer> }>(cache, key)
      if (kept === undefined) return undefined
      const { bytes, ...entry } = kept
      const { stale, expired } = await latestMarkerOf(cache, entry.tags)
      if (expired >= entry.timestamp) return undefined
      const revalidate = stale < entry.timestamp ? entry.revalidate : -1
      return { ...entry, revalidate, value: new Blob([bytes]).stream() }
    },
    async set(key: string, pending: Promise<ComponentEntry>): Promise<void> {
      // If rendering failed or the result is too large, only warn. Next.js regenerates the entry on the next request.
      const written = keep(key, pending).catch((error) => process.emitWarning(error))
      writing.set(key, written)
      await written
      if (writing.get(key) === written) writing.delete(key)
    },
    async refreshTags(): Promise<void> {},
    getExpiration: async (tags: string[]): Promise<number> => (await latestMarkerOf(cache, tags)).expired,
    updateTags: (tags: string[], durations?: Durations): Promise<void> => invalidate(cache, tags, durations),
  }
}

const failOpen = true

async function read<T>(cache: Cache, key: string): Promise<T | undefined> {
  try {
    const bytes = await cache.get<Uint8Array>(key, { failOpen })
    return bytes && deserialize(bytes)
  } catch {
    // Treat the failure as a miss. A newer Node.js version may have written a serialization format that this one cannot
    // read.
    return undefined
  }
}

async function write(cache: Cache, key: string, value: unknown, tags: string[], seconds = Number.POSITIVE_INFINITY) {
  if (seconds <= 0) return
  const ttlMs = seconds * 1000 <= ttlMsMax ? Math.ceil(seconds * 1000) : undefined
  // Store only as many tags as an entry allows. The remaining tags can still invalidate the entry, because each tag's
  // invalidation time is also stored under a separate key.
  await cache.set(key, serialize(value), { tags: [...new Set(tags)].filter(isTag).slice(0, tagsMax), ttlMs, failOpen })
}

const isTag = (tag: string) => tag !== '' && Buffer.byteLength(tag) <= tagBytesMax

/** Next.js passes this to make a tag's entries stale immediately, but expired only after `expire` seconds. */
interface Durations {
  readonly expire?: number | undefined
}

/** A tag's marker entry: the times at which entries with the tag became stale and expired, in Unix milliseconds. */
interface TagMarker {
  readonly stale: number
  readonly expired: number
}

const markerKeyOf = (tag: string) => `tag:${tag}`

async function invalidate(cache: Cache, tags: string[], durations: Durations | undefined): Promise<void> {
  const now = Date.now()
  const { expire = Number.POSITIVE_INFINITY } = durations ?? { expire: 0 }
  const mark: TagMarker = { stale: now, expired: Math.min(now + expire * 1000, Number.MAX_SAFE_INTEGER) }
  // Write the tag markers first, because Next.js may respond before this function ends. Each marker is a single write,
  // and this client's next read is ordered after it.
  const marked = tags.map((tag) => cache.set(markerKeyOf(tag), mark, { failOpen }))
  // Also delete the tagged entries, because a marker can be evicted. If that fails, only warn, so that the calling page
  // still renders.
  const deleted = expire === 0 && cache.invalidateTag(tags.filter(isTag)).catch((error) => process.emitWarning(error))
  await Promise.all([...marked, deleted])
}

/**
 * Returns the latest stale and expiry times among the markers of the tags, ignoring times that are still in the future.
 */
async function latestMarkerOf(cache: Cache, tags: string[]): Promise<TagMarker> {
  const now = Date.now()
  const keys = [...new Set(tags)].map(markerKeyOf)
  const marks = await cache.getMany<TagMarker>(keys, { failOpen }).catch(() => [])
  const latest = (name: keyof TagMarker) =>
    marks.map((mark) => mark?.[name] ?? 0).reduce((highest, at) => (at <= now ? Math.max(highest, at) : highest), 0)
  return { stale: latest('stale'), expired: latest('expired') }
}

/**
 * Handlers for Next.js, by which all its processes share one cache. Each is the default export of a file that next.config names:
 *
 *      cacheHandler               cacheHandler(client.cache('pages'))                   pages, route handlers, fetch, images
 *      cacheHandlers.default      cacheComponentsHandler(client.cache('components'))    'use cache'
 *
 * To invalidate a tag deletes what was stored with it. Next.js wants two things more: what lies under a path does not carry the tag
 * of that path, and what is only stale is served while it is made anew. So each tag also has a mark that says since when.
 *
 * Where the cache cannot be reached, everything is made for each request, and nothing fails.
 */
import { buffer } from 'node:stream/consumers'
import { deserialize, serialize } from 'node:v8'
import type { Cache } from '../cache.ts'
import { tagBytesMax, tagsMax, ttlMsMax } from '../protocol/limits.ts'

/** Page is what Next.js keeps of a response; null: there was none. */
type Page = { readonly kind: string; readonly headers?: Record<string, unknown> | undefined } | null

interface KeptPage {
  readonly lastModified: number
  readonly value: Page
  readonly cacheControl?: Lifetime | undefined
}

/** Lifetime is for how many seconds a page is fresh, and served. */
interface Lifetime {
  readonly revalidate: number | false
  readonly expire?: number | undefined
}

interface PageContext {
  readonly tags?: string[]
  readonly softTags?: string[]
  readonly cacheControl?: Lifetime
}

/** cacheHandler returns the class that Next.js takes as `cacheHandler`. */
export function cacheHandler(cache: Cache) {
  return class RingholdCacheHandler {
    async get(key: string, { tags = [], softTags = [] }: PageContext = {}): Promise<KeptPage | null> {
      const page = await read<KeptPage>(cache, key)
      if (page === undefined) return null
      const { stale, expired } = await marksOf(cache, [...tagsOf(page.value), ...tags, ...softTags])
      if (expired >= page.lastModified) return null
      if (stale < page.lastModified) return page
      // Next.js itself finds these too old: data by its age, and a page by the second for which it is good.
      if (page.value?.kind === 'FETCH') return { ...page, lastModified: Number.MIN_SAFE_INTEGER }
      return { ...page, cacheControl: { ...page.cacheControl, revalidate: 1 } }
    }

    async set(key: string, value: Page, { tags = [], cacheControl }: PageContext = {}): Promise<void> {
      const page: KeptPage = { lastModified: Date.now(), value, cacheControl }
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

/** ComponentEntry is a result as Next.js hands it over: when it was made, and for how many seconds it is good. */
export interface ComponentEntry {
  readonly value: ReadableStream<Uint8Array>
  readonly tags: string[]
  readonly timestamp: number
  readonly stale: number
  readonly expire: number
  readonly revalidate: number
}

/** cacheComponentsHandler returns what Next.js takes as one of its `cacheHandlers`. */
export function cacheComponentsHandler(cache: Cache) {
  /** Whoever asks for what this process is writing waits for it. */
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
      const { stale, expired } = await marksOf(cache, entry.tags)
      if (expired >= entry.timestamp) return undefined
      const revalidate = stale < entry.timestamp ? entry.revalidate : -1
      return { ...entry, revalidate, value: new Blob([bytes]).stream() }
    },
    async set(key: string, pending: Promise<ComponentEntry>): Promise<void> {
      // What broke off while it was made, or is too large, is made anew the next time.
      const written = keep(key, pending).catch((error) => process.emitWarning(error))
      writing.set(key, written)
      await written
      if (writing.get(key) === written) writing.delete(key)
    },
    async refreshTags(): Promise<void> {},
    getExpiration: async (tags: string[]): Promise<number> => (await marksOf(cache, tags)).expired,
    updateTags: (tags: string[], durations?: Durations): Promise<void> => invalidate(cache, tags, durations),
  }
}

const failOpen = true

async function read<T>(cache: Cache, key: string): Promise<T | undefined> {
  try {
    const bytes = await cache.get<Uint8Array>(key, { failOpen })
    return bytes && deserialize(bytes)
  } catch {
    // A younger Node.js may have written it in a way that this one does not know.
    return undefined
  }
}

async function write(cache: Cache, key: string, value: unknown, tags: string[], seconds = Number.POSITIVE_INFINITY) {
  if (seconds <= 0) return
  const ttlMs = seconds * 1000 <= ttlMsMax ? Math.ceil(seconds * 1000) : undefined
  // What has more tags than an entry can have goes by their marks.
  await cache.set(key, serialize(value), { tags: [...new Set(tags)].filter(isTag).slice(0, tagsMax), ttlMs, failOpen })
}

const isTag = (tag: string) => tag !== '' && Buffer.byteLength(tag) <= tagBytesMax

/** Durations come with tags that become stale now, and invalid only after so many seconds. */
interface Durations {
  readonly expire?: number | undefined
}

/** Mark says since when all that has a tag is stale, or invalid, in milliseconds since 1970. */
interface Mark {
  readonly stale: number
  readonly expired: number
}

const keyOfMark = (tag: string) => `tag:${tag}`

async function invalidate(cache: Cache, tags: string[], durations: Durations | undefined): Promise<void> {
  const now = Date.now()
  const { expire = Number.POSITIVE_INFINITY } = durations ?? { expire: 0 }
  const mark: Mark = { stale: now, expired: Math.min(now + expire * 1000, Number.MAX_SAFE_INTEGER) }
  // Next.js may answer before this ends. So marks go first: they take one write, which this client's next read follows.
  const marked = tags.map((tag) => cache.set(keyOfMark(tag), mark, { failOpen }))
  // A mark can be evicted. If deleting fails, the page on which this was called is to come all the same.
  const deleted = expire === 0 && cache.invalidateTag(tags.filter(isTag)).catch((error) => process.emitWarning(error))
  await Promise.all([...marked, deleted])
}

/** marksOf joins the marks of tags, as far as their time has come. */
async function marksOf(cache: Cache, tags: string[]): Promise<Mark> {
  const now = Date.now()
  const keys = [...new Set(tags)].map(keyOfMark)
  const marks = await cache.getMany<Mark>(keys, { failOpen }).catch(() => [])
  const latest = (name: keyof Mark) =>
    marks.map((mark) => mark?.[name] ?? 0).reduce((highest, at) => (at <= now ? Math.max(highest, at) : highest), 0)
  return { stale: latest('stale'), expired: latest('expired') }
}

/**
 * Cache handlers that let all processes of a Next.js application share one cache. Make each handler the default export
 * of a file that next.config refers to:
 *
 *    cacheHandler                    cacheHandler(client.cache('pages'))                  pages, routes, fetch, images
 *    cacheHandlers.default, .remote  cacheComponentsHandler(client.cache('components'))   'use cache'
 *
 * Pages belong to one build, because they refer to its scripts. Fetched data, images and invalidations are shared by
 * all builds. For 'use cache', Next.js chooses keys that change with the function's code or with the build.
 *
 * If the fleet is unreachable, requests do not fail; Next.js serves the prerendered page or renders without the cache.
 */
import { buffer } from 'node:stream/consumers'
import { deserialize, serialize } from 'node:v8'
import type { Cache } from '../cache-type.ts'
import { tagsMax } from '../protocol/limits.ts'
import { Build, type BuildContext } from './next-build.ts'
import { type Durations, foreverMs, isStorableTag, storableKeyOf, TagInvalidations, warn } from './next-tags.ts'
import { oneCall } from './writes.ts'

/** A response as Next.js caches it, or null if there was no response. */
type Page = { readonly kind: string; readonly headers?: Record<string, unknown> | undefined } | null

interface CachedPage {
  readonly lastModified: number
  readonly value: Page
  readonly cacheControl?: Lifetime | undefined
}

/** A page as the fleet stores it. */
interface StoredPage extends CachedPage {
  /** The position of the write on the logical clock that orders entries and tag invalidations. */
  readonly version?: number | undefined
  /** Whether the page is a copy of a prerendered page or replaces one. It is absent for all other pages. */
  readonly prerendered?: 'copied' | 'replaced' | undefined
}

/** How many seconds a page stays fresh (`revalidate`), and how many seconds it may be served at all (`expire`). */
interface Lifetime {
  readonly revalidate: number | false
  readonly expire?: number | undefined
}

interface PageContext {
  readonly kind?: string | undefined
  readonly tags?: string[] | undefined
  readonly softTags?: string[] | undefined
  readonly cacheControl?: Lifetime | undefined
}

/** The context with which Next.js constructs a handler for each request. */
interface HandlerContext extends BuildContext {
  readonly _requestHeaders?: Record<string, unknown> | undefined
}

/** The methods that Next.js calls on its `cacheHandler`. */
interface PageHandler {
  get(key: string, context?: PageContext): Promise<CachedPage | null>
  set(key: string, value: Page, context?: PageContext): Promise<void>
  revalidateTag(tags: string | string[], durations?: Durations): Promise<void>
  resetRequestCache(): void
}

/** Returns the class for the `cacheHandler` option of Next.js. */
export function cacheHandler(cache: Cache): new (context?: HandlerContext) => PageHandler {
  const invalidations = new TagInvalidations(cache)
  const builds = new Map<string | undefined, Build<CachedPage> | undefined>()
  /**
   * The stored keys of the prerendered pages that this process knows to be outdated. It never serves them again, even
   * if the fleet is unreachable or has lost its entries.
   */
  const outdated = new Set<string>()
  /**
   * The prerendered responses that this handler has returned to Next.js. If regenerating a page fails, Next.js passes
   * the same response back to be stored.
   */
  const prerenderedValues = new WeakSet<object>()

  return class RingholdCacheHandler {
    readonly #context: HandlerContext
    readonly #build: Build<CachedPage> | undefined

    constructor(context: HandlerContext = {}) {
      this.#context = context
      this.#build = builds.get(context.serverDistDir) ?? Build.of(context)
      builds.set(context.serverDistDir, this.#build)
    }

    get(key: string, context: PageContext = {}): Promise<CachedPage | null> {
      return oneCall(cache, () => this.#get(key, context))
    }

    set(key: string, value: Page, context: PageContext = {}): Promise<void> {
      return oneCall(cache, () => this.#set(key, value, context))
    }

    async #get(key: string, context: PageContext): Promise<CachedPage | null> {
      const stored = await read<StoredPage>(cache, this.#storedKeyOf(key))
      if (stored === undefined) return this.#getPrerendered(key, context)
      const { version, prerendered, ...page } = stored
      if (prerendered === 'replaced') outdated.add(this.#storedKeyOf(key))
      if (prerendered === 'copied' && page.value) prerenderedValues.add(page.value)
      const creation = { startedAt: page.lastModified, storedAt: page.lastModified, version }
      const state = await invalidations.stateOf(allTagsOf(key, page.value, context), creation)
      if (state === 'fresh') return page
      return state === 'stale' ? asStale(page) : null
    }

    async #set(key: string, value: Page, context: PageContext): Promise<void> {
      const { tags = [], cacheControl } = context
      const storedKey = this.#storedKeyOf(key)
      const prerendered = await this.#relationToPrerendered(key, value, context)
      // Invalidate the previous page through internal tags, so that it is not served again even if the new page is
      // evicted or cannot be stored.
      const markers: string[] = []
      if (isPageKey(key) && this.#context._requestHeaders?.['x-prerender-revalidate']) markers.push(onDemandTagOf(key))
      if (prerendered === 'replaced') {
        outdated.add(storedKey)
        markers.push(replacedTagOf(storedKey))
      }
      if (markers.length > 0) await invalidations.mark(markers)
      const lastModified = Date.now()
      const page: StoredPage = { lastModified, value, cacheControl, prerendered, version: await invalidations.tick() }
      await write(cache, storedKey, page, { tags: [...tagsOf(value), ...tags], expire: cacheControl?.expire })
    }

    revalidateTag(tags: string | string[], durations?: Durations): Promise<void> {
      return invalidations.invalidate([tags].flat(), durations)
    }

    resetRequestCache(): void {}

    #storedKeyOf(key: string): string {
      return storableKeyOf(this.#build && isPageKey(key) ? `${this.#build.id}:${key}` : key)
    }

    async #getPrerendered(key: string, context: PageContext): Promise<CachedPage | null> {
      const storedKey = this.#storedKeyOf(key)
      if (!isPageKey(key) || outdated.has(storedKey)) return null
      const page = await this.#build?.prerendered(key, context, this.#context)
      if (!page?.value) return null
      // If a regenerated page has ever replaced this prerendered page, the prerendered page is outdated. Their times
      // are not compared, because copying a build to a server can reset the files' modification times.
      const [state, replacement] = await Promise.all([
        invalidations.stateOf(allTagsOf(key, page.value, context), { startedAt: page.lastModified, storedAt: 0 }),
        invalidations.stateOf([replacedTagOf(storedKey)], { startedAt: 0, storedAt: 0 }),
      ])
      if (state === 'expired' || replacement === 'expired') {
        outdated.add(storedKey)
        return null
      }
      // Serve the prerendered page even if the invalidation records of its tags could not be read. Rendering the page
      // again may need input that was available only at build time.
      prerenderedValues.add(page.value)
      return state === 'stale' ? asStale(page) : page
    }

    async #relationToPrerendered(key: string, value: Page, context: PageContext): Promise<StoredPage['prerendered']> {
      if (!isPageKey(key)) return undefined
      if (value && prerenderedValues.has(value)) return 'copied'
      if (outdated.has(this.#storedKeyOf(key))) return 'replaced'
      const page = await this.#build?.prerendered(key, { kind: value?.kind, ...context }, this.#context)
      return page && 'replaced'
    }
  }
}

/** Returns whether the key is that of a page or route handler. The keys of fetched data and images are hashes. */
const isPageKey = (key: string) => key.startsWith('/')

/** Returns the internal tag that is invalidated when `res.revalidate()` regenerates a page. It covers all builds. */
const onDemandTagOf = (key: string) => `_RINGHOLD_/on-demand/${key}`

/** Returns the internal tag that is invalidated when a regenerated page replaces the prerendered one of a build. */
const replacedTagOf = (storedKey: string) => `_RINGHOLD_/replaced/${storedKey}`

function tagsOf(page: Page): string[] {
  const tags = page?.headers?.['x-next-cache-tags']
  return typeof tags === 'string' ? tags.split(',') : []
}

/** Returns all tags whose invalidation affects an entry. */
function allTagsOf(key: string, page: Page, { tags = [], softTags = [] }: PageContext): string[] {
  return [...tagsOf(page), ...tags, ...softTags, ...(isPageKey(key) ? [onDemandTagOf(key)] : [])]
}

/** Makes Next.js serve the entry and regenerate it in the background. Next.js decides that by the entry's age. */
function asStale(page: CachedPage): CachedPage {
  if (page.value?.kind === 'FETCH') return { ...page, lastModified: Number.MIN_SAFE_INTEGER }
  // Give the page the shortest lifetime, one second, and an age just above that. If the page looked much older than it
  // is, Next.js would treat it as expired. Next.js measures the age with the monotonic clock, and reads a
  // `lastModified` of 0 as "now".
  const now = Math.min(Date.now(), performance.timeOrigin + performance.now())
  const lastModified = Math.min(page.lastModified || 1, Math.floor(now) - 1_001)
  return { ...page, lastModified, cacheControl: { ...page.cacheControl, revalidate: 1 } }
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

/** A 'use cache' result as the fleet stores it. Entries of SDK 0.1.0 lack `storedAt` and `version`. */
interface StoredComponent extends Omit<ComponentEntry, 'value'> {
  readonly bytes: Uint8Array<ArrayBuffer>
  readonly storedAt?: number | undefined
  readonly version?: number | undefined
}

/** Returns a handler for the `cacheHandlers` option of Next.js. One handler can serve both `default` and `remote`. */
export function cacheComponentsHandler(cache: Cache) {
  const invalidations = new TagInvalidations(cache)
  /** The writes in flight, by key. A read in this process waits for the pending write of its key. */
  const writing = new Map<string, Promise<void>>()

  async function store(key: string, pending: Promise<ComponentEntry>): Promise<void> {
    // Take the logical time before the result is complete. An invalidation that happens during rendering then counts as
    // newer than the entry.
    const [version, { value, ...entry }] = await Promise.all([invalidations.tick(), pending])
    const stored: StoredComponent = { ...entry, bytes: await buffer(value), storedAt: Date.now(), version }
    await write(cache, storableKeyOf(key), stored, entry)
  }

  async function get(key: string, softTags: string[]): Promise<ComponentEntry | undefined> {
    await writing.get(key)
    const stored = await read<StoredComponent>(cache, storableKeyOf(key))
    if (stored === undefined) return undefined
    const { bytes, storedAt = stored.timestamp, version, ...entry } = stored
    const creation = { startedAt: entry.timestamp, storedAt, version }
    const state = await invalidations.stateOf([...entry.tags, ...softTags], creation)
    if (state === 'expired' || state === 'unknown') return undefined
    return { ...entry, revalidate: state === 'stale' ? -1 : entry.revalidate, value: new Blob([bytes]).stream() }
  }

  return {
    get: (key: string, softTags: string[] = []): Promise<ComponentEntry | undefined> =>
      oneCall(cache, () => get(key, softTags)),
    async set(key: string, pending: Promise<ComponentEntry>): Promise<void> {
      // If rendering failed or the result is too large, only warn. Next.js regenerates the entry on the next request.
      const written = oneCall(cache, () => store(key, pending)).catch(warn)
      writing.set(key, written)
      await written
      if (writing.get(key) === written) writing.delete(key)
    },
    async refreshTags(): Promise<void> {},
    getExpiration: (tags: string[]): Promise<number> => oneCall(cache, () => invalidations.expiryOf(tags)),
    updateTags: (tags: string[], durations?: Durations): Promise<void> => invalidations.invalidate(tags, durations),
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

/**
 * Stores an entry for `expire` seconds. If the entry has expired already or is refused, for example for its size, the
 * previous entry is deleted, because it is outdated.
 */
async function write(
  cache: Cache,
  key: string,
  entry: { readonly version?: number | undefined },
  { tags, expire }: { readonly tags: readonly string[]; readonly expire: number | undefined },
): Promise<void> {
  // An entry has no version if the fleet was unreachable a moment ago. Do not store it, because readers could not tell
  // whether it is older or newer than a tag invalidation.
  if (entry.version === undefined) return
  if (typeof expire === 'number' && expire <= 0) return void (await cache.delete(key, { failOpen }))
  const ttlMs = typeof expire === 'number' ? Math.min(Math.ceil(expire * 1000) || foreverMs, foreverMs) : undefined
  // Store only as many tags as an entry allows. The remaining tags still work, because every read also checks the
  // recorded invalidations of its tags.
  const storable = [...new Set(tags)].filter(isStorableTag).slice(0, tagsMax)
  try {
    await cache.set(key, serialize(entry), { tags: storable, ttlMs, failOpen })
  } catch (error) {
    await cache.delete(key, { failOpen })
    throw error
  }
}

/**
 * Cache handlers that let all processes of a Next.js application share one cache. `withRinghold` sets them up. An
 * application with its own client instead makes each handler the default export of a file that next.config refers to:
 *
 *    cacheHandler                    cacheHandler(client.cache('pages'))                  pages, routes, fetch, images
 *    cacheHandlers.default, .remote  cacheComponentsHandler(client.cache('components'))   'use cache'
 *
 * Pages belong to one build, because they refer to its scripts. Fetched data, images and invalidations are shared by
 * all builds. For 'use cache', Next.js chooses keys that change with the function's code or with the build.
 *
 * If the fleet is unreachable, requests do not fail; Next.js serves the prerendered page or renders without the cache.
 */
import type { Cache } from '../cache-type.ts'
import { isBuilding } from './next-build.ts'
import { buildingComponents, type ComponentsHandler, servingComponents } from './next-components.ts'
import { LocalCopies, localBytesRule } from './next-copies.ts'
import { BuildingPages, type PageHandlerClass, servingPages } from './next-pages.ts'
import { aCache, checkedOptions, checkValue } from './option-checks.ts'

export type { ComponentEntry, ComponentsHandler } from './next-components.ts'
export { type WithRingholdOptions, withRinghold } from './next-config.ts'
export type { PageHandlerClass } from './next-pages.ts'

export interface CacheHandlerOptions {
  /**
   * The most bytes of decoded entries that the handler keeps in its process. The fleet confirms each before its use.
   * Default: 128 MiB, or a sixteenth of the process's memory or heap limit if that is less.
   */
  readonly localBytesMax?: number | undefined
}

/**
 * Returns the class for the `cacheHandler` option of Next.js.
 *
 * - In an outage, a prerendered page has a short `s-maxage`, and afterwards its own lifetime again. The server
 *   regenerates a page that is overdue, or that it knows to have expired, as usual. A `Cache-Control` header that the
 *   application sets itself is not changed, and Next.js sends a route's fallback shell without an `s-maxage` at any
 *   time.
 * - With Cache Components, Next.js can serve an invalidated page from the shell of its route, such as `/product/[id]`,
 *   until the page is regenerated. That shell can hold data from the build, as it does with the cache of Next.js. If
 *   the page has expired, marking its tag as stale does not start a regeneration.
 */
export function cacheHandler(cache: Cache, options?: CacheHandlerOptions): PageHandlerClass
/** This signature lets `caches.map(cacheHandler)` compile. */
export function cacheHandler(cache: Cache): PageHandlerClass
export function cacheHandler(cache: Cache, options: CacheHandlerOptions = {}): PageHandlerClass {
  const copies = copiesOf('cacheHandler', cache, options)
  return isBuilding() ? BuildingPages : servingPages(cache, copies)
}

/**
 * Returns a handler for the `cacheHandlers` option of Next.js. One handler can serve both `default` and `remote`.
 *
 * With `experimental.durableUseCacheEntries`, builds and servers share a result only if its code, the environment
 * variables that its file reads and the version of Next.js match.
 */
export function cacheComponentsHandler(cache: Cache, options?: CacheHandlerOptions): ComponentsHandler
/** This signature lets `caches.map(cacheComponentsHandler)` compile. */
export function cacheComponentsHandler(cache: Cache): ComponentsHandler
export function cacheComponentsHandler(cache: Cache, options: CacheHandlerOptions = {}): ComponentsHandler {
  const copies = copiesOf('cacheComponentsHandler', cache, options)
  return isBuilding() ? buildingComponents(copies) : servingComponents(cache, copies)
}

/** Validates a handler's arguments, and returns its local copies. */
function copiesOf(subject: string, cache: Cache, options: CacheHandlerOptions): LocalCopies {
  checkValue(cache, aCache, subject)
  // A call such as `caches.map(cacheHandler)` passes an index.
  if (typeof options === 'number') return new LocalCopies()
  return new LocalCopies(checkedOptions(options, { subject, rules: { localBytesMax: localBytesRule } }).localBytesMax)
}

/**
 * A driver for unstorage, the storage layer of Nitro and Nuxt:
 *
 *      createStorage({ driver: ringholdDriver({ cache: client.cache('pages') }) })
 *
 *      const cache = { driver: '@ringhold/sdk/unstorage', nodes: 'http://…' }
 *      export default defineNuxtConfig({ nitro: { storage: { cache } } })
 */
import type { Cache } from '../cache-type.ts'
import { Ringhold } from '../index.ts'
import { clientOptionNames, type RingholdOptions } from '../options.ts'
import { replaceCached } from './writes.ts'

/** The driver's options. If it creates its own client, it passes on client options such as `token` and `tls`. */
export interface UnstorageOptions extends Omit<RingholdOptions, 'nodes' | 'cache' | 'ttlMs'> {
  /** The prefix of every key, followed by a colon. Mounts that share a cache need different ones. Default: none. */
  readonly base?: string | undefined
  /** A cache from the application's existing client. */
  readonly cache?: Cache | undefined
  /** The URLs of the seed nodes. If `cache` is not given, the driver creates its own client with them. */
  readonly nodes?: string | string[] | undefined
  /** The name of the cache that the driver's own client uses. Default: 'unstorage'. */
  readonly name?: string | undefined
  /** The TTL in seconds for items that are stored without `ttl`. Default: no expiry. */
  readonly ttl?: number | undefined
}

type StorageValue = null | string | number | boolean | object

interface ItemOptions {
  readonly ttl?: number | undefined
}

/** The driver interface that unstorage calls. A `base` is a key prefix that ends with a colon, or is empty. */
export interface UnstorageDriver {
  readonly name: string
  readonly options: UnstorageOptions
  getInstance(): Cache
  hasItem(key: string): Promise<boolean>
  getItem(key: string): Promise<StorageValue>
  getItems(items: { key: string }[]): Promise<{ key: string; value: StorageValue }[]>
  getItemRaw(key: string): Promise<unknown>
  setItem(key: string, value: string, options?: ItemOptions): Promise<void>
  setItemRaw(key: string, value: unknown, options?: ItemOptions): Promise<void>
  removeItem(key: string): Promise<void>
  getMeta(key: string): Promise<{ ttl?: number } | null>
  getKeys(base: string): Promise<string[]>
  clear(base: string): Promise<void>
  dispose(): Promise<void>
}

export function ringholdDriver(options: UnstorageOptions): UnstorageDriver {
  // Create a client if the application passed no cache. It connects lazily, on its first call.
  const own = options.cache ? undefined : new Ringhold(clientOptionsOf(options))
  const cache = options.cache ?? (own as Ringhold).cache(options.name ?? 'unstorage', { nearCache: options.nearCache })
  const prefix = prefixOf(options.base)
  const set = async (key: string, value: unknown, item?: ItemOptions) => {
    await replaceCached(cache, { key: prefix + key, value, ttl: item?.ttl ?? options.ttl }, 1_000)
  }
  const get = async (key: string) => (await cache.get<StorageValue>(prefix + key)) ?? null
  const within = (base = '') => (prefix + base === '' ? {} : { prefix: prefix + base })
  return {
    name: 'ringhold',
    options,
    getInstance: () => cache,
    hasItem: (key) => cache.has(prefix + key),
    getItem: get,
    async getItems(items) {
      const values = await cache.getMany<StorageValue>(items.map(({ key }) => prefix + key))
      return items.map(({ key }, at) => ({ key, value: values[at] ?? null }))
    },
    getItemRaw: get,
    setItem: set,
    setItemRaw: set,
    async removeItem(key) {
      await cache.delete(prefix + key)
    },
    async getMeta(key) {
      const entry = await cache.getEntry(prefix + key)
      return entry ? { ...(entry.ttlMs !== undefined && { ttl: entry.ttlMs / 1_000 }) } : null
    },
    async getKeys(base) {
      const keys: string[] = []
      for await (const key of cache.keys(within(base))) keys.push(key.slice(prefix.length))
      return keys
    },
    clear: (base) => cache.clear(within(base)),
    dispose: async () => own?.close(),
  }
}

/** Picks the client's options. Nitro adds options of its own, such as `driver`, which the client would reject. */
function clientOptionsOf({ nodes = [], token, cache: _, nearCache: __, ...others }: UnstorageOptions): RingholdOptions {
  const known = Object.entries(others).filter(([name]) => clientOptionNames.has(name))
  // Nuxt's runtime configuration uses an empty string for a setting that is not set.
  return { ...Object.fromEntries(known), nodes, token: token || undefined }
}

/** Returns the key prefix for the `base` option, with colons in place of slashes as in all of unstorage's keys. */
function prefixOf(base: string | undefined): string {
  return (base ?? '')
    .split(/[:/\\]/)
    .map((segment) => segment && `${segment}:`)
    .join('')
}

export default ringholdDriver

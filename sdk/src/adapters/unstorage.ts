/**
 * A driver for unstorage, the storage layer of Nitro and Nuxt:
 *
 *      createStorage({ driver: ringholdDriver({ cache: client.cache('pages') }) })
 *
 *      const cache = { driver: '@ringhold/sdk/unstorage', nodes: 'http://…' }
 *      export default defineNuxtConfig({ nitro: { storage: { cache } } })
 */
import type { Cache } from '../cache.ts'
import { Ringhold } from '../client.ts'

export interface UnstorageOptions {
  /** A cache from the application's existing client. */
  readonly cache?: Cache | undefined
  /** The URLs of the seed nodes. If `cache` is not given, the driver creates its own client with them. */
  readonly nodes?: string | string[] | undefined
  /** The name of the cache that the driver's own client uses. Default: 'unstorage'. */
  readonly name?: string | undefined
  /** The TTL in seconds for items that are stored without `ttl`. Default: no expiry. */
  readonly ttl?: number | undefined
}

interface ItemOptions {
  readonly ttl?: number | undefined
}

/** The driver interface that unstorage calls. A `base` is a key prefix that ends with a colon, or is empty. */
export interface UnstorageDriver {
  readonly name: string
  readonly options: UnstorageOptions
  getInstance(): Cache
  hasItem(key: string): Promise<boolean>
  getItem(key: string): Promise<unknown>
  getItems(items: { key: string }[]): Promise<{ key: string; value: unknown }[]>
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
  // The driver's own client connects on its first call.
  const own = options.cache ? undefined : new Ringhold({ nodes: options.nodes ?? [] })
  const cache = options.cache ?? (own as Ringhold).cache(options.name ?? 'unstorage')
  const set = async (key: string, value: unknown, { ttl = options.ttl }: ItemOptions = {}) => {
    await cache.set(key, value, { ttlMs: ttl ? Math.ceil(ttl * 1_000) : undefined })
  }
  const get = async (key: string) => (await cache.get(key)) ?? null
  const within = (base: string) => (base ? { prefix: base } : {})
  return {
    name: 'ringhold',
    options,
    getInstance: () => cache,
    hasItem: (key) => cache.has(key),
    getItem: get,
    async getItems(items) {
      const keys = items.map(({ key }) => key)
      const values = await cache.getMany(keys)
      return keys.map((key, at) => ({ key, value: values[at] ?? null }))
    },
    getItemRaw: get,
    setItem: set,
    setItemRaw: set,
    async removeItem(key) {
      await cache.delete(key)
    },
    async getMeta(key) {
      const entry = await cache.getEntry(key)
      return entry ? { ...(entry.ttlMs !== undefined && { ttl: entry.ttlMs / 1_000 }) } : null
    },
    async getKeys(base) {
      const keys: string[] = []
      for await (const key of cache.keys(within(base))) keys.push(key)
      return keys
    },
    clear: (base) => cache.clear(within(base)),
    dispose: async () => own?.close(),
  }
}

export default ringholdDriver

/**
 * A Keyv store backed by a Ringhold cache. It also serves libraries built on Keyv, such as cache-manager and cacheable:
 *
 *      const keyv = new Keyv({ store: new KeyvRinghold(client.cache('pages')), namespace: 'shop' })
 */
import { EventEmitter } from 'node:events'
import type { Cache } from '../cache.ts'

interface KeyvEntry {
  readonly key: string
  readonly value: unknown
  readonly ttl?: number | undefined
}

export class KeyvRinghold extends EventEmitter {
  /** The namespace, which Keyv sets. Keyv prefixes each key with it and a colon. */
  namespace: string | undefined
  /** Declares the Redis dialect, because Keyv enables iteration only for stores whose dialect it knows. */
  opts: Record<string, unknown> = { dialect: 'redis', url: '' }
  readonly #cache: Cache

  constructor(cache: Cache) {
    super()
    this.#cache = cache
  }

  get(key: string): Promise<unknown> {
    return this.#cache.get(key)
  }

  getMany(keys: string[]): Promise<unknown[]> {
    return this.#cache.getMany(keys)
  }

  has(key: string): Promise<boolean> {
    return this.#cache.has(key)
  }

  async set(key: string, value: unknown, ttl?: number): Promise<boolean> {
    return (await this.#cache.set(key, value, { ttlMs: wholeMs(ttl) })).stored
  }

  async setMany(entries: readonly KeyvEntry[]): Promise<boolean[]> {
    const results = await this.#cache.setMany(
      entries.map(({ key, value, ttl }) => [key, value, { ttlMs: wholeMs(ttl) }]),
    )
    return results.map(({ stored }) => stored)
  }

  delete(key: string): Promise<boolean> {
    return this.#cache.delete(key)
  }

  async deleteMany(keys: string[]): Promise<boolean> {
    return (await this.#cache.deleteMany(keys)) > 0
  }

  clear(): Promise<void> {
    return this.#cache.clear(within(this.namespace))
  }

  iterator(namespace?: string): AsyncGenerator<[string, unknown]> {
    return this.#cache.entries(within(namespace))
  }
}

function within(namespace: string | undefined): { prefix?: string } {
  return namespace ? { prefix: `${namespace}:` } : {}
}

function wholeMs(ttl: number | undefined): number | undefined {
  return ttl === undefined ? undefined : Math.ceil(ttl)
}

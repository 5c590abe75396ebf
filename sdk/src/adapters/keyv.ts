/**
 * A Keyv store backed by a Ringhold cache. It also serves libraries built on Keyv, such as cache-manager and cacheable:
 *
 *      const keyv = new Keyv({ store: new KeyvRinghold(client.cache('pages')), namespace: 'shop' })
 *
 * Keyv 5 prefixes keys with `namespace:` itself, and those keys are stored as they are. Keyv 6, and Keyv 5 with
 * `useKeyPrefix: false`, leave the namespace to the store, which prefixes their keys with `namespace::`.
 */
import { EventEmitter } from 'node:events'
import type { Cache } from '../cache-type.ts'
import type { RingholdError } from '../protocol/index.ts'
import { aCache, checkedOptions, checkValue, type NoOptions, type OptionTable } from './option-checks.ts'
import { warnAndThrowOf } from './warnings.ts'
import { type CachedItem, oneCall, replaceCached, untilDeleted, withAnyPrefix } from './writes.ts'

/** The maximum number of concurrent commands in one multi-key call. */
const concurrency = 256

const optionTable: OptionTable = {
  subject: 'KeyvRinghold',
  rules: {},
  advice: { namespace: 'pass it to `new Keyv`', ttl: 'pass it to `new Keyv`' },
}

/**
 * A store for Keyv 5 and 6. With the namespace `shop`, keys are stored as `shop:key` with Keyv 5, and as `shop::key`
 * with Keyv 6 or `useKeyPrefix: false`. If `setMany` cannot store one value, it stores the others, but Keyv reports a
 * failure for all.
 */
export class KeyvRinghold extends EventEmitter {
  /** The namespace, which Keyv sets. */
  namespace: string | undefined
  /** Declares the Redis dialect, because Keyv 5 enables iteration only for stores whose dialect it knows. */
  opts: Record<string, unknown> = { dialect: 'redis', url: '' }
  readonly #cache: Cache
  /** Keyv 5 and cache-manager hide the errors of a store. */
  readonly #warnAndThrow: (error: unknown) => never
  #isKeyv6 = false

  constructor(cache: Cache, options: NoOptions = {}) {
    super()
    checkValue(cache, aCache, 'KeyvRinghold')
    checkedOptions(options, optionTable)
    this.#cache = cache
    this.#warnAndThrow = warnAndThrowOf('the Keyv adapter', cache.name)
  }

  /**
   * Declares no capabilities, so that Keyv 6 passes TTLs as Keyv 5 does.
   *
   * This getter also detects the Keyv version, because only Keyv 6 reads it. The store has no other way to know the
   * version, and the two versions expect different results from `deleteMany`.
   */
  get capabilities(): undefined {
    this.#isKeyv6 = true
    return undefined
  }

  // biome-ignore lint/suspicious/noExplicitAny: Keyv 5 and 6 declare different types for stored values
  get(key: string): Promise<any> {
    return this.#cache.get(this.#storedKey(key)).catch(this.#warnAndThrow)
  }

  // biome-ignore lint/suspicious/noExplicitAny: Keyv 5 and 6 declare different types for stored values
  getMany(keys: string[]): Promise<any[]> {
    return this.#cache.getMany(keys.map((key) => this.#storedKey(key))).catch(this.#warnAndThrow)
  }

  has(key: string): Promise<boolean> {
    return this.#cache.has(this.#storedKey(key)).catch(this.#warnAndThrow)
  }

  hasMany(keys: string[]): Promise<boolean[]> {
    return oneCall(this.#cache, () => forAll(keys, (key) => this.has(key)))
  }

  set(key: string, value: unknown, ttl?: number): Promise<boolean> {
    return replaceCached(this.#cache, { key: this.#storedKey(key), value, ttl }).catch(this.#warnAndThrow)
  }

  setMany(entries: readonly CachedItem[]): Promise<boolean[]> {
    return oneCall(this.#cache, () => forAll(entries, ({ key, value, ttl }) => this.set(key, value, ttl)))
  }

  delete(key: string): Promise<boolean> {
    return this.#cache.delete(this.#storedKey(key), untilDeleted).catch(this.#warnAndThrow)
  }

  /**
   * Deletes keys. Under Keyv 5, it returns whether all the keys existed. Under Keyv 6, it returns an array with one
   * result per key.
   */
  async deleteMany(keys: string[]): Promise<boolean> {
    const deleted = await oneCall(this.#cache, async () => {
      let started = 0
      try {
        return await forAll(keys, (key) => {
          started++
          return this.delete(key)
        })
      } catch (error) {
        // The client retries only the deletes that it was given, so it needs the remaining keys too.
        const remaining = keys.slice(started).map((key) => this.#storedKey(key))
        if (remaining.length > 0) this.#cache.deleteMany(remaining, untilDeleted).catch(() => {})
        throw error
      }
    })
    return this.#isKeyv6 ? (deleted as never) : deleted.every(Boolean)
  }

  clear(): Promise<void> {
    return this.#cache.clear({ ...this.#within(this.namespace), ...withAnyPrefix }).catch(this.#warnAndThrow)
  }

  async *iterator(namespace?: string): AsyncGenerator<[string, unknown]> {
    const added = `${namespace}::`
    for await (const [key, value] of this.#cache.entries(this.#within(namespace))) {
      yield [namespace && key.startsWith(added) ? key.slice(added.length) : key, value]
    }
  }

  #storedKey(key: string): string {
    if (!this.namespace) return key
    const added = `${this.namespace}::`
    const text = String(key)
    // Keyv 5 may have prefixed the key with `namespace:` already. All other keys get `namespace::`, even if they start
    // with that text, so that two different keys never share an entry.
    const isPrefixed = !this.#isKeyv6 && text.startsWith(`${this.namespace}:`) && !text.startsWith(added)
    return isPrefixed ? text : added + text
  }

  #within(namespace: string | undefined): { prefix?: string } {
    return namespace ? { prefix: namespace + (this.#isKeyv6 ? '::' : ':') } : {}
  }
}

/**
 * Runs a command for every item and returns the results in order. If some commands fail, it throws the first error
 * after the others have run, so that one refused value does not leave the other keys outdated. It gives up early only
 * if the fleet is unavailable.
 */
async function forAll<T>(items: readonly T[], run: (item: T) => Promise<boolean>): Promise<boolean[]> {
  const results: boolean[] = []
  const errors: RingholdError[] = []
  for (let at = 0; at < items.length && !errors.some(({ retryable }) => retryable); at += concurrency) {
    for (const result of await Promise.allSettled(items.slice(at, at + concurrency).map(run))) {
      if (result.status === 'fulfilled') results.push(result.value)
      else errors.push(result.reason)
    }
  }
  if (errors.length > 0) throw errors[0]
  return results
}

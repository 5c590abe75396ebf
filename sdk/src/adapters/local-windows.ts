/**
 * The fixed windows in which the stores for rate limiters count inside their process. A key's window starts when its
 * counter fails open.
 *
 * A refund does not say which request it is for, and at an access token's rate limit the fleet counts some requests of a
 * key but not others. Two rules keep a refund from taking off a request that was never added:
 *
 *  - While a window lasts, it also counts the requests that the fleet counts. So every refund applies to it.
 *  - A refund reaches the fleet only if the window has no request left that the fleet has not counted.
 */
import type { Cache } from '../cache-type.ts'
import { type LocalLimits, type LocalWindow, localLimitsOf } from '../collections/local-limits.ts'
import { ttlMsMax } from '../protocol/index.ts'

/** The count in a rate limit window, and the milliseconds until the window ends. */
export interface WindowCount {
  readonly current: number
  readonly ttl: number
}

/** The windows of one cache. The object has no state, because that belongs to the cache's client. */
export class LocalWindows {
  readonly #cache: string
  readonly #limits: LocalLimits

  constructor(cache: Cache) {
    this.#cache = cache.name
    this.#limits = cache[localLimitsOf]()
  }

  read(key: string): WindowCount | undefined {
    const window = this.#find(key)
    return window && this.#countOf(window)
  }

  /** Adds requests that the fleet has not counted. If the key has no window, it starts one of `windowMs`. */
  add(key: string, by: number, windowMs: number): WindowCount & { readonly created: boolean } {
    const found = this.#find(key)
    const { count, unshared, expiresAt } = found ?? { count: 0, unshared: 0, expiresAt: this.#endOf(windowMs) }
    const counted = this.#store(key, { count: count + by, unshared: Math.max(unshared + by, 0), expiresAt })
    return { ...counted, created: found === undefined }
  }

  /** Adds requests that the fleet has counted, if the key has a window. */
  addShared(key: string, by: number): void {
    const window = this.#find(key)
    if (window !== undefined) this.#store(key, { ...window, count: window.count + by })
  }

  /** Takes off requests that the fleet has not counted. Returns undefined, and changes nothing, if there are fewer. */
  refund(key: string, requests: number): WindowCount | undefined {
    const window = this.#find(key)
    if (window === undefined || window.unshared < requests) return undefined
    return this.#store(key, { ...window, count: window.count - requests, unshared: window.unshared - requests })
  }

  /** Takes off one request that the fleet has counted, if the key has a window that is not empty. */
  refundShared(key: string): void {
    const window = this.#find(key)
    if (window !== undefined && window.count > 0) this.#store(key, { ...window, count: window.count - 1 })
  }

  /** Starts a new window with a count that the fleet does not have. */
  set(key: string, count: number, windowMs: number): void {
    this.#store(key, { count, unshared: Math.max(count, 0), expiresAt: this.#endOf(windowMs) })
  }

  /** Replaces a key's window, if it has one, with a count that the fleet has stored. */
  setShared(key: string, count: number, windowMs: number): void {
    if (this.#find(key) !== undefined) this.#store(key, { count, unshared: 0, expiresAt: this.#endOf(windowMs) })
  }

  /** Lets a key's window, if it has one, end after `windowMs`. */
  extend(key: string, windowMs: number): void {
    const window = this.#find(key)
    if (window !== undefined) this.#store(key, { ...window, expiresAt: this.#endOf(windowMs) })
  }

  delete(key: string): void {
    this.#limits.delete(this.#cache, key)
  }

  deleteAll(prefix: string): void {
    this.#limits.deleteAll(this.#cache, prefix)
  }

  #find(key: string): LocalWindow | undefined {
    const state = this.#limits.get(this.#cache, key)
    return state !== undefined && 'count' in state ? state : undefined
  }

  #store(key: string, window: LocalWindow): WindowCount {
    this.#limits.set(this.#cache, key, window)
    return this.#countOf(window)
  }

  /** A window lasts as long as an entry can: at least a millisecond, and not forever. */
  #endOf(windowMs: number): number {
    // With a whole number, rounding cannot make the remaining time longer than the window.
    return Math.floor(this.#limits.now()) + Math.min(Math.max(Math.ceil(windowMs), 1), ttlMsMax)
  }

  #countOf({ count, expiresAt }: LocalWindow): WindowCount {
    return { current: count, ttl: Math.max(Math.ceil(expiresAt - this.#limits.now()), 1) }
  }
}

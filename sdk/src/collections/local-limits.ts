/**
 * The state with which a client's rate limiters keep limiting in their own process when their calls fail open. It belongs
 * to the client, so that all handles and stores share it. Only a call that has failed open adds to it, and it is dropped
 * once all of it has expired.
 */
import { LRUCache } from 'lru-cache'
import { storedKeyOf } from '../commands.ts'
import type { ExpiringBucket, Limits } from '../protocol/index.ts'
import type { Runtime } from '../time/timers.ts'

/** The most buckets and windows that a client keeps. Beyond that, the least recently used one is forgotten. */
export const localIdsMax = 50_000

/** The key of the cache's method with which an adapter gets the client's `LocalLimits`. */
export const localLimitsOf: unique symbol = Symbol.for('ringhold.localLimitsOf')

/** The fixed window of an adapter's counter. adapters/local-windows.ts has its rules. */
export interface LocalWindow {
  /** The requests of this process in the window. */
  readonly count: number
  /** The part of `count` that the fleet has not counted. */
  readonly unshared: number
  readonly expiresAt: number
}

export type LocalLimit = ExpiringBucket | LocalWindow

export class LocalLimits {
  readonly #runtime: Runtime
  readonly #limits: Limits
  #states: LRUCache<string, LocalLimit> | undefined
  /** The time at which all states have expired. */
  #endsAt = 0
  #advancedMs = 0

  constructor(runtime: Runtime, limits: Limits) {
    this.#runtime = runtime
    this.#limits = limits
  }

  /** Returns the time on the clock of `expiresAt`, in milliseconds. */
  now(): number {
    return this.#runtime.now() + this.#advancedMs
  }

  /** Follows `advance` of a test fleet. */
  advance(ms: number): void {
    this.#advancedMs += ms
  }

  /** Returns the state of a key, unless it has expired. */
  get(cache: string, key: string): LocalLimit | undefined {
    this.dropIfExpired()
    const state = this.#states?.get(this.#idOf(cache, key))
    return state !== undefined && state.expiresAt > this.now() ? state : undefined
  }

  set(cache: string, key: string, state: LocalLimit): void {
    // Unlike `max`, a size allocates nothing in advance.
    this.#states ??= new LRUCache({ maxSize: localIdsMax, sizeCalculation: () => 1 })
    this.#states.set(this.#idOf(cache, key), state)
    this.#endsAt = Math.max(this.#endsAt, state.expiresAt)
  }

  delete(cache: string, key: string): void {
    this.#states?.delete(this.#idOf(cache, key))
  }

  deleteAll(cache: string, prefix: string): void {
    const start = this.#idOf(cache, prefix)
    for (const id of [...(this.#states?.keys() ?? [])]) if (id.startsWith(start)) this.#states?.delete(id)
  }

  /** Frees the memory if all states have expired. */
  dropIfExpired(): void {
    if (this.#states !== undefined && this.now() >= this.#endsAt) this.#states = undefined
  }

  #idOf(cache: string, key: string): string {
    // `join` copies the characters. A concatenation could keep alive the whole header from which an ID was cut.
    return [cache, storedKeyOf(key, this.#limits)].join('/')
  }
}

/**
 * A BentoCache driver that uses Ringhold as the distributed (L2) layer:
 *
 *      const l2 = ringholdDriver({ cache: client.cache('bento') })
 *      new BentoCache({ default: 'both', stores: { both: bentostore().useL2Layer(l2) } })
 */
import type { Cache } from '../cache-type.ts'
import { startingBuses } from './bentocache-bus.ts'
import { oneCall, replaceCached } from './writes.ts'

export { BentoBus, type BentoBusOptions, ringholdBus } from './bentocache-bus.ts'

export interface BentoOptions {
  readonly cache: Cache
  /**
   * The prefix of every key, followed by a colon. BentoCache sets one for each of its stores. Default: 'bentocache'.
   */
  readonly prefix?: string | undefined
}

/** Returns the driver to pass to BentoCache's `useL2Layer`. */
export function ringholdDriver(options: BentoOptions): {
  options: BentoOptions
  factory: (config: Partial<BentoOptions>) => BentoDriver
} {
  const factory = ({ cache = options.cache, prefix = options.prefix }: Partial<BentoOptions> = {}): BentoDriver =>
    new BentoDriver({ cache, prefix })
  return { options, factory }
}

export class BentoDriver {
  readonly type = 'l2'
  readonly #cache: Cache
  readonly #prefix: string

  constructor({ cache, prefix = 'bentocache' }: BentoOptions) {
    this.#cache = cache
    this.#prefix = prefix
  }

  namespace(name: string): BentoDriver {
    return new BentoDriver({ cache: this.#cache, prefix: this.#keyOf(name) })
  }

  get(key: string): Promise<string | undefined> {
    return this.#run(() => this.#cache.get<string>(this.#keyOf(key)))
  }

  pull(key: string): Promise<string | undefined> {
    return this.#run(() => this.#cache.take<string>(this.#keyOf(key)))
  }

  set(key: string, value: string, ttl?: number): Promise<boolean> {
    return this.#run(() => replaceCached(this.#cache, { key: this.#keyOf(key), value, ttl }))
  }

  delete(key: string): Promise<boolean> {
    return this.#run(() => this.#cache.delete(this.#keyOf(key)))
  }

  /** Deletes keys. It returns true even if none of them existed, as BentoCache expects. */
  async deleteMany(keys: string[]): Promise<boolean> {
    await this.#run(() => this.#cache.deleteMany(keys.map((key) => this.#keyOf(key))))
    return true
  }

  clear(): Promise<void> {
    return this.#run(() => this.#cache.clear({ prefix: `${this.#prefix}:` }))
  }

  /** Does nothing, because the application owns the client and closes it. */
  async disconnect(): Promise<void> {}

  /** Makes a call once the buses have subscribed. All calls wait, so that they keep their order. */
  #run<T>(call: () => Promise<T>): Promise<T> {
    return startingBuses.size === 0 ? call() : oneCall(this.#cache, () => Promise.all(startingBuses).then(call))
  }

  #keyOf(key: string): string {
    return `${this.#prefix}:${key}`
  }
}

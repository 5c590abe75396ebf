/**
 * A BentoCache driver that uses Ringhold as the distributed (L2) layer:
 *
 *      const l2 = ringholdDriver({ cache: client.cache('bento') })
 *      new BentoCache({ default: 'both', stores: { both: bentostore().useL2Layer(l2) } })
 */
import type { Cache } from '../cache-type.ts'
import { localClears, runningClears, startingBuses, storePrefixes, watchLateDeletes } from './bentocache-order.ts'
import { aCache, aString, checkedOptions, checkValue, type OptionTable } from './option-checks.ts'
import { warnAndThrowOf } from './warnings.ts'
import { oneCall, replaceCached, untilDeleted, withAnyPrefix } from './writes.ts'

export { BentoBus, type BentoBusOptions, ringholdBus } from './bentocache-bus.ts'

export interface BentoOptions {
  readonly cache: Cache
  /**
   * The prefix of every key, followed by a colon. BentoCache sets one for each of its stores. Default: 'bentocache'.
   */
  readonly prefix?: string | undefined
}

const optionTable: OptionTable = {
  subject: 'ringholdDriver',
  rules: { cache: aCache, prefix: aString },
  advice: { connection: 'use `cache: client.cache(name)`', client: 'use `cache: client.cache(name)`' },
}

/** Returns the driver to pass to BentoCache's `useL2Layer`. */
export function ringholdDriver(options: BentoOptions): {
  options: BentoOptions
  factory: (config: Partial<BentoOptions>) => BentoDriver
} {
  const { prefix: own, ...passed } = checkedOptions(options, optionTable)
  checkValue(passed.cache, aCache, 'ringholdDriver', '`cache`')
  function factory({ cache = passed.cache, prefix }: Partial<BentoOptions> = {}): BentoDriver {
    if (prefix !== undefined) storePrefixes.add(prefix)
    return new BentoDriver({ cache, prefix: own ?? prefix })
  }
  // BentoCache passes these options to the factory, where the driver's own prefix would hide the store's.
  return { options: passed, factory }
}

/** The most reads for one `get`, so that a steady stream of clears cannot hold it up. */
const readAttempts = 3

export class BentoDriver {
  readonly type = 'l2'
  readonly #cache: Cache
  readonly #prefix: string
  /** With an L1 layer, BentoCache hides the errors of L2. */
  readonly #warnAndThrow: (error: unknown) => never

  constructor({ cache, prefix = 'bentocache' }: BentoOptions) {
    this.#cache = cache
    this.#prefix = prefix
    this.#warnAndThrow = warnAndThrowOf('the BentoCache driver', cache.name)
    watchLateDeletes(cache)
  }

  namespace(name: string): BentoDriver {
    return new BentoDriver({ cache: this.#cache, prefix: this.#keyOf(name) })
  }

  get(key: string): Promise<string | undefined> {
    return this.#run(() => this.#read(this.#keyOf(key)))
  }

  pull(key: string): Promise<string | undefined> {
    return this.#run(() => this.#cache.take<string>(this.#keyOf(key)))
  }

  set(key: string, value: string, ttl?: number): Promise<boolean> {
    return this.#run(() => replaceCached(this.#cache, { key: this.#keyOf(key), value, ttl }))
  }

  delete(key: string): Promise<boolean> {
    return this.#run(() => this.#cache.delete(this.#keyOf(key), untilDeleted))
  }

  /** Deletes keys. It returns true even if none of them existed, as BentoCache expects. */
  async deleteMany(keys: string[]): Promise<boolean> {
    await this.#run(() =>
      this.#cache.deleteMany(
        keys.map((key) => this.#keyOf(key)),
        untilDeleted,
      ),
    )
    return true
  }

  clear(): Promise<void> {
    const cleared = this.#run(() => this.#cache.clear({ prefix: `${this.#prefix}:`, ...withAnyPrefix }))
    runningClears.add(cleared)
    return cleared.finally(() => runningClears.delete(cleared))
  }

  /** Does nothing, because the application owns the client and closes it. */
  async disconnect(): Promise<void> {}

  /** Reads a value, and reads it again if a clear has overtaken the reply, because BentoCache copies it into L1. */
  #read(storedKey: string): Promise<string | undefined> {
    return oneCall(this.#cache, async () => {
      for (let attempt = 1; ; attempt++) {
        const { count } = localClears
        const value = await this.#cache.get<string>(storedKey)
        if (value === undefined || count === localClears.count || attempt === readAttempts) return value
      }
    })
  }

  /** Makes a call once the buses have subscribed. All calls wait, so that they keep their order. */
  #run<T>(call: () => Promise<T>): Promise<T> {
    const result = startingBuses.size === 0 ? call() : oneCall(this.#cache, () => Promise.all(startingBuses).then(call))
    return result.catch(this.#warnAndThrow)
  }

  #keyOf(key: string): string {
    return `${this.#prefix}:${key}`
  }
}

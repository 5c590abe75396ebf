/**
 * The soak test's calls on the SDK's handles, in the cache with reserved memory: small changes to a hash, a set and a
 * sorted set of thousands of elements, a rate limiter, and a lock.
 *
 * Each client changes its own share of a collection, one call at a time. It therefore knows every result exactly,
 * although the other clients change the same key concurrently.
 */
import { setTimeout as pause } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import type { Cache } from '@ringhold/sdk'
import type { Findings } from './findings.ts'
import type { Activity } from './pacer.ts'
import type { Random } from './random.ts'

const elementsPerClient = 1_500
const policy = { limit: 4, periodMs: 1_000, burst: 8 }

type Changed = { readonly stored: boolean } & Partial<Record<'copies' | 'added' | 'removed' | 'value', number>>

/** A collection as a map from names to numbers. Every member of a set has the number 1, and cannot be incremented. */
interface Collection {
  get(name: string): Promise<number | undefined>
  getAll(): Promise<[string, number | undefined][]>
  set(entries: [string, number][]): Promise<Changed>
  increment?(name: string, by: number): Promise<Changed>
  remove(name: string): Promise<Changed>
}

function collectionsOf(cache: Cache): Record<string, Collection> {
  const hash = cache.hash('large:hash', 'number')
  const set = cache.memberSet('large:set')
  const sorted = cache.sortedSet('large:zset')
  return {
    hash: {
      get: (name) => hash.get(name),
      getAll: async () => Object.entries(await hash.getAll()),
      set: (entries) => hash.set(Object.fromEntries(entries)),
      increment: (name, by) => hash.increment(name, by),
      remove: (name) => hash.remove(name),
    },
    set: {
      get: async (name) => ((await set.has(name)) ? 1 : undefined),
      getAll: async () => [...(await set.getAll())].map((name) => [name, 1]),
      set: (entries) => set.add(entries.map(([name]) => name)),
      remove: (name) => set.remove(name),
    },
    'sorted set': {
      get: async (name) => (await sorted.get(name))?.score,
      getAll: async () => (await sorted.range()).map(({ member, score }) => [member, score]),
      set: (entries) => sorted.set(entries),
      increment: (name, by) => sorted.increment(name, by),
      remove: (name) => sorted.remove(name),
    },
  }
}

/** One client's share of a collection, with the numbers that it must have. */
class Share {
  readonly #label: string
  readonly #prefix: string
  readonly #collection: Collection
  readonly #random: Random
  readonly #findings: Findings
  #expected = new Map<string, number | undefined>()
  /** Whether a call has failed, so that the share must be read again before anything is known about it. */
  #isUnknown = false
  /** Whether a write had only one copy, which the crash of a node may lose. */
  #isFragile = false

  constructor(label: string, prefix: string, collection: Collection, random: Random, findings: Findings) {
    this.#label = label
    this.#prefix = prefix
    this.#collection = collection
    this.#random = random
    this.#findings = findings
  }

  fill(): Promise<void> {
    return this.#attempt(() => this.#set(Array.from({ length: elementsPerClient }, (_, at) => this.#prefix + at)))
  }

  /** Makes one random call, and checks its result. */
  step(): Promise<void> {
    const name = this.#prefix + this.#random.below(elementsPerClient)
    const draw = this.#random.next()
    if (this.#isUnknown || draw < 0.02) return this.verify()
    return this.#attempt(async () => {
      const before = this.#expected.get(name)
      if (draw < 0.2) return this.#check(`get ${name}`, await this.#collection.get(name), before)
      if (draw < 0.3) {
        this.#expected.delete(name)
        const { removed } = this.#written(await this.#collection.remove(name))
        return this.#check(`remove ${name}`, removed, before === undefined ? 0 : 1)
      }
      if (draw < 0.5 || this.#collection.increment === undefined) return this.#set([name])
      const by = this.#random.between(1, 100)
      this.#expected.set(name, (before ?? 0) + by)
      const { value } = this.#written(await this.#collection.increment(name, by))
      this.#check(`increment ${name}`, value, this.#expected.get(name))
    })
  }

  /** Reads the whole collection, and checks every element of the share. */
  verify(): Promise<void> {
    return this.#attempt(async () => {
      const found = new Map((await this.#collection.getAll()).filter(([name]) => name.startsWith(this.#prefix)))
      const names = new Set([...found.keys(), ...this.#expected.keys()])
      const wrong = [...names].find((name) => found.get(name) !== this.#expected.get(name))
      if (wrong !== undefined) this.#check(`${wrong} in getAll`, found.get(wrong), this.#expected.get(wrong))
      this.#expected = found
      this.#isUnknown = false
    })
  }

  async #set(names: readonly string[]): Promise<void> {
    const missing = names.filter((name) => !this.#expected.has(name)).length
    const numberOf = () => (this.#collection.increment === undefined ? 1 : this.#random.below(10 ** 6))
    const entries = names.map((name): [string, number] => [name, numberOf()])
    for (const [name, number] of entries) this.#expected.set(name, number)
    this.#check(`set ${names[0]}`, this.#written(await this.#collection.set(entries)).added, missing)
  }

  #written(changed: Changed): Changed {
    if (changed.copies === 1) {
      this.#findings.singleCopyWrites++
      this.#isFragile ||= !this.#findings.isNodeKilled
    }
    return changed
  }

  #check(call: string, found: unknown, expected: unknown): void {
    if (this.#isFragile && this.#findings.isNodeKilled) [this.#isUnknown, this.#isFragile] = [true, false]
    if (this.#isUnknown || isDeepStrictEqual(found, expected)) return
    this.#findings.add('miscounted', () => `${this.#label}: ${call} gave ${found} instead of ${expected} at ${now()}`)
    this.#isUnknown = true
  }

  async #attempt(call: () => Promise<void>): Promise<void> {
    try {
      await call()
    } catch (error) {
      this.#isUnknown = true
      this.#findings.addFailure(this.#label, error)
    }
  }
}

export class TypedCalls {
  readonly #caches: readonly Cache[]
  readonly #random: Random
  readonly #findings: Findings
  readonly #shares: readonly Share[]
  readonly #admitted = { count: 0, sinceMs: Number.POSITIVE_INFINITY }
  /** The job that has started last. `signal` is present until it ends. */
  #job: { readonly fence: number; signal?: AbortSignal | undefined } = { fence: 0 }

  /** `caches` has the same cache once for each client. */
  constructor(caches: readonly Cache[], random: Random, findings: Findings) {
    this.#caches = caches
    this.#random = random
    this.#findings = findings
    this.#shares = caches.flatMap((cache, at) =>
      Object.entries(collectionsOf(cache)).map(
        ([type, collection]) => new Share(`the large ${type}`, `client-${at + 1}:`, collection, random, findings),
      ),
    )
  }

  async fill(): Promise<void> {
    await Promise.all(this.#shares.map((share) => share.fill()))
  }

  async verify(): Promise<void> {
    await Promise.all(this.#shares.map((share) => share.verify()))
  }

  activities(): Activity[] {
    const onAnyClient = (name: string, perSecond: number, call: (cache: Cache) => Promise<unknown>): Activity => ({
      name,
      perSecond,
      run: () => call(this.#random.pick(this.#caches)).catch((error) => this.#findings.addFailure(name, error)),
    })
    return [
      ...this.#shares.map((share) => ({ name: 'handle calls', perSecond: 4, concurrency: 1, run: () => share.step() })),
      onAnyClient('limiter calls', 12, (cache) => this.#consume(cache)),
      onAnyClient('locks', 2, () => Promise.all(this.#caches.map((cache) => this.#lock(cache)))),
    ]
  }

  async #consume(cache: Cache): Promise<void> {
    const admitted = this.#admitted
    admitted.sinceMs = Math.min(admitted.sinceMs, performance.now())
    const result = await cache.limiter('limiter', policy).consume('all')
    const most = policy.burst + ((performance.now() - admitted.sinceMs) * policy.limit) / policy.periodMs
    const isValid = result.allowed ? ++admitted.count <= most : result.remaining === 0 && result.retryAfterMs > 0
    if (isValid) return
    const seen = `${JSON.stringify(result)} after ${admitted.count} of at most ${most.toFixed(1)} requests`
    this.#findings.add('miscounted', () => `the limiter gave ${seen} at ${now()}`)
  }

  #lock(cache: Cache): Promise<unknown> {
    const run = async ({ fence, signal }: { fence: number; signal: AbortSignal }) => {
      const previous = this.#job
      if (previous.signal?.aborted === false || fence <= previous.fence) {
        const state = previous.signal === undefined ? 'ended' : 'running'
        this.#findings.add('miscounted', () => `lock ${fence} followed the ${state} job ${previous.fence} at ${now()}`)
      }
      const job = { fence, signal: signal as AbortSignal | undefined }
      this.#job = job
      await pause(this.#random.below(50))
      job.signal = undefined
    }
    return cache.withLock('lock', run, { waitMs: 200 })
  }
}

function now(): string {
  return `${(performance.now() / 1000).toFixed(3)} s`
}

/** A counter that all clients raise by one. Each call must count once, however often it is retried. */
import type { Cache } from '#sdk/cache.js'
import type { Application } from './application.ts'
import type { Calls } from './calls.ts'

interface CounterKind {
  /** Adds one, and returns the new count. */
  readonly add: (cache: Cache, key: string) => Promise<unknown>
  readonly read: (cache: Cache, key: string) => Promise<unknown>
  /** The most calls that a client starts together. */
  readonly burstMax: number
}

const plainRead: CounterKind['read'] = async (cache, key) =>
  Buffer.from((await cache.getBytes(key))?.value ?? []).toString()

export const counterKinds: Record<string, CounterKind> = {
  increment: { add: async (cache, key) => (await cache.increment(key)).value, read: plainRead, burstMax: 8 },
  'hash.increment': {
    add: async (cache, key) => ((await cache.hash(key, 'number').increment('count')) as { value?: number }).value,
    read: (cache, key) => cache.hash(key, 'number').get('count'),
    burstMax: 4,
  },
  update: { add: (cache, key) => cache.update<number>(key, (count = 0) => count + 1), read: plainRead, burstMax: 1 },
}

export class SharedCounter {
  readonly kind: CounterKind
  readonly #calls: Calls
  readonly #key: string
  readonly #counts: unknown[] = []
  #unknown = 0

  constructor(calls: Calls, key: string, kind: CounterKind) {
    this.kind = kind
    this.#calls = calls
    this.#key = key
  }

  async add(application: Application): Promise<void> {
    const key = this.#key
    const { value, error } = await this.#calls.make(application, `add to ${key}`, (cache) => this.kind.add(cache, key))
    if (error === undefined) this.#counts.push(value)
    else if (error.executed !== 'no') this.#unknown++
  }

  /** Reads the counter, and returns how it contradicts the calls. Call it when all of them have ended. */
  async findViolation({ cache }: Application): Promise<string | undefined> {
    const counts = this.#counts
    const repeated = counts.find((count, at) => counts.indexOf(count) < at)
    if (repeated !== undefined) return `a count is wrong: two calls on ${this.#key} have returned ${repeated}`
    const total = Number((await this.kind.read(cache, this.#key)) ?? 0)
    if (total >= counts.length && total <= counts.length + this.#unknown) return undefined
    return `a count is wrong: ${this.#key} is ${total} after ${counts.length} calls, and ${this.#unknown} with an unknown outcome`
  }
}

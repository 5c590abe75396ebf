/**
 * Checks that two kinds of write can share a busy key. They alternate at 1,000 calls per second, and must behave as the
 * same calls do on another key when each waits for the one before.
 */
import { bucketType } from '@ringhold/sdk/internal/protocol'
import type { Cache } from '#sdk/cache.js'
import type { Application } from './application.ts'
import { type Ended, offer, timed } from './open-load.ts'
import type { SdkWorld } from './sdk-world.ts'

/** The delay of every link in each direction. */
export const linkMs = 3
/** The 99th percentile of the calls' durations may be this many round trips. */
export const roundTripsMax = 8
/** Concurrent calls may need this many times the bytes of sequential ones, which leaves room for pings. */
const bytesFactorMax = 1.25

const ttlMs = 3_600_000
/** This limiter gains a token so rarely that the time of a call does not change its result. */
const policy = { limit: 10_000, periodMs: 30 * 86_400_000 }
const limiterName = 'busy'

/** A key, and the ID under which the limiter uses it. */
interface BusyKey {
  readonly cache: Cache
  readonly key: string
  readonly id: string
}

interface Write {
  /** Gives the key a value on which the write has an effect. `names` has one element for each call. */
  readonly prepare?: (busy: BusyKey, names: string[]) => Promise<unknown>
  readonly call: (busy: BusyKey, at: number) => Promise<unknown>
}

const hashAt = ({ cache, key }: BusyKey) => cache.hash(key, 'number')
const consume = ({ cache, id }: BusyKey, cost: number) => cache.limiter(limiterName, policy).consume(id, { cost })
const numbered = (names: string[]) => Object.fromEntries(names.map((name) => [name, 0]))
const plain = (call: Write['call']): Write => ({ prepare: ({ cache, key }) => cache.set(key, 0), call })

/** The SDK's writes that are one command, with the options that change how they are ordered. */
export const writes = {
  set: plain(({ cache, key }, at) => cache.set(key, at)),
  'set ifAbsent': { call: ({ cache, key }, at) => cache.set(key, at, { ifAbsent: true }) },
  'set ifPresent': plain(({ cache, key }, at) => cache.set(key, at, { ifPresent: true })),
  'set ifVersion': plain(({ cache, key }, at) => cache.set(key, at, { ifVersion: 1 })),
  delete: plain(({ cache, key }) => cache.delete(key)),
  take: plain(({ cache, key }) => cache.take(key)),
  touch: plain(({ cache, key }) => cache.touch(key, { ttlMs })),
  getAndTouch: plain(({ cache, key }) => cache.getAndTouch(key, { ttlMs })),
  increment: plain(({ cache, key }, at) => cache.increment(key, 1 + (at % 3))),
  'increment with max': plain(({ cache, key }) => cache.increment(key, 1, { max: 1_000_000 })),
  'hash.set': { call: (busy, at) => hashAt(busy).set({ [at % 5]: at }) },
  'hash.increment': { call: (busy, at) => hashAt(busy).increment(String(at % 5)) },
  'hash.remove': {
    prepare: (busy, names) => hashAt(busy).set(numbered(names)),
    call: (busy, at) => hashAt(busy).remove(String(at)),
  },
  'memberSet.add': { call: ({ cache, key }, at) => cache.memberSet(key).add(String(at)) },
  'memberSet.add of one member': { call: ({ cache, key }) => cache.memberSet(key).add('same') },
  'memberSet.remove': {
    prepare: ({ cache, key }, names) => cache.memberSet(key).add(names),
    call: ({ cache, key }, at) => cache.memberSet(key).remove(String(at)),
  },
  'sortedSet.set': { call: ({ cache, key }, at) => cache.sortedSet(key).set({ [at % 5]: at }) },
  'sortedSet.increment': { call: ({ cache, key }, at) => cache.sortedSet(key).increment(String(at % 5)) },
  'sortedSet.remove': {
    prepare: ({ cache, key }, names) => cache.sortedSet(key).set(numbered(names)),
    call: ({ cache, key }, at) => cache.sortedSet(key).remove(String(at)),
  },
  'consume 1': { call: (busy) => consume(busy, 1) },
  'consume 2': { call: (busy) => consume(busy, 2) },
} satisfies Record<string, Write>

export type WriteName = keyof typeof writes
export type Pair = readonly [WriteName, WriteName]

const names = Object.keys(writes) as WriteName[]

/** Every pair of writes once, including each write with itself. */
export const pairs: readonly Pair[] = names.flatMap((first, at) =>
  names.slice(at).map((second): Pair => [first, second]),
)

export interface Verdict {
  /** How the concurrent calls have differed from the sequential ones in anything but their duration. */
  readonly faults: string[]
  /** The 99th percentile of their durations, in round trips. */
  readonly roundTrips: number
}

export class PairCheck {
  readonly #world: SdkWorld
  readonly #application: Application
  #ids = 0

  constructor(world: SdkWorld, application: Application) {
    this.#world = world
    this.#application = application
  }

  async judge(pair: Pair, calls: number): Promise<Verdict> {
    const world = this.#world
    const expected = await this.#run(pair, calls, async (call) => {
      const ended: Ended<unknown>[] = []
      for (let at = 0; at < calls; at++) ended.push(await timed(world.time, () => call(at)))
      return ended
    })
    const { ended, results, bytes } = await this.#run(pair, calls, (call) => offer(world, calls, 1, call))
    const faults: string[] = []
    const at = results.findIndex((result, at) => result !== expected.results[at])
    if (at >= 0) faults.push(`call ${at} has returned ${results[at]} instead of ${expected.results[at]}`)
    const error = [...expected.ended, ...ended].find(
      ({ error }) => error && !/^RINGHOLD_NOT_A_/.test(error.code),
    )?.error
    if (error !== undefined) faults.push(`a call has failed: ${error.message}`)
    if (bytes > bytesFactorMax * expected.bytes) faults.push(`it needs ${bytes} bytes instead of ${expected.bytes}`)
    const durations = ended.map(({ tookMs }) => tookMs).sort((one, other) => one - other)
    return { faults, roundTrips: (durations[Math.ceil(0.99 * durations.length) - 1] as number) / (2 * linkMs) }
  }

  /** Makes the calls on a new key. The last of the results is the key's final entry. */
  async #run(pair: Pair, calls: number, start: (call: (at: number) => Promise<unknown>) => Promise<Ended<unknown>[]>) {
    const application = this.#application
    const busy = this.#newKey()
    const both = pair.map((name): Write => writes[name])
    const elements = Array.from({ length: calls }, (_, at) => String(at))
    await both.find(({ prepare }) => prepare)?.prepare?.(busy, elements)
    const bytesBefore = application.bytes
    const ended = await start((at) => (both[at % 2] as Write).call(busy, at))
    const bytes = application.bytes - bytesBefore
    const results = ended.map(({ value, error }) => error?.code ?? JSON.stringify(value, withoutTimes))
    return { ended, bytes, results: [...results, await entryOf(busy)] }
  }

  /** Returns a key that the first node does not coordinate, so that it forwards the calls of a client that uses it. */
  #newKey(): BusyKey {
    const { cache, engine } = this.#application
    for (;;) {
      const id = String(1_000_000 + this.#ids++)
      const key = `${limiterName}:${id}`
      if (engine.fleet.ownerOf(key) !== this.#world.seedNames[0]) return { cache, key, id }
    }
  }
}

export function withoutTimes(name: string, value: unknown): unknown {
  return name === 'version' || name.endsWith('Ms') ? typeof value : value
}

async function entryOf({ cache, key }: BusyKey): Promise<string> {
  const entry = await cache.exportEntry(key)
  if (entry === undefined) return 'no entry'
  // A limiter's bucket holds a time.
  const value = entry.contentType === bucketType ? '' : Buffer.from(entry.value).toString('hex')
  return `${entry.contentType} ${value} ${entry.expiresAt === undefined ? 'without' : 'with'} a TTL`
}

/**
 * The soak test's mix of operations. It uses five caches:
 *
 *     pages      evictable; small and medium values with TTLs and tags, more than fit into memory
 *     files      evictable; values of up to 8 MiB
 *     scratch    evictable; cleared every few seconds, as a whole or by prefix
 *     counters   evictable; tagged, invalidated and cleared while they are incremented
 *     sessions   reserved with `memoryShare`; no entry may be lost
 *
 * The caches share key and tag names, so an operation that reaches into another cache is noticed. The rates of
 * everything but deletes and tags are low, so that the clients and three nodes fit on two cores; `load` raises them.
 *
 * A third of the load goes through the Redis port, on the same keys as the rest. Some of it uses scripts. Only
 * the hashes, sets and sorted sets have keys of their own, in `sessions`, and so have the calls in typed-calls.ts.
 */
import { setTimeout as pause } from 'node:timers/promises'
import type { Ringhold } from '@ringhold/sdk'
import { tagHashSeed } from '@ringhold/sdk/internal/protocol'
import { hash32 } from '@ringhold/sdk/ring'
import { type AnyCaller, type Caller, CheckedCache, type Write } from './checked-cache.ts'
import type { Findings } from './findings.ts'
import { nearCacheLagMs } from './model.ts'
import type { Activity } from './pacer.ts'
import { Random } from './random.ts'
import { RedisCache, withoutErrors } from './redis-cache.ts'
import { RedisClient, type RedisNode, type Send } from './redis-client.ts'
import { collectionTypes, RedisCollections } from './redis-collections.ts'
import { scriptLoads } from './redis-scripts.ts'
import { TypedCalls } from './typed-calls.ts'
import { valueBytesMax } from './values.ts'

export interface WorkloadOptions {
  readonly seed: number
  readonly memoryBytes: number
  readonly largestBytes: number
  readonly deletesPerSecond: number
  readonly tagsPerSecond: number
  /** Multiplier for the rates of all operations except deletes and tag invalidations. */
  readonly load: number
  readonly timeoutMs: number
}

export interface WorkloadClients {
  /** Clients without a near cache. */
  readonly plain: readonly Ringhold[]
  readonly near: Ringhold
  /** Runs a plain HTTP request against a node that is in service, as a load balancer would. */
  readonly viaNode: (request: (url: string) => Promise<void>) => Promise<void>
  /** Returns the node in service to which a load balancer would send the next Redis connection. */
  readonly nextRedisNode: () => RedisNode
}

/** The clients of one cache. */
interface Callers {
  readonly plain: readonly Caller[]
  readonly near: Caller
  readonly redis: readonly AnyCaller[]
  /** A Redis client for KEYS, which would hold back the later commands of a shared connection. */
  readonly listing: AnyCaller
  /** A Redis client that disconnects without reading its replies, often in the middle of a request. */
  readonly disconnecting: AnyCaller
  /** A Redis client that stops reading for a while. */
  readonly stalling: AnyCaller
}

/** The value of `RINGHOLD_CACHES` that the workload needs. */
export const cacheSettings = { files: { valueBytesMax }, sessions: { memoryShare: 0.2 } }

const MiB = 2 ** 20
/**
 * Number of keys in the `pages` cache per MiB of one node's memory. Values average 9 KiB, so the full data set is
 * several times the fleet's capacity.
 */
const pagesPerMiB = 640
/**
 * Number of keys in the `sessions` cache per MiB of one node's memory. During a restart, two nodes hold all sessions.
 * The sessions then fill about half of the memory reserved for them.
 */
const sessionsPerMiB = 300
const entriesPerGroup = 20
const hotPages = 500
const fileCount = 12
const scratchCount = 1_000
const counterCount = 16
const collectionCount = 400
/**
 * Deletes and tag invalidations are sent at this multiple of their required rates. The margin makes up for slower calls
 * while a node restarts.
 */
const headroom = 1.08
/**
 * The share of the calls that use the Redis port, among those that it can express. It is more than a third, because
 * Redis has no tags, near caches or `getOrSet`.
 */
const redisShare = 0.37
/** The share of the Redis calls that use scripts, in the caches with small values. */
const scriptShare = 1 / 3
/** A client that stops reading does so for up to this time, which is longer than a node waits for it. */
const stallMsMax = 12_000
/** A Redis client writes at least this many bytes, so that no value is valid UTF-8, which the SDK reads as a string. */
const redisValueBytesMin = 100

export class Workload {
  readonly #redisClients: RedisClient[] = []
  readonly #options: WorkloadOptions
  readonly #clients: WorkloadClients
  readonly #random: Random
  readonly #pages: CheckedCache
  readonly #files: CheckedCache
  readonly #scratch: CheckedCache
  readonly #counters: CheckedCache
  readonly #sessions: CheckedCache
  readonly #collections: CheckedCache
  readonly #collectionCallers: readonly AnyCaller[]
  readonly #typedCalls: TypedCalls
  readonly #callers = new Map<CheckedCache, Callers>()
  readonly #pageCount: number
  readonly #sessionCount: number
  #lastUnused = 0

  constructor(options: WorkloadOptions, clients: WorkloadClients, findings: Findings) {
    this.#options = options
    this.#clients = clients
    this.#random = new Random(options.seed)
    this.#pageCount = Math.round((options.memoryBytes / MiB) * pagesPerMiB)
    this.#sessionCount = Math.round((options.memoryBytes / MiB) * sessionsPerMiB)
    const random = this.#random
    const open = (name: string): CheckedCache => {
      const cache = new CheckedCache(name, findings, { isEvictable: name !== 'sessions' })
      const nearCache = { bytesMax: 8 * MiB }
      const scripts = name === 'pages' || name === 'files' ? {} : { scriptShare }
      const redisClient = () => this.#redisClient(name)
      const redisCaller = (name: string, send: Send): AnyCaller => ({
        name,
        cache: new RedisCache({ send, random, findings, ...scripts }),
        lagMs: 0,
      })
      const disconnect: Send = (commands) => redisClient().sendAndDisconnect(commands, random.pick([1, random.next()]))
      const stall: Send = (commands) => redisClient().sendAndStall(commands, random.below(stallMsMax))
      this.#callers.set(cache, {
        redis: times(2, (at) => redisCaller(`Redis client ${at + 1}`, this.#lastingRedisClient(name).send)),
        listing: redisCaller('the Redis client for KEYS', this.#lastingRedisClient(name).send),
        disconnecting: redisCaller('a Redis client that disconnects', disconnect),
        stalling: { ...redisCaller('a Redis client that stops reading', stall), isSlow: true },
        plain: clients.plain.map((client, at) => ({ name: `client ${at + 1}`, cache: client.cache(name), lagMs: 0 })),
        near: { name: 'the near-cache client', cache: clients.near.cache(name, { nearCache }), lagMs: nearCacheLagMs },
      })
      return cache
    }
    this.#pages = open('pages')
    this.#files = open('files')
    this.#scratch = open('scratch')
    this.#counters = open('counters')
    this.#sessions = open('sessions')
    this.#collections = new CheckedCache('sessions', findings, { isEvictable: false })
    this.#collectionCallers = times(3, (at) => ({
      name: `Redis client ${at + 1} for collections`,
      cache: new RedisCollections({ send: this.#lastingRedisClient('sessions').send, random, findings }),
      lagMs: 0,
    }))
    this.#typedCalls = new TypedCalls(
      clients.plain.map((client) => client.cache('sessions')),
      random,
      findings,
    )
  }

  /** Loads the scripts, and writes every collection and session once, and then enough pages to fill the memory. */
  async fill(): Promise<void> {
    const loader = this.#redisClient('sessions')
    withoutErrors(await loader.send(scriptLoads))
    loader.close()
    await this.#typedCalls.fill()
    const collections = times(collectionCount, (index) => this.#collection(index))
    for (const batch of batchesOf(collections, 50)) await this.#collections.set(this.#collectionCaller(), batch)
    const sessions = times(this.#sessionCount, (index) => this.#session(index))
    const pages = times(Math.floor(this.#pageCount / 3), (index) => this.#page(index))
    for (const batch of batchesOf(sessions)) await this.#sessions.set(this.#caller(this.#sessions), batch)
    for (const batch of batchesOf(pages)) await this.#pages.set(this.#caller(this.#pages), batch)
  }

  /** Reads every key that was ever written. */
  async verify(): Promise<void> {
    await this.#typedCalls.verify()
    await this.#collections.get(this.#collectionCaller(), this.#collections.keys())
    for (const cache of this.#callers.keys()) {
      for (const keys of batchesOf(cache.keys(), cache === this.#files ? 1 : undefined)) {
        await cache.get(this.#caller(cache), keys)
      }
    }
  }

  activities(): Activity[] {
    const scaled = [this.#writes(), this.#reads(), this.#counting(), this.#collecting(), this.#unruly(), this.#others()]
      .flat()
      .concat(this.#typedCalls.activities())
      .map((activity) => ({
        ...activity,
        perSecond: activity.perSecond * this.#options.load,
      }))
    return [...this.#deletes(), ...this.#invalidations(), ...scaled]
  }

  #deletes(): Activity[] {
    const [random, pages, sessions] = [this.#random, this.#pages, this.#sessions]
    const rate = this.#options.deletesPerSecond * headroom
    const name = 'deletes'
    const absent = (cache: CheckedCache) => (batch: number) =>
      cache.deleteAbsent(this.#anyCaller(cache), this.#unused(batch))
    const present = (cache: CheckedCache, index: () => number) => async (batch: number) => {
      const keys = times(batch, () => keyOf(index()))
      await cache.delete(this.#anyCaller(cache), keys)
      await cache.get(this.#anyCaller(cache), keys.slice(0, 5))
    }
    return [
      { name, perSecond: rate * 0.89, batch: 250, concurrency: 3, run: absent(pages) },
      { name, perSecond: rate * 0.098, batch: 125, concurrency: 2, run: absent(sessions) },
      { name, perSecond: rate * 0.01, batch: 50, run: present(pages, () => random.skewed(this.#pageCount)) },
      { name, perSecond: rate * 0.002, batch: 10, run: present(sessions, () => this.#changingSession()) },
    ]
  }

  #invalidations(): Activity[] {
    const [random, pages, sessions] = [this.#random, this.#pages, this.#sessions]
    const rate = this.#options.tagsPerSecond * headroom
    const name = 'tags'
    // Nodes identify a tag by a 32-bit hash (docs/guarantees.md), so skip the new tags that collide with a session's.
    const hashOf = (tag: string): number => hash32(tag, tagHashSeed)
    const used = new Set([rowTagOf, groupTagOf].flatMap((tagOf) => times(this.#sessionCount, tagOf).map(hashOf)))
    const unusedTags = (count: number): string[] => this.#unused(count).filter((tag) => !used.has(hashOf(tag)))
    // In each batch, 5% of the tags belong to one entry each. The other tags are newly generated and match no entry.
    const rows = (cache: CheckedCache, index: () => number) => async (batch: number) => {
      const indexes = times(batch / 20, index)
      await cache.invalidate(this.#caller(cache), indexes.map(rowTagOf), unusedTags(batch - indexes.length))
      await cache.get(this.#caller(cache), indexes.map(keyOf))
    }
    const group = async (): Promise<void> => {
      const index = random.below(this.#pageCount)
      await pages.invalidate(this.#caller(pages), [groupTagOf(index)])
      await pages.get(this.#caller(pages), [keyOf(index)])
    }
    const single = (): Promise<void> => pages.invalidate(this.#caller(pages), [rowTagOf(random.below(hotPages))])
    return [
      { name, perSecond: rate * 0.896, batch: 200, run: rows(pages, () => random.skewed(this.#pageCount)) },
      { name, perSecond: rate * 0.1, batch: 100, run: rows(sessions, () => this.#changingSession()) },
      { name, perSecond: rate * 0.002, run: group },
      { name, perSecond: rate * 0.002, run: single },
    ]
  }

  #writes(): Activity[] {
    const random = this.#random
    const set = (cache: CheckedCache, write: () => Write) => (batch: number) => {
      const caller = this.#anyCaller(cache)
      const writes = times(batch, write)
      return cache.set(caller, caller.cache instanceof RedisCache ? writes.map(forRedis) : writes)
    }
    const scratch = (): Write => ({ key: keyOf(random.below(scratchCount)), bytes: random.between(40, 400) })
    const name = 'writes'
    return [
      { name, perSecond: 360, batch: 60, run: set(this.#pages, () => this.#page(random.skewed(this.#pageCount))) },
      { name, perSecond: 35, batch: 25, run: set(this.#sessions, () => this.#session(this.#changingSession())) },
      { name, perSecond: 50, batch: 50, run: set(this.#scratch, scratch) },
      { name: 'large writes', perSecond: 1 / 3, concurrency: 1, run: set(this.#files, () => this.#file()) },
    ]
  }

  #reads(): Activity[] {
    const random = this.#random
    const keys = (batch: number, count: number): string[] => times(batch, () => keyOf(random.skewed(count)))
    const get = (cache: CheckedCache, count: number) => (batch: number) =>
      cache.get(this.#anyCaller(cache), keys(batch, count))
    const getNear = (cache: CheckedCache) => (batch: number) =>
      cache.get(this.#callersOf(cache).near, keys(batch, hotPages))
    const name = 'reads'
    return [
      { name, perSecond: 300, batch: 100, run: get(this.#pages, this.#pageCount) },
      { name, perSecond: 260, batch: 100, run: get(this.#sessions, this.#sessionCount) },
      { name, perSecond: 50, batch: 50, run: get(this.#scratch, scratchCount) },
      { name: 'large reads', perSecond: 1 / 3, concurrency: 1, run: get(this.#files, fileCount) },
      { name: 'near-cache reads', perSecond: 50, batch: 50, run: getNear(this.#pages) },
      { name: 'near-cache reads', perSecond: 50, batch: 50, run: getNear(this.#sessions) },
      { name: 'near-cache reads', perSecond: 100, batch: 50, run: getNear(this.#scratch) },
    ]
  }

  #counting(): Activity[] {
    const [random, counters] = [this.#random, this.#counters]
    const counter = (): string => counterKeyOf(random.below(counterCount))
    const increment = (cache: CheckedCache) => (batch: number) =>
      cache.increment(
        times(batch, () => this.#anyCaller(cache)),
        counter(),
      )
    // Keep incrementing the counter until the tag invalidation or clear has returned, so that the removal always races
    // with increments.
    const removeWhileCounting = async (): Promise<void> => {
      const [key, tag] = [counter(), groupTagOf(0)]
      await counters.setCounter(this.#caller(counters), key, [tag])
      let isRemoved = false
      const caller = this.#caller(counters)
      const removal = random.chance(0.7) ? counters.invalidate(caller, [tag]) : counters.clear(caller)
      void removal.then(() => {
        isRemoved = true
      })
      const { plain, redis } = this.#callersOf(counters)
      while (!isRemoved) await Promise.all([counters.increment([...plain, random.pick(redis)], key), pause(5)])
      await counters.get(caller, [key])
    }
    return [
      { name: 'increments', perSecond: 24, batch: 6, run: increment(counters) },
      { name: 'increments', perSecond: 18, batch: 6, run: increment(this.#sessions) },
      { name: 'counter removals', perSecond: 1 / 3, concurrency: 1, run: removeWhileCounting },
    ]
  }

  /** Returns the activities on collections. Half of them never change, and must survive the whole run. */
  #collecting(): Activity[] {
    const [random, collections] = [this.#random, this.#collections]
    const changing = (): Write => this.#collection(random.skewed(collectionCount / 2))
    const keys = (batch: number): string[] => times(batch, () => collectionKeyOf(random.skewed(collectionCount)))
    const counter = (): string => `hash-${counterKeyOf(random.below(counterCount))}`
    const name = 'collection calls'
    return [
      {
        name,
        perSecond: 15,
        batch: 5,
        run: (batch) => collections.set(this.#collectionCaller(), times(batch, changing)),
      },
      { name, perSecond: 40, batch: 20, run: (batch) => collections.get(this.#collectionCaller(), keys(batch)) },
      { name, perSecond: 6, batch: 3, run: () => collections.increment(this.#collectionCallers, counter()) },
      { name, perSecond: 1, run: () => collections.take(this.#collectionCaller(), changing().key) },
    ]
  }

  /** Returns the activities of Redis clients that disconnect or stop reading. */
  #unruly(): Activity[] {
    const [random, pages, files, sessions] = [this.#random, this.#pages, this.#files, this.#sessions]
    const pageKeys = (count: number): string[] => times(count, () => keyOf(random.skewed(this.#pageCount)))
    const fileKeys = (count: number): string[] => times(count, () => keyOf(random.below(fileCount)))
    const set = (cache: CheckedCache, count: number, write: () => Write) => () =>
      cache.set(this.#callersOf(cache).disconnecting, times(count, write).map(forRedis))
    const get = (cache: CheckedCache, kind: 'disconnecting' | 'stalling', keys: () => string[]) => () =>
      cache.get(this.#callersOf(cache)[kind], keys())
    const disconnects = [
      set(pages, 40, () => this.#page(random.skewed(this.#pageCount))),
      set(sessions, 20, () => this.#session(this.#changingSession())),
      set(files, 1, () => this.#file()),
      get(pages, 'disconnecting', () => pageKeys(200)),
      get(files, 'disconnecting', () => fileKeys(2)),
      () => pages.delete(this.#callersOf(pages).disconnecting, pageKeys(20)),
      () => pages.scan(this.#callersOf(pages).disconnecting, 'key:'),
      () => sessions.increment([this.#callersOf(sessions).disconnecting], counterKeyOf(random.below(counterCount))),
    ]
    // The replies must be larger than the socket's buffers, or the node would not notice that the client has stopped.
    const stalls = [get(pages, 'stalling', () => pageKeys(2_000)), get(files, 'stalling', () => fileKeys(4))]
    return [
      { name: 'Redis disconnects', perSecond: 1 / 2, run: () => random.pick(disconnects)() },
      { name: 'Redis stalls', perSecond: 1 / 8, concurrency: 2, run: () => random.pick(stalls)() },
    ]
  }

  #others(): Activity[] {
    const [random, pages, scratch] = [this.#random, this.#pages, this.#scratch]
    const take = (): Promise<unknown> => {
      const key = keyOf(random.skewed(this.#pageCount))
      return Promise.all(times(2, () => pages.take(this.#anyCaller(pages), key)))
    }
    // Two clients call `getOrSet` for the same key at once. In some runs of the loader, a third client deletes the key
    // or invalidates its tag.
    const getOrSet = async (): Promise<void> => {
      const write = this.#page(random.skewed(this.#pageCount))
      const { plain, near } = this.#callersOf(pages)
      const [first, second] = plain as [Caller, Caller]
      const work = (): Promise<void> => {
        if (random.chance(0.8)) return pause(random.below(20))
        return write.tags ? pages.invalidate(second, write.tags.slice(0, 1)) : pages.delete(second, [write.key])
      }
      await Promise.all([first, near].map((caller) => pages.getOrSet(caller, write, work)))
      await pages.get(second, [write.key])
    }
    const http = (): Promise<void> => {
      const method = random.pick(['GET', 'GET', 'PUT', 'PUT', 'DELETE'] as const)
      const write = this.#page(random.skewed(this.#pageCount))
      return this.#clients.viaNode((url) => pages.http(url, method, write, this.#options.timeoutMs))
    }
    const scan = (): Promise<void> => {
      const cache = random.pick([pages, scratch, this.#sessions])
      const caller = random.chance(redisShare) ? this.#callersOf(cache).listing : this.#caller(cache)
      return cache.scan(caller, keyOf(random.between(1, 9)))
    }
    const clearScratch = (): Promise<void> => {
      if (random.chance(0.5)) return scratch.clear(this.#caller(scratch))
      const prefix = keyOf(random.between(1, 9))
      const keys = times(scratchCount, keyOf).filter((key) => key.startsWith(prefix))
      return scratch.clearPrefix(this.#caller(scratch), prefix, keys)
    }
    return [
      { name: 'takes', perSecond: 3, batch: 2, run: take },
      { name: 'getOrSet', perSecond: 4, batch: 2, concurrency: 8, run: getOrSet },
      { name: 'HTTP requests', perSecond: 4, run: http },
      { name: 'scans', perSecond: 1 / 8, concurrency: 1, run: scan },
      { name: 'clears', perSecond: 1 / 6, concurrency: 1, run: clearScratch },
      { name: 'clears', perSecond: 1 / 420, concurrency: 1, run: () => pages.clear(this.#caller(pages)) },
    ]
  }

  #page(index: number): Write {
    const random = this.#random
    const draw = random.next()
    const most = draw < 0.5 ? 500 : draw < 0.8 ? 8_000 : draw < 0.997 ? 64_000 : MiB
    return {
      key: keyOf(index),
      bytes: Math.min(random.between(1, most), this.#options.largestBytes),
      tags: random.chance(0.6) ? [rowTagOf(index), groupTagOf(index)] : undefined,
      ttlMs: random.chance(0.2) ? random.between(200, 30_000) : undefined,
    }
  }

  #file(): Write {
    const [random, { largestBytes }] = [this.#random, this.#options]
    const least = random.pick([1, 1, Math.floor(largestBytes * 0.85), largestBytes])
    const most = least === 1 ? Math.ceil(largestBytes / random.pick([1, 4])) : largestBytes
    return { key: keyOf(random.below(fileCount)), bytes: random.between(least, most) }
  }

  #collection(index: number): Write {
    return { key: collectionKeyOf(index), bytes: this.#random.between(40, 300) }
  }

  #session(index: number): Write {
    const tags = index % 2 === 0 ? [rowTagOf(index), groupTagOf(index)] : undefined
    return { key: keyOf(index), bytes: this.#random.between(40, 300), tags }
  }

  /**
   * Returns the index of a session that may be overwritten or removed. Only the first quarter of the sessions change.
   * All other sessions are written once at the start, and must survive the whole run.
   */
  #changingSession(): number {
    return this.#random.skewed(this.#sessionCount / 4)
  }

  /** Returns names that have not been used as a key or as a tag before. */
  #unused(count: number): string[] {
    return times(count, () => `unused:${++this.#lastUnused}`)
  }

  #caller(cache: CheckedCache): Caller {
    return this.#random.pick(this.#callersOf(cache).plain)
  }

  /** Returns a client of either port. */
  #anyCaller(cache: CheckedCache): AnyCaller {
    return this.#random.chance(redisShare) ? this.#random.pick(this.#callersOf(cache).redis) : this.#caller(cache)
  }

  #collectionCaller(): AnyCaller {
    return this.#random.pick(this.#collectionCallers)
  }

  #redisClient(cache: string): RedisClient {
    return new RedisClient({ nextNode: this.#clients.nextRedisNode, cache, timeoutMs: this.#options.timeoutMs })
  }

  #lastingRedisClient(cache: string): RedisClient {
    const client = this.#redisClient(cache)
    this.#redisClients.push(client)
    return client
  }

  /** Closes the Redis connections, which hold a little memory even when idle. Later calls open new ones. */
  disconnect(): void {
    for (const client of this.#redisClients) client.close()
  }

  #callersOf(cache: CheckedCache): Callers {
    return this.#callers.get(cache) as Callers
  }
}

/** Returns a write that a Redis client can make, which has no tags. */
function forRedis({ key, bytes, ttlMs }: Write): Write {
  return { key, bytes: Math.max(bytes, redisValueBytesMin), ttlMs }
}

function counterKeyOf(index: number): string {
  return `counter:${index}`
}

function collectionKeyOf(index: number): string {
  return `${collectionTypes[index % collectionTypes.length]}:${index}`
}

function keyOf(index: number): string {
  return `key:${index}`
}

function rowTagOf(index: number): string {
  return `row:${index}`
}

function groupTagOf(index: number): string {
  return `group:${Math.floor(index / entriesPerGroup)}`
}

function times<T>(count: number, make: (index: number) => T): T[] {
  const items: T[] = []
  for (let index = 0; index < count; index++) items.push(make(index))
  return items
}

function batchesOf<T>(items: readonly T[], size = 500): T[][] {
  return times(Math.ceil(items.length / size), (index) => items.slice(index * size, (index + 1) * size))
}

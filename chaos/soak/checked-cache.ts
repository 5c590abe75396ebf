/**
 * Wraps the calls to one cache in the soak test. Each call is recorded in a model of the cache, and its reply is
 * checked against that model. Methods never reject: they report violations and failed calls to `Findings`.
 */
import { setTimeout as pause } from 'node:timers/promises'
import type { Cache } from '@ringhold/sdk'
import { keyPath } from '@ringhold/sdk/internal/protocol'
import { request } from 'undici'
import type { Findings } from './findings.ts'
import {
  describeOperation,
  Model,
  type Result,
  type SoakOperation,
  type SoakViolation,
  type WriteSettings,
} from './model.ts'
import { decodeValue, encodeValue } from './values.ts'

export type Entry = readonly [key: string, value: Buffer, settings: WriteSettings]

/** The calls of the SDK that Redis commands can also express. */
export interface BasicCache {
  setMany(
    entries: readonly Entry[],
  ): Promise<readonly ({ stored: true; copies?: number } | { stored: false; reason: string })[]>
  getMany(keys: readonly string[]): Promise<readonly unknown[]>
  deleteMany(keys: readonly string[]): Promise<number>
  take(key: string): Promise<unknown>
  increment(key: string, by: number, options: { initial: number }): Promise<{ value: unknown; created: boolean }>
  keys(options: { prefix: string }): AsyncIterable<string>
}

/** One client's handle on the cache. */
export interface Caller<Calls extends BasicCache = Cache> {
  readonly name: string
  readonly cache: Calls
  /** Whether the client delays its calls on purpose, so that their duration says nothing about the nodes. */
  readonly isSlow?: boolean
  /**
   * How long this client may still read a value after it was overwritten or removed. It is 0 for a client without a
   * near cache.
   */
  readonly lagMs: number
}

/** A client of either port. */
export type AnyCaller = Caller<BasicCache>

export interface Write extends WriteSettings {
  readonly key: string
  readonly bytes: number
}

type HttpMethod = 'GET' | 'PUT' | 'DELETE'

/**
 * A counter's initial value is this constant times the id of the write that creates the counter. Any increment result
 * therefore reveals which write created the counter.
 */
const counterSpan = 2 ** 26
const httpBackoffMs = 100

export class CheckedCache {
  readonly name: string
  readonly #model: Model
  readonly #findings: Findings
  /** Keys with a `getOrSet` in flight, by caller. */
  readonly #loading = new Set<string>()
  /** Keys of counters with increments in flight. */
  readonly #counting = new Set<string>()

  constructor(name: string, findings: Findings, { isEvictable }: { readonly isEvictable: boolean }) {
    this.name = name
    this.#findings = findings
    this.#model = new Model({ isEvictable, now: () => performance.now() })
  }

  /** Returns every key that has been written or deleted. */
  keys(): string[] {
    return this.#model.keys()
  }

  set(caller: AnyCaller, writes: readonly Write[]): Promise<void> {
    return this.#call(`set by ${caller.name}`, async (operation) => {
      // If a batch has several writes to the same key, send only the last write.
      const distinct = [...new Map(writes.map((write) => [write.key, write])).values()]
      const results = await caller.cache.setMany(
        distinct.map((write) => [write.key, this.#valueOf(operation, write), { tags: write.tags, ttlMs: write.ttlMs }]),
      )
      for (const [index, result] of results.entries()) {
        if (!result.stored) throw new Error(`an unconditional write was not stored: ${result.reason}`)
        if (result.copies === undefined || result.copies >= 2) continue
        this.#findings.singleCopyWrites++
        this.#model.noteSingleCopy(operation, (distinct[index] as Write).key)
      }
    })
  }

  get(caller: AnyCaller, keys: readonly string[]): Promise<void> {
    const read = async (operation: SoakOperation): Promise<undefined> => {
      const values = await caller.cache.getMany(keys)
      for (const [index, key] of keys.entries()) this.#checkRead(operation, key, values[index], caller.lagMs)
    }
    return this.#call(`get by ${caller.name}`, read, caller.isSlow)
  }

  delete(caller: AnyCaller, keys: readonly string[]): Promise<void> {
    return this.#call(`delete by ${caller.name}`, async (operation) => {
      for (const key of keys) this.#model.delete(operation, key)
      this.#checkDeleted(operation, keys, await caller.cache.deleteMany(keys))
    })
  }

  /**
   * Deletes keys that the workload never writes. The model does not record these deletes, so they do not add to its
   * memory use.
   */
  deleteAbsent(caller: AnyCaller, keys: readonly string[]): Promise<void> {
    return this.#call(`delete by ${caller.name}`, async (operation) => {
      this.#checkDeleted(operation, keys, await caller.cache.deleteMany(keys))
    })
  }

  /** Invalidates tags in one call. The model does not record `unusedTags`, which no entry ever has. */
  invalidate(caller: Caller, tags: readonly string[], unusedTags: readonly string[] = []): Promise<void> {
    return this.#call(`invalidateTag by ${caller.name}`, async (operation) => {
      for (const tag of tags) this.#model.invalidate(operation, tag)
      await caller.cache.invalidateTag([...tags, ...unusedTags])
    })
  }

  clear(caller: Caller): Promise<void> {
    return this.#call(`clear by ${caller.name}`, async (operation) => {
      this.#model.clear(operation)
      await caller.cache.clear()
    })
  }

  /** Clears by prefix. `keys` are all keys with that prefix that the workload ever writes. */
  clearPrefix(caller: Caller, prefix: string, keys: readonly string[]): Promise<void> {
    return this.#call(`clear of a prefix by ${caller.name}`, async (operation) => {
      for (const key of keys) this.#model.delete(operation, key)
      await caller.cache.clear({ prefix })
    })
  }

  take(caller: AnyCaller, key: string): Promise<void> {
    return this.#call(`take by ${caller.name}`, async (operation) => {
      this.#model.delete(operation, key)
      const value = await caller.cache.take(key)
      // After a miss, the key may still exist. One node may have evicted the entry while another node still holds a
      // copy.
      if (value === undefined) return 'possibly applied'
      const id = decodeValue(this.#pathOf(key), value)
      this.#report(operation, key, typeof id === 'number' ? this.#model.checkTake(operation, key, id) : id)
      return 'applied'
    })
  }

  /** Calls `getOrSet` with a loader that waits for `work`. */
  async getOrSet(caller: Caller, write: Write, work: () => Promise<void>): Promise<void> {
    // Allow only one `getOrSet` per client and key at a time. A second call would share the first call's load
    // (singleflight), and could get a value that predates the second call.
    const flight = `${caller.name} ${write.key}`
    if (this.#loading.has(flight)) return
    this.#loading.add(flight)
    await this.#call(`getOrSet by ${caller.name}`, async (operation) => {
      let loaded: { operation: SoakOperation; value: Buffer } | undefined
      const load = async (): Promise<Buffer> => {
        const loading = this.#model.beginLoad(`load by ${caller.name}`)
        loaded = { operation: loading, value: this.#valueOf(loading, write) }
        await work()
        return loaded.value
      }
      try {
        const value = await caller.cache.getOrSet(write.key, load, { tags: write.tags, ttlMs: write.ttlMs })
        const isOwn = value instanceof Uint8Array && loaded?.value.equals(value)
        this.#checkRead(operation, write.key, isOwn ? undefined : (value ?? null), caller.lagMs)
      } finally {
        if (loaded !== undefined) this.#model.end(loaded.operation, 'possibly applied')
      }
    })
    this.#loading.delete(flight)
  }

  /** Creates a counter with `set`, because `increment` cannot attach tags. */
  setCounter(caller: Caller, key: string, tags: readonly string[]): Promise<void> {
    return this.#call(`set by ${caller.name}`, async (operation) => {
      await caller.cache.set(key, this.#model.write(operation, key, { tags }) * counterSpan, { tags })
    })
  }

  /**
   * Increments a counter once per caller, concurrently. Does nothing if earlier increments of this counter are still in
   * flight.
   */
  async increment(callers: readonly AnyCaller[], key: string): Promise<void> {
    if (this.#counting.has(key)) return
    this.#counting.add(key)
    const round = this.#model.begin('increments')
    const results = await Promise.all(callers.map((caller) => this.#incrementOnce(caller, key)))
    const values = results.filter((value) => value !== undefined)
    for (const id of new Set(values.map(counterIdOf))) {
      const counts = values.filter((value) => counterIdOf(value) === id).map((value) => value % counterSpan)
      this.#report(round, key, this.#model.checkIncrements(round, key, id, counts))
    }
    this.#counting.delete(key)
    this.#model.end(round, 'applied')
  }

  /**
   * Lists the keys with a prefix and checks the result. Every listed key must have existed at some time during the
   * scan. A key that existed throughout the scan must be listed exactly once.
   */
  scan(caller: AnyCaller, prefix: string): Promise<void> {
    return this.#call(`keys by ${caller.name}`, async (operation) => {
      const listed = new Set<string>()
      for await (const key of caller.cache.keys({ prefix })) {
        if (!key.startsWith(prefix) || !this.#model.mayExist(operation, key)) {
          this.#report(operation, key, { kind: 'resurrected', message: `the scan of "${prefix}" must not list it` })
        } else if (listed.has(key) && this.#model.checkMiss(operation, key) !== undefined) {
          this.#report(operation, key, { kind: 'miscounted', message: 'the scan listed it twice' })
        }
        listed.add(key)
      }
      for (const key of this.#model.keys()) {
        if (key.startsWith(prefix) && !listed.has(key)) this.#checkRead(operation, key, undefined, 0)
      }
    })
  }

  /**
   * Sends a plain HTTP request to a node, which forwards it if another node coordinates the key. Like the SDK, this
   * retries until the timeout if the node answers with a retryable error.
   */
  async http(url: string, method: HttpMethod, write: Write, timeoutMs: number): Promise<void> {
    const deadlineMs = performance.now() + timeoutMs
    while (!(await this.#httpOnce(url, method, write, deadlineMs))) {
      await pause(httpBackoffMs)
    }
  }

  /** Returns false if the request should be retried. */
  async #httpOnce(url: string, method: HttpMethod, write: Write, deadlineMs: number): Promise<boolean> {
    let isRetried = false
    const timeoutMs = Math.max(1, Math.ceil(deadlineMs - performance.now()))
    const { key, tags, ttlMs } = write
    await this.#call(`HTTP ${method}`, async (operation) => {
      if (method === 'DELETE') this.#model.delete(operation, key)
      const headers = { 'cache-tags': tags?.join(), 'ttl-ms': ttlMs?.toString() }
      const { statusCode, body } = await request(url + keyPath(this.name, key), {
        method,
        headersTimeout: timeoutMs,
        bodyTimeout: timeoutMs,
        ...(method === 'PUT' && { headers, body: this.#valueOf(operation, write) }),
      })
      const bytes = Buffer.from(await body.arrayBuffer())
      const isMiss = statusCode === 404 && method !== 'PUT'
      isRetried = statusCode >= 500 && JSON.parse(String(bytes)).retryable === true && performance.now() < deadlineMs
      if (isRetried) {
        this.#findings.addHttpRetry(method, JSON.parse(String(bytes)).detail, operation.beganMs)
        return 'failed'
      }
      if (statusCode >= 300 && !isMiss) throw Object.assign(new Error(`${url}: ${bytes}`), { code: statusCode })
      if (method === 'GET') this.#checkRead(operation, key, isMiss ? undefined : bytes, 0)
      if (method === 'DELETE') this.#checkDeleted(operation, [key], isMiss ? 0 : 1)
      return 'applied'
    })
    return !isRetried
  }

  async #incrementOnce(caller: AnyCaller, key: string): Promise<number | undefined> {
    let value: number | undefined
    await this.#call(`increment by ${caller.name}`, async (operation) => {
      const id = this.#model.write(operation, key)
      const result = await caller.cache.increment(key, 1, { initial: id * counterSpan })
      value = Number(result.value)
      const isCreator = counterIdOf(value) === id
      if (!isCreator) this.#model.retract(key, id)
      if (result.created !== isCreator) {
        this.#report(operation, key, { kind: 'miscounted', message: `write ${id} returned ${JSON.stringify(result)}` })
      }
      this.#checkRead(operation, key, isCreator ? undefined : value, 0)
    })
    if (value === undefined) this.#model.noteUnansweredIncrement(key)
    return value
  }

  /** Runs one operation, and reports it as a failed call if `run` rejects. */
  async #call(
    name: string,
    run: (operation: SoakOperation) => Promise<Result | undefined>,
    isSlow = false,
  ): Promise<void> {
    const operation = this.#model.begin(name)
    let result: Result = 'failed'
    try {
      result = (await run(operation)) ?? 'applied'
    } catch (error) {
      this.#findings.addFailure(`${name} in ${this.name}`, error, operation.beganMs)
    }
    this.#model.end(operation, result)
    const ms = performance.now() - operation.beganMs
    if (!isSlow && ms > this.#findings.slowestCall.ms)
      this.#findings.slowestCall = { name: `${name} in ${this.name}`, ms }
  }

  #checkRead(read: SoakOperation, key: string, value: unknown, lagMs: number): void {
    if (value === undefined) {
      this.#findings.misses++
      this.#report(read, key, this.#model.checkMiss(read, key, lagMs))
      return
    }
    this.#findings.hits++
    // The SDK reads a counter as a string if a Redis client has created it with SET.
    const isCounter = typeof value === 'number' || (typeof value === 'string' && /^\d+$/.test(value))
    const id = isCounter ? counterIdOf(Number(value)) : decodeValue(this.#pathOf(key), value)
    this.#report(read, key, typeof id === 'number' ? this.#model.checkHit(read, key, id, lagMs) : id)
  }

  /** Checks that a delete did not report more removed keys than could have existed. */
  #checkDeleted(operation: SoakOperation, keys: readonly string[], removed: number): void {
    if (removed === 0) return
    const gone = keys.filter((key) => !this.#model.mayExist(operation, key))
    const possible = keys.length - gone.length
    if (removed <= possible) return
    const message = `it removed ${removed} values, but only ${possible} can have existed; already gone were ${gone}`
    this.#report(operation, gone[0] ?? '', { kind: 'resurrected', message })
  }

  #report(operation: SoakOperation, key: string, violation: SoakViolation | undefined): void {
    if (violation === undefined) return
    this.#findings.add(violation.kind, () => {
      const reply = `${describeOperation(operation)}, answered at ${(performance.now() / 1000).toFixed(4)} s`
      return [`${this.#pathOf(key)}: ${violation.message}`, ...this.#model.describe(key), `=> ${reply}`].join('\n    ')
    })
  }

  #valueOf(operation: SoakOperation, write: Write): Buffer {
    return encodeValue(this.#pathOf(write.key), this.#model.write(operation, write.key, write), write.bytes)
  }

  #pathOf(key: string): string {
    return `${this.name}/${key}`
  }
}

function counterIdOf(value: number): number {
  return Math.floor(value / counterSpan)
}

/**
 * Singleflight: each key has at most one load in flight, and all callers that miss the key meanwhile share its result.
 *
 *       caller 1   ── miss ─┬─ loader runs ─── store ──┐
 *       caller 2    ── miss ┘                          ├─► began before the loader, so the value is new enough
 *       caller 3                 ── miss ── waits ─────┘   began later, so it needs the coordinator's confirmation
 *
 * Another client may have invalidated the key between the start of the loader and a later call. Such a call therefore
 * uses the value only if the coordinator confirmed the load after the call began. Otherwise it reads the key again, and
 * the next load is new enough for it.
 */

import { Task } from '../call/deadlocks.ts'
import { keyIdOf } from '../call/order/key-order.ts'
import type { Encoded } from '../codecs/codec.ts'
import type { GetCommand, Leasing, RingholdError, Version } from '../protocol/index.ts'
import type { AsyncContext } from '../time/async-context.ts'
import type { Runtime } from '../time/timers.ts'
import { KeyTable, slotOf } from './key-table.ts'
import type { LoadRequest } from './load.ts'

/** How a load ended for one caller. After 'changed' or 'abandoned', the caller must read the key again. */
export type LoadResult =
  | { readonly type: 'loaded'; readonly value: Encoded | undefined }
  /** A value without a stored form, which all callers share. It is the output of `schema`, if there is one. */
  | { readonly type: 'unencoded'; readonly value: unknown; readonly schema: unknown }
  /** A stream, which only the call that started the load may read. Every other call must run its own loader. */
  | { readonly type: 'stream'; readonly value: unknown; readonly by: object }
  | LoadFailure
  | { readonly type: 'changed' }
  /** No loader has started, because the calls that could have run one have ended. */
  | { readonly type: 'abandoned' }

/** A load that ended with an error. */
export interface LoadFailure {
  readonly type: 'failed'
  readonly error: unknown
  /** The call that started the load. */
  readonly by: {
    readonly isBatch: boolean
    readonly settings: { readonly loadTimeoutMs: number }
    readonly context: { readonly validator: { readonly schema: unknown } | undefined }
  }
  /**
   * `'loader'`: the loader threw, or returned an invalid value. `'timeout'`: it exceeded `loadTimeoutMs`. `'caller'`:
   * the call that started the load was aborted, its schema timed out, or it lacks `missingTtlMs` for a null.
   */
  readonly cause: 'loader' | 'timeout' | 'caller'
}

export const changed: LoadResult = { type: 'changed' }
export const abandoned: LoadResult = { type: 'abandoned' }

/** The most keys for which a client remembers a failed load, for `errorBackoffMs`, or reloads that it has given up. */
export const failedLoadsMax = 10_000

/** The client emits an error when it has given up this many reloads of a stale value in a row. */
export const giveUpsMax = 3

/**
 * The most loads of a key by other clients that a client waits for without getting a value. It then loads the key
 * without waiting. With one, a single invalidation during a load would cause a stampede.
 */
export const fruitlessWaitsMax = 2

/** A logical clock that orders calls and loads. All clients in the process share it. */
let clock = 0

/** Advances the logical clock and returns the new time. */
export function nextTime(): number {
  return ++clock
}

/** A call that waits for another call's load, and takes it over if that call ends before its loader has started. */
export interface Standby {
  readonly request: LoadRequest
  readonly key: string
  readonly canServeStale: boolean
  /** The async context of the call, in which its loader must run. */
  readonly context: AsyncContext
}

/** The load of one key, from the lease request until its callers have a result. */
export class Flight {
  readonly task = new Task()
  /** The tags that the value will be stored with, as far as they are known before it has been loaded. */
  tags: readonly string[]
  /** The calls that have joined the load before its loader started, in that order. Each leaves when it ends. */
  standbys: Set<Standby> | undefined
  /** Whether the key has changed since the loader started, so that the value must be neither stored nor shared. */
  isSuperseded = false
  /** Whether the fleet has stored the loaded value. */
  isStored = false
  /** Why the loaded value was not stored, if another attempt would fail in the same way. */
  refusal: RingholdError | undefined
  /** Resolves when the value's write has ended. It is set only if the load may end before that, behind a burst. */
  writing: Promise<void> | undefined
  /** Whether `refresh` has started the load. */
  isRefresh = false
  /** Whether a caller has got the stale value without waiting for the load. */
  isInBackground = false
  /** The logical times at which the loader started and the load ended. Both are Infinity until then. */
  startedAt = Number.POSITIVE_INFINITY
  endedAt = Number.POSITIVE_INFINITY
  readonly #result = new Deferred<LoadResult>()
  /**
   * A time at which the loaded value was known to be still current, or 0 if there is none. The time is
   * on the logical clock that orders calls and loads.
   */
  #confirmedAt: number | undefined
  /** Resolves when `#confirmedAt` is known. Only a call that begins during the load needs it. */
  #confirmed: Deferred<void> | undefined
  /** Whether the load waits for another client that holds the lease. */
  readonly mayWait: boolean
  readonly #onEnd: (result: LoadResult) => void

  constructor(tags: readonly string[], mayWait: boolean, onEnd: (result: LoadResult) => void) {
    this.mayWait = mayWait
    this.tags = tags
    this.#onEnd = onEnd
  }

  get hasStarted(): boolean {
    return this.startedAt !== Number.POSITIVE_INFINITY
  }

  get hasEnded(): boolean {
    return this.endedAt !== Number.POSITIVE_INFINITY
  }

  /**
   * Returns the load's result for a call that began at the logical time `begunAt`. A call that began after the loader
   * started gets 'changed' instead, unless the value was confirmed to be current after `begunAt`.
   */
  resultFor(begunAt: number): Promise<LoadResult> {
    return begunAt < this.startedAt ? this.#result.promise : this.#confirmedResultFor(begunAt)
  }

  async #confirmedResultFor(begunAt: number): Promise<LoadResult> {
    this.#confirmed ??= new Deferred()
    if (this.#confirmedAt === undefined) await this.#confirmed.promise
    return begunAt < (this.#confirmedAt as number) ? this.#result.promise : changed
  }

  /**
   * Ends the load with a result, unless it has one already. After a loaded value, the caller must also call `confirm`,
   * which releases the calls that began during the load.
   */
  end(result: LoadResult): void {
    if (!this.hasEnded) this.#onEnd(result)
    this.task.delegate = undefined
    this.standbys = undefined
    this.endedAt = Math.min(this.endedAt, nextTime())
    this.#result.resolve(result)
    const sharesValue = result.type === 'loaded' || result.type === 'unencoded'
    if (!sharesValue) this.confirm(Number.POSITIVE_INFINITY)
  }

  /**
   * Records that the loaded value was still current at logical time `at`, so calls that began earlier may use it. Later
   * confirmations are ignored.
   */
  confirm(at: number): void {
    this.#confirmedAt ??= at
    this.#confirmed?.resolve()
  }

  /** Marks the value as outdated. It has no effect before the loader starts, because the loader will see the change. */
  supersede(): void {
    if (!this.hasStarted) return
    this.isSuperseded = true
    this.confirm(0)
  }
}

/** The lease that a read has brought. Unless it `isCertain` to be held still, the load requests it again. */
export interface Grant {
  readonly lease: number
  readonly isCertain: boolean
  readonly recordedUntilMs: number
}

/** The lease that a read has requested. read-lease.ts implements and explains it. */
export interface RequestedLease extends Leasing {
  readonly isInFlight: boolean
  whenSettled(): Promise<void>
  requireCheck(): void
  take(): Grant | undefined
  drop(mayBeMissing: boolean): void
}

/**
 * Tracks the callers that are reading or loading one key. The record is removed when the last of them leaves.
 *
 * It is a class to avoid V8's pretenuring. The objects of a literal outlive a few garbage collections during a cold
 * start, and V8 then allocates all later ones in the old generation, where they keep their loads in memory too.
 */
class Readers {
  readonly cache: string
  readonly key: string
  readonly slot: number
  previous: this | undefined = undefined
  next: this | undefined = undefined
  count = 0
  /** How often the key has changed while these callers waited for another client, since one of them last found it. */
  fruitlessWaits = 0
  flight: Flight | undefined = undefined
  /** The lease that one of the readers has requested with its read, until a load takes it or that reader drops it. */
  lease: RequestedLease | undefined = undefined

  constructor(cache: string, key: string, slot: number) {
    this.cache = cache
    this.key = key
    this.slot = slot
  }
}

/** One call that is reading a key and may have to load it. */
export interface Reader {
  readonly readers: Readers
  readonly enteredAt: number
  /** The lease that this call has requested with its read, if any. */
  lease: RequestedLease | undefined
}

/** The fields of a command that identify its key. */
type KeyOfCache = Pick<GetCommand, 'cache' | 'key'>

/** The loads of one client. */
export class Loads {
  readonly #keys = new KeyTable<Readers>()
  /**
   * For each key, when reloading its stale value last failed, and that value's version. The oldest failure comes first.
   */
  readonly #failures = new Map<string, { readonly version: Version; atMs: number }>()
  /** For each key, how many reloads of its stale value were given up in a row. The oldest count comes first. */
  readonly #giveUps = new Map<string, { readonly version: Version; readonly count: number }>()
  readonly #runtime: Runtime

  constructor(runtime: Runtime) {
    this.#runtime = runtime
  }

  /** Registers a reader of a key. The caller must call `leave` when it has finished. */
  enter({ cache, key }: KeyOfCache): Reader {
    const slot = slotOf(key)
    const readers = this.#keys.get(cache, key, slot) ?? new Readers(cache, key, slot)
    if (readers.count++ === 0) this.#keys.add(readers)
    return { readers, enteredAt: nextTime(), lease: undefined }
  }

  leave({ readers }: Pick<Reader, 'readers'>, hasFound = false): void {
    if (hasFound) readers.fruitlessWaits = 0
    if (--readers.count === 0) this.#keys.delete(readers)
  }

  /** Returns the load that a reader can share: one that is in flight, or that ended while the reader was reading. */
  flightFor({ readers: { flight }, enteredAt }: Reader): Flight | undefined {
    return flight !== undefined && !flight.isSuperseded && flight.endedAt > enteredAt ? flight : undefined
  }

  /** Returns whether a reader's read should request the lease: no other read has done so, and no load is in flight. */
  needsLease(reader: Reader): boolean {
    return reader.readers.lease === undefined && this.flightFor(reader) === undefined
  }

  /** Registers the lease that a reader requests. The reader must call `dropLease` when it has handled its read. */
  addLease(reader: Reader, lease: RequestedLease): void {
    reader.lease = reader.readers.lease = lease
  }

  /** Returns the lease that any read of the key has requested, for the load that this reader begins. */
  takeLease({ readers, lease: own }: Reader): RequestedLease | undefined {
    const { lease } = readers
    readers.lease = undefined
    // Another call has its own timeouts, and may have read the key before an invalidation that this call has seen.
    if (lease !== own) lease?.requireCheck()
    return lease
  }

  /** Gives back the lease that a reader has requested, unless a load has taken it. */
  dropLease({ readers, lease }: Reader, mayBeMissing: boolean): void {
    if (lease === undefined || lease !== readers.lease) return
    readers.lease = undefined
    lease.drop(mayBeMissing)
  }

  /** Registers a new load of the reader's key. The caller must run the load and end it. */
  begin({ readers }: Reader, tags: readonly string[]): Flight {
    const flight = new Flight(tags, readers.fruitlessWaits < fruitlessWaitsMax, (result) => {
      if (result === changed) readers.fruitlessWaits++
      if (result === abandoned && readers.flight === flight) readers.flight = undefined
      this.leave({ readers })
    })
    readers.count++
    readers.flight = flight
    return flight
  }

  /**
   * Marks the loads in flight as outdated because their cache is being cleared. `prefix` or `tags` limit that to the
   * matching keys.
   */
  supersedeAll(cache: string, { prefix = '', tags }: { prefix?: string | undefined; tags?: readonly string[] }): void {
    for (const { key, flight, lease } of this.#keys.recordsOf(cache)) {
      if (!key.startsWith(prefix)) continue
      if (tags === undefined) lease?.requireCheck()
      if (tags === undefined || flight?.tags.some((tag) => tags.includes(tag))) flight?.supersede()
    }
  }

  /** Marks the load of a key as outdated, because the key is being written or deleted. */
  supersede({ cache, key }: KeyOfCache): void {
    // Fast path: usually no load is in flight, so avoid hashing the key.
    const readers = this.#keys.size > 0 ? this.#keys.get(cache, key) : undefined
    readers?.flight?.supersede()
    readers?.lease?.requireCheck()
  }

  /** Records that the stale value with this version could not be reloaded. */
  noteFailure(key: KeyOfCache, version: Version): void {
    setNewest(this.#failures, keyIdOf(key), { version, atMs: this.#runtime.now() })
  }

  /** Counts a reload of the stale value with this version that was given up. Returns true each `giveUpsMax` times. */
  noteGiveUp(key: KeyOfCache, version: Version): boolean {
    const count = this.giveUpsOf(key, version) + 1
    setNewest(this.#giveUps, keyIdOf(key), { version, count })
    return count % giveUpsMax === 0
  }

  giveUpsOf(key: KeyOfCache, version: Version): number {
    const giveUps = this.#giveUps.get(keyIdOf(key))
    return giveUps !== undefined && giveUps.version === version ? giveUps.count : 0
  }

  /** Records that a reload of the key starts. */
  forgetGiveUps(key: KeyOfCache): void {
    if (this.#giveUps.size > 0) this.#giveUps.delete(keyIdOf(key))
  }

  /** Returns the results of the background reloads that are in flight. */
  backgroundResults(): Promise<LoadResult>[] {
    const all = this.#keys.all()
    return all.flatMap(({ flight }) => (flight?.isInBackground && !flight.hasEnded ? flight.resultFor(0) : []))
  }

  /** Moves the recorded failures `ms` milliseconds into the past. */
  ageFailures(ms: number): void {
    for (const failure of this.#failures.values()) failure.atMs -= ms
  }

  /** Returns whether reloading the stale value with this version failed within the last `ms` milliseconds. */
  hasFailedWithin(key: KeyOfCache, version: Version, ms: number): boolean {
    const failure = this.#failures.get(keyIdOf(key))
    return failure?.version === version && this.#runtime.now() - failure.atMs < ms
  }
}

/** Makes an entry the newest of a table, which drops its oldest beyond `failedLoadsMax`. */
function setNewest<T>(table: Map<string, T>, id: string, entry: T): void {
  table.delete(id)
  table.set(id, entry)
  if (table.size > failedLoadsMax) table.delete(table.keys().next().value as string)
}

/** Like `Promise.withResolvers`, which is missing if the application has made Bluebird the global `Promise`. */
export class Deferred<T> {
  resolve!: (value: T) => void
  readonly promise = new Promise<T>((resolve) => {
    this.resolve = resolve
  })
}

/**
 * Decides what each caller of `getOrSet` gets after a read that found no fresh value: a stale value, the result of
 * another caller's load, or that of its own load.
 */

import type { Job } from '../call/bursts/bursts.ts'
import { Task } from '../call/deadlocks.ts'
import { copyOfEncoded, type Encoded, lacksCodecFor } from '../codecs/codec.ts'
import { RingholdError, type Version } from '../protocol/index.ts'
import { untilAborted } from '../time/aborts.ts'
import { type AsyncContext, captureContext } from '../time/async-context.ts'
import type { Runtime, Timer } from '../time/timers.ts'
import type { Validator, Verdict } from '../validation/validator.ts'
import { cachedValueOf, isWithin, leave, type RequestedKey, readAll, shared } from './key-reads.ts'
import { isNull, knownTagsOf, type LoadRequest, type MissingKey, traceUnstored } from './load.ts'
import { LoadedStreams } from './loaded-streams.ts'
import { ReloadWait } from './reload-wait.ts'
import type { Flight, LoadFailure, LoadResult, Standby } from './singleflight.ts'
import { loadAll } from './start-loads.ts'

/** The setting with which a call's steps wait for earlier bursts. */
export const waitingForBursts = { waitsFor: 'bursts' } as const

/**
 * The most times that a call waits for another caller's load of a key and sees it fail. The call then loads the key
 * itself. Without a limit, callers of a failing data source would each wait for all the others in turn.
 */
const failedJoinsMax = 2

/** A call's wait for the load of one key. */
interface LoadWait {
  readonly requested: RequestedKey
  readonly flight: Flight
  /** Whether another call has started the load. */
  readonly isJoined: boolean
  /** Whether `result` resolves to undefined after `softTimeoutMs`, so that the wait cannot be part of a deadlock. */
  readonly isBounded: boolean
  readonly result: Promise<LoadResult | undefined>
}

/** The value of a load that began after its caller, and whether the fleet has stored it. */
export interface Reloaded {
  readonly value: unknown
  readonly isStored: boolean
  readonly refusal: Flight['refusal']
}

/** One call that did not find a fresh value at once. It starts or joins loads, and falls back to stale values. */
export class Caller {
  readonly #streams = new LoadedStreams()
  readonly #request: LoadRequest
  readonly #runtime: Runtime
  /** When the call began, on the logical clock that orders this process's calls and loads. */
  readonly #begunAt: number
  readonly #values = new Map<string, unknown>()
  /** For each key, how many loads of other callers have failed while this call waited for them. */
  #failedJoins: Map<string, number> | undefined
  /** The keys whose load has given a stream to another caller, so that this call runs its own loader at once. */
  #streamedKeys: Set<string> | undefined
  /** The waits for the leases of the reloads that this call has begun, and whose values it may not wait for. */
  #reloadWaits: ReloadWait[] | undefined
  /** The loads that this call has offered to take over. */
  #offers: { readonly flight: Flight; readonly standby: Standby }[] | undefined
  #asyncContext: AsyncContext | undefined
  #isRefresh = false
  #hasEnded = false
  #softTimer: Timer | undefined
  #softTimeout: Promise<undefined> | undefined

  constructor(request: Omit<LoadRequest, 'untilMs' | 'streams' | 'caller'>, begunAt: number, job: Job | undefined) {
    const { context, settings: given, load, isBatch } = request
    // The later steps of a burst's call start in small jobs, but are still part of that burst.
    const settings = job?.isBurst ? { ...given, call: { ...given.call, ...waitingForBursts } } : given
    this.#runtime = context.engine.runtime
    const untilMs = this.#runtime.now() + settings.loadTimeoutMs
    this.#request = { context, settings, load, isBatch, untilMs, streams: this.#streams, caller: this }
    this.#begunAt = begunAt
  }

  get hasEnded(): boolean {
    return this.#hasEnded || this.#request.settings.call.signal?.aborted === true
  }

  awaits(key: string): boolean {
    return !this.hasEnded && !this.#values.has(key)
  }

  /** Ends the call, which returns `values`. `valuesOf` does so itself, but the user of `reload` must call it. */
  end(values: Iterable<unknown>): void {
    this.#hasEnded = true
    this.#asyncContext = undefined
    if (this.#offers !== undefined) for (const { flight, standby } of this.#offers) flight.standbys?.delete(standby)
    this.#offers = undefined
    this.#streams.end(values)
  }

  /** Returns each key's value: the one that the cache read found if it is usable, and otherwise a newly loaded one. */
  async valuesOf(keys: readonly RequestedKey[]): Promise<ReadonlyMap<string, unknown>> {
    const { context, settings } = this.#request
    const { loads } = context
    try {
      for (let unresolved = keys; ;) {
        const mayBeNested = Task.isAnyRunning
        const waits = this.#join(unresolved)
        if (unresolved === keys) this.#countReads(waits)
        const { signal } = settings.call
        const ending = waits.length === 1 ? this.#wait(waits[0] as LoadWait) : Promise.all(waits.map(this.#wait, this))
        const ended = untilAborted<unknown>(ending, signal)
        await (mayBeNested ? unlessDeadlocked(ended, waits, signal) : ended)
        if (this.#values.size === keys.length) break
        unresolved = unresolved.filter(({ key }) => !this.#values.has(key))
        for (const requested of unresolved) {
          // Entering first keeps the key's count of fruitless waits.
          const reader = loads.enter(requested.command)
          leave(context, requested)
          requested.reader = reader
        }
        // Do not read a key again if its node was unreachable, because that would only delay loading it.
        const reachable = unresolved.filter(({ found }) => found !== 'unreachable')
        signal?.throwIfAborted()
        await readAll(context, settings, reachable, context.kept.findAll(reachable.map(({ command }) => command.key)))
      }
      if (this.#reloadWaits !== undefined) for (const wait of this.#reloadWaits) await wait.finish(settings.call.signal)
      this.end(this.#values.values())
      return this.#values
    } finally {
      this.end([])
      this.#runtime.clearTimeout(this.#softTimer)
    }
  }

  /**
   * Starts or joins one load of a key whose read has found no usable value. Returns undefined if the key must be read
   * again, as after a load that began before this call, or a load of `getOrSet`, whose loader and options may differ.
   */
  async reload(requested: RequestedKey): Promise<Reloaded | undefined> {
    const { signal } = this.#request.settings.call
    const mayBeNested = Task.isAnyRunning
    this.#values.clear()
    this.#isRefresh = true
    const [wait] = this.#join([requested]) as [LoadWait]
    const { flight, isJoined } = wait
    if (!isJoined) flight.isRefresh = true
    // Readers of a key whose loads store nothing would otherwise keep this call waiting.
    if (!flight.isRefresh) this.#countFailedJoin(requested.key)
    const isUsable = flight.isRefresh && flight.startedAt > this.#begunAt
    const ended = untilAborted<unknown>(isUsable ? this.#wait(wait) : wait.result, signal)
    await (mayBeNested ? unlessDeadlocked(ended, [wait], signal) : ended)
    if (this.#values.size === 0) return undefined
    if (flight.writing !== undefined) await untilAborted(flight.writing, signal)
    return { value: this.#values.get(requested.key), isStored: flight.isStored, refusal: flight.refusal }
  }

  /**
   * Accepts the cached values that are still usable, and starts or joins a load for each key that needs one. Returns
   * the loads that the call must wait for.
   */
  #join(keys: readonly RequestedKey[]): LoadWait[] {
    const { context, settings } = this.#request
    const { staleMs, staleIfErrorMs, errorBackoffMs, softTimeoutMs } = settings
    const { loads } = context
    const waits: LoadWait[] = []
    const missing: MissingKey[] = []
    let mayReturnFirst = false
    for (const requested of keys) {
      const { key, command, reader, found } = requested
      const version = found instanceof Object ? found.version : undefined
      const canServeStale = isWithin(found, Math.max(staleMs, staleIfErrorMs))
      if (isWithin(found, 0) || (canServeStale && loads.hasFailedWithin(command, version as Version, errorBackoffMs))) {
        this.#serveCached(requested)
        continue
      }
      const isStreamed = this.#streamedKeys?.delete(key) === true
      const joined = isStreamed ? undefined : this.#flightToJoin(requested)
      const flight = joined ?? loads.begin(reader, knownTagsOf(settings))
      if (joined === undefined) {
        if (found === 'locked') this.#reportLocked(requested)
        const readLease = found === undefined ? loads.takeLease(reader) : undefined
        const isWritable = typeof found !== 'string' && !isStreamed
        missing.push({ key, command, flight, isWritable, version, canServeStale, readLease })
        mayReturnFirst ||=
          isWritable && isWithin(found, softTimeoutMs === undefined ? staleMs : Math.max(staleMs, staleIfErrorMs))
      }
      if (isWithin(found, staleMs)) {
        flight.isInBackground = true
        this.#serveCached(requested)
        continue
      }
      if (joined !== undefined) this.#standBy(joined, key, canServeStale)
      waits.push(this.#waitOf(requested, flight, joined !== undefined))
    }
    for (const { reader, found } of keys) loads.dropLease(reader, found === undefined)
    if (missing.length > 0)
      void loadAll(this.#request, missing, mayReturnFirst ? this.#newReloadWait(missing) : undefined)
    return waits
  }

  #reportLocked(requested: RequestedKey): void {
    const error = lockedError(requested.key)
    this.#request.context.engine.events.report(error, true)
    traceUnstored([requested], error)
  }

  #newReloadWait(keys: readonly MissingKey[]): ReloadWait {
    const { context, settings } = this.#request
    const wait = new ReloadWait(context.engine, keys, settings.call.timeoutMs)
    this.#reloadWaits = [...(this.#reloadWaits ?? []), wait]
    return wait
  }

  /** Offers to take over a load. Its other callers rely on whether it is a refresh, so that must not change. */
  #standBy(flight: Flight, key: string, canServeStale: boolean): void {
    if (flight.hasStarted || flight.hasEnded || flight.isRefresh !== this.#isRefresh) return
    this.#asyncContext ??= captureContext()
    const standby = { request: this.#request, key, canServeStale, context: this.#asyncContext }
    flight.standbys = (flight.standbys ?? new Set()).add(standby)
    this.#offers ??= []
    this.#offers.push({ flight, standby })
  }

  /** Counts a key that was served at once as a hit, and one that waits for a load as a miss, unless it failed open. */
  #countReads(waits: readonly LoadWait[]): void {
    let misses = 0
    for (const { requested } of waits) if (requested.found !== 'unreachable') misses++
    this.#request.context.engine.reads.add(this.#values.size, misses)
  }

  /** Returns another call's load of the key, unless this call should not wait for it. */
  #flightToJoin({ key, reader }: RequestedKey): Flight | undefined {
    const { context, settings } = this.#request
    if ((this.#failedJoins?.get(key) ?? 0) >= failedJoinsMax) return undefined
    const flight = context.loads.flightFor(reader)
    if (!flight?.isRefresh || flight.hasStarted || settings.call.waitsFor === 'bursts') return flight
    // The refresh may wait for its lease until a burst has ended, which a read with `failOpen` does not.
    const { bursts } = context.engine.calls
    return bursts.isAheadOf(bursts.job) ? undefined : flight
  }

  #waitOf(requested: RequestedKey, flight: Flight, isJoined: boolean): LoadWait {
    const { staleIfErrorMs, softTimeoutMs } = this.#request.settings
    const loading = flight.resultFor(this.#begunAt)
    const isBounded = softTimeoutMs !== undefined && isWithin(requested.found, staleIfErrorMs)
    const result = isBounded ? Promise.race([loading, this.#whenSoftTimeout(softTimeoutMs)]) : loading
    return { requested, flight, isJoined, isBounded, result }
  }

  /** Waits for the load of a key and records its value. It records nothing if the key must be read again. */
  async #wait({ requested, result: waiting }: LoadWait): Promise<void> {
    const hasFallback = isWithin(requested.found, this.#request.settings.staleIfErrorMs)
    const result = await waiting
    if (result?.type === 'failed' && !this.#shares(result)) this.#countFailedJoin(requested.key)
    else if (result === undefined || (result.type === 'failed' && hasFallback)) this.#serveCached(requested)
    else if (result.type === 'failed') throw result.error
    else if (result.type === 'loaded') return this.#accept(requested.key, result.value)
    else if (result.type === 'unencoded') {
      if (result.schema === this.#request.context.validator?.schema) this.#values.set(requested.key, result.value)
      else this.#countFailedJoin(requested.key)
    } else if (result.type === 'stream') {
      if (result.by === this.#request) this.#values.set(requested.key, result.value)
      else this.#streamedKeys = (this.#streamedKeys ?? new Set()).add(requested.key)
    }
  }

  /**
   * Records this call's own copy of a loaded value. It records nothing if the value does not match the cache's schema
   * or codec, which happens if another handle has loaded it.
   */
  #accept(key: string, value: Encoded | undefined): Promise<void> | undefined {
    const { context } = this.#request
    if (value !== undefined && lacksCodecFor(value.contentType, context.target.codec))
      return void this.#countFailedJoin(key)
    if (value !== undefined && context.validator !== undefined)
      return this.#acceptIfValid(key, value, context.validator)
    try {
      this.#values.set(key, value && shared(context, copyOfEncoded(value, context.target.codec), value.contentType))
    } catch (error) {
      if (this.#countFailedJoin(key) > failedJoinsMax) throw error
    }
    return undefined
  }

  async #acceptIfValid(key: string, value: Encoded, validator: Validator): Promise<void> {
    const { settings } = this.#request
    const [verdict] = (await validator.verdictsOf([{ key, ...value }], settings.call)) as [Verdict]
    if (verdict.error === undefined) this.#values.set(key, verdict.output)
    else if (isNull(value) && settings.missingTtlMs !== undefined) this.#values.set(key, null)
    else if (this.#countFailedJoin(key) > failedJoinsMax) throw verdict.error
  }

  #countFailedJoin(key: string): number {
    this.#failedJoins ??= new Map()
    const count = (this.#failedJoins.get(key) ?? 0) + 1
    this.#failedJoins.set(key, count)
    return count
  }

  /**
   * Returns whether this call should reject with the error of a failed load, instead of loading the key itself. That is
   * always so for its own load. For another caller's load, both must be single-key calls, and this call's load must be
   * expected to fail in the same way.
   */
  #shares({ by, cause }: LoadFailure): boolean {
    if (by === this.#request) return true
    if (by.isBatch || this.#request.isBatch || cause === 'caller') return false
    if (by.context.validator?.schema !== this.#request.context.validator?.schema) return false
    return cause === 'loader' || this.#request.settings.loadTimeoutMs <= by.settings.loadTimeoutMs
  }

  #serveCached({ key, found }: RequestedKey): void {
    this.#values.set(key, cachedValueOf(found))
  }

  #whenSoftTimeout(ms: number): Promise<undefined> {
    this.#softTimeout ??= new Promise((resolve) => {
      this.#softTimer = this.#runtime.setTimeout(() => resolve(undefined), ms)
    })
    return this.#softTimeout
  }
}

export function lockedError(key: string): RingholdError {
  const detail = `the key ${JSON.stringify(key.slice(0, 80))} holds a lock`
  return new RingholdError('RINGHOLD_LOAD_NOT_STORED', { detail, advice: 'Give the lock a key of its own.' })
}

/** Waits until a call's waits have `ended`. Rejects with RINGHOLD_DEADLOCK if one of the loads waits for the call. */
function unlessDeadlocked(
  ended: Promise<unknown>,
  waits: LoadWait[],
  signal: AbortSignal | undefined,
): Promise<unknown> {
  const declare = (task: Task) => {
    for (const { requested, flight, isBounded, result } of waits)
      if (!isBounded) task.waitFor(flight.task, untilAborted(result, signal), requested.key)
  }
  const mayCloseCycle = waits.some(({ isJoined }) => isJoined)
  return mayCloseCycle ? Promise.all([Task.declareWait(declare), ended]) : Task.awaitNew(ended, declare)
}

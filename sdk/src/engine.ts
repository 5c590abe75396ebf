/**
 * The engine runs a client's commands. It creates the parts for that (connections, topology, the in-flight limit,
 * deadlines, retries and near caches), and shuts them down. It knows the features above it only as `Feature`.
 *
 * A call is what the application starts, and a step is one of its commands. A closing client refuses new calls, but
 * still runs the steps of those in flight.
 *
 *      to do this                                                         call
 *      run a call that has one command                                    run
 *      run a call that has several steps, for which `close` waits         runWhole
 *      run a command of a call in flight                                  step
 *      run such commands on several keys                                  stepAll
 *      run such a command once its value has been validated               stepInOrder
 *      run a command for which queued calls are waiting                   runAhead
 *
 *      check that a new call may start                                    admit
 *      do the same, and move an idle client to 'connecting'               begin
 *      check that a step may run, and move an idle client likewise        beginStep
 */

import { availableParallelism } from 'node:os'
import { Backlog } from './call/bursts/backlog.ts'
import { Bursts } from './call/bursts/bursts.ts'
import { executeMany } from './call/bursts/multi-key-call.ts'
import { Call, type CallParts } from './call/call.ts'
import { CallContexts } from './call/call-contexts.ts'
import { errorOfCommand } from './call/failed-calls.ts'
import { Hedging } from './call/hedging.ts'
import { type Counters, InFlightLimit } from './call/in-flight-limit.ts'
import { LateDeletes } from './call/late/late-deletes.ts'
import { DelayedCalls, settingsAfterWait } from './call/order/delayed-calls.ts'
import { KeyBatch } from './call/order/key-batch.ts'
import { KeyScheduler } from './call/order/key-scheduler.ts'
import { Recovery } from './call/recovery.ts'
import { RetryBudget } from './call/retry-budget.ts'
import { TagRequests } from './call/tag-requests.ts'
import { WholeCalls } from './call/whole-calls.ts'
import type { CallSettings } from './call-options.ts'
import { decodeShared } from './codecs/codec.ts'
import { type ClientStatus, Events } from './events.ts'
import { Availability } from './fleet/availability.ts'
import { type EndpointOptions, Fleet, type NodeStats, type Routing } from './fleet/fleet.ts'
import type { FleetIdentity } from './fleet/identity.ts'
import type { Routes } from './fleet/router.ts'
import { RoutingChoice } from './fleet/routing-choice.ts'
import { connectRetryMs, TopologyRefresher } from './fleet/topology-refresher.ts'
import { type NearCacheStats, NearCaches } from './near-cache/near-caches.ts'
import type { Settings } from './options.ts'
import {
  type Ack,
  ackOf,
  type Command,
  defaultLimits,
  type Limits,
  type Outcome,
  RingholdError,
  selfChecks,
  type Topology,
} from './protocol/index.ts'
import type { ResultDecoder } from './result-decoder.ts'
import { hash32 } from './ring/index.ts'
import { currentContext, type EventContext, ofListener, ownContext } from './time/async-context.ts'
import { Deadlines } from './time/deadlines.ts'
import { type Runtime, systemRuntime } from './time/timers.ts'
import { isTraced, ringChannel, traced, traceFailure } from './tracing/channels.ts'
import { Reads } from './tracing/reads.ts'
import { AddressCheck } from './transport/address-check.ts'
import { type Connection, type ConnectionOptions, openConnection } from './transport/connection.ts'
import { type Authenticator, Credentials, fleetHeadersOf } from './transport/credentials.ts'
import { loadUndici } from './transport/http-pools.ts'
import { NameLookups } from './transport/name-lookups.ts'
import { type TlsSource, tlsSourceOf } from './transport/tls.ts'
import { BusyWait } from './tuning/busy-wait.ts'

/** The current state of a client, and its counters since it was created. */
export interface EngineStats extends Readonly<Counters> {
  readonly status: ClientStatus
  /** The checksum of the ring, or undefined before the client has fetched a topology. */
  readonly ring: string | undefined
  /** How calls are sent now. With 'forwarded', near caches and hedged reads are off, and `nodes` counts no calls. */
  readonly routing: Routing
  readonly inFlight: number
  readonly inFlightBytes: number
  /** The remaining retry budget. A full budget is 500. */
  readonly retryTokens: number
  /** The number of topology fetches, and how many of them failed. */
  readonly refreshes: number
  readonly refreshFailures: number
  /** The number of calls whose failure was suppressed by `failOpen`. */
  readonly failedOpen: number
  /** The number of deletes that failed open and are queued for a retry. */
  readonly lateDeletes: number
  /** The number of tags whose invalidation failed open and is queued for a retry. */
  readonly lateInvalidations: number
  /**
   * The number of keys that were read and had a value, also a stale one or one in a near cache, and of those that had
   * none. A read that failed open counts as neither.
   */
  readonly hits: number
  readonly misses: number
  /** The counters of the near caches. Near cache hits are not counted in `requests`. */
  readonly nearCache: NearCacheStats
  /** Statistics for each node, keyed by node name. */
  readonly nodes: Readonly<Record<string, NodeStats>>
}

/** The clock, the randomness and the connections of an engine. Tests and the simulator supply their own. */
export interface EngineHost {
  readonly runtime: Runtime
  readonly openConnection: (options: ConnectionOptions) => Connection
}

/** A feature with state of its own, which follows the life of the engine that it stands on. */
export interface Feature {
  /** The feature's own calls in flight, for which `close` waits. */
  readonly inFlight?: InFlightLimit
  /** Called when the client starts closing, and when it is destroyed. */
  close(): void
  ringChanged?(): void
  fleetChanged?(change: RingholdError): void
  /** Called after a topology fetch that has reached no node. */
  fetchUnanswered?(): void
  endCallsInOutage?(error: RingholdError): void
}

interface FailOpenOptions {
  readonly ack: Ack
  readonly failOpen: boolean
  /** The async context of the `error` event. Default: the current one, which must be that of the call. */
  readonly context?: EventContext | undefined
}

export class Engine implements CallParts {
  readonly runtime: Runtime
  readonly settings: Settings
  readonly limits: Limits
  readonly events: Events
  readonly fleet: Fleet
  readonly routing: RoutingChoice
  readonly availability: Availability
  readonly reads = new Reads()
  readonly contexts = new CallContexts()
  readonly inFlight: InFlightLimit
  readonly deadlines: Deadlines
  readonly hedging: Hedging
  readonly scheduler: KeyScheduler = new KeyScheduler(this, (members) => new KeyBatch(this, members as Call[]))
  readonly backlog: Backlog
  readonly bursts: Bursts
  readonly budget = new RetryBudget()
  readonly counters = { requests: 0, retries: 0, redirects: 0, timeouts: 0, failures: 0, hedgedReads: 0, hedgeWins: 0 }
  readonly lateDeletes: LateDeletes
  readonly wholeCalls: WholeCalls
  readonly delayed: DelayedCalls = new DelayedCalls(this)
  readonly recovery: Recovery = new Recovery(this)
  readonly tagRequests: TagRequests = new TagRequests(this)
  readonly lookups: NameLookups | undefined
  readonly tls: TlsSource | undefined
  readonly busyWait: BusyWait
  readonly near: NearCaches
  readonly refresher: TopologyRefresher
  /** A random client ID, which lets a node recognize that several connections belong to the same client. */
  readonly clientId: number
  readonly #features: Feature[] = []
  readonly #openConnection: EngineHost['openConnection']
  readonly #credentials: Credentials
  #status: Exclude<ClientStatus, 'away'> = 'idle'
  #failedOpen = 0
  #closing: Promise<void> | undefined

  constructor(settings: Settings, host: EngineHost = { runtime: systemRuntime, openConnection }) {
    const { runtime } = host
    this.runtime = runtime
    this.#openConnection = host.openConnection
    this.settings = settings
    this.clientId = 1 + Math.floor(runtime.random() * (Number.MAX_SAFE_INTEGER - 1))
    this.events = new Events(runtime)
    this.wholeCalls = new WholeCalls(runtime)
    this.lateDeletes = new LateDeletes({
      runtime,
      isBlocked: (failed) => this.scheduler.blocks(failed),
      hasCallBetween: (first, second) => this.scheduler.hasCallBetween(first, second),
      send: (command) => this.runAhead(command, this.#lateSettings, () => undefined),
      onChange: (change, context) => this.events.emitIn(context, 'lateDelete', change),
      isPaused: () => this.availability.isOutage,
      invalidate: (cache, tags) =>
        this.near.clearing(cache, this.tagRequests.sendLate(cache, tags, this.#lateSettings), tags),
      sendStep: (step, tags) => this.wholeCalls.within(() => step.send(tags)),
      // The call of `invalidateTag` queues its tags itself.
      onInvalidation: (change) =>
        this.events.emitIn(change.state === 'waiting' ? currentContext : ofListener, 'lateInvalidation', change),
      onLoss: (error) => this.events.report(error, undefined, ofListener),
    })
    this.deadlines = new Deadlines(runtime, settings.hedgeAfterMs)
    this.#credentials = new Credentials(settings.token, runtime)
    this.tls = tlsSourceOf(settings.tls, runtime, settings.connectTimeoutMs)
    this.limits = { ...defaultLimits, valueBytesMax: settings.valueBytesMax }
    const hashOf = (key: string) => hash32(key, this.fleet.routes?.ring.seed ?? 0)
    this.near = new NearCaches(runtime, hashOf, decodeShared)
    const { seeds, addressMap, connectTimeoutMs, checkIntervalMs, inFlightMax, inFlightBytesMax, awakeUs } = settings
    const probe = () => this.refresher.refresh()
    this.availability = new Availability({ runtime, probe, onAway: (isAway) => this.#onAway(isAway) })
    const shared = { runtime, seeds, availability: this.availability, deadlines: this.deadlines }
    const onLateAnswer = (host: string) => this.#connectTo(host)
    if (settings.hasDefaultConnectTimeout)
      this.lookups = new NameLookups({ ...shared, slowMs: connectTimeoutMs / 2, onLateAnswer })
    this.fleet = new Fleet({
      ...shared,
      addressMap,
      open: (url, options) => this.#open(url, options),
      onIdentity: (identity, before) => this.#onIdentity(identity, before),
      onNewPath: () => this.scheduler.pathChanged(),
      onUpgradesRefused: (url, refusal) => this.#warnOfNearCacheOff(url, refusal),
    })
    this.refresher = new TopologyRefresher({
      ...shared,
      fleet: this.fleet,
      lookups: this.lookups,
      isSeedsOnly: settings.routing === 'forwarded',
      timeoutMs: connectTimeoutMs,
      checkIntervalMs,
      onRing: (routes, before) => this.#onRing(routes, before),
      onFetched: (isFirst) => this.routing.fetched(isFirst),
      onForeignSeed: (url) => this.#onForeignSeed(url),
      onUnanswered: () => {
        this.#endCallsInOutage()
        for (const feature of this.#features) feature.fetchUnanswered?.()
      },
      // Calls report a failed fetch themselves, by rejecting or by failing open.
      onError: (error) => this.events.report(error, false, ofListener),
    })
    this.routing = new RoutingChoice({
      ...shared,
      routing: settings.routing,
      provisionalMs: Math.min(connectTimeoutMs, settings.timeoutMs) / 4,
      fleet: this.fleet,
      refresher: this.refresher,
      warn: (code, message) => this.events.warn(code, message),
    })
    this.inFlight = new InFlightLimit(runtime, inFlightMax, inFlightBytesMax, settings.explicitLimits)
    this.backlog = new Backlog(this)
    const { inFlight, backlog, deadlines } = this
    const unfinished = () => ({ calls: inFlight.calls + backlog.calls, bytes: inFlight.bytes + backlog.bytes })
    this.bursts = new Bursts({ runtime, deadlines, timeoutMs: settings.timeoutMs, unfinished })
    this.hedging = new Hedging(this, settings.hedgeAfterMs)
    const awakeMs = availableParallelism() > 1 ? awakeUs / 1_000 : 0
    this.busyWait = new BusyWait({ awakeMs, inFlight: this.inFlight, runtime })
  }

  attach<F extends Feature>(feature: F): F {
    this.#features.push(feature)
    return feature
  }

  get status(): ClientStatus {
    return this.#status === 'ready' && this.availability.isAway ? 'away' : this.#status
  }

  get isDestroyed(): boolean {
    return this.#status === 'closed'
  }

  /** Works like `whenConnected`, and with the default `connectTimeoutMs` also tries again while a seed is silent. */
  async connect(): Promise<void> {
    this.admit()
    const endMs = this.runtime.now() + connectRetryMs
    try {
      await this.whenConnected()
    } catch (error) {
      if (!this.settings.hasDefaultConnectTimeout || error !== this.availability.fetchError) throw error
      await this.refresher.retryWhileSilent(endMs)
      if (this.fleet.routes) return
      if (this.#isClosingOrClosed()) throw new RingholdError('RINGHOLD_CLOSED', { executed: 'no' })
      throw this.availability.fetchError
    }
  }

  /**
   * Fetches the first topology, also as a step of a call in flight. Rejects with RINGHOLD_NO_NODES if no seed answers
   * within `connectTimeoutMs`, unless `failOpen` is set.
   */
  async whenConnected(): Promise<void> {
    this.beginStep()
    if (this.fleet.routes) return
    // Every call will need undici, whose loading would otherwise compete with the first handshakes and their timeout.
    if (this.settings.transport === 'post') await loadUndici()
    await this.refresher.refresh()
    if (!this.fleet.routes && !this.settings.failOpen) await this.refresher.afterSlowLookup()
    if (this.fleet.routes) return
    if (this.#isClosingOrClosed()) throw new RingholdError('RINGHOLD_CLOSED', { executed: 'no' })
    if (!this.settings.failOpen) throw this.availability.fetchError
  }

  /**
   * Executes one command, including retries, and returns its decoded result. Throws RINGHOLD_CLOSED if the client is
   * closing or closed.
   */
  run<C extends Command, R>(command: C, settings: CallSettings, decoder: ResultDecoder<C, R>): Promise<R> {
    this.admit()
    if (this.settings.isUncounted && command.type === 'get') Object.assign(command, { isDuplicate: true })
    return this.step(command, settings, decoder)
  }

  /** Works like `run`, for a command of a call in flight. It also runs while the client is closing. */
  step<C extends Command, R>(command: C, settings: CallSettings, decoder: ResultDecoder<C, R>): Promise<R> {
    this.beginStep()
    if (this.delayed.holdsBack(command)) return this.stepInOrder(command, settings, decoder, undefined)
    return this.#traced(command, settings, decoder)
  }

  /** Runs a command of a call that has begun, after the validation of its value and the delayed calls on its key. */
  stepInOrder<C extends Command, R>(
    command: C,
    settings: CallSettings,
    decoder: ResultDecoder<C, R>,
    validation: Promise<void> | undefined,
  ): Promise<R> {
    const start = (givenUp?: AbortSignal) => this.#traced(command, settingsAfterWait(settings, givenUp), decoder)
    return this.delayed.inOrder([command], settings, start, validation)
  }

  /**
   * Works like `step` for commands on different keys, and returns their results in the same order. It applies
   * `failOpen` to each command, and replaces each remaining failure with the result of `onError`.
   */
  async stepAll<C extends Command, R>(
    commands: readonly C[],
    settings: CallSettings,
    decoder: ResultDecoder<C, R> & { readonly onError: (error: RingholdError) => R },
  ): Promise<R[]> {
    const { read, whenUnreachable, onError } = decoder
    const recover = (error: unknown) => {
      try {
        return this.failOpen(error, whenUnreachable, { ack: 'all', failOpen: settings.failOpen })
      } catch {
        if (!(error instanceof RingholdError)) throw error
        return onError(error)
      }
    }
    if (commands.length === 0) return []
    try {
      if (commands.length === 1) return [await this.step(commands[0] as C, settings, decoder)]
      this.beginStep()
      const execute = () => executeMany(this, commands, { settings, read })
      const { values, failures } = await (isTraced() ? traced(commands, execute) : execute())
      return commands.map(({ key }, at) => (failures.has(key) ? recover(failures.get(key)) : (values[at] as R)))
    } catch (error) {
      const result = recover(error)
      return commands.map(() => result)
    }
  }

  #traced<C extends Command, R>(command: C, settings: CallSettings, decoder: ResultDecoder<C, R>): Promise<R> {
    return isTraced()
      ? traced([command], () => this.#run(command, settings, decoder))
      : this.#run(command, settings, decoder)
  }

  #run<C extends Command, R>(command: C, settings: CallSettings, decoder: ResultDecoder<C, R>): Promise<R> {
    return new Promise((resolve, reject) => {
      const call = new Call(this, command, settings, decoder.read, resolve, (error, failed) => {
        const context = this.contexts.of(failed)
        const isKeyBusy = error instanceof RingholdError && error.facts.keyBusy
        const answer = (isKeyBusy ? decoder.whenKeyBusy : undefined) ?? decoder.whenUnreachable
        const settle = () => {
          try {
            resolve(this.failOpen(error, answer, { ack: ackOf(command), failOpen: settings.failOpen, context }))
            traceFailure(command, error as RingholdError, true)
          } catch (reason) {
            reject(errorOfCommand(reason, command, settings))
          }
        }
        const nextIteration = this.availability.yieldIfDue()
        if (nextIteration === undefined) settle()
        else void nextIteration.then(settle)
      })
      this.contexts.starting(call)
      this.backlog.submit(call)
      this.contexts.started(call)
    })
  }

  /**
   * Records the start of a call, which moves an idle client to 'connecting'. Throws RINGHOLD_CLOSED if the client is
   * closing or closed.
   */
  begin(): void {
    this.admit()
    this.beginStep()
  }

  /** Whether a new call may start. While the client is closing, only a part of a call in flight may. */
  get admitsCall(): boolean {
    return this.#status === 'closing' ? this.wholeCalls.isWithin() : this.#status !== 'closed'
  }

  /** Throws RINGHOLD_CLOSED unless a new call may start. */
  admit(): void {
    if (!this.admitsCall) throw new RingholdError('RINGHOLD_CLOSED', { executed: 'no' })
  }

  /** Runs a call of several steps, for which `close` waits. Rejects with RINGHOLD_CLOSED unless a new call may start. */
  async runWhole<T>(work: () => Promise<T>): Promise<T> {
    this.admit()
    return await this.wholeCalls.run(work)
  }

  /** Works like `begin`, for a step of a call in flight. It throws only if the client is closed. */
  beginStep(): void {
    if (this.#status === 'ready') return
    if (this.#status === 'closed') throw new RingholdError('RINGHOLD_CLOSED', { executed: 'no' })
    if (this.#status !== 'idle') return
    this.#setStatus('connecting')
    selfChecks.listeners.add(this.#reportBug)
  }

  /** Reports a failed assertion. The warning makes it visible to an application that has no `error` listener. */
  readonly #reportBug = (failure: RingholdError): void => {
    this.events.report(failure, undefined, ofListener)
    this.events.warn(failure.code, failure.message)
  }

  /**
   * Suppresses a call's error and returns the fallback `answer`, or rethrows the error. Errors of writes with `ack:
   * 'none'` are suppressed. Retryable errors are suppressed if `failOpen` is set. A suppressed error is emitted as an
   * `error` event.
   */
  failOpen<T>(error: unknown, answer: T, { ack, failOpen, context }: FailOpenOptions): T {
    const isFireAndForget = ack === 'none'
    if (!(error instanceof RingholdError) || (!isFireAndForget && !(failOpen && error.retryable))) throw error
    if (!isFireAndForget) this.#failedOpen++
    this.events.report(error, undefined, context)
    return answer
  }

  stats(): EngineStats {
    const { counters, inFlight, budget } = this
    return {
      status: this.status,
      ring: this.fleet.routes?.ring.checksum,
      routing: this.fleet.gateway === undefined && this.settings.routing !== 'forwarded' ? 'direct' : 'forwarded',
      ...counters,
      inFlight: inFlight.calls,
      inFlightBytes: inFlight.bytes,
      retryTokens: budget.tokens,
      ...this.refresher.counts,
      failedOpen: this.#failedOpen,
      ...this.lateDeletes.counts,
      hits: this.reads.hits,
      misses: this.reads.misses,
      nearCache: this.near.stats(),
      nodes: this.fleet.stats(),
    }
  }

  /** Waits up to `timeoutMs` for the calls in flight to finish, and then destroys the client. */
  close(timeoutMs: number, isAfterBursts = false): Promise<void> {
    if (this.#isClosingOrClosed()) return this.#closing ?? Promise.resolve()
    this.#setStatus('closing')
    this.#closing = this.#drain(timeoutMs, isAfterBursts)
    for (const feature of this.#features) feature.close()
    return this.#closing
  }

  /** Closes all connections immediately. Calls in flight reject with RINGHOLD_CLOSED. */
  async destroy(): Promise<void> {
    if (this.#status === 'closed') return
    this.#setStatus('closed')
    this.refresher.stop()
    this.routing.stop()
    this.lateDeletes.giveUp()
    for (const feature of this.#features) feature.close()
    this.backlog.destroy()
    this.deadlines.expireAll()
    this.wholeCalls.stopWaiting()
    await this.fleet.destroy()
    selfChecks.listeners.delete(this.#reportBug)
    this.events.emit('close')
  }

  /** The settings of a late retry. One that starts in a known outage is needed by a call that is not optional. */
  get #lateSettings(): CallSettings {
    const isOptional = !this.availability.isOutage
    return { timeoutMs: this.settings.timeoutMs, signal: undefined, failOpen: true, isOptional }
  }

  /**
   * Runs a command for which queued calls are waiting, so it bypasses their queue and the in-flight limit. Resolves
   * with its result or its error.
   */
  runAhead(command: Command, settings: CallSettings, read: (outcome: Outcome) => unknown): Promise<unknown> {
    const timeoutMs = Math.max(settings.timeoutMs, this.settings.timeoutMs)
    const own = { ...settings, timeoutMs, signal: undefined, skipsQueue: true }
    return new Promise((resolve) => new Call(this, command, own, read, resolve, resolve).begin(undefined))
  }

  async #drain(timeoutMs: number, isAfterBursts: boolean): Promise<void> {
    const bursts = isAfterBursts ? this.backlog.unfinishedWrites().ofBursts.whenSelectedEnd(() => true) : undefined
    if (bursts !== undefined) await bursts
    const endMs = this.runtime.now() + timeoutMs
    // A paused scan has no deadline that would keep the process alive until `close` has resolved.
    const keepAlive = this.runtime.setTimeout(() => {}, timeoutMs + 1_000)
    if (this.lateDeletes.size > 0 && !this.availability.isOutage)
      void this.wholeCalls.run(() => this.lateDeletes.sendAll({ isLast: true }))
    // Whole calls come first, because they can start commands and messages.
    for (const inFlight of [this.wholeCalls, this.inFlight, ...this.#features.flatMap((each) => each.inFlight ?? [])]) {
      while (inFlight.calls > 0 && this.runtime.now() < endMs && !this.isDestroyed)
        await inFlight.whenIdle(endMs - this.runtime.now())
    }
    this.runtime.clearTimeout(keepAlive)
    await this.destroy()
  }

  #isClosingOrClosed(): boolean {
    return this.#status === 'closing' || this.#status === 'closed'
  }

  #open(url: string, options: EndpointOptions): Connection {
    const { transport, streams, connectionsMax, connectTimeoutMs, clientName } = this.settings
    const onRing = (ring: string) => this.refresher.noteRing(ring, url)
    const limits = { streams, connectionsMax, connectTimeoutMs, limits: this.limits, client: this.clientId }
    const access = {
      credentials: this.credentialsFor(url, () => connection),
      tls: this.tls,
      clientName,
      lookup: this.lookups?.lookup,
    }
    const shared = { near: this.near, inFlight: this.inFlight, onRing }
    const connection: Connection = this.#openConnection({ url, transport, ...limits, ...access, ...shared, ...options })
    return connection
  }

  /** Connects to a host while its address is known, so that the next call need not wait for another slow lookup. */
  #connectTo(host: string): void {
    if (this.#isClosingOrClosed()) return
    for (const { url, connection } of this.fleet.entrances())
      if (connection.stream === undefined && new URL(url).hostname === host) connection.ping()
  }

  credentialsFor(url: string, connection = () => this.fleet.endpoint(url).connection): Authenticator {
    const { runtime, deadlines, settings } = this
    const credentials = this.#credentials
    if (settings.token === undefined || this.fleet.isConfigured(url)) return credentials
    return new AddressCheck({ runtime, deadlines, timeoutMs: settings.connectTimeoutMs, credentials, connection })
  }

  #onForeignSeed(url: string): void {
    if (this.isDestroyed) return
    const error = new RingholdError('RINGHOLD_OTHER_FLEET', {
      detail: `the configured address ${url} leads to another fleet, but this client stays with its own, which still answers`,
      advice:
        'New processes may use the other fleet. Correct the address, stop the old fleet, or restart this process.',
      node: url,
    })
    this.events.report(error, undefined, ofListener)
    this.events.warn(error.code, error.message)
  }

  #warnOfNearCacheOff(url: string, refusal: Error): void {
    // The warning about forwarded routing has already said that near caches are off.
    if (!this.near.isInUse || this.events.hasWarned('RINGHOLD_FORWARDED')) return
    this.events.warn(
      'RINGHOLD_NEAR_CACHE_OFF',
      `Near caches are off for the keys of ${url}, because the client cannot open a stream there (${refusal.message}). ` +
        "Let the proxy in front of the node forward HTTP upgrades. In a service mesh, declare the node's port as TCP. " +
        "To keep using POST requests without the warning, set `transport: 'post'`.",
    )
  }

  /** Names the fleet in all further requests. If the client has left another fleet, discards what came from that one. */
  #onIdentity({ id, topology }: FleetIdentity, before: FleetIdentity | undefined): void {
    this.#credentials.fleetHeaders = fleetHeadersOf(id)
    if (before === undefined) return
    const membersOf = ({ members }: Topology) => members.map(({ name }) => name).join(', ')
    const detail = `the client has left the fleet of ${membersOf(before.topology)} for the fleet of ${membersOf(topology)}, which has another ID`
    const change = new RingholdError('RINGHOLD_FLEET_CHANGED', { detail, node: topology.node })
    this.near.clearAll()
    for (const feature of this.#features) feature.fleetChanged?.(change)
    this.events.fail(change, undefined, ofListener)
  }

  #setStatus(status: Exclude<ClientStatus, 'away'>): void {
    const before = this.status
    this.#status = status
    this.events.emit('status', { status, before })
  }

  #onAway(isAway: boolean): void {
    if (this.#status === 'ready') this.events.emit('status', { status: this.status, before: isAway ? 'ready' : 'away' })
    // The status can change in the middle of a call's recovery, which must finish before that call is ended.
    if (isAway) this.runtime.setImmediate(() => this.#endCallsInOutage())
    else this.lateDeletes.resume(true)
  }

  #endCallsInOutage(): void {
    const error = this.availability.outageError
    if (error === undefined) return
    this.recovery.endCallsInOutage(error)
    for (const feature of this.#features) feature.endCallsInOutage?.(error)
  }

  #onRing({ ring: { checksum, members } }: Routes, before: Routes | undefined): void {
    // A former coordinator may still be forwarding a call that the next one on its key would overtake.
    this.scheduler.pathChanged()
    if (this.#isClosingOrClosed()) return
    if (this.#status === 'connecting') {
      this.#setStatus('ready')
      this.events.emit('ready')
    }
    for (const feature of this.#features) feature.ringChanged?.()
    const names = members.map(({ name }) => name)
    const namesBefore = before?.ring.members.map(({ name }) => name) ?? []
    const joined = names.filter((name) => !namesBefore.includes(name))
    const left = namesBefore.filter((name) => !names.includes(name))
    const change = { checksum, joined, left }
    this.events.emit('ring', change)
    if (ringChannel.hasSubscribers) ownContext.runInAsyncScope(() => ringChannel.publish(change))
  }
}

/**
 * The engine owns a client's lifecycle. It creates the parts (connections, topology, near caches and `Calls`), and shuts
 * them down. It knows the features above it only as `Feature`.
 *
 * A closing client refuses new calls, but still runs the steps of those in flight (see calls.ts).
 *
 *      to do this                                                                call
 *      check that a new call may start                                           admit
 *      check that a step may run, and move an idle client to 'connecting'        beginStep
 */

import type { Counters, InFlightLimit } from './call/in-flight-limit.ts'
import { Calls, type CallsHost } from './calls.ts'
import { decodeShared } from './codecs/codec.ts'
import { type ClientStatus, Events } from './events.ts'
import { Availability } from './fleet/availability.ts'
import { type EndpointOptions, Fleet, type NodeStats, type Routing } from './fleet/fleet.ts'
import type { FleetIdentity } from './fleet/identity.ts'
import type { Routes } from './fleet/router.ts'
import { RoutingChoice } from './fleet/routing-choice.ts'
import { connectRetryMs, TopologyRefresher } from './fleet/topology-refresher.ts'
import { type HotValueStats, HotValues } from './near-cache/hot-values.ts'
import { type NearCacheStats, NearCaches } from './near-cache/near-caches.ts'
import type { Settings } from './options.ts'
import { defaultLimits, type Limits, RingholdError, selfChecks, type Topology } from './protocol/index.ts'
import { hash32 } from './ring/index.ts'
import { ofListener, ownContext } from './time/async-context.ts'
import { Deadlines } from './time/deadlines.ts'
import { type Runtime, systemRuntime } from './time/timers.ts'
import { ringChannel } from './tracing/channels.ts'
import { Reads } from './tracing/reads.ts'
import { AddressCheck } from './transport/address-check.ts'
import { type Connection, type ConnectionOptions, openConnection } from './transport/connection.ts'
import { type Authenticator, Credentials, fleetHeadersOf } from './transport/credentials.ts'
import { loadUndici } from './transport/http-pools.ts'
import { NameLookups } from './transport/name-lookups.ts'
import { type TlsSource, tlsSourceOf } from './transport/tls.ts'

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
   * The number of keys that were read and had a value, also in a near cache, and of those that had none. A key of
   * `getOrSet` is a miss if the call waited for a load, so a stale value is a hit only if it was returned at once. A
   * read that failed open counts as neither.
   */
  readonly hits: number
  readonly misses: number
  /** The counters of the near caches. Near cache hits are not counted in `requests`. */
  readonly nearCache: NearCacheStats
  readonly hotValues: HotValueStats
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

/** The engine as a feature sees it, without the parts that only run calls. */
export interface FeatureEngine extends Omit<Engine, 'calls'> {
  readonly calls: Pick<
    Calls,
    'begin' | 'run' | 'step' | 'stepAll' | 'failOpen' | 'wholeCalls' | 'lateDeletes' | 'delayed' | 'bursts' | 'recovery'
  >
}

export class Engine implements CallsHost {
  readonly runtime: Runtime
  readonly settings: Settings
  readonly limits: Limits
  readonly events: Events
  readonly fleet: Fleet
  readonly routing: RoutingChoice
  readonly availability: Availability
  readonly reads = new Reads()
  readonly deadlines: Deadlines
  readonly lookups: NameLookups | undefined
  readonly tls: TlsSource | undefined
  readonly near: NearCaches
  readonly hot: HotValues
  readonly refresher: TopologyRefresher
  readonly calls: Calls
  /** A random client ID, which lets a node recognize that several connections belong to the same client. */
  readonly clientId: number
  readonly #features: Feature[] = []
  readonly #openConnection: EngineHost['openConnection']
  readonly #credentials: Credentials
  #status: Exclude<ClientStatus, 'away'> = 'idle'
  #closing: Promise<void> | undefined

  constructor(settings: Settings, host: EngineHost = { runtime: systemRuntime, openConnection }) {
    const { runtime } = host
    this.runtime = runtime
    this.#openConnection = host.openConnection
    this.settings = settings
    this.clientId = 1 + Math.floor(runtime.random() * (Number.MAX_SAFE_INTEGER - 1))
    this.events = new Events(runtime)
    this.deadlines = new Deadlines(runtime, settings.hedgeAfterMs)
    this.#credentials = new Credentials(settings.token, runtime)
    this.tls = tlsSourceOf(settings.tls, runtime, settings.connectTimeoutMs)
    this.limits = { ...defaultLimits, valueBytesMax: settings.valueBytesMax }
    const hashOf = (key: string) => hash32(key, this.fleet.routes?.ring.seed ?? 0)
    this.near = new NearCaches(runtime, hashOf, decodeShared)
    this.hot = new HotValues(settings.hotValuesBytesMax)
    const { seeds, addressMap, connectTimeoutMs, checkIntervalMs } = settings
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
      onNewPath: () => this.calls.scheduler.pathChanged(),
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
    this.calls = new Calls(this)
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

  /** Whether a new call may start. While the client is closing, only a part of a call in flight may. */
  get admitsCall(): boolean {
    return this.#status === 'closing' ? this.calls.wholeCalls.isWithin() : this.#status !== 'closed'
  }

  /** Throws RINGHOLD_CLOSED unless a new call may start. */
  admit(): void {
    if (!this.admitsCall) throw new RingholdError('RINGHOLD_CLOSED', { executed: 'no' })
  }

  /** Moves an idle client to 'connecting', before a step of a call. It throws only if the client is closed. */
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

  stats(): EngineStats {
    const { counters, inFlight, budget, failedOpen } = this.calls
    return {
      status: this.status,
      ring: this.fleet.routes?.ring.checksum,
      routing: this.fleet.gateway === undefined && this.settings.routing !== 'forwarded' ? 'direct' : 'forwarded',
      ...counters,
      inFlight: inFlight.calls,
      inFlightBytes: inFlight.bytes,
      retryTokens: budget.tokens,
      ...this.refresher.counts,
      failedOpen,
      ...this.calls.lateDeletes.counts,
      hits: this.reads.hits,
      misses: this.reads.misses,
      nearCache: this.near.stats(),
      hotValues: this.hot.stats(),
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
    this.calls.lateDeletes.giveUp()
    for (const feature of this.#features) feature.close()
    this.calls.backlog.destroy()
    this.deadlines.expireAll()
    this.calls.wholeCalls.stopWaiting()
    this.hot.close()
    await this.fleet.destroy()
    selfChecks.listeners.delete(this.#reportBug)
    this.events.emit('close')
  }

  async #drain(timeoutMs: number, isAfterBursts: boolean): Promise<void> {
    const bursts = isAfterBursts
      ? this.calls.backlog.unfinishedWrites().ofBursts.whenSelectedEnd(() => true)
      : undefined
    if (bursts !== undefined) await bursts
    const endMs = this.runtime.now() + timeoutMs
    // A paused scan has no deadline that would keep the process alive until `close` has resolved.
    const keepAlive = this.runtime.setTimeout(() => {}, timeoutMs + 1_000)
    if (this.calls.lateDeletes.size > 0 && !this.availability.isOutage)
      void this.calls.wholeCalls.run(() => this.calls.lateDeletes.sendAll({ isLast: true }))
    // Whole calls come first, because they can start commands and messages.
    for (const inFlight of [
      this.calls.wholeCalls,
      this.calls.inFlight,
      ...this.#features.flatMap((each) => each.inFlight ?? []),
    ]) {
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
    const shared = { near: this.near, inFlight: this.calls.inFlight, onRing }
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
    else this.calls.lateDeletes.resume(true)
  }

  #endCallsInOutage(): void {
    const error = this.availability.outageError
    if (error === undefined) return
    this.calls.recovery.endCallsInOutage(error)
    for (const feature of this.#features) feature.endCallsInOutage?.(error)
  }

  #onRing({ ring: { checksum, members } }: Routes, before: Routes | undefined): void {
    // A former coordinator may still be forwarding a call that the next one on its key would overtake.
    this.calls.scheduler.pathChanged()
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

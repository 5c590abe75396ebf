/** The client of a fleet. */

import { checkBuiltIns } from './built-ins.ts'
import { Cache as CacheClass } from './cache.ts'
import type { Cache } from './cache-type.ts'
import { errorOfCall } from './call/failed-calls.ts'
import { pingFleet } from './call/plain-calls.ts'
import {
  type CacheOptions,
  type CallOptions,
  checkNames,
  checkTimeoutMs,
  noOptions,
  strictSettingsOf,
} from './call-options.ts'
import { type ClientState, type ClientStats, clientStateOf } from './client-state.ts'
import { storedKeyOf } from './commands.ts'
import { Engine } from './engine.ts'
import { type EnvOptions, optionsFrom } from './environment.ts'
import type { ClientStatus, RingholdEvents } from './events.ts'
import { type RingholdOptions, settingsOf } from './options.ts'
import type { Topology } from './protocol/index.ts'
import { grantAdapterAccess } from './pubsub/adapter-access.ts'
import type { PublishOptions } from './pubsub/arguments.ts'
import type { ChannelOrPattern, MessageHandler, SubscribeOptions, Subscription } from './pubsub/subscription.ts'
import type { Ring } from './ring/index.ts'
import type { CacheWithSchema, ValidatedCache, ValidatedCacheOptions } from './validated-cache.ts'

/** How long `close()` waits for calls in flight by default. */
export const closeTimeoutMs = 5000

const pingNames = new Set(['timeoutMs', 'signal'])

/**
 * A client of a fleet (cluster). It is also a handle for the cache named by the `cache` option (default: 'default').
 *
 *       await using cache = await Ringhold.connect({ nodes: ['http://127.0.0.1:7001'] })
 *
 * The client learns the ring from any seed, sends each key directly to its owner, and follows topology changes. One
 * client is enough for a process. An idle client does not keep the process alive, but a call in flight or a
 * subscription does.
 *
 * A callback of a call or a subscription, such as a loader, a codec or a handler, runs in the async context of that
 * call. So does a listener of an event that the call emits itself, such as the `error` of a load. Other events,
 * including the `error` of a call that fails open after it was sent, reach a listener in the context that added it.
 *
 * The client is not an EventEmitter, but JavaScript can pass it to `once` from `node:events`.
 */
export class Ringhold extends CacheClass {
  readonly #engine: Engine
  readonly #state: ClientState

  /** Creates a client that connects on its first call. Throws RINGHOLD_BAD_OPTION for an invalid option. */
  constructor(options: RingholdOptions) {
    checkBuiltIns()
    const settings = settingsOf(options)
    const engine = new Engine(settings)
    const state = clientStateOf(engine)
    super(state, settings.cache, { ttlMs: settings.ttlMs, nearCache: settings.nearCache })
    this.#engine = engine
    this.#state = state
    grantAdapterAccess(this, state.pubsub)
  }

  /**
   * Creates a client and fetches the topology from whichever seed answers first. Rejects with RINGHOLD_BAD_OPTION for
   * an invalid option, and with RINGHOLD_NO_NODES if no seed answers within `connectTimeoutMs`, unless `failOpen` is
   * set. If neither option is set, it tries again for up to 5 s while a seed does not respond.
   */
  static async connect(options: RingholdOptions): Promise<Ringhold> {
    const client = new Ringhold(options)
    try {
      await client.connect()
      return client
    } catch (error) {
      await client.destroy()
      throw error
    }
  }

  /**
   * Creates a client like `new Ringhold`, from the environment variables that the CLI reads: RINGHOLD_NODES,
   * RINGHOLD_TOKEN, RINGHOLD_ADDRESS_MAP, RINGHOLD_TLS_CA, RINGHOLD_TLS_CERT and RINGHOLD_TLS_KEY. The options take
   * precedence. Each new connection uses the current TLS files, or the last usable ones. Throws RINGHOLD_BAD_OPTION if
   * no addresses are given, or if a variable or an option is invalid.
   */
  static fromEnv(options: EnvOptions = {}): Ringhold {
    return new Ringhold(optionsFrom(process.env, options))
  }

  /**
   * Connects a client that was created with `new`, without waiting for its first call. Rejects like `Ringhold.connect`.
   */
  async connect(): Promise<this> {
    await this.#engine.connect()
    return this
  }

  /**
   * Returns a handle for another named cache, which shares the client's connections. Throws RINGHOLD_BAD_CACHE for an
   * invalid name, and RINGHOLD_BAD_OPTION or RINGHOLD_BAD_TTL for an invalid option.
   */
  cache<Value = unknown>(name: string, options?: CacheOptions & { readonly schema?: undefined }): Cache<Value>
  /** Returns a handle for a named cache whose values are validated by `schema`, and whose types follow from it. */
  cache<Value, Input = Value>(name: string, options: ValidatedCacheOptions<Value, Input>): CacheWithSchema<Value, Input>
  // The plain signature comes first for options of type `any`, and last for `ReturnType` and `Parameters`.
  cache<Value = unknown>(name: string, options?: CacheOptions): Cache<Value>
  cache(name: string, options?: CacheOptions): Cache | ValidatedCache<unknown> {
    return new CacheClass(this.#state, name, options)
  }

  /**
   * Sends a message to the subscribers of a channel on all nodes, and resolves to the number of receivers. The value is
   * encoded as in `set`. A client's messages arrive in the order of the calls, and at most once.
   *
   * An SDK client counts as one receiver, however many of its subscriptions get the message.
   *
   * The client queues 100,000 messages beyond `inFlightMax`, up to `inFlightBytesMax` in total, or more in a burst.
   * Further ones reject with RINGHOLD_QUEUE_FULL. Messages do not use up the limits of other calls.
   */
  publish(channel: string, value: unknown, options: PublishOptions = noOptions): Promise<number> {
    return this.#state.pubsub.publish(channel, value, options)
  }

  /**
   * Subscribes to a channel or to `{ pattern }`. Once it has resolved, the subscription gets every message that is
   * published, or reports a gap. Without a handler, read the messages with `for await`.
   */
  subscribe<Value = unknown>(to: ChannelOrPattern, options?: SubscribeOptions): Promise<Subscription<Value>>
  subscribe<Value = unknown>(
    to: ChannelOrPattern,
    handler: MessageHandler<Value>,
    options?: SubscribeOptions,
  ): Promise<Subscription<Value>>
  subscribe(
    to: ChannelOrPattern,
    second?: MessageHandler | SubscribeOptions,
    third?: SubscribeOptions,
  ): Promise<Subscription> {
    const { pubsub } = this.#state
    if (typeof second === 'function' || third !== undefined)
      return pubsub.subscribe(to, second as MessageHandler | undefined, third ?? noOptions)
    return pubsub.subscribe(to, undefined, second ?? noOptions)
  }

  /**
   * Resolves when a node of the fleet has answered and accepted the access token. It never fails open.
   *
   * The client sends at most ten pings per second, so do not measure latency with it.
   */
  async ping(options: Omit<CallOptions, 'failOpen'> = noOptions): Promise<void> {
    checkNames(options, pingNames, 'ping')
    const engine = this.#engine
    const settings = strictSettingsOf(options, { ...engine.settings, signal: undefined })
    try {
      await engine.calls.runWhole(() => pingFleet(engine.calls, settings))
    } catch (error) {
      throw errorOfCall(error, { command: 'ping', options })
    }
  }

  get status(): ClientStatus {
    return this.#engine.status
  }

  /** The latest topology, or undefined before the client has connected. */
  get topology(): Topology | undefined {
    return this.#engine.fleet.routes?.topology
  }

  /** The ring computed from the latest topology, or undefined before the client has connected. */
  get ring(): Ring | undefined {
    return this.#engine.fleet.routes?.ring
  }

  /**
   * Returns the name of the node that a key's commands are sent to, or undefined before the client has connected.
   * Throws RINGHOLD_BAD_KEY.
   */
  ownerOf(key: string): string | undefined {
    return this.#engine.fleet.ownerOf(storedKeyOf(key, this.#engine.limits))
  }

  /** Returns the URL of a node after applying `addressMap`, or undefined if the node is not on the ring. */
  nodeUrl(name: string): string | undefined {
    return this.#engine.fleet.urls.get(name)
  }

  /** Returns the client's current state and its counters. */
  stats(): ClientStats {
    return { ...this.#engine.stats(), pubsub: this.#state.pubsub.stats() }
  }

  on<E extends keyof RingholdEvents>(event: E, listener: (...args: RingholdEvents[E]) => void): this {
    this.#engine.events.on(event, listener)
    return this
  }

  once<E extends keyof RingholdEvents>(event: E, listener: (...args: RingholdEvents[E]) => void): this {
    this.#engine.events.once(event, listener)
    return this
  }

  off<E extends keyof RingholdEvents>(event: E, listener: (...args: RingholdEvents[E]) => void): this {
    this.#engine.events.off(event, listener)
    return this
  }

  /** An alias of `off`, which `once` from `node:events` calls. */
  removeListener<E extends keyof RingholdEvents>(event: E, listener: (...args: RingholdEvents[E]) => void): this {
    return this.off(event, listener)
  }

  /**
   * Rejects new calls, ends all subscriptions, waits up to `timeoutMs` (default: 5,000) for the calls in flight, and
   * closes all connections. It aborts the signals of `withLock` jobs. A job, a loader or an `update` function that is
   * running can still make calls, also through a mutex or a promise queue. They reject only in a callback that has an
   * unrelated async context, such as an event listener or a queue's worker that other code has started. The default
   * timeout starts after a burst's writes.
   */
  async close({ timeoutMs }: { readonly timeoutMs?: number | undefined } = {}): Promise<void> {
    if (timeoutMs === undefined) return this.#engine.close(closeTimeoutMs, true)
    checkTimeoutMs(timeoutMs)
    return this.#engine.close(timeoutMs)
  }

  /** Closes all connections immediately. Calls in flight reject with RINGHOLD_CLOSED. */
  destroy(): Promise<void> {
    return this.#engine.destroy()
  }

  /** Closes the client at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }
}

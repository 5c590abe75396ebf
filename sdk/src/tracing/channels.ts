/**
 * Publishes the client's activity on node:diagnostics_channel, for tracers, loggers and tests. Messages contain cache
 * names and keys, but never values. Without subscribers, the only cost is a property check.
 *
 *       ringhold:command       a tracing channel, with its five events for each call         CommandTrace
 *       ringhold:retry         a command is retried                                          RetryTrace
 *       ringhold:ring          the ring changed                                              as in the `ring` event
 *       ringhold:near-cache    a near cache served a value                                   KeyTrace
 *       ringhold:publish       a tracing channel, for each call of `publish`                 PublishTrace
 *       ringhold:message       a tracing channel, for each call of a subscription's handler  { channel }
 *       ringhold:gap           a subscription reports a gap                                  { channel } or { pattern }
 */
import { channel, tracingChannel } from 'node:diagnostics_channel'
import { type Command, type ErrorCode, type OperationType, RingholdError, typedOf } from '../protocol/index.ts'
import { channelBytesMax } from '../protocol/limits.ts'
import { parseTraceparent } from '../protocol/traceparent.ts'

/** The cache and key that a diagnostics message refers to. */
export interface KeyTrace {
  readonly cache: string
  readonly key: string
}

/** What a read has found. 'stale' is a value of `getOrSet` that is past its `ttlMs`. */
export type ReadOutcome = 'near-hit' | 'hit' | 'stale' | 'miss'

/** How a call has ended, if it has read values, has asked a rate limiter or has failed open. */
export type TraceOutcome = ReadOutcome | 'allowed' | 'denied' | 'failed-open'

/** The outcomes of a read, from best to worst. */
const outcomes: readonly (TraceOutcome | undefined)[] = [undefined, 'near-hit', 'hit', 'stale', 'miss', 'failed-open']

/** The fields that a traced call has once it has ended. */
interface TraceEnd {
  /** For a call with several keys, it is the worst of their outcomes. A successful write has none. */
  outcome?: TraceOutcome
  /** The code of a failure that is not in `error`, because the call failed open or only some of its keys failed. */
  code?: ErrorCode
  /** The error with which the call has rejected. */
  readonly error?: unknown
}

/** The message that describes a call on the `ringhold:publish` channel. */
export interface PublishTrace extends TraceEnd {
  readonly channel: string
  /** The number of receivers. */
  readonly result?: number
}

/** A call with several steps. It has a trace of its own only if it fails outside its commands. */
type CompoundCall = 'getOrSet' | 'getOrSetMany' | 'refresh' | 'markStale' | 'update' | 'withLock'

/**
 * The message that describes a call on the `ringhold:command` channel. The tracing channel adds `error` if the call
 * fails.
 */
export interface CommandTrace extends TraceEnd {
  readonly command: Command['type'] | OperationType | 'keys' | 'count' | 'clear' | 'invalidateTag' | CompoundCall
  readonly cache: string
  /** The call's key, or all keys of a multi-key call. It is empty for a call on a whole cache. */
  readonly keys: readonly string[]
  /** The `prefix` of `keys`, `count` or `clear`, if the call has one. */
  readonly prefix?: string
  /** The tags of `invalidateTag`. */
  readonly tags?: readonly string[]
  /**
   * A W3C Trace Context header. If a subscriber sets it during the `start` event, nodes log their part of the call with
   * it. An invalid value is ignored, and a future version is sent as version 00.
   */
  traceparent?: string
  /** How many of a read's keys had a value, including a stale one, and how many had none. */
  hits?: number
  misses?: number
  /** Whether `limiter.consume` has allowed the request, also if the call failed open. */
  allowed?: boolean
}

/** The message that describes a retried command, with the error code that caused the retry. */
export interface RetryTrace extends KeyTrace {
  readonly command: Command['type'] | OperationType
  readonly code: string | undefined
}

/** Returns the type of a command, or that of the typed operation which it carries, such as 'hash.increment'. */
export function commandNameOf(command: Command<string | Uint8Array>): Command['type'] | OperationType {
  return typedOf(command)?.operation.type ?? command.type
}

/** The `traceparent` of each traced command in flight. */
const traceparents = new WeakMap<object, string>()
let isInjected = false

/** Returns a command's `traceparent`, if it has one. The map lookup is skipped until a tracer has set the first one. */
export function traceparentOf(command: object): string | undefined {
  return isInjected ? traceparents.get(command) : undefined
}

/** The trace of each traced command in flight. It is created for the first one. */
let traces: WeakMap<object, CommandTrace> | undefined

/** Adds what a command has read to its trace, if it has one. */
export function traceRead(command: object, outcome: ReadOutcome): void {
  const trace = traces?.get(command)
  if (trace === undefined) return
  trace.hits = (trace.hits ?? 0) + Number(outcome !== 'miss')
  trace.misses = (trace.misses ?? 0) + Number(outcome === 'miss')
  if (outcomes.indexOf(outcome) > outcomes.indexOf(trace.outcome)) trace.outcome = outcome
}

/** Adds a failure with which a command's call does not reject to its trace, if it has one. */
export function traceFailure(command: object, error: RingholdError, hasFailedOpen: boolean): void {
  const trace = traces?.get(command)
  if (trace === undefined) return
  tracedErrors.add(error)
  if (hasFailedOpen) traceFailedOpen(trace, error)
  else trace.code = error.code
}

export function traceFailedOpen(trace: CommandTrace | PublishTrace, { code }: RingholdError): void {
  trace.outcome = 'failed-open'
  trace.code = code
}

/** Publishes the keys of a call that a near cache has served, as a read of their own. */
export function traceNearHits(cache: string, keys: readonly string[]): void {
  const trace: CommandTrace = { command: 'get', cache, keys, outcome: 'near-hit', hits: keys.length, misses: 0 }
  if (keys.length > 0) void commands.tracePromise(async () => {}, trace)
}

/** The errors that a trace has shown. */
const tracedErrors = new WeakSet<object>()

/**
 * Publishes a failure that no command has had, such as the refusal of a value, as a call that rejects at once. It does
 * nothing if a trace has shown the error, or the `original` of which it is a copy.
 */
export function traceRefusal(trace: CommandTrace, error: RingholdError, original = error): void {
  if (!isTraced()) return
  if (!tracedErrors.has(original)) commands.tracePromise(() => Promise.reject(error), trace).catch(() => {})
  tracedErrors.add(error)
}

const commands = tracingChannel('ringhold:command')
const publishes = tracingChannel('ringhold:publish')
const deliveries = tracingChannel('ringhold:message')

export const retryChannel = channel('ringhold:retry')
export const ringChannel = channel('ringhold:ring')
export const nearCacheChannel = channel('ringhold:near-cache')
export const gapChannel = channel('ringhold:gap')

/** Returns whether the `ringhold:command` channel has subscribers. */
export function isTraced(): boolean {
  return hasSubscribers(commands)
}

/** Runs a call of `publish`, and publishes it if the `ringhold:publish` channel has subscribers. */
export function tracedPublish(channel: string, run: (trace?: PublishTrace) => Promise<number>): Promise<number> {
  if (!hasSubscribers(publishes)) return run()
  // The name has not been checked yet, because a refused call has a trace too.
  const trace = { channel: typeof channel === 'string' ? channel.slice(0, channelBytesMax) : '' }
  return publishes.tracePromise(() => run(trace), trace) as unknown as Promise<number>
}

/** Returns a message handler, wrapped in a trace if the `ringhold:message` channel has subscribers. */
export function tracedDelivery<M extends { readonly channel: string }>(
  handler: (message: M) => unknown,
): (message: M) => unknown {
  if (!hasSubscribers(deliveries)) return handler
  // Drop the handler's result, which could contain the message.
  return (message) => deliveries.tracePromise(async () => void (await handler(message)), { channel: message.channel })
}

function hasSubscribers({ start, end, asyncStart, asyncEnd, error }: typeof commands): boolean {
  return (
    start.hasSubscribers ||
    end.hasSubscribers ||
    asyncStart.hasSubscribers ||
    asyncEnd.hasSubscribers ||
    error.hasSubscribers
  )
}

/** Runs a call that consists of commands, and publishes it on the `ringhold:command` channel. */
export function traced<R>(list: readonly Command[], run: () => Promise<R>): Promise<R> {
  const [first] = list
  if (first === undefined) return run()
  const operation = typedOf(first)?.operation
  const outer = operation && outerTraces.get(operation)
  const trace = outer ?? { command: commandNameOf(first), cache: first.cache, keys: list.map(({ key }) => key) }
  traces ??= new WeakMap()
  for (const command of list) traces.set(command, trace)
  const send = (traceparent: string | undefined) => {
    if (traceparent !== undefined) {
      isInjected = true
      for (const command of list) traceparents.set(command, traceparent)
    }
    return run()
  }
  return outer === undefined ? published(trace, send) : send(parseTraceparent(outer.traceparent))
}

/** The trace of each operation whose call is published already. */
const outerTraces = new WeakMap<object, CommandTrace>()

/** Returns an operation, whose command then adds to the given trace, if any, instead of being published itself. */
export function partOf<O extends object>(trace: CommandTrace | undefined, operation: O): O {
  if (trace !== undefined) outerTraces.set(operation, trace)
  return operation
}

/**
 * Runs a call of a rate limiter, and publishes it with its decision. The trace spans the whole call, because the client
 * can decide without a command, or after one has failed.
 */
export function tracedDecision<R extends { readonly allowed: boolean }>(
  { cache, key }: KeyTrace,
  decide: (trace: CommandTrace) => Promise<R>,
): Promise<R> {
  const trace: CommandTrace = { command: 'limiter.consume', cache, keys: [key] }
  return published(trace, async () => {
    const result = await decide(trace)
    trace.allowed = result.allowed
    trace.outcome ??= result.allowed ? 'allowed' : 'denied'
    return result
  })
}

/**
 * Runs a call that consists of plain HTTP requests, and publishes it if the `ringhold:command` channel has subscribers.
 * `run` receives the headers that carry the trace context.
 */
export function tracedHttp<R>(trace: CommandTrace, run: (headers: Record<string, string>) => Promise<R>): Promise<R> {
  if (!isTraced()) return run({})
  return published(trace, (traceparent) => run(traceparent === undefined ? {} : { traceparent }))
}

async function published<R>(trace: CommandTrace, run: (traceparent: string | undefined) => Promise<R>): Promise<R> {
  let result: R | undefined
  // Pass the result through a variable. `tracePromise` would publish a returned result to subscribers, and trace
  // messages must not contain cached values.
  await commands.tracePromise(async () => {
    try {
      result = await run(parseTraceparent(trace.traceparent))
    } catch (error) {
      if (error instanceof RingholdError) tracedErrors.add(error)
      throw error
    }
  }, trace)
  return result as R
}

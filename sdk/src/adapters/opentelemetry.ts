/**
 * Records the calls of all clients in this process as OpenTelemetry spans, with the conventions for database clients:
 *
 *      startTracing()
 *
 * It needs the package `@opentelemetry/api`. The application sets up the SDK of OpenTelemetry, before or afterwards.
 */
import { channel, subscribe, unsubscribe } from 'node:diagnostics_channel'
import {
  type Attributes,
  isSpanContextValid,
  type Span,
  SpanKind,
  SpanStatusCode,
  type TracerProvider,
  trace,
} from '@opentelemetry/api'
import { isErrorCode } from '../protocol/index.ts'
import type { CommandTrace, PublishTrace } from '../tracing/channels.ts'
import { checkedOptions, type OptionTable } from './option-checks.ts'

export interface TracingOptions {
  /**
   * Whether spans contain keys, prefixes, tags and channel names. These can be credentials, as a session ID is.
   * Default: false.
   */
  readonly recordKeys?: boolean | undefined
  /** The provider that creates the spans. Default: the global one. */
  readonly tracerProvider?: TracerProvider | undefined
}

type Call = CommandTrace | PublishTrace

/** The most keys or tags of one call that its span contains. */
const recordedKeysMax = 100

const optionTable: OptionTable = {
  subject: 'startTracing',
  rules: {
    recordKeys: { expected: 'true or false', accepts: (value) => typeof value === 'boolean' },
    tracerProvider: {
      expected: 'an OpenTelemetry `TracerProvider`',
      accepts: (value) => typeof (value as Partial<TracerProvider> | null)?.getTracer === 'function',
    },
  },
}

/** A channel carries the request to stop, so that it also reaches other copies of this module, such as its CommonJS build. */
const stopChannel = 'ringhold:opentelemetry:stop'

/**
 * Starts to record a span for each call of every client in this process, and to send its trace context to the nodes.
 * Another call only replaces the options. Throws RINGHOLD_BAD_OPTION for an invalid option.
 */
export function startTracing(options: TracingOptions = {}): void {
  const spans = new CallSpans(checkedOptions(options, optionTable))
  stopTracing()
  spans.start()
}

/** Stops the tracing that `startTracing` has started, if any. The spans of calls in flight still end with their calls. */
export function stopTracing(): void {
  channel(stopChannel).publish(undefined)
}

class CallSpans {
  readonly #options: TracingOptions
  readonly #open = new Map<Call, Span>()
  #isStopped = false

  constructor(options: TracingOptions) {
    this.#options = options
  }

  start(): void {
    subscribe(stopChannel, this.#stop)
    for (const [name, listener] of this.#listeners()) subscribe(name, listener)
  }

  #listeners(): [name: string, listener: (message: unknown) => void][] {
    return ['tracing:ringhold:command', 'tracing:ringhold:publish'].flatMap((name) => [
      [`${name}:start`, this.#begin],
      // A call that throws at once has no `asyncEnd`.
      [`${name}:error`, this.#end],
      [`${name}:asyncEnd`, this.#end],
    ])
  }

  readonly #stop = (): void => {
    this.#isStopped = true
    unsubscribe(stopChannel, this.#stop)
    this.#unsubscribeIfDone()
  }

  #unsubscribeIfDone(): void {
    if (!this.#isStopped || this.#open.size > 0) return
    for (const [name, listener] of this.#listeners()) unsubscribe(name, listener)
  }

  readonly #begin = (message: unknown): void => {
    if (this.#isStopped) return
    const call = message as Call
    const { recordKeys, tracerProvider = trace } = this.#options
    const attributes = { ...attributesOf(call), ...(recordKeys && keyAttributesOf(call)) }
    const name = 'command' in call ? `${call.command} ${call.cache}` : 'publish'
    // The tracer is not kept, because the application may register its provider later.
    const span = tracerProvider.getTracer('@ringhold/sdk').startSpan(name, { kind: SpanKind.CLIENT, attributes })
    this.#open.set(call, span)
    const context = span.spanContext()
    if ('command' in call && isSpanContextValid(context))
      call.traceparent = `00-${context.traceId}-${context.spanId}-${context.traceFlags.toString(16).padStart(2, '0')}`
  }

  readonly #end = (message: unknown): void => {
    const call = message as Call
    const span = this.#open.get(call)
    if (span === undefined) return
    this.#open.delete(call)
    this.#unsubscribeIfDone()
    const errorType = errorTypeOf(call)
    span.setAttributes(resultAttributesOf(call, errorType))
    // The error's message and stack stay out of the span, because they can contain a part of a key or of a value.
    if (errorType !== undefined) span.setStatus({ code: SpanStatusCode.ERROR })
    span.end()
  }
}

/** A call with several keys is one operation, like `MGET`, and so it does not have the attributes of a batch. */
function attributesOf(call: Call): Attributes {
  if (!('command' in call)) return { 'db.system.name': 'ringhold', 'db.operation.name': 'publish' }
  return {
    'db.system.name': 'ringhold',
    'db.operation.name': call.command,
    'db.namespace': call.cache,
    ...(call.keys.length > 1 && { 'ringhold.key_count': call.keys.length }),
  }
}

function keyAttributesOf(call: Call): Attributes {
  if (!('command' in call)) return { 'ringhold.channel': call.channel }
  const { keys, prefix, tags } = call
  return {
    ...(keys.length > 0 && { 'ringhold.keys': keys.slice(0, recordedKeysMax) }),
    ...(prefix !== undefined && { 'ringhold.prefix': prefix }),
    ...(tags !== undefined && { 'ringhold.tags': tags.slice(0, recordedKeysMax) }),
  }
}

function resultAttributesOf(call: Call, errorType: string | undefined): Attributes {
  const { outcome, hits, misses, allowed } = call as Partial<CommandTrace>
  const attributes = {
    'ringhold.outcome': outcome,
    'ringhold.hits': hits,
    'ringhold.misses': misses,
    'ringhold.limiter.allowed': allowed,
    'error.type': errorType,
    'db.response.status_code': isErrorCode(errorType) ? errorType : undefined,
  }
  return Object.fromEntries(Object.entries(attributes).filter(([, value]) => value !== undefined))
}

/** Returns the code of a call's failure, or the name of another error, such as the reason of an abort. */
function errorTypeOf(call: Call): string | undefined {
  if (!('error' in call)) return call.code
  const { code, name } = (call.error ?? {}) as { code?: unknown; name?: unknown }
  if (isErrorCode(code)) return code
  return typeof name === 'string' ? name : '_OTHER'
}

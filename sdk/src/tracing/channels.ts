/**
 * Publishes the client's activity on node:diagnostics_channel, for tracers, loggers and tests. Messages contain cache
 * names and keys, but never values. Without subscribers, the only cost is a property check.
 *
 *       ringhold:command       a tracing channel: start, asyncEnd and error of each call     CommandTrace
 *       ringhold:retry         a command is retried                                          RetryTrace
 *       ringhold:ring          the ring changed                                              as in the `ring` event
 *       ringhold:near-cache    a near cache served a value                                   KeyTrace
 */
import { channel, tracingChannel } from 'node:diagnostics_channel'
import type { Command } from '../protocol/index.ts'

/** The cache and key that a diagnostics message refers to. */
export interface KeyTrace {
  readonly cache: string
  readonly key: string
}

/**
 * The message that describes a call on the `ringhold:command` channel. The tracing channel adds `error` if the call
 * fails.
 */
export interface CommandTrace {
  readonly command: Command['type']
  readonly cache: string
  /** The call's key, or all keys of a multi-key call. */
  readonly keys: readonly string[]
  /**
   * A W3C Trace Context header. If a subscriber sets it during the `start` event, nodes log their part of the call with
   * it.
   */
  traceparent?: string
}

/** The message that describes a retried command, with the error code that caused the retry. */
export interface RetryTrace extends KeyTrace {
  readonly command: Command['type']
  readonly code: string | undefined
}

/** The `traceparent` of each traced command in flight. */
const traceparents = new WeakMap<object, string>()
let isInjected = false

/** Returns a command's `traceparent`, if it has one. The map lookup is skipped until a tracer has set the first one. */
export function traceparentOf(command: object): string | undefined {
  return isInjected ? traceparents.get(command) : undefined
}

const commands = tracingChannel('ringhold:command')
const { start, asyncEnd, error } = commands

export const retryChannel = channel('ringhold:retry')
export const ringChannel = channel('ringhold:ring')
export const nearCacheChannel = channel('ringhold:near-cache')

/** Returns whether the `ringhold:command` channel has subscribers. */
export function isTraced(): boolean {
  return start.hasSubscribers || asyncEnd.hasSubscribers || error.hasSubscribers
}

/** Runs a call and publishes its start, end and error on the `ringhold:command` channel. */
export function traced<R>(list: readonly Command[], run: () => Promise<R>): Promise<R> {
  const [first] = list
  if (first === undefined) return run()
  const trace: CommandTrace = { command: first.type, cache: first.cache, keys: list.map(({ key }) => key) }
  let result: Promise<R> | undefined
  const withoutValue = async () => {
    const { traceparent } = trace
    if (traceparent !== undefined) {
      isInjected = true
      for (const command of list) traceparents.set(command, traceparent)
    }
    result = run()
    await result
  }
  // Ignore the rejection here, because the caller receives it through the returned promise.
  commands.tracePromise(withoutValue, trace).catch(() => undefined)
  return result as unknown as Promise<R>
}

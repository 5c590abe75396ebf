/**
 * Adds to a call's error which call it was. An error that a socket or a timer creates has no frame of the caller in its
 * stack. Many calls can share one error, such as that of an outage, so a call that rejects gets a copy. An error of the
 * application is passed on as it is, even if it is a `RingholdError`, provided that `fromApplication` has recorded it.
 */

import type { CallSettings } from '../call-options.ts'
import { isFromApplication } from '../protocol/application-errors.ts'
import { type Command, type ErrorFacts, RingholdError } from '../protocol/index.ts'
import { type CommandTrace, commandNameOf, isTraced, traceRefusal } from '../tracing/channels.ts'

export interface FailedCall {
  readonly command: string
  readonly cache?: string | undefined
  /** The call's first key, as the application gave it. */
  readonly key?: unknown
  /** The call's options, for their `signal`. */
  readonly options?: { readonly signal?: AbortSignal | undefined } | undefined
}

/** A failed call of a cache or a handle. */
export interface RejectedCall extends FailedCall {
  readonly command: CommandTrace['command']
  readonly cache: string
  /** All keys of a multi-key call, as the application gave them. */
  readonly keys?: readonly unknown[] | undefined
}

/** A trace has only this much of a key that the client may have refused for its length. */
const tracedKeyChars = 512

/**
 * Matches a key up to its first colon within 16 characters, unless that is the whole key, which may be a credential.
 * A prefix that begins with a digit or `+`, or contains `@`, does not match, because it may identify a person.
 */
const prefixOfKey = /^(?![\d+])[^:@]{0,15}:(?=.)/su

/** Returns the error with which a call rejects. */
export function errorOfCall(error: unknown, call: FailedCall): unknown {
  if (!(error instanceof RingholdError) || isFromApplication(error) || error === call.options?.signal?.reason)
    return error
  const facts = factsOf(error, call)
  const { command, cache, keyPrefix } = error.facts
  if (facts.command === command && facts.cache === cache && facts.keyPrefix === keyPrefix) return error
  // No two calls share the error of a multi-key call, which has further fields.
  if (error.code === 'RINGHOLD_PARTIAL' && 'failures' in error) return nameCall(error, call)
  // Any other subclass is the application's.
  if (error.constructor !== RingholdError) return error
  const copy = new RingholdError(error.code, facts)
  // The place of a bug matters more than that of its copy.
  if (error.code === 'RINGHOLD_INTERNAL' && error.stack !== undefined) copy.stack = error.stack
  return copy
}

/** Works like `errorOfCall`, and gives the call a failed trace unless one of its commands has had the error. */
export function rejectionOf(error: unknown, call: RejectedCall): unknown {
  const named = errorOfCall(error, call)
  if (!isTraced() || !(error instanceof RingholdError) || isFromApplication(error)) return named
  // The trace of a multi-key call has the code of its failed keys.
  if (error.code === 'RINGHOLD_PARTIAL') return named
  const { command, cache, key, keys: given = [key] } = call
  const keys = given.flatMap((each) => (typeof each === 'string' ? each.slice(0, tracedKeyChars) : []))
  traceRefusal({ command, cache, keys }, named as RingholdError, error)
  return named
}

/** Works like `errorOfCall` for a command. The error of a step is left to the call that it is part of. */
export function errorOfCommand(error: unknown, command: Command, settings: CallSettings): unknown {
  if (settings.isStep) return error
  return errorOfCall(error, {
    command: commandNameOf(command),
    cache: command.cache,
    key: command.key,
    options: settings,
  })
}

/** Names the call in the error itself, unless that is frozen. It is not copied, so it stays a signal's reason. */
export function nameCall(error: RingholdError, call: FailedCall): RingholdError {
  // An assignment would throw for a frozen error, which a getter of the application can have thrown.
  Reflect.set(error, 'facts', factsOf(error, call))
  return error
}

function factsOf({ facts }: RingholdError, { command, cache, key }: FailedCall): ErrorFacts {
  const { cache: _cache, keyPrefix: _keyPrefix, ...others } = facts
  const keyPrefix = typeof key === 'string' ? prefixOfKey.exec(key)?.[0] : undefined
  return { ...others, command, ...(cache !== undefined && { cache }), ...(keyPrefix !== undefined && { keyPrefix }) }
}

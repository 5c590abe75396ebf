/**
 * Error replies. Their first word is the error class, by which Redis clients choose an exception type.
 *
 * A temporary failure has the plain class `ERR`. Clients take the classes `TRYAGAIN`, `LOADING`, `READONLY`,
 * `CLUSTERDOWN`, `MASTERDOWN` and `NOREPLICAS` to mean that a whole pipeline has failed, and may send all of it again,
 * including the commands that were executed.
 */
import { type CollectionType, errorTable, hashFieldsMax, type RingholdError } from '@ringhold/sdk/internal/protocol'
import type { WriteTarget } from '../../observability/oversized-writes.ts'
import { CorruptCollectionError, FullCollectionError, WrongTypeError } from './collection-errors.ts'

/** Thrown to answer a command with an error. The message is the reply's text, with one character per byte. */
export class CommandError extends Error {
  /**
   * The code under which the error is counted if Redis would have run the command (see resp/refusals.ts), such as
   * `lpush` or `script:limit`. The codes are a fixed set, whatever clients send.
   */
  readonly refusal: string | undefined
  /** The cache and the key of a write that is too large. The client's node adds them. */
  readonly target: WriteTarget | undefined

  constructor(message: string, refusal?: string, target?: WriteTarget) {
    super(message)
    this.target = target
    this.refusal = refusal
  }
}

/** The refusal code of a write that is too large. */
export const oversizedWrite = 'oversized-write'
/** The refusal code of a published message that is too large. */
export const oversizedMessage = 'publish:size'

export function syntaxError(): CommandError {
  return new CommandError('ERR syntax error')
}

/** Returns the syntax error for an unknown option. It counts as a refusal if Redis or Valkey know the option. */
export function optionError(command: string, option: string, unsupported: readonly string[]): CommandError {
  const name = option.toLowerCase()
  return new CommandError('ERR syntax error', unsupported.includes(name) ? `${command}:${name}` : undefined)
}

export function notAnInteger(): CommandError {
  return new CommandError('ERR value is not an integer or out of range')
}

export function wrongArity(command: string): CommandError {
  return new CommandError(`ERR wrong number of arguments for '${command}' command`)
}

/** Returns the error for exceeding `hashFieldsMax`. `subject` is the start of the message, up to the number. */
export function tooManyElements({ elements }: CollectionType, subject: string, isWrite = true): CommandError {
  return new CommandError(
    `ERR RINGHOLD_VALUE_TOO_LARGE: ${subject} ${elements}, but the limit is ${hashFieldsMax}; split it into several`,
    isWrite ? oversizedWrite : undefined,
  )
}

/** Converts a RingholdError to a Redis error reply. If Redis has an equivalent error, the reply uses its exact text. */
export function commandErrorOf(error: RingholdError): CommandError {
  const { code, executed, retryable } = error
  if (error instanceof WrongTypeError) return wrongType
  if (error instanceof CorruptCollectionError)
    return new CommandError(`ERR ${code}: ${error.facts.detail}; delete or replace the key`)
  if (error instanceof FullCollectionError)
    return tooManyElements(error.type, `the ${error.type.noun} would have ${error.size}`)
  if (code === 'RINGHOLD_NOT_A_NUMBER') return notAnInteger()
  if (code === 'RINGHOLD_OUT_OF_RANGE') return new CommandError('ERR increment or decrement would overflow')
  // The advice for temporary failures is written for HTTP clients and the SDK, so it is left out.
  const message = retryable ? `${error.facts.detail ?? errorTable[code].title}.` : error.message
  const text = `${code}: ${Buffer.from(message).toString('latin1')}`
  if (code === 'RINGHOLD_FORBIDDEN') return new CommandError(`NOPERM ${text}`)
  if (code === 'RINGHOLD_VALUE_TOO_LARGE' && executed === 'no') return new CommandError(`ERR ${text}`, oversizedWrite)
  if (code === 'RINGHOLD_MESSAGE_TOO_LARGE') return new CommandError(`ERR ${text}`, oversizedMessage)
  if (executed === 'unknown') return new CommandError(`ERR ${text} The command may have taken effect.`)
  return new CommandError(`ERR ${text}${retryable ? ' Try again later.' : ''}`)
}

export const noSuchKey = new CommandError('ERR no such key')
export const wrongType = new CommandError('WRONGTYPE Operation against a key holding the wrong kind of value')

/**
 * Sends typed operations. One that reads is a `get`, and one that writes is a `set`, so they are routed, ordered, retried
 * and traced like those commands.
 */

import type { CacheContext } from '../cache-context.ts'
import { errorOfCall } from '../call/failed-calls.ts'
import type { CallSettings } from '../call-options.ts'
import type { CountedSet } from '../commands.ts'
import {
  elementBytesOf,
  encodeOperation,
  type GetCommand,
  type Hit,
  type Operation,
  type OperationResults,
  type OperationType,
  type Outcome,
  RingholdError,
  readOperationResult,
  type TypedRequest,
} from '../protocol/index.ts'
import type { ResultDecoder } from '../result-decoder.ts'
import { checkCopies } from '../results.ts'

/** A stored key, and the settings of one call on it. */
export interface OperationCall {
  readonly context: CacheContext
  readonly key: string
  readonly settings: CallSettings
}

/** Runs an operation that only reads. `convert` gets its result while the bytes in it are still valid. */
export function sendRead<Type extends OperationType, Result>(
  { context, key, settings }: OperationCall,
  operation: Operation<Type> & { readonly type: Type },
  convert: (result: OperationResults[Type]) => Result,
  whenUnreachable: Result,
  whenKeyBusy?: Result,
): Promise<Result> {
  try {
    const typed = requestOf(context, operation as Operation)
    const command: GetCommand = { type: 'get', cache: context.target.cache, key, typed }
    const read = (outcome: Outcome) => convert(readOperationResult<Type>(operation, hitIn(outcome)))
    return context.engine.calls.run(command, settings, { read, whenUnreachable, whenKeyBusy })
  } catch (error) {
    throw errorOfCall(error, { command: operation.type, cache: context.target.cache, key })
  }
}

/** Returns the decoder for writes that have the given result when they fail open. */
export function writeDecoder<Result>(whenUnreachable: Result): ResultDecoder<CountedSet, Result> {
  return { read: readWriteResult as ResultDecoder<CountedSet, Result>['read'], whenUnreachable }
}

/** Runs an operation that writes, and prevents a `getOrSet` load that is in flight for the key from overwriting it. */
export function sendWrite<Result>(
  { context, key, settings }: OperationCall,
  operation: Operation,
  decoder: ResultDecoder<CountedSet, Result>,
  minCopies: number | undefined,
): Promise<Result> {
  try {
    const { engine, target } = context
    const typed = requestOf(context, operation)
    const value = typed.request
    const command: CountedSet = { type: 'set', cache: target.cache, key, value, contentType: '', typed, minCopies }
    engine.admit()
    context.loads.supersede(command)
    return engine.calls.step(command, settings, decoder)
  } catch (error) {
    throw errorOfCall(error, { command: operation.type, cache: context.target.cache, key })
  }
}

function requestOf({ target: { limits } }: CacheContext, operation: Operation): TypedRequest {
  const typed = { operation, request: encodeOperation(operation) }
  const bytes = elementBytesOf(typed)
  if (bytes <= limits.valueBytesMax) return typed
  const detail = `the arguments have ${bytes} bytes, but \`valueBytesMax\` is ${limits.valueBytesMax}`
  throw new RingholdError('RINGHOLD_VALUE_TOO_LARGE', { detail })
}

function readWriteResult(outcome: Outcome, { typed, minCopies }: CountedSet): unknown {
  const hit = hitIn(outcome)
  if (minCopies !== undefined && hit.version !== 0)
    checkCopies({ version: hit.version, copies: hit.copies ?? 1 }, minCopies)
  return readOperationResult((typed as TypedRequest).operation, hit)
}

function hitIn(outcome: Outcome): Hit {
  if (outcome.type === 'hit') return outcome
  throw new RingholdError('RINGHOLD_BAD_REPLY', { detail: `a node answered an operation with "${outcome.type}"` })
}

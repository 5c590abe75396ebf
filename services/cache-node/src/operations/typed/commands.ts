/**
 * The side of a typed operation at the node that a client is connected to, for the binary protocol and for HTTP.
 *
 *      request ─► validate ─► add the cache's settings ─► program ─► coordinator (run.ts) ─► result or error
 *
 * The operation travels as a `get` if it only reads, and otherwise as a `set`, and needs that command's permission.
 */
import {
  checkCacheName,
  defaultContentType,
  defaultLimits,
  encodeOperation,
  type Hit,
  isWriteOperation,
  type Operation,
  type OperationResults,
  type OperationType,
  type Outcome,
  RingholdError,
  readOperation,
  readOperationResult,
  ttlMsMax,
} from '@ringhold/sdk/internal/protocol'
import type { CacheSettings, Caches } from '../../config/caches.ts'
import { NodeCommand } from '../../replication/node-command.ts'
import { encodeTypedProgram, operationBytes } from '../wire/program.ts'
import { failureOf } from './results.ts'

const noSettings: CacheSettings = {}

/**
 * Turns a command whose value is a client's request into one that carries the program for the coordinator. Throws a
 * RingholdError if the request is invalid. It runs before authorization, so no error may depend on the cache's settings.
 */
export function attachOperation(command: NodeCommand, caches: Caches | undefined): void {
  const { cache, isWrite, valueBuffer: bytes, valueAt: from, valueLength } = command
  checkCacheName(cache)
  const { head, items } = readOperation(bytes, from, from + valueLength)
  if (isWriteOperation(head) !== isWrite) {
    const detail = `this ${head.type} operation must be sent as a ${isWrite ? 'read' : 'write'}`
    throw new RingholdError('RINGHOLD_BAD_REQUEST', { detail })
  }
  const { ttlMs: cacheTtlMs, valueBytesMax = defaultLimits.valueBytesMax } = caches?.get(cache) ?? noSettings
  const ttlMs = head.kind.role === 'changes' ? (head.ttlMs ?? cacheTtlMs) : undefined
  const defaultTtlMs = ttlMs === undefined ? undefined : Math.min(ttlMs, ttlMsMax)
  const replyBytesMax = command.valueBytesMax ?? operationBytes
  const settings = { cache, replyBytesMax, valueBytesMax, defaultTtlMs }
  command.operation = encodeTypedProgram(settings, command, 1 + items)
  command.operationType = head.type
  command.reportsCopies = isWrite
  command.contentType = defaultContentType
  command.valueLength = 0
}

/** The key of an operation. A read that would return more than `valueBytesMax` bytes fails as too large. */
export interface OperationTarget {
  readonly cache: string
  readonly key: Uint8Array
  readonly valueBytesMax?: number | undefined
}

/** Returns the command that runs an operation on a key. Throws a RingholdError if the operation is invalid. */
export function operationCommand(caches: Caches, target: OperationTarget, operation: Operation): NodeCommand {
  const command = NodeCommand.of({ type: 'get', cache: target.cache, key: target.key })
  command.valueBytesMax = target.valueBytesMax
  try {
    command.value = encodeOperation(operation)
  } catch (error) {
    // RINGHOLD_BAD_VALUE belongs to the SDK, and has no HTTP status.
    const isBadValue = error instanceof RingholdError && error.code === 'RINGHOLD_BAD_VALUE'
    throw isBadValue ? new RingholdError('RINGHOLD_BAD_REQUEST', error.facts) : error
  }
  if (isWriteOperation(operation)) command.type = 'set'
  attachOperation(command, caches)
  return command
}

/** Returns the result of an operation whose command had no condition. Throws a RingholdError if it has failed. */
export function operationResultOf<Type extends OperationType>(
  operation: Operation<Type> & { readonly type: Type },
  outcome: Outcome,
): OperationResults[Type] {
  const failure = failureOf(outcome)
  if (failure !== undefined) throw failure
  return readOperationResult<Type>(operation, outcome as Hit)
}

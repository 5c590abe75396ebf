/** The side of a key batch (the SDK's protocol/key-batch.ts) at the node that its client is connected to. */

import {
  checkCacheName,
  defaultContentType,
  defaultLimits,
  keyBatchBytesMax,
  keyBatchCommandsMax,
  keyBatchHeadBytes,
  RingholdError,
} from '@ringhold/sdk/internal/protocol'
import type { Caches } from '../config/caches.ts'
import type { NodeCommand } from '../replication/node-command.ts'
import { u16At } from '../replication/wire/program-head.ts'
import { encodeKeyBatchProgram, operationBytes } from './wire/program.ts'

/**
 * Turns a command whose value is a client's batch into one that carries the program for the coordinator, which validates
 * the commands in it. Throws a RingholdError if the batch exceeds a limit.
 */
export function attachKeyBatch(command: NodeCommand, caches: Caches | undefined): void {
  const { cache, valueBuffer, valueAt, valueLength } = command
  checkCacheName(cache)
  const count = valueLength < keyBatchHeadBytes ? 0 : u16At(valueBuffer, valueAt)
  if (count < 1 || count > keyBatchCommandsMax || valueLength > keyBatchHeadBytes + keyBatchBytesMax) {
    const detail = `the batch has ${count} commands in ${valueLength} bytes, but must have 1 to ${keyBatchCommandsMax} in at most ${keyBatchBytesMax}`
    throw new RingholdError('RINGHOLD_BAD_REQUEST', { detail })
  }
  const { ttlMs: defaultTtlMs, valueBytesMax = defaultLimits.valueBytesMax } = caches?.get(cache) ?? {}
  const replyBytesMax = command.valueBytesMax ?? operationBytes
  command.operation = encodeKeyBatchProgram({ cache, replyBytesMax, valueBytesMax, defaultTtlMs }, command)
  command.operationType = 'batch'
  command.reportsCopies = true
  command.contentType = defaultContentType
  command.valueLength = 0
}

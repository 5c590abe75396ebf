/** The typed operations on a hash. */
import { type OperationHead, RingholdError } from '@ringhold/sdk/internal/protocol'
import { incremented } from '../../replication/commands/counter.ts'
import type { KeyState } from '../key-state.ts'
import { floatSumOf } from '../types/counters.ts'
import { longDoubleChars, parseLongDouble, zero } from '../types/long-double.ts'
import { StoredHash } from '../types/stored-hash.ts'
import { parseInteger } from '../wire/integer.ts'
import { latin1Of, type Request } from '../wire/request.ts'
import { absentResult, bytesResult, numbersResult } from './results.ts'

const safeMax = BigInt(Number.MAX_SAFE_INTEGER)
const safeMin = -safeMax

export function getField(key: KeyState, request: Request): Uint8Array {
  const hash = new StoredHash(key)
  const value = hash.get(hash.find(request, 1))
  return value === null ? absentResult : bytesResult(value)
}

export function getFields(key: KeyState): Uint8Array {
  const { size, bytes } = new StoredHash(key)
  return size === 0 ? absentResult : bytesResult(bytes)
}

export function setFields(key: KeyState, request: Request): Uint8Array {
  const hash = new StoredHash(key)
  const found = hash.find(request, 2)
  const added = found.count === 0 ? 0 : hash.set(found, request)
  return numbersResult(hash.size + added, added)
}

export function removeFields(key: KeyState, request: Request): Uint8Array {
  const hash = new StoredHash(key)
  const found = hash.find(request, 1)
  hash.remove(found)
  return numbersResult(hash.size - found.presentCount, found.presentCount)
}

/** Adds like `HINCRBY` if both numbers are integers, and otherwise like `HINCRBYFLOAT`. */
export function incrementField(key: KeyState, request: Request, { by }: OperationHead): Uint8Array {
  const hash = new StoredHash(key)
  const found = hash.find(request, 1)
  const stored = hash.get(found)
  const integer = stored === null ? 0n : parseInteger(stored)
  if (integer !== undefined && Number.isSafeInteger(by)) {
    const { sum, value } = incremented(stored ?? undefined, { by: BigInt(by) }, () => integer)
    if (sum < safeMin || sum > safeMax) throw outOfRange()
    return numbersResult(hash.size + hash.set(found, request, value), Number(sum))
  }
  const current = stored === null ? zero : parseLongDouble(latin1Of(stored.subarray(0, longDoubleChars)))
  if (current === undefined || current === 'infinite')
    throw new RingholdError('RINGHOLD_NOT_A_NUMBER', {
      detail: 'cannot increment the field, because it is not a number',
      advice: 'Set the field to a number, or remove it.',
    })
  const value = floatSumOf(key, current, parseLongDouble(String(by)) ?? zero)
  const sum = Number(latin1Of(value))
  if (Math.abs(sum) > Number.MAX_SAFE_INTEGER) throw outOfRange()
  return numbersResult(hash.size + hash.set(found, request, value), sum)
}

function outOfRange(): RingholdError {
  return new RingholdError('RINGHOLD_OUT_OF_RANGE', {
    detail: `the field would exceed ±${Number.MAX_SAFE_INTEGER}, beyond which a JavaScript number is not exact`,
    advice: 'The field was not changed. For larger integers, use a counter with a key of its own.',
  })
}

/**
 * Read-modify-write commands: increment, touch, get-and-touch and take. Each derives a write and a reply from the key's
 * current entry. For operations, see operation.ts.
 */
import { type Outcome, RingholdError, staleMsOf, type Version, withStalePeriod } from '@ringhold/sdk/internal/protocol'
import { freshOf } from '../../store/content-types.ts'
import type { Entry } from '../../store/store.ts'
import { ttlMsLeft } from '../hit-sink.ts'
import type { NodeCommand } from '../node-command.ts'
import type { Patch } from '../patch.ts'
import { isBlindProgram } from '../wire/program-head.ts'
import { counterType, incremented } from './counter.ts'

/**
 * What a write does to its key's value: a 'touch' changes only the TTL, an 'update' adds to the value or deletes all or
 * part of it, and an 'overwrite' stores data in the place of other data. Only an overwrite can bring an old value back.
 */
export type WriteEffect = 'touch' | 'update' | 'overwrite'

/**
 * The write that a read-modify-write command produces. `outcome` builds the reply once the version and the number of
 * copies are known.
 */
export interface DerivedWrite {
  /** The entry to store, or undefined to delete the key. */
  readonly entry: Omit<Entry, 'version'> | undefined
  /** The new value as a change to the large value with this version. If it is present, `entry.value` is empty. */
  readonly patched?: { readonly patch: Patch; readonly baseVersion: Version } | undefined
  readonly effect: WriteEffect
  /** The version of the write, if the command has issued it, as a key batch does. */
  readonly version?: Version | undefined
  /** Whether the deduplication table saves the reply, to answer retries. */
  readonly isReplySaved: boolean
  /** The size of the reply, if it can be large and is not the new entry's value. */
  readonly returnedBytes?: number
  /** The number of denied limiter calls in the reply of a key batch. */
  readonly denials?: number
  readonly outcome: (version: Version, copies: number) => Outcome
}

const miss: Outcome = { type: 'miss' }
const numberPattern = /^-?\d{1,19}$/

/** Returns whether a command is a read-modify-write command. */
export function isDerived({ type, operation }: NodeCommand): boolean {
  return type === 'set' ? operation !== undefined : type !== 'get' && type !== 'delete' && type !== 'lease'
}

/** Returns whether a command is a typed operation that writes. Unlike Redis commands, those report their copies. */
export function isTypedWrite({ operation, reportsCopies }: NodeCommand): boolean {
  return operation !== undefined && reportsCopies
}

/** Returns whether a write is the result of a key batch. */
export function isOfKeyBatch(derived: DerivedWrite | undefined): boolean {
  return derived?.version !== undefined
}

/** Returns whether a command is a write that does not depend on the key's current entry. */
export function isBlindWrite(command: NodeCommand): boolean {
  return (
    command.isWrite && command.condition === undefined && (!isDerived(command) || isBlindProgram(command.operation))
  )
}

/**
 * Returns whether retries of a write are deduplicated, which requires an idempotency key. An unconditional
 * get-and-touch is never deduplicated, because repeating it is harmless.
 */
export function isDeduplicated({ type, sequence, condition }: NodeCommand): boolean {
  return sequence !== 0 && (type !== 'get-and-touch' || condition !== undefined)
}

/** Returns the reply that the deduplication table saves to answer retries of a read-modify-write command, if any. */
export function savedReplyOf(derived: DerivedWrite | undefined, version: Version): Outcome | undefined {
  return derived?.isReplySaved ? derived.outcome(version, 1) : undefined
}

/** Returns the error for a value that is larger than its caller accepts. */
export function tooLarge(valueBytes: number, valueBytesMax: number): RingholdError {
  const detail = `the value has ${valueBytes} bytes, more than the ${valueBytesMax} that this client reads`
  return new RingholdError('RINGHOLD_VALUE_TOO_LARGE', { detail })
}

/**
 * Computes the write for a read-modify-write command, or returns a miss if there is nothing to write. Throws, without
 * changing anything, if the command is refused.
 */
export function derive(command: NodeCommand, stored: Entry | undefined, now: number): DerivedWrite | Outcome {
  const present = stored && freshOf(stored, now)
  if (command.type === 'increment') return increment(command, present, now)
  if (stored === undefined || present === undefined) return miss
  const { value, contentType, expiresAt, tags } = present
  const { valueBytesMax = Number.POSITIVE_INFINITY } = command
  const isValueReturned = command.type !== 'touch' && command.ack !== 'none'
  if (isValueReturned && value.length > valueBytesMax) throw tooLarge(value.length, valueBytesMax)
  const { reportsCopies } = command
  const hit =
    (ttlMs: number | undefined): DerivedWrite['outcome'] =>
    (version, copies) => ({ type: 'hit', value, contentType, version, ttlMs, ...(reportsCopies && { copies }) })
  if (command.type === 'take')
    return {
      entry: undefined,
      effect: 'update',
      isReplySaved: true,
      returnedBytes: value.length,
      outcome: hit(ttlMsLeft(expiresAt, now)),
    }
  const { ttlMs } = command
  // Programs invalidate a value by shortening its TTL, so such a touch ends the stale period.
  const isRenewed = ttlMs !== undefined && ttlMs >= (ttlMsLeft(expiresAt, now) ?? Number.POSITIVE_INFINITY)
  const kept = isRenewed ? withStalePeriod(contentType, ttlMs, staleMsOf(stored.contentType)) : undefined
  const entry = kept
    ? { value, contentType: kept.contentType, expiresAt: now + kept.ttlMs, tags }
    : { value, contentType, expiresAt: ttlMs === undefined ? undefined : now + ttlMs, tags }
  if (command.type === 'touch')
    return {
      entry,
      effect: 'touch',
      isReplySaved: true,
      outcome: (version, copies) => ({ type: 'replaced', version, copies }),
    }
  // The reply to a get-and-touch is not saved, because a retry can read the value from the store again.
  return { entry, effect: 'touch', isReplySaved: false, outcome: hit(ttlMs) }
}

function increment(command: NodeCommand, present: Entry | undefined, now: number): DerivedWrite {
  const { ttlMs } = command
  const { sum, value } = incremented(present?.value, command, (stored) => parseInteger(stored, present?.contentType))
  const created = present === undefined
  const expiresAt = created ? (ttlMs === undefined ? undefined : now + ttlMs) : present.expiresAt
  return {
    effect: 'update',
    isReplySaved: true,
    entry: { value, contentType: present?.contentType ?? counterType, expiresAt, tags: present?.tags },
    outcome: (version, copies) => {
      return {
        type: 'counted',
        value: sum,
        created,
        version,
        copies,
        ttlMs: created ? ttlMs : ttlMsLeft(expiresAt, now),
      }
    },
  }
}

function parseInteger(value: Uint8Array, contentType = ''): bigint {
  const text = String.fromCharCode(...value.subarray(0, 21)).trim()
  if (numberPattern.test(text) && value.length <= 21) return BigInt(text)
  if (text.startsWith('{"$bigint":') || (contentType.startsWith('application/msgpack') && isPackedBigint(value))) {
    throw new RingholdError('RINGHOLD_NOT_A_NUMBER', {
      detail: 'cannot increment the stored value, because the SDK has stored it as a bigint',
      advice: 'Store Number(value) or String(value), or pass the bigint as the option `initial`.',
    })
  }
  const kind = /^"-?\d/.test(text) ? 'a JSON string, and not' : 'not'
  throw new RingholdError('RINGHOLD_NOT_A_NUMBER', {
    detail: `cannot increment the stored value, because it is ${kind} a decimal integer`,
  })
}

/** Returns whether MessagePack starts with the SDK's extension type 1, in the form "ext 8" or "fixext". */
function isPackedBigint([form = 0, second, third]: Uint8Array): boolean {
  return form === 0xc7 ? third === 1 : form >= 0xd4 && form <= 0xd8 && second === 1
}

/** The commands that add to a number. Integers are stored like Ringhold's own counters, so all interfaces share them. */
import { counterType, digitsOf, incremented, int64Min } from '../../replication/commands/counter.ts'
import type { Arguments, Command } from '../command.ts'
import type { KeyState } from '../key-state.ts'
import { CommandError, notAnInteger } from '../wire/errors.ts'
import { parseInteger } from '../wire/integer.ts'
import { latin1Of } from '../wire/request.ts'
import { formatLongDouble, type LongDouble, longDoubleChars, parseLongDouble, sumOf, zero } from './long-double.ts'
import { checkString } from './values.ts'

const counter = { access: 'increment', keys: 'first', isCumulative: true } as const
/** The estimated CPU cost of one `INCRBYFLOAT`, and of each digit of its result, in nanoseconds. */
const floatWork = 10_000
const digitWork = 200

export const counterCommands: readonly Command[] = [
  { name: 'incr', arity: 2, ...counter, summary: 'Adds 1 to a counter.', apply: (key) => add(key, 1n) },
  { name: 'decr', arity: 2, ...counter, summary: 'Subtracts 1 from a counter.', apply: (key) => add(key, -1n) },
  {
    name: 'incrby',
    arity: 3,
    ...counter,
    summary: 'Adds an integer to a counter.',
    apply: (key, call) => add(key, amountOf(call)),
  },
  {
    name: 'decrby',
    arity: 3,
    ...counter,
    summary: 'Subtracts an integer from a counter.',
    apply: (key, call) => {
      const amount = amountOf(call)
      if (amount === int64Min) throw new CommandError('ERR decrement would overflow')
      return add(key, -amount)
    },
  },
  { name: 'incrbyfloat', arity: 3, ...counter, summary: 'Adds a decimal number to a value.', apply: addFloat },
]

/** Returns the integer argument at an index, or throws Redis' error. */
export function amountOf({ request }: Arguments, index = 2): bigint {
  const amount = request.integer(index)
  if (amount === undefined) throw notAnInteger()
  return amount
}

function add(key: KeyState, by: bigint): number | bigint {
  checkString(key)
  const { entry } = key
  const { sum, value } = incremented(entry?.value, { by }, integerOf)
  key.modify(value, 'update', entry === undefined ? counterType : key.contentType)
  return integerReplyOf(sum)
}

function integerOf(value: Uint8Array): bigint {
  const integer = parseInteger(value)
  if (integer === undefined) throw notAnInteger()
  return integer
}

/** Returns an integer as a reply, which is a number if that is exact. */
export function integerReplyOf(integer: bigint): number | bigint {
  const number = Number(integer)
  return Number.isSafeInteger(number) ? number : integer
}

function addFloat(key: KeyState, { request }: Arguments): Uint8Array {
  checkString(key)
  const value = floatSumOf(key, key.entry === undefined ? zero : floatOf(key.entry.value), floatOf(request.view(2)))
  // Keep the JSON content type of a counter, so that the SDK still reads it as a number.
  key.modify(value, 'update', key.contentType === counterType ? counterType : undefined)
  return value
}

/** Returns the sum as decimal text, and adds the CPU cost to `key.work`. Throws Redis' error unless it is finite. */
export function floatSumOf(key: KeyState, current: LongDouble | 'infinite', by: LongDouble | 'infinite'): Uint8Array {
  const sum = current === 'infinite' || by === 'infinite' ? undefined : sumOf(current, by)
  if (sum === undefined) throw new CommandError('ERR increment would produce NaN or Infinity')
  const value = digitsOf(formatLongDouble(sum))
  key.work += floatWork + digitWork * value.length
  return value
}

/** Parses a decimal number, or throws an error with the given text. */
export function floatOf(bytes: Uint8Array, error = 'ERR value is not a valid float'): LongDouble | 'infinite' {
  const number = parseLongDouble(latin1Of(bytes.subarray(0, longDoubleChars)))
  if (number === undefined) throw new CommandError(error)
  return number
}

/** The commands that add to a number. Integers are stored like Ringhold's own counters, so all interfaces share them. */
import { CommandError, notAnInteger } from '../wire/errors.ts'
import { int64Max, int64Min, parseInteger } from '../wire/integer.ts'
import { latin1Of } from '../wire/request.ts'
import type { Arguments, Command } from './command.ts'
import type { KeyState } from './key-state.ts'
import { formatLongDouble, type LongDouble, longDoubleChars, parseLongDouble, sumOf, zero } from './long-double.ts'

const counter = { access: 'increment', keys: 'first', isCumulative: true } as const
const jsonType = 'application/json'
/** The work of one `INCRBYFLOAT`, and of each digit of its result, in the units of `KeyState.work`. */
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

function amountOf({ request }: Arguments): bigint {
  const amount = request.integer(2)
  if (amount === undefined) throw notAnInteger()
  return amount
}

function add(key: KeyState, by: bigint): number | bigint {
  const { entry } = key
  const current = entry === undefined ? 0n : parseInteger(entry.value)
  if (current === undefined) throw notAnInteger()
  const sum = current + by
  if (sum < int64Min || sum > int64Max) throw new CommandError('ERR increment or decrement would overflow')
  const number = Number(sum)
  const reply = Number.isSafeInteger(number) ? number : sum
  key.modify(bytesOf(String(reply)), entry === undefined ? jsonType : key.contentType)
  return reply
}

function addFloat(key: KeyState, { request }: Arguments): Uint8Array {
  const current = key.entry === undefined ? zero : floatOf(key.entry.value)
  const amount = floatOf(request.view(2))
  const sum = current === 'infinite' || amount === 'infinite' ? undefined : sumOf(current, amount)
  if (sum === undefined) throw new CommandError('ERR increment would produce NaN or Infinity')
  const value = bytesOf(formatLongDouble(sum))
  key.work += floatWork + digitWork * value.length
  // Keep the JSON content type of a counter, so that the SDK still reads it as a number.
  key.modify(value, key.contentType === jsonType ? jsonType : undefined)
  return value
}

function floatOf(bytes: Uint8Array): LongDouble | 'infinite' {
  const number = parseLongDouble(latin1Of(bytes.subarray(0, longDoubleChars)))
  if (number === undefined) throw new CommandError('ERR value is not a valid float')
  return number
}

function bytesOf(digits: string): Uint8Array {
  const bytes = new Uint8Array(digits.length)
  for (let at = 0; at < digits.length; at++) bytes[at] = digits.charCodeAt(at)
  return bytes
}

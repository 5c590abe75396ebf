/** The commands that add to a number. Integers use Ringhold's own counters, so all interfaces can share them. */
import type { Counted } from '@ringhold/sdk/protocol'
import type { Key } from '../execution/key.ts'
import { hitOf, type Script, Scripted, Updating, type Work } from '../execution/steps.ts'
import { CommandError, notAnInteger } from '../wire/errors.ts'
import { int64Min, parseInteger } from '../wire/integer.ts'
import { latin1Of } from '../wire/request.ts'
import type { Call, Command } from './command.ts'
import { withFold } from './expiry.ts'
import { formatLongDouble, type LongDouble, longDoubleChars, parseLongDouble, sumOf, zero } from './long-double.ts'
import { defaultTtlMsOf, modified } from './values.ts'

const counter = { access: 'increment', keys: 'first' } as const
const jsonType = 'application/json'

export const counterCommands: readonly Command[] = [
  { name: 'incr', arity: 2, ...counter, summary: 'Adds 1 to a counter.', run: (call) => add(call, 1n) },
  { name: 'decr', arity: 2, ...counter, summary: 'Subtracts 1 from a counter.', run: (call) => add(call, -1n) },
  {
    name: 'incrby',
    arity: 3,
    ...counter,
    summary: 'Adds an integer to a counter.',
    run: (call) => add(call, call.integer(2)),
  },
  {
    name: 'decrby',
    arity: 3,
    ...counter,
    summary: 'Subtracts an integer from a counter.',
    run: (call) => {
      const amount = call.integer(2)
      if (amount === int64Min) throw new CommandError('ERR decrement would overflow')
      return add(call, -amount)
    },
  },
  { name: 'incrbyfloat', arity: 3, ...counter, summary: 'Adds a decimal number to a value.', run: addFloat },
]

function add(call: Call, by: bigint): Work {
  const key = call.key()
  return new Scripted(key, 'write', increment(call, key, by))
}

function* increment(call: Call, key: Key, by: bigint): Script {
  // Read the value first, only to refuse forms such as "007" and " 7" as Redis does; Ringhold's increment would accept
  // them. The increment itself is still atomic.
  const hit = hitOf(yield key.command('get'))
  if (hit !== undefined && parseInteger(hit.value) === undefined) throw notAnInteger()
  const fold = call.folds?.get(1)
  const foldedTtlMs = fold?.ttlMsAfter(defaultTtlMsOf(call))
  const command = key.command('increment')
  command.by = by
  command.ttlMs = foldedTtlMs
  const { value, created } = (yield command) as Counted
  if (fold !== undefined) fold.isApplied = created && foldedTtlMs !== undefined
  return value
}

function addFloat(call: Call): Work {
  const amount = floatOf(call.request.view(2))
  return new Updating(call.key(), (before) => {
    const current = before === undefined ? zero : floatOf(before.value)
    const sum = current === 'infinite' || amount === 'infinite' ? undefined : sumOf(current, amount)
    if (sum === undefined) throw new CommandError('ERR increment would produce NaN or Infinity')
    const value = Buffer.from(formatLongDouble(sum))
    const entry = modified(call, before, value)
    // Keep the JSON content type of a counter, so that the SDK still reads it as a number.
    const contentType = before?.contentType === jsonType ? jsonType : entry.contentType
    return withFold({ entry: { ...entry, contentType }, reply: value }, call.folds?.get(1))
  })
}

function floatOf(bytes: Uint8Array): LongDouble | 'infinite' {
  const number = parseLongDouble(latin1Of(bytes.subarray(0, longDoubleChars)))
  if (number === undefined) throw new CommandError('ERR value is not a valid float')
  return number
}

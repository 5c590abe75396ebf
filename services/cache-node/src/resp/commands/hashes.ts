/** The commands on hashes. A hash is one entry, so every change writes and replicates all of its fields. */
import { hashFieldsMax, highestLimits } from '@ringhold/sdk/protocol'
import { scriptWorkMax } from '../lua/limits.ts'
import { CommandError, notAnInteger, syntaxError, wrongArity } from '../wire/errors.ts'
import { parseInteger } from '../wire/integer.ts'
import { ok, type Reply } from '../wire/reply.ts'
import type { Request } from '../wire/request.ts'
import { Slices } from '../wire/slices.ts'
import type { Arguments, Command } from './command.ts'
import { amountOf, digitsOf, floatOf, floatSumOf, integerSumOf } from './counters.ts'
import { cursorOf } from './databases.ts'
import { Glob } from './glob.ts'
import type { KeyState } from './key-state.ts'
import { zero } from './long-double.ts'
import { StoredHash, tooManyFields } from './stored-hash.ts'

/** The estimated CPU cost of one glob comparison, and of parsing one byte of a pattern, in nanoseconds. */
const stepWork = 8
const patternWork = 200
/** The comparisons that fit into one operation. `HSCAN` fails beyond them, because a command cannot be split. */
const affordableSteps = scriptWorkMax / stepWork
const tooSlow = new CommandError(`ERR matching the pattern takes more than ${affordableSteps} steps; use HGETALL`)

const reading = { access: 'get', keys: 'first' } as const
const writing = { access: 'set', keys: 'first' } as const
const counting = { arity: 4, access: 'increment', keys: 'first', isCumulative: true } as const
const ofNames = { arity: -3, isVariadic: true, check: checkNames } as const
const ofPairs = { arity: -4, isVariadic: true, check: checkPairs } as const

export const hashCommands: readonly Command[] = [
  { name: 'hset', ...ofPairs, ...writing, summary: 'Sets fields of a hash, and counts the new ones.', apply: set },
  {
    name: 'hmset',
    ...ofPairs,
    ...writing,
    summary: 'Sets fields of a hash.',
    apply: (key, call) => {
      set(key, call)
      return ok
    },
  },
  {
    name: 'hsetnx',
    arity: 4,
    ...writing,
    summary: 'Sets a field of a hash unless it exists.',
    apply: (key, { request }) => {
      const hash = new StoredHash(key)
      const found = hash.find(request, 2)
      return found.presentCount > 0 ? 0 : hash.set(found, request)
    },
  },
  {
    name: 'hdel',
    ...ofNames,
    ...writing,
    summary: 'Deletes fields of a hash, and the key with the last one.',
    apply: (key, call) => {
      checkNames(call)
      const hash = new StoredHash(key)
      const found = hash.find(call.request, 1)
      hash.remove(found)
      return found.presentCount
    },
  },
  { name: 'hincrby', ...counting, summary: 'Adds an integer to a field of a hash.', apply: add },
  { name: 'hincrbyfloat', ...counting, summary: 'Adds a decimal number to a field of a hash.', apply: addFloat },
  { name: 'hget', arity: 3, ...reading, summary: 'Reads a field of a hash.', apply: get },
  { name: 'hmget', ...ofNames, ...reading, summary: 'Reads several fields of a hash.', apply: getMany },
  {
    name: 'hexists',
    arity: 3,
    ...reading,
    summary: 'Returns whether a hash has a field.',
    apply: (key, call) => (get(key, call) === null ? 0 : 1),
  },
  {
    name: 'hstrlen',
    arity: 3,
    ...reading,
    summary: "Returns the size of a field's value in bytes.",
    apply: (key, call) => get(key, call)?.length ?? 0,
  },
  {
    name: 'hlen',
    arity: 2,
    isPeek: true,
    ...reading,
    summary: 'Counts the fields of a hash.',
    apply: (key) => read(key).size,
  },
  { name: 'hgetall', arity: 2, ...reading, summary: 'Reads all fields of a hash.', apply: (key) => list(key, 'both') },
  {
    name: 'hkeys',
    arity: 2,
    ...reading,
    summary: 'Lists the names of the fields of a hash.',
    apply: (key) => list(key, 'names'),
  },
  {
    name: 'hvals',
    arity: 2,
    ...reading,
    summary: 'Lists the values of a hash.',
    apply: (key) => list(key, 'values'),
  },
  { name: 'hscan', ...ofNames, ...reading, summary: 'Reads the fields of a hash that match a pattern.', apply: scan },
]

function checkNames({ request: { count } }: Arguments): void {
  if (count - 2 > hashFieldsMax) throw tooManyFields(`the command has ${count - 2}`, false)
}

function checkPairs({ command, request: { count } }: Arguments): void {
  if (count % 2 === 1) throw wrongArity(command.name)
  if (count / 2 - 1 > hashFieldsMax) throw tooManyFields(`the command has ${count / 2 - 1}`)
}

function read(key: KeyState): StoredHash {
  key.read()
  return new StoredHash(key)
}

function list(key: KeyState, parts: 'names' | 'values' | 'both'): Slices {
  const hash = read(key)
  const reply = new Slices(hash.bytes, 2 * hash.size, parts === 'both')
  hash.each((nameFrom, nameTo, valueFrom, valueTo) => {
    if (parts !== 'values') reply.add(nameFrom, nameTo)
    if (parts !== 'names') reply.add(valueFrom, valueTo)
  })
  return reply
}

function get(key: KeyState, { request }: Arguments): Uint8Array | null {
  const hash = read(key)
  return hash.get(hash.find(request, 1))
}

function getMany(key: KeyState, call: Arguments): Reply {
  checkNames(call)
  const hash = read(key)
  const values = hash.getAll(hash.find(call.request, 1))
  const bytes = values.contentBytes
  if (bytes <= highestLimits.valueBytesMax) return values
  throw new CommandError(
    `ERR RINGHOLD_VALUE_TOO_LARGE: the values have ${bytes} bytes, but the limit is ${highestLimits.valueBytesMax}; name each field once`,
  )
}

function set(key: KeyState, call: Arguments): number {
  checkPairs(call)
  const hash = new StoredHash(key)
  return hash.set(hash.find(call.request, 2), call.request)
}

function add(key: KeyState, call: Arguments): Reply {
  const amount = amountOf(call, 3)
  const hash = new StoredHash(key)
  const found = hash.find(call.request, 2)
  const value = hash.get(found)
  const current = value === null ? 0n : parseInteger(value)
  if (current === undefined) throw new CommandError('ERR hash value is not an integer')
  const sum = integerSumOf(current, amount)
  hash.set(found, call.request, digitsOf(String(sum)))
  return sum
}

function addFloat(key: KeyState, { request }: Arguments): Reply {
  const amount = floatOf(request.view(3))
  if (amount === 'infinite') throw new CommandError('ERR value is NaN or Infinity')
  const hash = new StoredHash(key)
  const found = hash.find(request, 2)
  const value = hash.get(found)
  const sum = floatSumOf(key, value === null ? zero : floatOf(value, 'ERR hash value is not a float'), amount)
  hash.set(found, request, sum)
  return sum
}

/** Returns all matching fields at once, as Redis does for a small hash, because paging would reread the whole hash. */
function scan(key: KeyState, call: Arguments): Reply {
  const { request } = call
  checkNames(call)
  cursorOf(request.text(2))
  const hash = read(key)
  // Like Redis, report invalid options only if the key exists.
  const glob = hash.size === 0 ? undefined : globOf(key, request)
  const page = new Slices(hash.bytes, 2 * hash.size)
  hash.each((nameFrom, nameTo, valueFrom, valueTo) => {
    if (glob !== undefined && !glob.matches(hash.bytes.subarray(nameFrom, nameTo), affordableSteps)) return
    page.add(nameFrom, nameTo)
    page.add(valueFrom, valueTo)
  })
  const steps = glob?.steps ?? 0
  key.work += stepWork * steps
  if (steps > affordableSteps) throw tooSlow
  return ['0', page]
}

/** Validates the options of `HSCAN`, and returns its pattern if it has one. */
function globOf(key: KeyState, request: Request): Glob | undefined {
  let patternAt = 0
  key.work += patternWork * request.count
  for (let index = 3; index < request.count; index += 2) {
    if (index + 1 === request.count) throw syntaxError()
    if (request.is(index, 'match')) patternAt = index + 1
    else {
      const count = request.is(index, 'count') ? request.integer(index + 1) : 0n
      if (count === undefined) throw notAnInteger()
      if (count < 1n) throw syntaxError()
    }
  }
  if (patternAt === 0) return undefined
  const bytes = request.lengthOf(patternAt)
  // Each byte may start a class, for which parsing fills a table of 256 entries.
  if (256 * bytes > affordableSteps) throw tooSlow
  key.work += patternWork * bytes
  const parsing = Glob.parse(request.view(patternAt), highestLimits.valueBytesMax)
  for (;;) {
    const { done, value } = parsing.next()
    if (done) return value
  }
}

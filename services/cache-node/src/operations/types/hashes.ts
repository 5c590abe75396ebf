/** The commands on hashes. A hash is one entry (stored-hash.ts). */
import { collectionTypes, hashFieldsMax } from '@ringhold/sdk/internal/protocol'
import { incremented } from '../../replication/commands/counter.ts'
import type { Arguments, Command } from '../command.ts'
import type { KeyState } from '../key-state.ts'
import { CommandError, tooManyElements, wrongArity } from '../wire/errors.ts'
import { parseInteger } from '../wire/integer.ts'
import { ok, type Reply } from '../wire/reply.ts'
import { Slices } from '../wire/slices.ts'
import { counting, limited, reading, scanOf, variadic, writing } from './collections.ts'
import { amountOf, floatOf, floatSumOf, integerReplyOf } from './counters.ts'
import { zero } from './long-double.ts'
import { StoredHash } from './stored-hash.ts'

const type = collectionTypes.hash
const ofPairs = { arity: -4, isVariadic: true, check: checkPairs } as const

const scan = scanOf(
  read,
  (hash, matches, _, isNamesOnly) => {
    const { bytes } = hash
    const page = new Slices(bytes, 2 * hash.size)
    hash.each((nameFrom, nameTo, valueFrom, valueTo) => {
      if (!matches(bytes.subarray(nameFrom, nameTo))) return
      page.add(nameFrom, nameTo)
      if (!isNamesOnly) page.add(valueFrom, valueTo)
    })
    return page
  },
  'novalues',
)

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
    ...writing,
    ...variadic(type, -3, remove),
    summary: 'Deletes fields of a hash, and the key with the last one.',
  },
  { name: 'hincrby', ...counting, summary: 'Adds an integer to a field of a hash.', apply: add },
  { name: 'hincrbyfloat', ...counting, summary: 'Adds a decimal number to a field of a hash.', apply: addFloat },
  { name: 'hget', arity: 3, ...reading, summary: 'Reads a field of a hash.', apply: get },
  { name: 'hmget', ...reading, ...variadic(type, -3, getMany), summary: 'Reads several fields of a hash.' },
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
  {
    name: 'hscan',
    ...reading,
    ...variadic(type, -3, scan),
    summary: 'Reads the fields of a hash that match a pattern.',
  },
]

function checkPairs({ command, request: { count } }: Arguments): void {
  if (count % 2 === 1) throw wrongArity(command.name)
  if (count / 2 - 1 > hashFieldsMax) throw tooManyElements(type, `the command has ${count / 2 - 1}`)
}

function read(key: KeyState): StoredHash {
  key.read()
  return new StoredHash(key)
}

function list(key: KeyState, parts: 'names' | 'values' | 'both'): Slices {
  const hash = read(key)
  const reply = new Slices(hash.bytes, 2 * hash.size, parts === 'both' ? 'map' : 'array')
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

function getMany(key: KeyState, { request }: Arguments): Reply {
  const hash = read(key)
  return limited(hash.getAll(hash.find(request, 1)), 'name each field once')
}

function remove(key: KeyState, { request }: Arguments): number {
  const hash = new StoredHash(key)
  const found = hash.find(request, 1)
  hash.remove(found)
  return found.presentCount
}

function set(key: KeyState, call: Arguments): number {
  checkPairs(call)
  const hash = new StoredHash(key)
  return hash.set(hash.find(call.request, 2), call.request)
}

function add(key: KeyState, call: Arguments): Reply {
  const by = amountOf(call, 3)
  const hash = new StoredHash(key)
  const found = hash.find(call.request, 2)
  const { sum, value } = incremented(hash.get(found) ?? undefined, { by }, integerOf)
  hash.set(found, call.request, value)
  return integerReplyOf(sum)
}

function integerOf(value: Uint8Array): bigint {
  const integer = parseInteger(value)
  if (integer === undefined) throw new CommandError('ERR hash value is not an integer')
  return integer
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

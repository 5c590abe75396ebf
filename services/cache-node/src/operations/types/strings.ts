/** The commands that read and write whole values. */
import { collectionTypeOf } from '@ringhold/sdk/internal/protocol'
import type { Arguments, Command } from '../command.ts'
import type { KeyState } from '../key-state.ts'
import { CommandError, notAnInteger, optionError, syntaxError, wrongArity } from '../wire/errors.ts'
import { ok, type Reply } from '../wire/reply.ts'
import type { Request } from '../wire/request.ts'
import { type ExpiryUnit, expiryUnits, positiveTtlMs } from './expiry.ts'
import { checkSize, checkString } from './values.ts'

const timedWords = ['ex', 'px', 'exat', 'pxat'] as const
/** The conditions of `SET` in Redis 8.4 that a node does not have. */
const unsupportedConditions = ['ifne', 'ifdeq', 'ifdne']

/** The options of `SET` or `GETEX`. At most one of them concerns the TTL. */
interface Words {
  condition: 'absent' | 'present' | 'equal' | undefined
  /** The index of the value of `IFEQ`. */
  comparedAt: number
  returnsOld: boolean
  ttl: (typeof timedWords)[number] | 'keepttl' | 'persist' | undefined
  /** The index of the argument that holds the time of an `EX`, `PX`, `EXAT` or `PXAT` option. */
  timeAt: number
}

const reading = { access: 'get', apply: get } as const
const writing = { access: 'set', keys: 'first' } as const

export const stringCommands: readonly Command[] = [
  { name: 'get', arity: 2, ...reading, keys: 'first', summary: 'Reads a value.' },
  {
    name: 'mget',
    arity: -2,
    ...reading,
    keys: 'all',
    isList: true,
    summary: 'Reads several values.',
    apply: (key) => (collectionTypeOf(key.contentType) === undefined ? get(key) : null),
  },
  { name: 'getrange', arity: 4, access: 'get', keys: 'first', summary: 'Reads a part of a value.', apply: getRange },
  {
    name: 'strlen',
    arity: 2,
    isPeek: true,
    access: 'get',
    keys: 'first',
    summary: 'Returns the size of a value in bytes.',
    apply: (key) => {
      checkString(key)
      return key.read()?.valueBytes ?? 0
    },
  },
  {
    name: 'set',
    arity: -3,
    ...writing,
    summary: 'Stores a value, optionally with a TTL or a condition.',
    apply: set,
  },
  timedSet('setex', expiryUnits.ex, 'seconds'),
  timedSet('psetex', expiryUnits.px, 'milliseconds'),
  {
    name: 'setnx',
    arity: 3,
    ...writing,
    summary: 'Stores a value unless the key has one.',
    apply: setIfAbsent,
  },
  {
    name: 'msetnx',
    arity: -3,
    ...writing,
    isVariadic: true,
    summary: 'Stores a value unless the key has one. It takes only one key.',
    check: checkOnePair,
    apply: (key, call) => {
      checkOnePair(call)
      return setIfAbsent(key, call)
    },
  },
  {
    name: 'getset',
    arity: 3,
    ...writing,
    summary: 'Stores a value and returns the one that it replaces.',
    apply: (key, { request }) => {
      const old = get(key)
      key.replace(request.view(2), undefined)
      return old
    },
  },
  {
    name: 'mset',
    arity: -3,
    access: 'set',
    keys: 'pairs',
    summary: 'Stores several values, one by one.',
    check: ({ request, cache, valueBytesMax }) => {
      if (request.count % 2 === 0) throw wrongArity('mset')
      const limit = { cache, valueBytesMax }
      for (let index = 2; index < request.count; index += 2) checkSize(limit, request.lengthOf(index))
    },
    apply: set,
  },
  {
    name: 'getex',
    arity: -2,
    access: 'get-and-touch',
    keys: 'first',
    summary: 'Reads a value and changes its TTL.',
    apply: (key, call) => {
      const words = wordsOf(call.request, 'getex')
      const value = get(key)
      // Like Redis, report an invalid expiry time only if the key exists.
      if (value !== null && words.ttl !== undefined) key.expire(ttlMsOfOptions(call, words, key.wallMs))
      return value
    },
  },
  {
    name: 'getdel',
    arity: 2,
    access: 'take',
    keys: 'first',
    summary: 'Reads a value and deletes it.',
    apply: (key) => {
      const value = get(key)
      if (value !== null) key.delete()
      return value
    },
  },
  {
    name: 'delifeq',
    arity: 3,
    access: 'take',
    keys: 'first',
    summary: 'Deletes a key if it has the given value.',
    apply: (key, { request }) => {
      if (!hasValue(key, request.borrow(2))) return 0
      key.delete()
      return 1
    },
  },
  {
    name: 'append',
    arity: 3,
    ...writing,
    isCumulative: true,
    summary: 'Adds bytes to the end of a value.',
    apply: (key, { request }) => {
      checkString(key)
      return key.append(request.view(2))
    },
  },
]

function timedSet(name: string, unit: ExpiryUnit, unitName: string): Command {
  return {
    name,
    arity: 4,
    ...writing,
    summary: `Stores a value with a TTL in ${unitName}.`,
    apply: (key, call) => {
      key.replace(call.request.view(3), positiveTtlMs(call, 2, unit, key.wallMs))
      return ok
    },
  }
}

function get(key: KeyState): Uint8Array | null {
  checkString(key)
  return key.read()?.value ?? null
}

function hasValue(key: KeyState, value: Uint8Array): boolean {
  checkString(key)
  if (key.entry?.valueBytes !== value.length) return false
  key.work += value.length
  return Buffer.compare(key.entry.value, value) === 0
}

/** Returns the bytes between two inclusive offsets. A negative offset counts from the end. */
function getRange(key: KeyState, { request }: Arguments): Uint8Array {
  const [first, last] = [request.integer(2), request.integer(3)]
  if (first === undefined || last === undefined) throw notAnInteger()
  const value = get(key)
  if (value === null || (first < 0n && first > last)) return new Uint8Array(0)
  const offsetOf = (index: bigint): number => Math.max(0, Number(index) + (index < 0n ? value.length : 0))
  return value.subarray(offsetOf(first), offsetOf(last) + 1)
}

function set(key: KeyState, call: Arguments): Reply {
  const { request } = call
  const words = wordsOf(request, 'set')
  const { condition, returnsOld, ttl } = words
  const ttlMs = ttl === 'keepttl' ? 'kept' : ttlMsOfOptions(call, words, key.wallMs)
  checkSize(key.settings, request.lengthOf(2))
  const isSkipped =
    condition === 'equal'
      ? !hasValue(key, request.borrow(words.comparedAt))
      : condition !== undefined && (condition === 'absent') !== (key.entry === undefined)
  const reply = returnsOld ? get(key) : isSkipped ? null : ok
  if (!isSkipped) key.replace(request.view(2), ttlMs)
  return reply
}

function setIfAbsent(key: KeyState, { request }: Arguments): number {
  checkSize(key.settings, request.lengthOf(2))
  if (key.entry !== undefined) return 0
  key.replace(request.view(2), undefined)
  return 1
}

/** Refuses an `MSETNX` of several keys, which would have to be atomic across nodes. */
function checkOnePair({ request: { count } }: Arguments): void {
  if (count % 2 === 0) throw wrongArity('msetnx')
  if (count === 3) return
  throw new CommandError(
    `ERR MSETNX got ${(count - 1) / 2} keys, but takes only one, because keys are stored on different nodes. ` +
      'Send SET with NX for each key.',
    'msetnx:keys',
  )
}

/** Returns the TTL that the options give from the Unix time `wallMs` on, or undefined if they have no time. */
export function ttlMsOfOptions(call: Arguments, { ttl, timeAt }: Words, wallMs: number): number | undefined {
  if (ttl === undefined || ttl === 'keepttl' || ttl === 'persist') return undefined
  return positiveTtlMs(call, timeAt, expiryUnits[ttl], wallMs)
}

/** Parses the options of `SET` or `GETEX`. An option other than `IFEQ` may be repeated, but not contradicted. */
export function wordsOf(request: Request, command: 'set' | 'getex'): Words {
  const words: Words = { condition: undefined, comparedAt: 0, returnsOld: false, ttl: undefined, timeAt: 0 }
  const isSet = command === 'set'
  const untimed = isSet ? 'keepttl' : 'persist'
  for (let index = isSet ? 3 : 2; index < request.count; index++) {
    if (isSet && request.is(index, 'nx') && (words.condition ?? 'absent') === 'absent') words.condition = 'absent'
    else if (isSet && request.is(index, 'xx') && (words.condition ?? 'present') === 'present')
      words.condition = 'present'
    else if (isSet && request.is(index, 'get')) words.returnsOld = true
    else if (isSet && request.is(index, 'ifeq') && words.condition === undefined) {
      words.condition = 'equal'
      words.comparedAt = ++index
    } else {
      const ttl = request.is(index, untimed) ? untimed : timedWords.find((word) => request.is(index, word))
      if (ttl === undefined) throw optionError(command, request.text(index), isSet ? unsupportedConditions : [])
      if ((words.ttl ?? ttl) !== ttl) throw syntaxError()
      words.ttl = ttl
      if (ttl !== untimed) words.timeAt = ++index
    }
  }
  if (Math.max(words.timeAt, words.comparedAt) === request.count) throw syntaxError()
  return words
}

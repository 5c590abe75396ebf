/** The commands that read and write whole values. */
import type { Condition } from '@ringhold/sdk/protocol'
import type { Key } from '../execution/key.ts'
import { hitOf, type Part, Read, type Script, Scripted, Sequence, Updating, type Work } from '../execution/steps.ts'
import type { Update } from '../execution/updates.ts'
import { syntaxError, wrongArity } from '../wire/errors.ts'
import { arrayOf, ok, type Reply } from '../wire/reply.ts'
import type { Request } from '../wire/request.ts'
import type { Call, Command } from './command.ts'
import { eachKey } from './each-key.ts'
import { type Expiry, type ExpiryUnit, expiryUnits, positiveExpiry, withFold } from './expiry.ts'
import { checkSize, contentTypeOf, defaultTtlMsOf, modified } from './values.ts'

/** The options of `SET` and of similar commands, such as `SETEX`, `SETNX` and `GETSET`. */
interface SetOptions {
  readonly condition?: 'absent' | 'present' | undefined
  readonly expiry?: Expiry | undefined
  readonly keepsTtl?: boolean
  /** The replies for a value that was stored and one that was not. `old` replies with the previous value instead. */
  readonly replies: 'old' | readonly [stored: Reply, skipped: Reply]
}

const okOrNull = [ok, null] as const
const plain: SetOptions = { replies: okOrNull }
const timedWords = ['ex', 'px', 'exat', 'pxat'] as const

/** The options of `SET` or `GETEX`. At most one of them concerns the TTL. */
interface Words {
  condition: SetOptions['condition']
  returnsOld: boolean
  ttl: (typeof timedWords)[number] | 'keepttl' | 'persist' | undefined
  /** The index of the argument that holds the time of an `EX`, `PX`, `EXAT` or `PXAT` option. */
  timeAt: number
}

export const stringCommands: readonly Command[] = [
  {
    name: 'get',
    arity: 2,
    access: 'get',
    keys: 'first',
    summary: 'Reads a value.',
    run: (call) => new Read(call.key()),
  },
  {
    name: 'mget',
    arity: -2,
    access: 'get',
    keys: 'all',
    summary: 'Reads several values.',
    run: (call) => new Sequence(reads(call)),
  },
  {
    name: 'strlen',
    arity: 2,
    access: 'get',
    keys: 'first',
    summary: 'Returns the size of a value in bytes.',
    run: (call) => eachKey(call, 'read', valueLength),
  },
  {
    name: 'set',
    arity: -3,
    access: 'set',
    keys: 'first',
    summary: 'Stores a value, optionally with a TTL or a condition.',
    run: (call) => set(call, 2, call.request.count === 3 ? plain : setOptionsOf(call)),
  },
  timedSet('setex', expiryUnits.ex, 'seconds'),
  timedSet('psetex', expiryUnits.px, 'milliseconds'),
  {
    name: 'setnx',
    arity: 3,
    access: 'set',
    keys: 'first',
    summary: 'Stores a value unless the key has one.',
    run: (call) => set(call, 2, { condition: 'absent', replies: [1, 0] }),
  },
  {
    name: 'getset',
    arity: 3,
    access: 'set',
    keys: 'first',
    summary: 'Stores a value and returns the one that it replaces.',
    run: (call) => set(call, 2, { replies: 'old' }),
  },
  { name: 'mset', arity: -3, access: 'set', keys: 'pairs', summary: 'Stores several values, one by one.', run: mset },
  {
    name: 'getex',
    arity: -2,
    access: 'get-and-touch',
    keys: 'first',
    summary: 'Reads a value and changes its TTL.',
    run: (call) => {
      const words = wordsOf(call.request, 'getex')
      return words.ttl === undefined ? new Read(call.key()) : eachKey(call, 'write', (key) => getex(call, key, words))
    },
  },
  {
    name: 'getdel',
    arity: 2,
    access: 'take',
    keys: 'first',
    summary: 'Reads a value and deletes it.',
    run: (call) => eachKey(call, 'write', take),
  },
  {
    name: 'append',
    arity: 3,
    access: 'set',
    keys: 'first',
    summary: 'Adds bytes to the end of a value.',
    run: (call) =>
      new Updating(call.key(), (before) => {
        const suffix = call.request.view(2)
        const value = before === undefined ? suffix : Buffer.concat([before.value, suffix])
        return withFold({ entry: modified(call, before, value), reply: value.length }, call.folds?.get(1))
      }),
  },
]

function timedSet(name: string, unit: ExpiryUnit, unitName: string): Command {
  const run = (call: Call): Work => set(call, 3, { expiry: positiveExpiry(call, 2, unit), replies: okOrNull })
  return { name, arity: 4, access: 'set', keys: 'first', summary: `Stores a value with a TTL in ${unitName}.`, run }
}

function* reads(call: Call): Generator<Part> {
  const { count } = call.request
  yield arrayOf(count - 1)
  for (let index = 1; index < count; index++) yield new Read(call.key(index))
}

function* valueLength(key: Key): Script {
  return hitOf(yield key.command('get'))?.value.length ?? 0
}

function* take(key: Key): Script {
  return hitOf(yield key.command('take'))?.value ?? null
}

function* getex(call: Call, key: Key, words: Words): Script {
  let ttlMs: number | undefined
  try {
    ttlMs = expiryOf(call, words)?.ttlMs()
  } catch (error) {
    // Like Redis, report an invalid expiry time only if the key exists.
    if (hitOf(yield key.command('get')) === undefined) return null
    throw error
  }
  if (ttlMs !== undefined && ttlMs <= 0) return yield* take(key)
  const command = key.command('get-and-touch')
  command.ttlMs = ttlMs
  command.neverExpires = ttlMs === undefined
  return hitOf(yield command)?.value ?? null
}

function set(call: Call, valueAt: number, options: SetOptions): Work {
  const key = call.key()
  return new Scripted(key, 'write', store(call, key, 1, call.request.view(valueAt), options))
}

function mset(call: Call): Work {
  const { request } = call
  if (request.count % 2 === 0) throw wrongArity('mset')
  for (let index = 2; index < request.count; index += 2) checkSize(call, request.lengthOf(index))
  return eachKey(call, 'write', (key, index) => store(call, key, index, request.view(index + 1), plain))
}

/**
 * Stores a value. It uses a single Ringhold command if one supports the options, and otherwise a read-modify-write (see
 * updates.ts).
 */
function* store(call: Call, key: Key, keyAt: number, value: Uint8Array, options: SetOptions): Script {
  const { condition, expiry, keepsTtl, replies } = options
  const ttlMs = expiry?.ttlMs()
  if (replies === 'old' || keepsTtl || (ttlMs !== undefined && ttlMs <= 0)) return replacement(call, value, options)
  const fold = call.folds?.get(keyAt)
  const foldedTtlMs = fold?.ttlMsAfter(ttlMs ?? defaultTtlMsOf(call))
  const command = key.command('set')
  command.value = value
  command.contentType = contentTypeOf(value)
  command.ttlMs = foldedTtlMs ?? ttlMs
  if (condition !== undefined) command.condition = { type: condition } as Condition
  if ((yield command).type === 'condition-failed') return replies[1]
  if (fold !== undefined) fold.isApplied = foldedTtlMs !== undefined
  return replies[0]
}

function replacement(call: Call, value: Uint8Array, { condition, expiry, keepsTtl, replies }: SetOptions): Update {
  checkSize(call, value.length)
  return (before) => {
    const isSkipped = condition !== undefined && (condition === 'absent') !== (before === undefined)
    const reply = replies === 'old' ? (before?.value ?? null) : replies[isSkipped ? 1 : 0]
    if (isSkipped) return { entry: before, reply }
    const ttlMs = keepsTtl && before !== undefined ? before.ttlMs : (expiry?.ttlMs() ?? defaultTtlMsOf(call))
    if (ttlMs !== undefined && ttlMs <= 0) return { entry: undefined, reply }
    return withFold({ entry: { value, contentType: contentTypeOf(value), ttlMs }, reply }, call.folds?.get(1))
  }
}

function setOptionsOf(call: Call): SetOptions {
  const words = wordsOf(call.request, 'set')
  const { condition, returnsOld, ttl } = words
  const replies = returnsOld ? 'old' : okOrNull
  return { condition, expiry: expiryOf(call, words), keepsTtl: ttl === 'keepttl', replies }
}

function expiryOf(call: Call, { ttl, timeAt }: Words): Expiry | undefined {
  if (ttl === undefined || ttl === 'keepttl' || ttl === 'persist') return undefined
  return positiveExpiry(call, timeAt, expiryUnits[ttl])
}

/** Parses the options of `SET` or `GETEX`. An option may be repeated, but not contradicted. */
function wordsOf(request: Request, command: 'set' | 'getex'): Words {
  const words: Words = { condition: undefined, returnsOld: false, ttl: undefined, timeAt: 0 }
  const isSet = command === 'set'
  const untimed = isSet ? 'keepttl' : 'persist'
  for (let index = isSet ? 3 : 2; index < request.count; index++) {
    if (isSet && request.is(index, 'nx') && words.condition !== 'present') words.condition = 'absent'
    else if (isSet && request.is(index, 'xx') && words.condition !== 'absent') words.condition = 'present'
    else if (isSet && request.is(index, 'get')) words.returnsOld = true
    else {
      const ttl = request.is(index, untimed) ? untimed : timedWords.find((word) => request.is(index, word))
      if (ttl === undefined || (words.ttl ?? ttl) !== ttl) throw syntaxError()
      words.ttl = ttl
      if (ttl !== untimed) words.timeAt = ++index
    }
  }
  if (words.timeAt === request.count) throw syntaxError()
  return words
}

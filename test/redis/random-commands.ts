/**
 * Generates sequences of all supported Redis commands, with valid and invalid arguments. Every expiry is invalid, in the
 * past, or days away, so the replies do not depend on how quickly a sequence runs.
 */
import * as fc from 'fast-check'
import type { Command } from '#support/resp-connection.ts'

export const isValkey = process.env.REDIS_SERVER?.includes('valkey') === true
/** Valkey 9 refuses a hexadecimal score, which Redis and nodes accept. */
const hexScore = isValkey ? '3' : '0x1.8p1'

/** An expiry whose value `resolved` chooses, so that no two expiry times of a sequence are close to each other. */
interface Expiry {
  readonly baseMs: number
  readonly unitMs: number
}
type Word = string | Expiry
export type Draft = readonly Word[]
type Part = string | fc.Arbitrary<Word | Draft>

const weekMs = 7 * 86_400_000
/** A Unix time that is decades away, so that no TTL comes close to it. */
const futureMs = 4_000_000_000_000
/** The distance between the expiry times of two consecutive commands. */
const stepMs = 1_000_000

const oneOf = fc.constantFrom
const utf8 = (text: string): string => Buffer.from(text).toString('latin1')

/** Picks from `common` in five of six cases, and otherwise from `rare`. */
function mostly<T>(common: fc.Arbitrary<T>, rare: fc.Arbitrary<T>): fc.Arbitrary<T> {
  return fc.oneof({ arbitrary: common, weight: 5 }, { arbitrary: rare, weight: 1 })
}

/** Concatenates fixed words and generated ones. */
function words(...parts: readonly Part[]): fc.Arbitrary<Draft> {
  const arbitraries = parts.map((part) => (typeof part === 'string' ? fc.constant(part) : part))
  return fc.tuple(...arbitraries).map((drawn) => drawn.flat())
}

/** Repeats a part between `min` and `max` times. */
function some(part: fc.Arbitrary<Word | Draft>, min: number, max: number): fc.Arbitrary<Draft> {
  return fc.array(part, { minLength: min, maxLength: max }).map((drawn) => drawn.flat())
}

const oddKeys = [
  'A',
  'a*',
  'a?',
  '[a]',
  'a\\b',
  'a-c',
  '^',
  'a b',
  'a\r\nb',
  'a\0b',
  '../a',
  '%61',
  '{a}b',
  '__proto__',
]
const key = mostly(
  oneOf('a', 'b', 'ab', 'user:1'),
  oneOf(...oddKeys, '', '\xff\xfe', utf8('\uf7ff\uf7fe'), utf8('größe'), utf8('🧊'), 'k'.repeat(512)),
)

const int64Max = 2n ** 63n - 1n
const edges = [2n ** 31n, 2n ** 53n - 1n, 2n ** 53n + 1n, int64Max - 1n, int64Max, int64Max + 1n, int64Max + 2n]
const malformed = ['', ' 1', '1 ', '+1', '01', '-0', '1.0', '1e3', '0x10', '1_000', '-', 'one', '1\0', '1\n']
const integer = mostly(
  fc.integer({ min: -20, max: 20 }).map(String),
  oneOf(...edges.flatMap((edge) => [`${edge}`, `${-edge}`]), ...malformed),
)
const float = mostly(
  oneOf(
    '1',
    '-3',
    '0',
    '0.5',
    '-0.25',
    '10.125',
    '1.5e3',
    '25E-2',
    '.5',
    '5.',
    '+2',
    '3.000',
    '-0.0',
    '0.1',
    '-1.1',
    '1e17',
    '1e-17',
    '123456789.123456789',
  ),
  oneOf('', ' 1', '1 ', 'one', '1,5', '1e', '.', 'nan', 'inf', '-inf', 'Infinity', '1e5000'),
)
const text = oneOf(
  '',
  'x',
  'hello',
  'OK',
  '\r\n',
  '$-1\r\n',
  '{"a":1}',
  '\xff\xfe\0',
  '\xc3',
  '\xa9',
  utf8('\ufeffé🧊'),
)
const value = fc.oneof(integer, integer, float, mostly(text, fc.constant('v'.repeat(70_000))))

const badExpiry = oneOf('0', '-1', '-100', '', '1.5', '1e3', 'soon', `${int64Max + 1n}`, `${-int64Max - 2n}`)
/** An expiry that overflows when it is converted to milliseconds or added to the current time. */
const overflow = fc.constant(`${int64Max}`)
const weeksAfter = (startMs: number, unitMs: number): fc.Arbitrary<Word> =>
  fc.integer({ min: 1, max: 4 }).map((weeks) => ({ baseMs: startMs + weeks * weekMs, unitMs }))
const seconds = mostly(weeksAfter(0, 1_000), mostly(badExpiry, overflow))
const milliseconds = mostly(weeksAfter(0, 1), mostly(badExpiry, overflow))
const unixSeconds = mostly(mostly(weeksAfter(futureMs, 1_000), oneOf('1', '1700000000')), mostly(badExpiry, overflow))
const unixMilliseconds = mostly(mostly(weeksAfter(futureMs, 1), oneOf('1', '1700000000000')), badExpiry)
const expiry = fc.oneof(
  words(oneOf('EX', 'ex'), seconds),
  words('PX', milliseconds),
  words('EXAT', unixSeconds),
  words(oneOf('PXAT', 'PxAt'), unixMilliseconds),
)
const conditions = some(oneOf('NX', 'XX', 'GT', 'LT', 'gt'), 0, 2)

const globPart = oneOf(
  '*',
  '*',
  '?',
  'a',
  'b',
  'user:',
  '[ab]',
  '[^a]',
  '[a-c]',
  '[c-a]',
  '\\*',
  '\\',
  '[',
  ']',
  '[\\]]',
)
const glob = mostly(
  fc.array(globPart, { minLength: 1, maxLength: 3 }).map((parts) => parts.join('')),
  oneOf('', '*', '**', '????', 'gr??*', utf8('*ö*'), '[^]', '[]', '[a-]', '{a}*', '.*', '(a|b)', '*\n*'),
)
const scanOption = fc.oneof(
  words(oneOf('MATCH', 'match'), glob),
  words('COUNT', oneOf('1', '10', '1000', '0', '-1', 'many')),
  words('TYPE', oneOf('string', 'STRING', 'hash', 'set', 'zset')),
)
const scan = (name: string, key: fc.Arbitrary<string>): fc.Arbitrary<Draft> =>
  words(name, key, mostly(oneOf('0'), oneOf('7', 'start')), some(scanOption, 0, 2))
const flushMode = some(oneOf('ASYNC', 'SYNC', 'async'), 0, 1)
const clientName = oneOf('shop', 'worker-1', '', 'two words', 'a\nb')

const field = mostly(oneOf('a', 'b', 'ab', 'user:1'), oneOf(...oddKeys, '', '1', '\xff\xfe', utf8('größe')))
/** Redis keeps the order of the fields only while a hash has no long value. */
const fieldValue = fc.oneof(integer, integer, float, text)

const hashWritesOn = (key: fc.Arbitrary<string>): fc.Arbitrary<Draft>[] => [
  words(oneOf('HSET', 'HMSET'), key, some(words(field, fieldValue), 1, 3)),
  words('HSET', key, some(words(field, fieldValue), 4, 12)),
  words('HSETNX', key, field, fieldValue),
  words('HDEL', key, some(field, 1, 6)),
  words('HINCRBY', key, field, integer),
  words('HINCRBYFLOAT', key, field, float),
]
const hashReadsOn = (key: fc.Arbitrary<string>): fc.Arbitrary<Draft>[] => [
  words(oneOf('HGET', 'HEXISTS', 'HSTRLEN'), key, field),
  words('HMGET', key, mostly(some(field, 1, 5), some(field, 16, 20))),
  words(oneOf('HGETALL', 'HGETALL', 'HKEYS', 'HVALS', 'HLEN'), key),
  scan('HSCAN', key),
]

const member = mostly(oneOf('a', 'b', 'ab', 'c', '1', '10'), oneOf(...oddKeys, '', '\xff\xfe', '\x80', utf8('größe')))
/** These counts select no member or all of them, so that the result is not random. */
const noneOrAll = oneOf('0', '1000', '1000', 'many', '1.5')

const setWritesOn = (key: fc.Arbitrary<string>): fc.Arbitrary<Draft>[] => [
  words('SADD', key, some(member, 1, 3)),
  words('SADD', key, some(member, 4, 12)),
  words('SREM', key, some(member, 1, 6)),
]
const setReadsOn = (key: fc.Arbitrary<string>): fc.Arbitrary<Draft>[] => [
  words(oneOf('SMEMBERS', 'SMEMBERS', 'SCARD'), key),
  words('SISMEMBER', key, member),
  words('SMISMEMBER', key, some(member, 1, 5)),
  // Redis 7.0 pages even a small set, unless the count covers it.
  words('SSCAN', key, mostly(oneOf('0'), oneOf('start')), some(scanOption, 0, 2), 'COUNT', '1000'),
]

const score = fc.oneof(
  oneOf('0', '1', '1', '2', '3', '-1'),
  oneOf('0', '1', '1', '2', '3', '-1'),
  mostly(float, oneOf('1e308', '1e-320', '1e-400', hexScore, '0x', '0e999', '1700000000123456', '9007199254740993')),
  oneOf('inf', '+inf', '-inf', '-0'),
)
const scoreBound = fc.oneof(
  score,
  score.map((text) => `(${text}`),
  oneOf('-inf', '+inf'),
)
const scoreRange = fc.oneof(words(scoreBound, scoreBound), words('-inf', scoreBound), words(scoreBound, '-inf'))
const position = mostly(fc.integer({ min: -4, max: 4 }).map(String), integer)
const limit = words(oneOf('LIMIT', 'limit'), position, position)
const rangeOptions = some(mostly(fc.oneof(words('WITHSCORES'), limit), words(oneOf('REV', 'BYSCORE', 'LIMIT'))), 0, 2)

const sortedWritesOn = (key: fc.Arbitrary<string>): fc.Arbitrary<Draft>[] => [
  words('ZADD', key, some(words(score, member), 1, 3)),
  words('ZADD', key, some(words(oneOf('0', '1', '2', '2.5', 'inf', '-inf'), member), 4, 12)),
  words('ZADD', key, some(oneOf('NX', 'XX', 'GT', 'LT', 'CH', 'ch', 'INCR'), 1, 2), some(words(score, member), 1, 3)),
  words('ZADD', key, some(oneOf('NX', 'XX', 'GT', 'LT'), 0, 1), 'INCR', score, member),
  words('ZINCRBY', key, score, member),
  words('ZREM', key, some(member, 1, 4)),
  fc.oneof(words('ZREMRANGEBYSCORE', key, scoreRange), words('ZREMRANGEBYRANK', key, position, position)),
  words(oneOf('ZPOPMIN', 'ZPOPMAX'), key, some(position, 0, 1)),
]
const sortedReadsOn = (key: fc.Arbitrary<string>): fc.Arbitrary<Draft>[] => [
  fc.oneof(words('ZCARD', key), words('ZSCORE', key, member), words('ZMSCORE', key, some(member, 1, 5))),
  words('ZCOUNT', key, scoreRange),
  words(oneOf('ZRANGE', 'ZREVRANGE'), key, position, position, rangeOptions),
  words('ZRANGE', key, scoreRange, 'BYSCORE', some(oneOf('REV'), 0, 1), rangeOptions),
  words(oneOf('ZRANGEBYSCORE', 'ZREVRANGEBYSCORE'), key, scoreRange, rangeOptions),
  scan('ZSCAN', key),
]

const memberBound = mostly(
  fc.oneof(
    oneOf('-', '+'),
    fc.tuple(oneOf('[', '('), member).map((parts) => parts.join('')),
  ),
  oneOf('a', '', '+a', '--'),
)
/** A range of members is defined only if all scores are equal, so these commands have a key of their own. */
const onEqualScores = fc.oneof(
  words('ZADD', 'lex', some(words('0', member), 1, 8)),
  words(oneOf('ZLEXCOUNT', 'ZLEXCOUNT', 'ZREMRANGEBYLEX'), 'lex', memberBound, memberBound),
  words(oneOf('ZRANGEBYLEX', 'ZREVRANGEBYLEX'), 'lex', memberBound, memberBound, rangeOptions),
  words('ZRANGE', 'lex', memberBound, memberBound, 'BYLEX', some(fc.oneof(oneOf('REV'), limit), 0, 2)),
)

const writesOn = (key: fc.Arbitrary<string>): fc.Arbitrary<Draft>[] => [
  words('SET', key, value),
  words('SET', key, value, expiry),
  words('SET', key, value, some(fc.oneof(oneOf('NX', 'XX', 'GET', 'KEEPTTL', 'nx', 'get'), expiry), 1, 3)),
  words('SETEX', key, seconds, value),
  words('PSETEX', key, milliseconds, value),
  words(oneOf('SETNX', 'MSETNX', 'GETSET', 'APPEND', 'APPEND'), key, value),
  words('MSET', some(words(key, value), 1, 4)),
  words(oneOf('INCR', 'DECR'), key),
  words(oneOf('INCRBY', 'DECRBY'), key, integer),
  words('INCRBYFLOAT', key, float),
  words('GETEX', key, some(fc.oneof(expiry, oneOf('PERSIST')), 0, 2)),
  words('EXPIRE', key, seconds, conditions),
  words('PEXPIRE', key, milliseconds, conditions),
  words('EXPIREAT', key, unixSeconds, conditions),
  words('PEXPIREAT', key, unixMilliseconds, conditions),
  words(oneOf('PERSIST', 'GETDEL'), key),
  words(oneOf('DEL', 'UNLINK'), some(key, 1, 3)),
  ...Array.from({ length: 3 }, () => fc.oneof(...hashWritesOn(key))),
  fc.oneof(...setWritesOn(key), ...sortedWritesOn(key)),
]
const readsOn = (key: fc.Arbitrary<string>): fc.Arbitrary<Draft>[] => [
  words(oneOf('GET', 'GET', 'STRLEN', 'TYPE'), key),
  words(oneOf('TTL', 'PTTL', 'EXPIRETIME', 'PEXPIRETIME'), key),
  words(oneOf('MGET', 'MGET', 'EXISTS', 'TOUCH'), some(key, 1, 4)),
  fc.oneof(
    words('GETRANGE', key, integer, integer),
    fc.oneof(...hashReadsOn(key), ...setReadsOn(key), ...sortedReadsOn(key)),
  ),
]
const [writes, reads] = [writesOn(key), readsOn(key)]
const others = [
  words('KEYS', glob),
  words('SCAN', mostly(oneOf('0'), oneOf('start', '1.5', '18446744073709551616')), some(scanOption, 0, 3)),
  words('DBSIZE'),
  words(oneOf('FLUSHDB', 'FLUSHALL'), flushMode),
  words('SELECT', oneOf('0', '1', '15', '-1', '1.5', '')),
  words('PING', some(text, 0, 1)),
  words('ECHO', value),
  fc.oneof(words('CLIENT', 'SETNAME', clientName), words('CLIENT', oneOf('GETNAME', 'getname', 'ID', 'NONSENSE'))),
  fc.oneof(words('TIME'), words('INFO', some(oneOf('server', 'keyspace', 'nonsense'), 0, 1))),
  fc.oneof(words('COMMAND', 'COUNT'), words('CONFIG', 'GET', oneOf('appendonly', 'save', 'nonsense'))),
  fc.oneof(
    words('HELLO', oneOf('1', '4', 'three')),
    words('AUTH', 'default', some(oneOf('password'), 0, 1)),
    words('NONSENSE', some(key, 0, 2)),
  ),
]
/** These commands change the protocol, so they are never queued: the reply to EXEC would mix both protocols. */
const handshakes = [
  words('RESET'),
  words('HELLO'),
  words('HELLO', oneOf('2', '3'), some(words('SETNAME', clientName), 0, 1)),
]

/** Makes some of the commands invalid, and varies the case of their names. */
function mutated(command: fc.Arbitrary<Draft>): fc.Arbitrary<Draft> {
  const mutation = oneOf<((draft: Draft) => Draft)[]>(
    (draft) => [String(draft[0]).toLowerCase(), ...draft.slice(1)],
    (draft) => draft.slice(0, Math.max(1, draft.length - 1)),
    (draft) => draft.slice(0, 1),
    (draft) => [...draft, 'extra'],
  )
  return mostly(
    command,
    fc.tuple(command, mutation).map(([draft, mutate]) => mutate(draft)),
  )
}

const command = mutated(
  fc.oneof(
    words('RENAME', key, key),
    ...writes,
    ...reads,
    ...reads,
    ...Array.from({ length: 5 }, () => fc.oneof(...others)),
  ),
)
const queued = fc.oneof({ arbitrary: command, weight: 30 }, { arbitrary: words('MULTI'), weight: 1 })
const transaction = fc
  .tuple(fc.array(queued, { maxLength: 6 }), mostly(oneOf('EXEC'), oneOf('DISCARD', 'RESET')))
  .map(([drafts, end]): Draft[] => [['MULTI'], ...drafts, [end]])
const single = (draft: fc.Arbitrary<Draft>): fc.Arbitrary<Draft[]> => draft.map((drawn) => [drawn])

/** Commands for one connection. Every transaction that a batch begins also ends in it. */
export const batch: fc.Arbitrary<Draft[]> = fc
  .array(
    fc.oneof(
      { arbitrary: single(command), weight: 40 },
      { arbitrary: transaction, weight: 4 },
      {
        arbitrary: single(fc.oneof(...handshakes, words(oneOf('EXEC', 'DISCARD')))),
        weight: 1,
      },
    ),
    { minLength: 1, maxLength: 30, size: 'max' },
  )
  .map((blocks) => blocks.flat())

/** Returns commands that all have the given key, and that MULTI accepts, although some of them fail when they run. */
export function commandsOn(name: string): fc.Arbitrary<Draft[]> {
  const only = fc.constant(name)
  const command = fc.oneof(...writesOn(only), ...readsOn(only), ...readsOn(only))
  return fc.array(command, { minLength: 1, maxLength: 6, size: 'max' })
}

const fewKeys = ['a', 'b', 'ab', 'user:1']
const fewKey = oneOf(...fewKeys)
const onFewKeys = fc.oneof(...writesOn(fewKey), ...readsOn(fewKey), words('RENAME', fewKey, fewKey))
/** An MSET and the EXPIREs of its keys, as Django sends them, with other commands on those keys in between. */
const expiringMset = fc.shuffledSubarray(fewKeys, { minLength: 1 }).chain((names) => {
  const expires = names.map((name) =>
    fc.oneof(words('EXPIRE', name, seconds, mostly(words(), conditions)), words('PEXPIREAT', name, unixMilliseconds)),
  )
  const blocks = expires.flatMap((expire) => [fc.array(onFewKeys, { maxLength: 2 }), single(expire)])
  return fc.tuple(single(words('MSET', ...names.flatMap((name) => [name, value]))), ...blocks).map((all) => all.flat())
})

/**
 * One transaction on a few keys that always reaches EXEC. It mixes neighbouring commands on one key, commands on several
 * keys, and EXPIRE after MSET. Its length falls on either side of the 32 commands that run strictly in order.
 */
export const denseTransaction: fc.Arbitrary<Draft[]> = fc
  .array(fc.oneof(fewKey.chain(commandsOn), single(onFewKeys), expiringMset), {
    minLength: 1,
    maxLength: 12,
    size: 'max',
  })
  .map((blocks) => [['MULTI'], ...blocks.flat(), ['EXEC']])

const onHashes = mutated(
  fc.oneof(...hashWritesOn(fewKey), ...hashReadsOn(fewKey), words('RENAME', fewKey, fewKey), onFewKeys, onFewKeys),
)

const [setKey, sortedKey] = [mostly(oneOf('a', 'b'), fewKey), mostly(oneOf('ab', 'user:1'), fewKey)]
const onSortedSet = fc.oneof(...sortedWritesOn(sortedKey), ...sortedReadsOn(sortedKey))
/** Runs a command in a script, which gets the reply in either protocol. */
const scripted = (command: fc.Arbitrary<Draft>): fc.Arbitrary<Draft> =>
  fc
    .tuple(oneOf(2, 3), command)
    .map(([protocol, draft]) => [
      'EVAL',
      `redis.setresp(${protocol}) return redis.call(unpack(ARGV))`,
      '1',
      draft[1] as Word,
      ...draft,
    ])
const onSets = fc.oneof(
  { arbitrary: mutated(fc.oneof(...setWritesOn(setKey), ...setReadsOn(setKey))), weight: 6 },
  { arbitrary: mutated(words(oneOf('SINTER', 'SUNION', 'SDIFF'), some(setKey, 1, 3))), weight: 2 },
  { arbitrary: mutated(onSortedSet), weight: 12 },
  { arbitrary: scripted(onSortedSet), weight: 2 },
  { arbitrary: onEqualScores, weight: 3 },
  // Without its last argument, each of these would be random. With a further one, Redis 7.0 and 7.2 differ.
  words(oneOf('SPOP', 'SRANDMEMBER'), setKey, noneOrAll),
  words(oneOf('ZRANK', 'ZREVRANK'), sortedKey, member),
  ...(isValkey ? [words(oneOf('ZRANK', 'ZREVRANK'), sortedKey, member, 'WITHSCORE')] : []),
  fc.oneof(words('RENAME', fewKey, fewKey), onFewKeys),
)

/** Returns single commands and short transactions. */
function batchOf(command: fc.Arbitrary<Draft>, maxLength: number): fc.Arbitrary<Draft[]> {
  const transaction = fc.array(command, { maxLength: 6 }).map((drafts): Draft[] => [['MULTI'], ...drafts, ['EXEC']])
  return fc
    .array(mostly(single(command), transaction), { minLength: 10, maxLength, size: 'max' })
    .map((blocks) => blocks.flat())
}

/** Commands and transactions on a few keys that mostly hold hashes, or mostly sets and sorted sets. */
export const hashBatch: fc.Arbitrary<Draft[]> = batchOf(onHashes, 40)
export const setBatch: fc.Arbitrary<Draft[]> = batchOf(onSets, 120)

const sameTag = oneOf('{t}a', '{t}b', 'c{t}', '{t}')
/** Mostly the keys of one hash tag, and also those of other tags or of none. */
export const taggedKey: fc.Arbitrary<string> = mostly(
  sameTag,
  oneOf('{u}a', '{u}b', 'a', '{}{t}', '{t', '{{t}}', '{t}{u}', '{\xff}\xfe', `${'k'.repeat(600)}{t}`),
)
const acrossKeys = (key: fc.Arbitrary<string>): fc.Arbitrary<Draft>[] => [
  words('RENAME', key, key),
  words('MSETNX', some(words(sameTag, value), 1, 3)),
  words(oneOf('MGET', 'EXISTS', 'DEL'), some(key, 1, 3)),
]
const onGroups = fc.oneof(
  { arbitrary: mutated(fc.oneof(...writesOn(taggedKey), ...readsOn(taggedKey), ...readsOn(taggedKey))), weight: 10 },
  { arbitrary: fc.oneof(...acrossKeys(taggedKey)), weight: 3 },
  { arbitrary: scripted(fc.oneof(...acrossKeys(sameTag), ...writesOn(sameTag))), weight: 3 },
  { arbitrary: fc.oneof(...setWritesOn(taggedKey)), weight: 2 },
  { arbitrary: words(oneOf('SINTER', 'SUNION', 'SDIFF'), some(taggedKey, 1, 3)), weight: 2 },
  fc.oneof(words('DBSIZE'), words('KEYS', oneOf('*', '{t}*', 'c*', '*{u}*'))),
)
export const groupBatch: fc.Arbitrary<Draft[]> = batchOf(onGroups, 60)

/** The options of a scan that is followed to its end. */
export const scanOptions: fc.Arbitrary<Draft> = some(scanOption, 0, 3)

/** Returns the command for a draft, given its position in the sequence. */
export function resolved(draft: Draft, position: number): Command {
  return draft.map((word) => (typeof word === 'string' ? word : `${(word.baseMs + position * stepMs) / word.unitMs}`))
}

/**
 * Nodes follow Redis 7, from which Valkey 9 differs in three cases: a nested MULTI aborts the transaction, a range of
 * scores cannot have a space after its parenthesis, and GETEX refuses an invalid expiry even if the key is absent. This
 * function leaves them out when the other server is Valkey.
 */
export function comparableOf(drafts: readonly Draft[]): readonly Draft[] {
  if (!isValkey) return drafts
  let isInTransaction = false
  return drafts.filter((draft) => {
    const name = `${draft[0]}`.toUpperCase()
    if (name === 'MULTI' && isInTransaction) return false
    isInTransaction = name === 'MULTI' || (isInTransaction && !['EXEC', 'DISCARD', 'RESET'].includes(name))
    if (draft.some((word) => word === '( 1')) return false
    // A script runs the command that follows its key.
    const [inner, , ...options] = name === 'EVAL' ? draft.slice(4) : draft
    return (
      `${inner}`.toUpperCase() !== 'GETEX' ||
      options.every((word) => typeof word !== 'string' || /^(E|P)X(AT)?$|^PERSIST$/i.test(word))
    )
  })
}

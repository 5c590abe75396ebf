/**
 * Generates random calls on hashes, sets and sorted sets, and runs them through the SDK, HTTP or a Redis connection. Calls
 * and results have the JSON form of the HTTP API, and an error is the kind of its cause.
 */
import type { Cache, RingholdError } from '@ringhold/sdk'
import * as fc from 'fast-check'
import { request } from 'undici'
import { type Connection, itemsOf, type Reply } from '#support/resp-connection.ts'

type Score = number | 'inf' | '-inf'

export interface Call {
  readonly type: string
  readonly field?: string
  readonly fields?: Readonly<Record<string, string>> | readonly string[]
  readonly member?: string
  readonly members?: readonly string[]
  readonly scores?: Readonly<Record<string, Score>>
  readonly by?: Score
  readonly only?: 'higher' | 'lower'
  readonly keepHighest?: number
  readonly removeBelow?: Score
  readonly min?: Score
  readonly max?: Score
  readonly descending?: boolean
  readonly offset?: number
  readonly limit?: number
  readonly ttlMs?: number
  readonly renewTtl?: boolean
  readonly ifPresent?: boolean
}

type Failure = 'wrong type' | 'not a number' | 'absent'
export type Result = object | Failure

const name = fc.constantFrom('a', 'b', 'c', 'ab', 'B', '10', '', 'größe', '🧊', '\uffee', '__proto__', 'a\r\n\0')
const names = fc.array(name, { minLength: 1, maxLength: 4 })
const value = fc.constantFrom('0', '1', '-7', '2.5', '007', '1e2', ' 1', '', 'text', 'größe', '{"a":1}')
const score = fc.constantFrom<Score>(0, 1, 1, 2, -1, 0.1, 2.5, 1e21, 'inf', '-inf')
const objectOf = <T>(of: fc.Arbitrary<T>) =>
  fc.array(fc.tuple(name, of), { minLength: 1, maxLength: 5 }).map((entries) => Object.fromEntries(entries))
const ttlMs = fc.integer({ min: 1, max: 9 }).map((days) => days * 86_400_000)
const change = fc.oneof(
  { weight: 3, arbitrary: fc.constant({}) },
  fc.record({ ttlMs, renewTtl: fc.boolean() }),
  fc.constant({ ifPresent: true }),
)
const trim = { keepHighest: fc.integer({ min: 1, max: 6 }), removeBelow: fc.constantFrom<Score>('-inf', -1, 0, 1) }
const descending = fc.boolean()

type Arguments = Record<string, fc.Arbitrary<unknown>>
const read = (type: string, required: Arguments = {}, optional: Arguments = {}) =>
  fc
    .record({ ...required, ...optional }, { requiredKeys: Object.keys(required) })
    .map((drawn): Call => ({ type, ...drawn }))
const write = (type: string, required: Arguments, optional?: Arguments) =>
  fc.tuple(read(type, required, optional), change).map(([call, settings]): Call => ({ ...call, ...settings }))

const callsByKey = {
  hash: [
    read('hash.get', { field: name }),
    read('hash.getAll'),
    write('hash.set', { fields: objectOf(value) }),
    write('hash.increment', { field: name }, { by: fc.constantFrom(0, 3, -2, 0.5, -0.25) }),
    write('hash.remove', { fields: names }),
  ],
  set: [
    read('memberSet.has', { member: name }),
    read('memberSet.getAll'),
    read('memberSet.count'),
    write('memberSet.add', { members: names }),
    write('memberSet.remove', { members: names }),
  ],
  sorted: [
    read('sortedSet.get', { member: name }, { descending }),
    read('sortedSet.range', {}, { descending, offset: fc.nat(2), limit: fc.nat(4) }),
    read('sortedSet.range', {}, { descending, min: score, max: score, offset: fc.nat(1) }),
    read('sortedSet.count', {}, { min: score, max: score }),
    write('sortedSet.set', { scores: objectOf(score) }),
    write('sortedSet.set', { scores: objectOf(score) }, { only: fc.constantFrom('higher', 'lower'), ...trim }),
    write('sortedSet.increment', { member: name }, { by: score, ...trim }),
    write('sortedSet.remove', { members: names }),
  ],
}

/** A call with its key. The key `any` gets calls of all types, so most of those meet another type. */
export const keyedCall = fc.oneof(
  ...Object.entries({ ...callsByKey, any: Object.values(callsByKey).flat() }).map(([key, calls]) =>
    fc.record({ key: fc.constant(key), call: fc.oneof(...calls) }),
  ),
)

const failures: Readonly<Record<string, Failure>> = {
  RINGHOLD_NOT_A_HASH: 'wrong type',
  RINGHOLD_NOT_A_SET: 'wrong type',
  RINGHOLD_NOT_A_NUMBER: 'not a number',
  RINGHOLD_OUT_OF_RANGE: 'not a number',
  RINGHOLD_CONDITION_FAILED: 'absent',
}

function numberOf(text: Score | string): number {
  return Number(String(text).replace('inf', 'Infinity'))
}

/** Converts a result to the form that it has in JSON. */
function asJson(result: object): object {
  const finite = (_: string, each: unknown) => (each === Infinity ? 'inf' : each === -Infinity ? '-inf' : each)
  return JSON.parse(JSON.stringify(result, finite))
}

export async function byHttp(url: string, key: string, call: Call, isBatch: boolean): Promise<Result> {
  const reply = await request(`${url}/v1/caches/default/${isBatch ? 'batch' : `keys/${key}/operations`}`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(isBatch ? { commands: [{ key, ...call }] } : call),
  })
  const json = (await reply.body.json()) as { outcomes: [object] }
  const { status: _status, copies: _copies, ...result } = (isBatch ? json.outcomes[0] : json) as Record<string, unknown>
  return failures[result.code as string] ?? result
}

export async function bySdk(cache: Cache, key: string, call: Call): Promise<Result> {
  try {
    const { stored, copies: _copies, ...result } = (await sdkResultOf(cache, key, call)) as Record<string, unknown>
    return stored === false ? 'absent' : asJson(result)
  } catch (error) {
    return failures[(error as RingholdError).code] ?? Promise.reject(error)
  }
}

async function sdkResultOf(cache: Cache, key: string, call: Call): Promise<object> {
  const { type, field = '', fields, member = '', members = [], scores = {}, by = 1, ...settings } = call
  const options = Object.fromEntries(
    Object.entries(settings).map(([name, each]) => [name, /inf$/.test(`${each}`) ? numberOf(each as Score) : each]),
  )
  const [hash, set, sorted] = [cache.hash(key), cache.memberSet(key), cache.sortedSet(key)]
  const found = (result: object | undefined) => ({ found: result !== undefined, ...result })
  const calls: Record<string, () => Promise<object>> = {
    'hash.get': () => hash.get(field).then((value) => found(value === undefined ? value : { value })),
    'hash.getAll': async () => ({ fields: await hash.getAll() }),
    'hash.set': () => hash.set(fields as Record<string, string>, options),
    'hash.increment': () => cache.hash(key, 'number').increment(field, numberOf(by), options),
    'hash.remove': () => hash.remove(fields as string[], options),
    'memberSet.has': async () => ({ found: await set.has(member) }),
    'memberSet.getAll': async () => ({ members: [...(await set.getAll())] }),
    'memberSet.count': async () => ({ count: await set.count() }),
    'memberSet.add': () => set.add(members, options),
    'memberSet.remove': () => set.remove(members, options),
    'sortedSet.get': () =>
      sorted.get(member, options).then((own) => found(own && { score: own.score, rank: own.rank })),
    'sortedSet.range': async () => ({ members: await sorted.range(options) }),
    'sortedSet.count': async () => ({ count: await sorted.count(options) }),
    'sortedSet.set': () =>
      sorted.set(
        Object.entries(scores).map(([name, each]) => [name, numberOf(each)]),
        options,
      ),
    'sortedSet.increment': () => sorted.increment(member, numberOf(by), options),
    'sortedSet.remove': () => sorted.remove(members, options),
  }
  return (calls[type] as () => Promise<object>)()
}

/** Runs the Redis commands that a call stands for, on Redis or on a node's Redis port. */
export async function byCommands(connection: Connection, key: string, call: Call): Promise<Result> {
  const send: Send = async (command, ...words) => {
    const reply = await connection.send(command, key, ...words.map((word) => Buffer.from(`${word}`).toString('latin1')))
    if (typeof reply === 'string' && reply.startsWith('-')) throw new Error(reply)
    return reply
  }
  try {
    const isPresent = (await send('EXISTS')) === ':1'
    if (call.ifPresent && !isPresent) return 'absent'
    const result = await redisResultOf(send, call)
    if (!/\.(set|increment|add|remove)$/.test(call.type)) return asJson(result)
    if (call.removeBelow !== undefined) await send('ZREMRANGEBYSCORE', '-inf', `(${call.removeBelow}`)
    if (call.keepHighest !== undefined) await send('ZREMRANGEBYRANK', 0, -call.keepHighest - 1)
    if (call.ttlMs !== undefined && (call.renewTtl || !isPresent)) await send('PEXPIRE', call.ttlMs)
    const size = await send(call.type.startsWith('hash') ? 'HLEN' : call.type.startsWith('sorted') ? 'ZCARD' : 'SCARD')
    return asJson({ ...result, size: numberOf(textOf(size)) })
  } catch (error) {
    if (/^-WRONGTYPE/.test((error as Error).message)) return 'wrong type'
    if (/not a float|NaN/.test((error as Error).message)) return 'not a number'
    throw error
  }
}

type Send = (command: string, ...words: readonly (string | number)[]) => Promise<Reply>

function textOf(reply: Reply): string {
  return Buffer.from(`${reply}`.slice(1), 'latin1').toString()
}

async function redisResultOf(send: Send, call: Call): Promise<object> {
  const { field = '', fields = [], member = '', members = [], scores = {}, by = 1, only, descending } = call
  const { min = '-inf', max = 'inf', offset = 0, limit = -1 } = call
  const number = async (...words: Parameters<Send>) => numberOf(textOf(await send(...words)))
  const strings = async (...words: Parameters<Send>) => itemsOf(await send(...words)).map(textOf)
  const rankOf = async (name: string) => ({
    score: await number('ZSCORE', name),
    rank: await number(descending ? 'ZREVRANK' : 'ZRANK', name),
  })
  const calls: Record<string, () => Promise<object>> = {
    'hash.get': () =>
      send('HGET', field).then((own) => (own === 'null$' ? { found: false } : { found: true, value: textOf(own) })),
    'hash.getAll': async () => {
      const items = await strings('HGETALL')
      return { fields: Object.fromEntries(items.flatMap((item, at) => (at % 2 === 0 ? [[item, items[at + 1]]] : []))) }
    },
    'hash.set': async () => ({ added: await number('HSET', ...Object.entries(fields).flat()) }),
    'hash.increment': async () => ({
      value: await number('HINCRBY', field, by).catch(() => number('HINCRBYFLOAT', field, by)),
    }),
    'hash.remove': async () => ({ removed: await number('HDEL', ...(fields as string[])) }),
    'memberSet.has': async () => ({ found: (await number('SISMEMBER', member)) === 1 }),
    'memberSet.getAll': async () => ({
      members: (await strings('SMEMBERS')).sort((a, b) => Buffer.compare(Buffer.from(a), Buffer.from(b))),
    }),
    'memberSet.count': async () => ({ count: await number('SCARD') }),
    'memberSet.add': async () => ({ added: await number('SADD', ...members) }),
    'memberSet.remove': async () => ({ removed: await number('SREM', ...members) }),
    'sortedSet.get': async () =>
      (await send('ZSCORE', member)) === 'null$' ? { found: false } : { found: true, ...(await rankOf(member)) },
    'sortedSet.range': async () => {
      const bounds = descending ? [max, min, 'BYSCORE', 'REV'] : [min, max, 'BYSCORE']
      const found = await strings('ZRANGE', ...bounds, 'LIMIT', offset, limit)
      return { members: await Promise.all(found.map(async (member) => ({ member, ...(await rankOf(member)) }))) }
    },
    'sortedSet.count': async () => ({ count: await number('ZCOUNT', min, max) }),
    'sortedSet.set': async () => {
      const flags = only === undefined ? [] : [only === 'higher' ? 'GT' : 'LT']
      return {
        added: await number('ZADD', ...flags, ...Object.entries(scores).flatMap(([name, each]) => [each, name])),
      }
    },
    'sortedSet.increment': async () => ({ value: await number('ZINCRBY', by, member) }),
    'sortedSet.remove': async () => ({ removed: await number('ZREM', ...members) }),
  }
  return (calls[call.type] as () => Promise<object>)()
}

/** Tests how Redis commands become operations: their atomicity, order, errors and memory. */

import { operationBytes } from '#node/operations/wire/program.js'
import { orderedCommandsMax } from '#node/resp/commands/exec.js'
import { stepsMax } from '#node/resp/fair-share.js'
import { RingholdError } from '#sdk/protocol/index.js'
import { until } from '#support/until.ts'
import tap, { test } from '#tap'
import { addNode } from '../../../integration/in-process-fleet.ts'
import { fill } from '../../memory/small-accounts.ts'
import { RedisClient, type Value, type Words } from '../redis-client.ts'
import { Interceptor } from './interceptor.ts'

const node = await addNode(tap, [], 'n1', { respPort: 0 })
const redis = new RedisClient(tap, node.respPort)
const megabyte = 'x'.repeat(2 ** 20)
const failure = new RingholdError('RINGHOLD_INTERNAL')
const times = <Each>(length: number, make: (at: number) => Each): Each[] => Array.from({ length }, (_, at) => make(at))
const exec = async (...commands: Words[]) => (await redis.all('MULTI', ...commands, 'EXEC')).at(-1) as Value[]

test('neighbouring commands on one key in a transaction run as one operation, at one instant', async (t) => {
  const { keys } = new Interceptor(t, node)
  const gets = times(1_000, () => 'GET a')
  const replies = await exec('SET a 0 PX 1 NX', 'PING', ...gets, 'INCR a', 'SET b x', 'INCR b', 'MGET b b')
  const notInteger = '-ERR value is not an integer or out of range'
  t.strictSame(replies, ['+OK', '+PONG', ...gets.map(() => '0'), 1, '+OK', notInteger, ['x', 'x']])
  t.strictSame(keys, ['a', 'b'])
})

test('a short transaction runs strictly in order, and a longer one only for each key', async (t) => {
  const port = new Interceptor(t, node, () => 'hold')
  const keys = times(orderedCommandsMax, (at) => `ordered${at}`)
  const commands = keys.map((key, at) => [`SET ${key} 1`, `INCR ${key}`, `GET ${key}`][at % 3] as string)
  const short = exec(...commands)
  for (const key of keys) {
    t.strictSame(await port.held(), [key])
    port.release()
  }
  await short
  const long = exec(...commands, 'INCR ordered0')
  t.strictSame(await port.held(keys.length), keys)
  port.rule = undefined
  port.release()
  t.equal((await long).at(-1), 2)
})

test('commands on one key beyond the limits of an operation run in parts, each exactly once', async (t) => {
  const isWrite: boolean[] = []
  const { results } = new Interceptor(t, node, (_, command) => void isWrite.push(command.isWrite))
  const run = async (...commands: Words[]): Promise<[writes: number, last: Value | undefined]> => {
    results.length = isWrite.length = 0
    const replies = await exec(...commands)
    // A write that a busy machine delays fails its guard once, which has a version too but writes nothing.
    const writes = results.filter(({ outcome }, at) => isWrite[at] && outcome.type === 'hit' && outcome.version)
    return [writes.length, replies.at(-1)]
  }
  // The manual promises that this many short commands run as one operation.
  const commands = 16_384
  const increments = times(commands, () => 'INCR many')
  t.strictSame(await run(...increments), [1, commands])
  t.strictSame(await run(...increments, 'INCR many'), [2, 2 * commands + 1])
  const count = operationBytes / megabyte.length
  t.strictSame(await run(...times(count, () => ['SET', 'large', megabyte])), [2, '+OK'], 'arguments')
  t.strictSame(await run('EXPIRE large 99', ...times(count, () => 'GET large'), 'DEL large'), [2, 1], 'replies')
  t.strictSame(await run(...times(4_000, () => 'INCRBYFLOAT sum 1')), [2, '4000'], 'work')
  const exists = (length: number): Words => ['EXISTS', ...times(length, () => 'same')]
  t.strictSame(await run('INCR same', exists(orderedCommandsMax), 'INCR same'), [1, 2])
  t.strictSame(await run('INCR same', exists(orderedCommandsMax + 1), 'INCR same'), [2, 4])
})

test('the array of an MGET never contains an error', async (t) => {
  const client = new RedisClient(t, node.respPort)
  await client.one('SET good 1')
  new Interceptor(t, node, (key) => (key === 'bad' ? failure : undefined))
  const error = await client.one('GET bad')
  t.match(error, /^-ERR RINGHOLD_INTERNAL/)
  const mget = (before: number): Words => ['MGET', ...times(before, () => 'good'), 'bad']
  t.strictSame(await client.all('MGET bad good', mget(stepsMax - 2), 'GET good'), [error, error, '1'])
  t.strictSame((await client.all('MULTI', 'MGET good bad', 'GET good', 'EXEC')).at(-1), [error, '1'])
  t.strictSame(await client.one(mget(stepsMax)), [...times(stepsMax, () => '1'), null], 'the reply had begun')
  t.strictSame(await exec('MGET bad', 'MGET bad bad', 'TTL bad'), [error, error, error], 'in one operation')
})

test('the error of a write to several keys says that the other keys may have changed', async (t) => {
  new Interceptor(t, node, (key) => (key === 'bad' ? failure : undefined))
  t.match(await redis.all('MSET bad 1 other 2', 'GET other'), [/other keys may have been changed/, /^2$/])
})

test('writes with large replies wait for memory before they run, and lose no value', async (t) => {
  const values = times(12, (at) => String(at).padEnd(megabyte.length, 'x'))
  await redis.all(...values.map((value, at) => ['SET', `old${at}`, value]))
  const port = new Interceptor(t, node, (_, { valueBytesMax = 0 }) =>
    valueBytesMax > megabyte.length ? 'hold' : undefined,
  )
  const fitting = 7
  const release = fill(node.accounts.output, { freeBytes: (fitting + 1) * megabyte.length })
  const replies = values.map((_, at) => new RedisClient(t, node.respPort).one(`GETSET old${at} new`))
  // After a stall of the process, a write first fails its guard, which adds a result that is not a hit.
  const hits = () => port.results.filter(({ outcome }) => outcome.type === 'hit').length
  await until(() => hits() === values.length, 'every command has learned the size of its reply')
  t.strictSame(new Set(await redis.all(...values.map((_, at) => `STRLEN old${at}`))), new Set([megabyte.length]))
  t.equal((await port.held(fitting)).length, fitting)
  release()
  port.rule = undefined
  port.release()
  t.ok((await Promise.all(replies)).every((reply, at) => reply === values[at]))

  await redis.all(...values.map((value, at) => ['SET', `old${at}`, value]))
  const pipelined = await redis.all(...values.map((_, at) => (at % 2 ? `GETDEL old${at}` : `SET old${at} new GET`)))
  t.ok(pipelined.every((reply, at) => reply === values[at]))
})

test('a command that does not return the value does not fetch it from the coordinator', async (t) => {
  await redis.one(['SET', 'big', megabyte.slice(1)])
  const { results } = new Interceptor(t, node)
  const reads = ['EXISTS', 'TOUCH', 'TYPE', 'TTL', 'PEXPIRETIME', 'STRLEN'].map((name) => `${name} big`)
  for (const command of [...reads, 'EXPIRE big 99 NX', 'PERSIST big', 'APPEND big x', 'SET big 1 KEEPTTL']) {
    t.notMatch(String(await redis.one(command)), /ERR/)
    const sizes = results.splice(0).flatMap(({ outcome }) => (outcome.type === 'hit' ? outcome.value.length : []))
    t.strictSame(
      sizes.map((size) => size < 100),
      [true],
      command,
    )
  }
})

/** Tests groups of keys with one hash tag on two nodes. test/redis compares the replies with those of a real Redis. */
import { join } from 'node:path'
import { hashFieldsMax } from '@ringhold/sdk/internal/protocol'
import type { CacheNode } from '#node/index.js'
import { operate } from '#node/operations/operate.js'
import { decodeResult, encodeProgram, groupFlag } from '#node/operations/wire/program.js'
import type { OperationEntry } from '#node/replication/commands/operation.js'
import { memberCommandOf } from '#node/resp/commands/group-access.js'
import { until } from '#support/until.ts'
import tap, { test } from '#tap'
import { fleetOf } from '../../../cli/backup/backup-fleet.ts'
import { stateFolder } from '../../../cli/ringhold.ts'
import { addNode } from '../../../integration/in-process-fleet.ts'
import { RedisClient, type Value } from '../../resp/redis-client.ts'
import { contextAt } from '../context.ts'

const caches = new Map([
  ['default', { groupByHashTag: true }],
  ['small', { groupByHashTag: true, ttlMs: 60_000, valueBytesMax: 100 }],
])
const { nodes, run, client: sdk } = await fleetOf(tap, 2, { respPort: 0, caches })
const clients = nodes.map((node) => new RedisClient(tap, node.respPort))
const [redis] = clients as [RedisClient]
const range = (length: number): number[] => Array.from({ length }, (_, at) => at)
const sorted = (reply: Value | undefined) => (reply as string[]).toSorted()
const script = (source: string, ...keys: string[]) => ['EVAL', source, `${keys.length}`, ...keys]
const groupType = 'application/vnd.ringhold.group'

/** Runs commands on a group's entry at a given time. */
function operateAt(now: number, entry: OperationEntry | undefined, commands: string[], flags = groupFlag) {
  const settings = { replyBytesMax: 4_096, valueBytesMax: 2 ** 23, defaultTtlMs: undefined, cache: 'c' }
  const program = encodeProgram(
    { ...settings, protocol: 2 },
    commands.map((command) => memberCommandOf(command.split(' '))),
    groupFlag,
  )
  program[17] = flags
  const result = operate(program, entry, contextAt(now))
  return { ...result, replies: decodeResult(result.reply) }
}

test('each key expires at its own time, however often the group is rewritten', async (t) => {
  for (const last of ['SET c 0 PX 5000', 'SET c 0']) {
    let { entry } = operateAt(0.25, undefined, ['SET a 1 PX 1000', 'SET b 1 PX 3000', last])
    for (let now = 0.5; now < 900; now += 7.3)
      ({ entry } = operateAt(now, entry, [last.includes('PX') ? 'PEXPIRE c 5000' : 'INCR c']))
    t.strictSame(operateAt(999, entry, ['PTTL a', 'PTTL b']).replies, [1, 2001], last)
    t.strictSame(operateAt(1_000, entry, ['PTTL a', 'INCR a', 'PTTL a', 'group:count ']).replies, [-2, 1, -1, 3])
    t.equal(operateAt(1_000, entry, ['DEL c']).entry?.expiresAt, 3_000, 'the entry expires with its last key')
    t.equal(operateAt(1_000, entry, ['DEL c', 'PERSIST b']).entry?.expiresAt, undefined)
    t.match(operateAt(3_000, entry, ['DEL c']), { isWritten: true, entry: undefined })
  }
})

test('deleting a missing key writes its group, so that no late write or old replica can bring the key back', async (t) => {
  t.match(operateAt(0, undefined, ['DEL a']), { isWritten: true, entry: undefined })
  const { entry } = operateAt(0, undefined, ['SET b 1 PX 1000'])
  const deleted = operateAt(1, entry, ['DEL a'])
  t.match(deleted, { isWritten: true, replies: [0] })
  t.strictSame(operateAt(1, deleted.entry, ['PTTL b']).replies, [999])
  t.equal(operateAt(1, entry, ['EXISTS a', 'SREM a m', 'EXPIRE a 1']).isWritten, false)
})

test('a group is stored as the manual specifies', async (t) => {
  const { entry } = operateAt(0, undefined, ['SADD b m', 'PEXPIRE b 1300', 'SET a 7 PX 1000'])
  t.match(entry, { contentType: groupType, expiresAt: 1_300 })
  t.equal(
    Buffer.from(entry?.value ?? []).toString('hex'),
    '01000000 61 00 01 2c01000000000000 01000000 37 01000000 62 02 01 0000000000000000 05000000 010000006d'.replaceAll(
      ' ',
      '',
    ),
  )
})

test('a coordinator that does not know the flag of groups runs nothing', async (t) => {
  t.match(operateAt(0, undefined, ['SET a 1'], 0), { isWritten: false, replies: [{ message: /truncated/ }] })
})

test('scripts and transactions on one hash tag are atomic for clients of all nodes', async (t) => {
  const move = script("return redis.call('DECR', KEYS[1]) + redis.call('INCR', KEYS[2])", 'x{m}', '{m}y')
  const sums = await Promise.all(
    range(6).map(async (at) => {
      const client = new RedisClient(t, nodes[at % 2]?.respPort)
      const found: number[] = []
      for (const _ of range(8)) {
        const replies = await client.all(move, 'MULTI', 'DECR x{m}', 'INCR {m}y', 'EXEC', 'MGET x{m} {m}y')
        for (const pair of replies.slice(-2) as string[][]) found.push(Number(pair[0]) + Number(pair[1]))
        found.push(replies[0] as number)
      }
      return found
    }),
  )
  t.strictSame(new Set(sums.flat()), new Set([0]))
  t.equal(await redis.one('GET {m}y'), '96')
})

test('a script that fails, or leaves its hash tag, changes no key', async (t) => {
  const writes = "redis.call('SET', KEYS[1], 1) redis.call('SET', '{f}undeclared', 1) "
  for (const client of clients) {
    t.match(await client.one(script(`${writes} error('no')`, '{f}a')), /^-ERR .*no/)
    for (const other of ['{g}b', 'b'])
      t.match(await client.one(script(`${writes} redis.pcall('DEL', KEYS[1], KEYS[2])`, '{f}a', other)), /one hash tag/)
    t.equal(await client.one('EXISTS {f}a {f}undeclared'), 0)
  }
  t.equal(await redis.one(script(`${writes} return redis.call('EXISTS', KEYS[1], '{f}undeclared')`, '{f}a')), 2)
})

test('without groups, the error of a script and doctor name the databases that have them', async (t) => {
  const client = new RedisClient(t, nodes[0]?.respPort)
  const both = "redis.call('GET', KEYS[1]) redis.call('GET', KEYS[2])"
  t.notMatch((await client.all('SELECT 1', script(both, '{a}1', '{b}1')))[1], /16 to 31/)
  t.notMatch((await run('doctor')).stdout, /16 to 31/)
  t.match(await client.one(script(both, '{a}1', '{a}2')), /^-ERR .* databases 16 to 31.* \/16 /)
  t.match((await run('doctor')).stdout, /script:hash-tag \(1\).*databases\s+16\s+to\s+31/s)
  t.match((await run('caches')).stdout, /grouped by hash tag/)
})

test('listings show the keys of many and of large groups, and no entry that Redis clients cannot reach', async (t) => {
  const long = 'k'.repeat(5_000)
  const keys = [...range(150).flatMap((at) => [`{${at}}a`, `b{${at}}`]), `${long}{1}`, `{${long}}`, '{\xff}', '{}{1}']
  await redis.all('FLUSHDB', ['MSET', ...keys.flatMap((key) => [key, 'v'])])
  await sdk.set('{1}sdk', 'v')
  t.strictSame(sorted(await redis.one('KEYS *')), keys.toSorted())
  t.strictSame(await redis.all('DBSIZE', 'KEYS k*{1}', 'GET {1}sdk'), [keys.length, [`${long}{1}`], null])
  const scanned: string[] = []
  let cursor = '0'
  do {
    const [next, page] = (await redis.one(`SCAN ${cursor} MATCH b* COUNT 40`)) as [string, string[]]
    scanned.push(...page)
    cursor = next
  } while (cursor !== '0')
  t.strictSame(scanned.toSorted(), keys.filter((key) => key.startsWith('b')).toSorted())
  t.strictSame(await redis.all('MEMORY USAGE {1}a', 'MEMORY USAGE {1}none'), [23, null])
})

test('a node serves other clients while it lists the groups that it coordinates', async (t) => {
  const node = await addNode(t, [], 'alone', { respPort: 0, caches })
  const client = new RedisClient(t, node.respPort)
  await client.one(['MSET', ...range(300).flatMap((at) => [`{${at}}`, 'v'])])
  const change = node.store.change.bind(node.store)
  let [opened, most] = [0, 0]
  node.store.change = (...parameters) => {
    if (opened++ === 0) setImmediate(() => (opened = 0))
    most = Math.max(most, opened)
    return change(...parameters)
  }
  t.strictSame(await client.all('DBSIZE', 'KEYS none*', 'SCAN 0 COUNT 1000 TYPE hash'), [300, [], ['0', []]])
  t.ok(most > 0 && most <= 2 * 64, `${most} groups were opened in one iteration of the event loop`)
})

test('MGET reads large values from several groups', async (t) => {
  const value = 'v'.repeat(200_000)
  await redis.one(['MSET', '{l}1', value, '{l}2', value, '{n}1', value, 'plain', 'p'])
  for (const client of clients)
    t.ok(`${await client.one('MGET {l}1 {l}2 {l}3 plain {n}1')}` === `${[value, value, null, 'p', value]}`)
  t.match(await redis.one(`MGET${' {l}1'.repeat(50)}`), /^-ERR RINGHOLD_VALUE_TOO_LARGE/)
})

test('RENAME moves a key out of a group that other clients keep changing', async (t) => {
  let isRenaming = true
  let writes = 0
  const writer = new RedisClient(t, nodes[1]?.respPort)
  const writing = (async () => {
    for (; isRenaming; writes++) await writer.all('INCR {r}count', 'INCR {s}count')
  })()
  await redis.all('HSET {r}key f v', 'EXPIRE {r}key 1000')
  for (const _ of range(3))
    t.strictSame(await redis.all('RENAME {r}key {s}key', 'RENAME {s}key key', 'RENAME key {r}key'), [
      '+OK',
      '+OK',
      '+OK',
    ])
  isRenaming = false
  await writing
  t.strictSame(await redis.all('HGET {r}key f', 'PERSIST {r}key', 'EXISTS key {s}key'), ['v', 1, 0])
  t.strictSame(await redis.one('MGET {r}count {s}count'), [`${writes}`, `${writes}`])
})

test('a group has the limits of one value, and each key gets the default TTL', async (t) => {
  const client = new RedisClient(t, nodes[0]?.respPort)
  const half = 'v'.repeat(40)
  const tooLarge = /^-ERR RINGHOLD_VALUE_TOO_LARGE: the keys of this hash tag would have 124 bytes/
  await client.all('SELECT small', `SET other ${half}`)
  t.match(await client.all(`MSET {a}1 ${half} {a}2 ${half}`, 'EXISTS {a}1'), [tooLarge, 0])
  t.match(await client.all(`SET {a}1 ${half}`, `SET {a}2 ${half}`, 'RENAME other {a}2'), ['+OK', tooLarge, tooLarge])
  const create = script("redis.call('INCR', KEYS[1]) return redis.call('TTL', KEYS[1])", '{a}3')
  t.strictSame(await client.all(create, 'PERSIST {a}3', 'PERSIST {a}1', 'EXISTS other'), [-1, 1, 1, 1])

  const full = Buffer.alloc(22 * hashFieldsMax)
  for (let at = 0; at < full.length; at += 22) full.writeUInt32LE(at, full.writeUInt32LE(4, at))
  const entry = { value: full, valueBytes: full.length, contentType: groupType, expiresAt: undefined }
  t.match(operateAt(0, entry, ['SET new 1']), { isWritten: false, replies: [{ message: /65537 keys/ }] })
})

test('a command on very many keys of a group is stopped, or runs key by key', async (t) => {
  const many = `MSET ${range(10_000).join(' v ')} v`
  t.match(operateAt(0, undefined, [many]), { isWritten: false, replies: [{ message: /takes too long/ }] })
  const keys = range(300).map((at) => `{w}${at}`)
  t.strictSame(await redis.all(['MSET', ...keys.flatMap((key) => [key, key])], ['MGET', ...keys]), ['+OK', keys])
})

test('other bytes under the key of a group count as an empty group', async (t) => {
  for (const contentType of [groupType, 'text/plain']) {
    await sdk.set('{ringhold:group}bad', Buffer.from('\x01\0\0\0a'), { contentType })
    t.strictSame(await redis.all('KEYS {bad}*', 'INCR {bad}a', 'GET {bad}a'), [[], 1, '1'])
  }
})

test('a backup keeps the type and the TTL of each key', async (t) => {
  const file = join(stateFolder(t), 'groups.jsonl.gz')
  await redis.all('FLUSHDB', 'SET {b}1 v EX 1000', 'ZADD {b}2 1 m', 'SET {c}1 v EX 5000', 'SET {c}2 v EX 9000')
  await redis.all('SET {c}3 v PX 1', 'HSET {d}1 f v')
  await until(async () => (await redis.one('EXISTS {c}3')) === 0, 'the key expires')
  t.match(await run('backup', file), { code: 0 })
  await redis.one('FLUSHDB')
  t.match(await run('restore', file), { code: 0 })
  t.strictSame(await redis.all('DBSIZE', 'ZRANGE {b}2 0 -1', 'HGET {d}1 f', 'TTL {b}2', 'TTL {d}1'), [
    5,
    ['m'],
    'v',
    -1,
    -1,
  ])
  const ttls = (await redis.all('TTL {b}1', 'TTL {c}1', 'TTL {c}2')) as number[]
  t.strictSame(
    ttls.map((ttl) => Math.round(ttl / 1_000)),
    [1, 5, 9],
  )
})

test('a node with another setting cannot join', async (t) => {
  const refused = { code: 'RINGHOLD_WRONG_FLEET', message: /groupByHashTag/ }
  for (const other of [new Map(), new Map([...caches].slice(1))])
    await t.rejects(addNode(t, nodes, 'other', { caches: other }), refused)
  const plain: CacheNode = await addNode(t, [], 'plain')
  await t.rejects(addNode(t, [plain], 'grouping', { caches }), refused)
})

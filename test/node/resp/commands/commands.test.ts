/** Tests Redis commands on a fleet of three nodes. test/redis compares the replies with those of a real Redis. */

import type { CacheNode } from '#node/index.js'
import { Ringhold } from '#sdk/index.js'
import { until } from '#support/until.ts'
import tap, { test } from '#tap'
import { addNode, agree, settle } from '../../../integration/in-process-fleet.ts'
import { encoded, RedisClient, roundTtls, type Value } from '../redis-client.ts'

const nodes: CacheNode[] = []
const caches = new Map([['timed', { ttlMs: 3_600_000, valueBytesMax: 4 }]])
for (const name of ['n1', 'n2', 'n3']) nodes.push(await addNode(tap, nodes, name, { respPort: 0, caches }))
await agree(nodes)
await settle(nodes)
const [first] = nodes as [CacheNode]
const clients = nodes.map((node) => new RedisClient(tap, node.respPort))
const [redis] = clients as [RedisClient]
const sdk = await Ringhold.connect({ nodes: [first.clientUrl], timeoutMs: 60_000 })
tap.teardown(() => sdk.destroy())
const range = (length: number): number[] => Array.from({ length }, (_, at) => at)

test('pipelined commands on one key take effect in order, and a flush separates earlier and later ones', async (t) => {
  const commands = range(100).flatMap((at) => [`SET k${at} 1`, `INCR k${at}`, `APPEND k${at} 0`, `GET k${at}`])
  const replies = await redis.all(...commands, 'DBSIZE', 'FLUSHDB', 'SET k0 new', 'KEYS *', 'GET k1')
  t.strictSame(replies, [...range(100).flatMap(() => ['+OK', 2, 2, '20']), 100, '+OK', '+OK', ['k0'], null])
})

test('HELLO changes the protocol only for later replies', async (t) => {
  const client = new RedisClient(t, first.respPort)
  const [before, , after, , reset] = await client.all('MGET x y z', 'HELLO 3', 'MGET x y z', 'RESET', 'GET x')
  t.strictSame([before, after, reset], [[null, null, null], ['_', '_', '_'], null])
})

test('concurrent updates of one key through all nodes are exact', async (t) => {
  const many = range(30).map((at) => new RedisClient(t, nodes[at % 3]?.respPort))
  const commands = range(5).flatMap(() => ['APPEND hot x', 'INCRBYFLOAT sum 0.25'])
  const replies = await Promise.all(many.map((client) => client.all(...commands)))
  t.equal(new Set(replies.flat()).size, 300, 'every reply is different')
  t.strictSame(await redis.all('STRLEN hot', 'GET sum'), [150, '37.5'])
})

test('numbers follow the syntax and the precision of Redis', async (t) => {
  const notInteger = '-ERR value is not an integer or out of range'
  const replies = await redis.all('SET n 01', 'INCR n', 'INCRBY m +1', 'SET n 9223372036854775807', 'INCR n')
  t.strictSame(replies, ['+OK', notInteger, notInteger, '+OK', '-ERR increment or decrement would overflow'])
  const floats = await redis.all(
    ...['0.1', '0.2', '-0.3', '0x10', '5e3', '1e5000', 'inf'].map((by) => `INCRBYFLOAT f ${by}`),
  )
  t.match(floats, [/^0\.1$/, /^0\.3$/, /^0$/, /^16$/, /^5016$/, /not a valid float/, /NaN or Infinity/])
})

test('thousands of EXPIREs are folded into the writes of their own keys and databases', async (t) => {
  const writes = (): number => nodes.reduce((sum, { counters }) => sum + counters.sets, 0)
  const client = new RedisClient(t, first.respPort)
  const keys = range(1_500)
  const inBoth = (commandOf: (at: number, db: number) => string): string[] =>
    [5, 6].flatMap((db) => [`SELECT ${db}`, ...keys.map((at) => commandOf(at, db))])
  const ttlOf = (at: number, db: number): number => 3_600 * (2 * at + db)
  const sets = inBoth((at) => `SET f${at} 1 ${at % 3 === 0 ? 'XX' : 'NX'}`)
  const expires = inBoth((at, db) => `EXPIRE f${at} ${ttlOf(at, db)}`)
  const before = writes()
  const replies = (await client.all('MULTI', ...sets, ...expires, 'EXEC')).at(-1) as Value[]
  const found = ['+OK', ...keys.map((at) => (at % 3 === 0 ? 0 : 1))]
  t.equal(replies.slice(sets.length).join(), [...found, ...found].join())
  t.equal(writes() - before, 2_000, 'each stored key was written once')
  for (const db of [5, 6]) {
    const [, ...ttls] = await client.all(`SELECT ${db}`, ...keys.map((at) => `TTL f${at}`), 'FLUSHDB')
    t.equal(roundTtls(ttls.slice(0, -1)).join(), keys.map((at) => (at % 3 === 0 ? -2 : ttlOf(at, db))).join())
  }
})

test('queued commands of all sizes keep their arguments', async (t) => {
  const sizes = [
    0,
    200,
    16_300,
    16_400,
    70_000,
    2 ** 20,
    2 ** 21 - 300,
    2 ** 21,
    5_000_000,
    17_000,
    1,
    2_000_000,
    2_000_000,
  ]
  const strings = sizes.map((size, at) => String.fromCharCode(97 + at).repeat(size))
  const replies = await redis.all(
    'MULTI',
    ...strings.map((text) => ['ECHO', text]),
    `EXISTS${' none'.repeat(1_100)}`,
    'EXEC',
  )
  t.ok(String(replies.at(-1)) === String([...strings, 0]))
})

test('an EXPIRE inside MULTI is carried out by the preceding write of its key', async (t) => {
  const writes = (): number => nodes.reduce((sum, { counters }) => sum + counters.sets, 0)
  const before = writes()
  const batch = [
    'MSET a 1 b 2',
    'INCR c',
    'APPEND d x',
    'SET e 1 NX',
    ...[...'abcde'].map((key) => `EXPIRE ${key} 3600`),
  ]
  t.strictSame((await redis.all('MULTI', ...batch, 'EXEC')).at(-1), ['+OK', 1, 1, '+OK', 1, 1, 1, 1, 1])
  t.equal(writes() - before, 5, 'each key was written once')
  for (const key of 'abcde') t.strictSame(roundTtls(await redis.all(`TTL ${key}`)), [3_600])
  const unfolded = await redis.all(
    'MULTI',
    'SET a 1',
    'TTL a',
    'EXPIRE a 3600',
    'SET b 1',
    'EXPIRE b 50 XX',
    'EXEC',
    'TTL b',
  )
  t.strictSame(unfolded.slice(-2), [['+OK', -1, 1, '+OK', 0], -1])
  t.match(await redis.all('MULTI', 'SET a 2', 'LPOP a', 'EXEC', 'GET a'), [
    /OK/,
    /QUEUED/,
    /unknown/,
    /^-EXECABORT/,
    /^1$/,
  ])
})

test('values, counters, tags and TTLs are shared with the SDK and HTTP', async (t) => {
  const cache = sdk.cache('default')
  await redis.all('SET text h\xc3\xa9', 'SET bytes \xff\x00', 'SET count 5')
  t.strictSame([await cache.get('text'), await cache.get('bytes')], ['hé', new Uint8Array([255, 0])])
  t.equal(await (await fetch(`${first.clientUrl}/v1/caches/default/keys/text`)).text(), 'hé')
  t.strictSame([(await cache.increment('count')).value, await redis.one('INCR count')], [6, 7])
  await cache.set('tagged', 'a', { tags: ['tag'], ttlMs: 3_600_000 })
  for (const client of clients) await client.one('APPEND tagged b')
  t.equal(await cache.get('tagged'), 'abbb')
  t.strictSame(roundTtls(await redis.all('TTL tagged')), [3_600])
  await cache.invalidateTag('tag')
  t.equal(await redis.one('GET tagged'), null)
})

test('a key that is updated continuously still expires', async (t) => {
  await redis.one('SET brief 1 PX 200')
  const hasExpired = async () => (await redis.all(...range(20).map(() => 'INCRBYFLOAT brief 1'))).includes('1')
  t.ok(await until(hasExpired, 'the key has expired', { everyMs: 0 }))
})

test("a cache's default TTL and size limit apply, and FLUSHALL leaves named caches alone", async (t) => {
  const client = new RedisClient(t, first.respPort)
  t.strictSame(roundTtls(await client.all('SELECT timed', 'SET k abc', 'TTL k')), ['+OK', '+OK', 3_600])
  t.match(await client.all('PERSIST k', 'APPEND k d', 'TTL k', 'APPEND k e'), [1, 4, -1, /RINGHOLD_VALUE_TOO_LARGE/])
  await client.all('SELECT 15', 'SET k 1')
  t.equal(await sdk.cache('db15').get('k'), '1')
  const replies = await client.all('FLUSHALL', 'GET k', 'SELECT 32', 'SELECT timed', 'GET k')
  t.strictSame(replies, ['+OK', null, '-ERR DB index is out of range', '+OK', 'abcd'])
})

test('empty, binary and long keys are stored, listed and deleted', async (t) => {
  const listed = ['', 'p\xff', 'p\xef\x9f\xbf', '\xef\x9c\x80', 'p\xc3\xa9']
  const keys = [...listed, 'x'.repeat(600), '\xff'.repeat(600)]
  await redis.all('FLUSHDB', ['MSET', ...keys.flatMap((key, at) => [key, String(at)])])
  t.strictSame(await redis.one(['MGET', ...keys]), range(keys.length).map(String))
  t.equal(await sdk.cache('default').get('x'.repeat(600)), '5')
  t.strictSame(await redis.one('KEYS p?'), ['p\xff'])
  const all = (await redis.one('KEYS *')) as string[]
  t.ok(listed.every((key) => all.includes(key)))
  t.equal(await redis.one(['DEL', ...all]), keys.length)
  t.match(await redis.one(['GET', 'x'.repeat(2 ** 20 + 1)]), /^-ERR RINGHOLD_BAD_KEY/)
})

test('SCAN returns every key once, with cursors that work on any node', async (t) => {
  const keys = range(600).map((at) => `scan:${at}`)
  await redis.one(['MSET', 'other', '1', ...keys.flatMap((key) => [key, '1'])])
  const found: Value[] = []
  for (let cursor = '0', pages = 0; pages === 0 || cursor !== '0'; pages++) {
    const [next, page] = (await (clients[pages % 3] as RedisClient).one(
      `SCAN ${cursor} MATCH [r-t]can:* COUNT 40`,
    )) as [string, Value[]]
    found.push(...page)
    cursor = next
  }
  t.strictSame(found.sort(), keys.sort())
})

test('large values of other nodes arrive in order, beyond the limits on steps and memory in flight', async (t) => {
  const values = range(12).map((at) => String(at % 10).repeat(500_000))
  await redis.all(...values.map((value, at) => ['SET', `large${at}`, value]))
  const commands = [...range(300).map(() => 'GET other'), ...range(12).map((at) => `GET large${at}`)]
  const replies = await new RedisClient(t, first.respPort).all(...commands)
  t.ok(replies.every((reply, at) => reply === (at < 300 ? '1' : values[at - 300])))
})

test('a leaving node answers what it has received and then closes', async (t) => {
  const node = await addNode(t, nodes, 'n4', { respPort: 0 })
  await agree([...nodes, node])
  const [busy, idle] = [new RedisClient(t, node.respPort), new RedisClient(t, node.respPort)]
  await Promise.all([busy.one('PING'), idle.one('PING')])
  const replies = busy.raw(encoded('INCR left').repeat(5), 5)
  await Promise.all([node.stop(), busy.closed, idle.closed])
  t.strictSame(
    await replies,
    range(5).map((at) => at + 1),
  )
})

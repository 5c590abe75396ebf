/** Tests sets and sorted sets on two nodes. test/redis compares the replies with those of a real Redis. */
import { collectionTypes, hashFieldsMax } from '@ringhold/sdk/internal/protocol'
import { type EntryEdit, readEntry, saveEntry } from '#cli/console/entries.js'
import type { CacheNode } from '#node/index.js'
import { formatDouble } from '#node/operations/wire/double.js'
import tap, { test } from '#tap'
import { fleetOf } from '../../../cli/backup/backup-fleet.ts'
import { RedisClient } from '../../resp/redis-client.ts'

const caches = new Map([['timed', { ttlMs: 60_000, valueBytesMax: 20 }]])
const { nodes, run, json, client: sdk } = await fleetOf(tap, 2, { respPort: 0, caches })
const [first] = nodes as [CacheNode]
const clients = nodes.map((node) => new RedisClient(tap, node.respPort))
const [redis] = clients as [RedisClient]
const { set: setType, zset: zsetType } = collectionTypes
const range = (length: number): number[] => Array.from({ length }, (_, at) => at)
const membersOf = (key: string) => fetch(`${first.clientUrl}/v1/caches/default/keys/${key}/members`)

test('commands for another type fail on the coordinator and on another node', async (t) => {
  await redis.all('SADD s a', 'ZADD z 1 a', 'HSET h a 1', 'SET v 1')
  const refused = ['GET s', 'GET z', 'APPEND s x', 'INCR z', 'HGET s a', 'SADD z a', 'ZADD s 1 a', 'SCARD h', 'ZCARD v']
  for (const client of clients) {
    for (const command of [...refused, 'SINTER absent z', 'SUNION s v'])
      t.match(await client.one(command), /^-WRONGTYPE /, command)
    t.strictSame(await client.all('MGET s z v', 'TYPE s', 'TYPE z'), [[null, null, '1'], '+set', '+zset'])
  }
  t.strictSame(await redis.one('SCAN 0 TYPE zset'), ['0', ['z']])
  t.match(await (await membersOf('h')).json(), { status: 409, code: 'RINGHOLD_NOT_A_SET' })
})

test('concurrent changes of one set are exact, and keep its TTL and tags', async (t) => {
  await sdk.set('hot', new Map([['n', 0]]), { contentType: zsetType.contentType, ttlMs: 600_000, tags: ['a'] })
  const commandsOf = (id: number) => range(50).flatMap((at) => ['ZINCRBY hot 1 n', `ZADD hot ${at} ${id}:${at}`])
  await Promise.all(clients.map((client, id) => client.all(...commandsOf(id))))
  t.strictSame(await redis.all('ZREVRANK hot n WITHSCORE', 'ZCARD hot', 'PERSIST hot'), [[0, '100'], 101, 1])
  t.strictSame((await sdk.exportEntry('hot'))?.tags, ['a'])
})

test('SPOP and SRANDMEMBER draw every member, and SPOP returns each one once', async (t) => {
  const members = range(10).map(String)
  await redis.one(['SADD', 'drawn', ...members])
  const draws = async (command: string) => redis.all(...range(300).map(() => command))
  t.strictSame([...new Set(await draws('SRANDMEMBER drawn'))].sort(), members)
  const triples = (await draws('SRANDMEMBER drawn 3')) as string[][]
  t.strictSame([...new Set(triples.flat())].sort(), members)
  t.ok(triples.every((triple) => new Set(triple).size === 3))
  const repeated = (await redis.one('SRANDMEMBER drawn -300')) as string[]
  t.strictSame([repeated.length, [...new Set(repeated)].sort()], [300, members])
  t.match(await redis.one('SPOP drawn -1'), /must be positive/)
  t.strictSame((await redis.all('SPOP drawn', 'SPOP drawn 4', 'SPOP drawn 9')).flat().sort(), members)
  t.strictSame(await redis.all('EXISTS drawn', 'SPOP drawn', 'SRANDMEMBER drawn -1'), [0, null, []])
})

test('long members are ordered by their bytes', async (t) => {
  const [a, b, c] = ['', '\x7f', '\x80'].map((end) => 'x'.repeat(100) + end) as [string, string, string]
  await redis.all(['SADD', 'long', c, a], ['SADD', 'long', b, a], ['SADD', 'longer', b])
  t.strictSame(await redis.all('SMEMBERS long', 'SDIFF long longer'), [
    [a, b, c],
    [a, c],
  ])
})

test('scores are printed like those of Redis 7.2', async (t) => {
  const printed = ['0.1', '-2.5', '-0', 'inf', '-inf', '1700000000123456', '4611686018427387904', '1e+19', '1.5e+300']
  for (const text of [...printed, '0.000001', '1e-7', '0.30000000000000004', '1.2345e-4', '12345678901234567000'])
    t.equal(formatDouble(Number(text.replace('inf', 'Infinity'))), text)
})

test('a script reads a set in both protocols, but cannot combine sets', async (t) => {
  const script = (source: string) => ['EVAL', `redis.call('SADD', KEYS[1], 'a') ${source}`, '1', 'scripted']
  const replies = await redis.all(
    script("return redis.call('SMEMBERS', KEYS[1])"),
    script("redis.setresp(3) return redis.call('SMEMBERS', KEYS[1]).set.a and 'found'"),
    script("return redis.call('SUNION', KEYS[1])"),
    ['EVAL', "return tostring(redis.call('ZRANK', KEYS[1], 'a', 'WITHSCORE'))", '1', 'absent'],
  )
  t.match(replies, [['a'], 'found', /not allowed from script/, 'false'])
})

test("a set has its cache's default TTL and size limit", async (t) => {
  const client = new RedisClient(t, first.respPort)
  t.strictSame(await client.all('SELECT timed', 'SADD s a b c d', 'PERSIST s'), ['+OK', 4, 1])
  t.match(await client.one('SADD s e'), /^-ERR RINGHOLD_VALUE_TOO_LARGE: the value is 25 bytes/)
  t.match(await client.one('ZADD z 1 a 2 b'), /^-ERR RINGHOLD_VALUE_TOO_LARGE: the value is 26 bytes/)
  t.strictSame(await client.all('SCARD s', 'EXISTS z'), [4, 0])
})

test('the members of a set, of a command and of a reply are limited', async (t) => {
  const names = range(hashFieldsMax).map((at) => at.toString(36))
  t.equal(await redis.one(['SADD', 'full', ...names]), hashFieldsMax)
  await redis.one(['SADD', 'wide', 'x'.repeat(500_000)])
  t.match(await redis.one('SADD full one-more'), /the set would have 65537 members/)
  t.match(await redis.one(['SREM', 'full', 'one-more', ...names]), /the command has 65537 members/)
  t.match(await redis.one('SUNION full wide'), /the result has more than 65536 members/)
  t.match(await redis.one('SRANDMEMBER full -65537'), /the reply would have 65537 members/)
  t.match(await redis.one('SRANDMEMBER wide -100'), /the values have 50000000 bytes/)
  t.equal(await redis.one(['ZADD', 'ranked', 'CH', ...names.flatMap((name) => ['1', name])]), hashFieldsMax)
  t.match(await redis.one('ZADD ranked 1 one-more'), /the sorted set would have 65537 members/)
  t.match(await redis.one(`ZADD ranked${' 1 a'.repeat(hashFieldsMax + 4)}`), /the command has 65540 members/)
  t.strictSame(await redis.all('ZREMRANGEBYRANK ranked 0 -1', 'DEL ranked full wide'), [hashFieldsMax, 2])
})

test('other bytes under the content type of a set give an error in every interface', async (t) => {
  const [a, b] = ['\x01\0\0\0a', '\x01\0\0\0b']
  const [zero, nan] = ['\0'.repeat(8), '\xff'.repeat(8)]
  // The Redis port relies on the order, so it has no command that must fail for the last rows.
  const rows = [
    ...['', '["a"]', '\xff\xff\xff\xff', `${a}\0`].map(
      (bytes) => [setType, bytes, 'SADD bad a', 'SINTER bad'] as const,
    ),
    ...[a, a + nan, a + zero + a + zero].map((bytes) => [zsetType, bytes, 'ZSCORE bad a', 'ZADD bad 1 a'] as const),
    [setType, a + a] as const,
    [setType, b + a] as const,
  ]
  for (const [{ contentType }, bytes, ...commands] of rows) {
    await sdk.set('bad', Buffer.from(bytes, 'latin1'), { contentType })
    for (const command of commands) t.match(await redis.one(command), /^-ERR RINGHOLD_NOT_A_SET/)
    await t.rejects(sdk.get('bad'), { code: 'RINGHOLD_BAD_REPLY' })
    t.match(await (await membersOf('bad')).json(), { status: 409, code: 'RINGHOLD_NOT_A_SET' })
  }
  t.match(await run('get', 'bad'), { code: 1, stderr: /RINGHOLD_NOT_A_SET/ })
})

test('the SDK, HTTP and the CLI read the members', async (t) => {
  await redis.all('SADD names b \xff a', 'ZADD ranks 0.5 b -inf \xff 0.5 a')
  t.strictSame(await sdk.get('names'), new Set(['a', 'b', '\uf7ff']))
  t.strictSame([...((await sdk.get<Map<string, number>>('ranks')) ?? [])].flat(), [
    '\uf7ff',
    -Infinity,
    'a',
    0.5,
    'b',
    0.5,
  ])
  const ranks = [{ member: '\uf7ff', score: '-inf' }, ...['a', 'b'].map((member) => ({ member, score: 0.5 }))]
  for (const [key, members] of Object.entries({ names: ['a', 'b', '\uf7ff'], ranks })) {
    t.strictSame(await (await membersOf(key)).json(), members)
    t.equal((await run('get', key)).stdout, JSON.stringify(members))
    t.strictSame((await json('get', key)).members, members)
  }
})

test('update keeps the type, and refuses a result of another one', async (t) => {
  await redis.all('SADD u:set b \xff', 'ZADD u:zset 1 \xff')
  await sdk.update<Set<string>>('u:set', (members) => new Set([...(members ?? []), 'a']))
  await sdk.update<Map<string, number>>('u:zset', (scores) => new Map(scores).set('b', 1).set('a', Infinity))
  const refused = {
    'u:set': [['a'], new Set([1]), new Set(['\ud800']), new Map([['a', 1]])],
    'u:zset': [new Set(['a']), new Map([['a', '1']]), new Map([['a', Number.NaN]])],
  }
  for (const [key, results] of Object.entries(refused))
    for (const result of results)
      await t.rejects(
        sdk.update(key, () => result),
        { code: 'RINGHOLD_BAD_VALUE' },
      )
  t.strictSame(await redis.all('SMEMBERS u:set', 'ZRANGE u:zset 0 -1'), [
    ['a', 'b', '\xff'],
    ['b', '\xff', 'a'],
  ])
})

test('the console edits the members as JSON, and refuses an edit that would damage them', async (t) => {
  await redis.all('SADD e:set Ada Bob', 'ZADD e:zset inf Ada inf Bob')
  for (const key of ['e:set', 'e:zset']) {
    const { value, version, encoding } = await readEntry(sdk, key)
    const save = (edit: EntryEdit) => saveEntry(sdk, key, { version, encoding, ...edit })
    const values = ['[', '[]', '{}', '[null]', '[{"member":"a"}]']
    for (const edit of [...values.map((value) => ({ value })), { contentType: 'text/plain' }])
      await t.rejects(save(edit), { code: 'RINGHOLD_BAD_REQUEST' })
    t.equal(await save({ value: value.replace('Ada', 'Grace') }), 'saved')
  }
  t.strictSame(await redis.all('SMEMBERS e:set', 'ZPOPMAX e:zset'), [
    ['Bob', 'Grace'],
    ['Grace', 'inf'],
  ])
})

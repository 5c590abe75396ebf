/** Runs examples/copy-from-redis.mjs against a real `redis-server`. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { Redis } from 'ioredis'
import { Ringhold } from '#sdk/index.js'
import { test } from '#tap'
import { addNode, startFleet } from '../integration/in-process-fleet.ts'
import { startRedis } from './servers.ts'

async function runScript(...words: string[]) {
  const script = join(import.meta.dirname, '../../examples/copy-from-redis.mjs')
  const child = spawn(process.execPath, [script, ...words])
  const [stdout, stderr, [code]] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'exit')])
  return { stdout, stderr, code }
}

test('the script in the migration guide copies strings, hashes, sets and sorted sets with their TTLs', async (t) => {
  const server = await startRedis(t)
  const redisUrl = `redis://127.0.0.1:${server.port}/3`
  const redis = new Redis(redisUrl)
  t.teardown(() => redis.disconnect())
  const nodes = (await startFleet(t, 2)).map(({ clientUrl }) => clientUrl)
  const cache = await Ringhold.connect({ nodes, cache: 'moved', timeoutMs: 30_000 })
  t.teardown(() => cache.destroy())

  const copy = () => runScript(redisUrl, nodes.join(), 'moved')

  const many = Array.from({ length: 1_000 }, (_, at) => `key:${at}`)
  const bytes = Buffer.from(Array.from({ length: 256 }, (_, at) => at))
  const longKey = 'k'.repeat(2_000)
  const expiresAt = Date.now() + 3_600_000
  await redis.mset(Object.fromEntries(many.map((key) => [key, `value of ${key}`])))
  await redis.mset({
    bytes,
    empty: '',
    'größe 🧊': '{"id":1234567890123456789}',
    visits: 41,
    newer: 'old',
    [longKey]: 'x',
  })
  await redis.set('session', 'Ada', 'PXAT', expiresAt)
  await redis.hset('hash', 'field', 'value', Buffer.from([0xff]), bytes)
  await redis.pexpireat('hash', expiresAt)
  await redis.sadd('set', 'b', 10, 9, Buffer.from([0xff]))
  await redis.zadd('zset', 0.1, 'b', 0.1, 'a', '-inf', 'c', 'inf', Buffer.from([0xff]))
  await redis.lpush('list', 'x')
  await cache.set('newer', 'new')

  t.match(await copy(), { stdout: '{ copied: 1009, skipped: 1, failed: 0 }\n', code: 0 })
  t.strictSame(
    await cache.getMany(many),
    many.map((key) => `value of ${key}`),
  )
  const others = ['empty', 'größe 🧊', 'newer', longKey, 'session', 'list']
  t.strictSame(await cache.getMany(others), ['', '{"id":1234567890123456789}', 'new', 'x', 'Ada', undefined])
  t.ok(bytes.equals((await cache.get('bytes')) as Uint8Array))
  t.strictSame(await cache.get('hash'), { field: 'value', '\uf7ff': new Uint8Array(bytes) })
  t.ok((await cache.exportEntry('hash'))?.expiresAt)
  t.strictSame([...((await cache.get<Set<string>>('set')) ?? [])], ['10', '9', 'b', '\uf7ff'])
  const scores = [...((await cache.get<Map<string, number>>('zset')) ?? [])]
  t.strictSame(scores.flat(), ['c', -Infinity, 'a', 0.1, 'b', 0.1, '\uf7ff', Infinity])
  t.match(await cache.increment('visits'), { value: 42 })
  t.ok(Math.abs(((await cache.exportEntry('session'))?.expiresAt ?? 0) - expiresAt) < 10_000, 'the TTL is kept')
  t.equal((await cache.exportEntry('bytes'))?.expiresAt, undefined)

  await redis.set(Buffer.from([0xff, 0xfe]), 'x')
  await redis.set('large', Buffer.alloc(2_000_000))
  const again = await copy()
  t.match(again, { stdout: '{ copied: 1, skipped: 1010, failed: 1 }\n', stderr: /"db3", not "moved"/, code: 1 })
  t.match(again.stderr, /^"large": .*limit/m)

  redis.disconnect()
  await server.stop()
  t.match(await copy(), { stderr: /ECONNREFUSED/, code: 1 }, 'the script fails if Redis is down')
})

test('a Redis client reads every supported key of two databases unchanged, and the rest is counted by type', async (t) => {
  const server = await startRedis(t)
  const node = await addNode(t, [], 'n1', { respPort: 0 })
  const bytes = Buffer.from([0xac, 0xed, 0, 5])
  const escapedTwice = '\uf7ef\uf79e\uf790'
  const starts = [
    'user:',
    bytes,
    '\uf790',
    '\uf7c3\uf7a9',
    'é\uf790',
    escapedTwice,
    '\ufeff🧊',
    'é'.repeat(400),
    Buffer.alloc(300, 0xff),
    '\r\n ',
    '\uf700',
  ]
  const keys = Array.from({ length: 10_000 }, (_, at) =>
    at < 2
      ? Buffer.from('\uf700'.repeat(at))
      : Buffer.concat([Buffer.from(starts[at % starts.length] as string), Buffer.from(String(at))]),
  )
  type Call = (redis: Redis, key: Buffer, value: Buffer) => Promise<unknown>
  const types: readonly (readonly [write: Call, read?: Call])[] = [
    [(redis, key, value) => redis.set(key, value), (redis, key) => redis.getBuffer(key)],
    [(redis, key, value) => redis.hset(key, bytes, value), (redis, key) => redis.hgetBuffer(key, bytes)],
    [(redis, key, value) => redis.sadd(key, value), (redis, key) => redis.smembersBuffer(key)],
    [
      (redis, key, value) => redis.zadd(key, 1.5, value, '-inf', 'a'),
      (redis, key) => redis.zrangeBuffer(key, 0, '-1', 'WITHSCORES'),
    ],
    [(redis, key, value) => redis.rpush(key, value)],
    [(redis, key, value) => redis.xadd(key, '*', 'field', value)],
  ]
  for (const [db, cache] of ['default', 'db1'].entries()) {
    const [source, target] = [new Redis({ port: server.port, db }), new Redis({ port: node.respPort as number, db })]
    t.teardown(() => [source, target].map((redis) => redis.disconnect()))
    await Promise.all(
      keys.map((key, at) => types[at % 6]?.[0](source, key, Buffer.from([0xff, db, at % 256, at >> 8]))),
    )
    await Promise.all(keys.map((key, at) => at % 5 === 0 && source.expire(key, 3_600)))
    t.strictSame(await runScript(`redis://127.0.0.1:${server.port}/${db}`, node.clientUrl, cache), {
      stdout: `{ copied: 6668, skipped: 0, failed: 0 }
left out, unsupported type list: 1666
left out, unsupported type stream: 1666
total: 10000 keys, from database ${db} to the cache "${cache}"\n`,
      stderr: '',
      code: 0,
    })
    const contentsOf = (redis: Redis) =>
      Promise.all(
        keys.map(async (key, at) => {
          const read = types[at % 6]?.[1]
          return read && JSON.stringify([await read(redis, key, bytes), Math.ceil((await redis.ttl(key)) / 1_000)])
        }),
      )
    const [expected, found] = await Promise.all([contentsOf(source), contentsOf(target)])
    t.strictSame(keys.filter((_, at) => expected[at] !== found[at]).slice(0, 5), [])
    t.equal(await target.dbsize(), 6_668)
  }
  t.match(await runScript(`redis://127.0.0.1:${server.port}/99`, node.clientUrl), { stderr: /out of range/, code: 1 })
})

test('a Redis client finds copied keys with a hash tag, whether or not the cache groups them', async (t) => {
  const server = await startRedis(t)
  const node = await addNode(t, [], 'n1', { respPort: 0, caches: new Map([['db1', { groupByHashTag: true }]]) })
  const strings = ['{a}:text', '{}:none', '{b}:timed', Buffer.from('x{\xff}', 'latin1'), `{${'é'.repeat(900)}}`]
  for (const db of [1, 2, 16]) {
    const source = new Redis({ port: server.port, db: db % 16 })
    const target = new Redis({ port: node.respPort as number, db })
    t.teardown(() => [source, target].map((redis) => redis.disconnect()))
    for (const key of [...strings, '{a}:newer']) await source.set(key, 'old')
    await source.multi().hset('{a}:hash', 'f', 'v').sadd('{a}:set', 'm').zadd('{a}:zset', 1.5, 'm').exec()
    await source.multi().expire('{a}:hash', 3_600).expire('{b}:timed', 1_600).exec()
    await target.set('{a}:newer', 'new', 'EX', 7_600)
    const copy = () => runScript(`redis://127.0.0.1:${server.port}/${db % 16}`, node.clientUrl, `db${db}`)
    t.match(await copy(), { stdout: '{ copied: 8, skipped: 1, failed: 0 }', code: 0 })
    if (db === 1) t.match(await copy(), { stdout: '{ copied: 0, skipped: 9, failed: 0 }', stderr: /^$/ })
    await source.set('{a}:newer', 'new', 'EX', 7_600)
    const contentsOf = (redis: Redis) =>
      Promise.all([
        redis.mget(...strings, '{a}:newer'),
        redis.hgetall('{a}:hash'),
        redis.smembers('{a}:set'),
        redis.zscore('{a}:zset', 'm'),
        redis.dbsize(),
        ...[...strings, '{a}:hash', '{a}:newer'].map(async (key) => Math.floor((await redis.ttl(key)) / 1_000)),
      ])
    t.strictSame(await contentsOf(target), await contentsOf(source), `database ${db}`)
  }
})

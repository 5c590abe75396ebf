/** What `ringhold export` copies, and what it reports. */
import { lockType } from '#sdk/protocol/index.js'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { contentAt, expiryAt, setsOf, startEnds } from './ends.ts'

test('what a Redis client would misread is left out, and lost tags are reported', async (t) => {
  const { run, json, redis, url, client } = await startEnds(t)
  await client.set('row', { id: 1 }, { tags: ['rows'] })
  await client.set('fresh', 'x', { ttlMs: 600_000, staleMs: 6_000_000 })
  await client.set('page:stale', 'x', { ttlMs: 1, staleMs: 600_000 })
  await client.getOrSet('user:none', () => undefined, { ttlMs: 600_000, missingTtlMs: 600_000 })
  await client.limiter('api', { limit: 5, periodMs: 600_000 }).consume('ada')
  await until(async () => !(await client.has('page:stale')), 'the value is stale')
  await client.set('job', 'holder', { contentType: lockType })
  const result = await json('export', url)
  await client.delete('job')
  t.match(result, { code: 0, keys: 6, copied: 2, tagged: 1 })
  t.strictSame(
    result.leftOut.map(({ reason }) => reason),
    ['cached-miss', 'limiter', 'lock', 'stale'],
  )
  t.strictSame([await redis.send('DBSIZE'), await redis.send('GET', 'row')], [':2', `$${JSON.stringify({ id: 1 })}`])
  t.ok(
    Number((await expiryAt(redis, 'fresh'))?.[0]) < Date.now() + 600_000,
    'the TTL ends when the value becomes stale',
  )

  await client.set('typed:1', { at: new Date() }, { ttlMs: 600_000, staleMs: 600_000 })
  await client.set(`long:${'k'.repeat(600)}`, 'x')
  const { code, stdout, stderr } = await run('export', url)
  t.match(stdout, 'Left out 1 key whose long name is not stored: long: (1)')
  t.match(stdout, 'Left out 1 value with type tags: typed: (1)')
  t.match(stdout, 'The tags of 1 entry are lost')
  t.match({ code, stderr }, { code: 1, stderr: 'Redis lacks data' })
  t.equal(await redis.send('DBSIZE'), ':2')
})

test("Redis' own keys are kept, whatever their type", async (t) => {
  const { json, redis, port, url } = await startEnds(t)
  const writes = (value: string) => [
    ['SET', 'string', value],
    ['HSET', 'hash', 'field', value],
    ['SADD', 'set', value],
    ['ZADD', 'zset', value, 'member'],
  ]
  await port.pipeline([...writes('1'), ['SADD', 'list', 'x']])
  await redis.pipeline([...writes('2'), ['RPUSH', 'list', 'x']])
  const contents = () => Promise.all(['string', 'hash', 'set', 'zset', 'list'].map((name) => contentAt(redis, name)))
  const before = await contents()
  t.match(await json('export', url), { code: 0, copied: 0, kept: 5 })
  t.strictSame(await contents(), before)
})

test('a prefix selects plain, binary and grouped keys, and a dry run writes nothing', async (t) => {
  const { json, redis, port, url, client } = await startEnds(t, { database: 16 })
  const start = Buffer.from('sé:').toString('latin1')
  await port.send(
    'MSET',
    ...[`${start}a`, `${start}\xff`, `${start}{g}`, 'other{g}', 'other'].flatMap((name) => [name, 'x']),
  )
  await client.cache('db16').set('sé:{g}', 'hidden by the key in the group')
  await client.cache('db16').set('sé:{h}', 'x')
  t.match(await json('export', url, '--prefix', 'sé:', '--dry-run'), { code: 0, dryRun: true })
  t.equal(await redis.send('DBSIZE'), ':0')
  t.match(await json('export', url, '--prefix', 'sé:', '--new-prefix', 'n:'), { code: 0, copied: 4 })
  t.match(await redis.send('MGET', 'n:a', 'n:\xff', 'n:{g}', 'n:{h}'), { items: ['$x', '$x', '$x', '$x'] })
  await port.send('SELECT', '0')
  await port.send('MSET', `${start}\xfe`, 'x', 'sa', 'x')
  t.match(await json('export', url, '--cache', 'default', '--prefix', 'sé:'), { keys: 1, copied: 1 })
})

test('the export fails if Redis is full, evicts, cannot say so, or runs no scripts', async (t) => {
  const { run, redis, port, url } = await startEnds(t)
  await port.pipeline(setsOf(600, 'key:', 'x'.repeat(10_000)))
  await redis.send('CONFIG', 'SET', 'maxmemory', '4mb')
  t.match(await run('export', url), { code: 1, stderr: /RINGHOLD_INCOMPLETE: the export stopped after .*OOM/ })
  await redis.send('CONFIG', 'SET', 'maxmemory-policy', 'allkeys-lru')
  t.match(await run('export', url), { code: 1, stderr: /^Redis evicted [\d,]+ entries/ })
  await redis.pipeline([['CONFIG', 'SET', 'maxmemory', '0'], ['FLUSHDB'], ['ACL', 'SETUSER', 'default', '-eval']])
  t.match(await run('export', url), { code: 1, stderr: /NOPERM.*eval/ })
  t.equal(await redis.send('DBSIZE'), ':0')
  await redis.send('ACL', 'SETUSER', 'default', '+eval', '-info')
  t.match(await run('export', url), { code: 1, stdout: 'Exported 600 of 600', stderr: /^Redis cannot say/ })
})

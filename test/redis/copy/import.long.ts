/** What `ringhold import` copies, and what it reports. */
import { test } from '#tap'
import { connectTo, expiryAt, setsOf, startEnds, startProxy, urlOf } from './ends.ts'

test('the cache follows from the database, unless --cache names one', async (t) => {
  const { run, redis, port, url, client, server } = await startEnds(t, { database: 1 })
  await redis.send('SET', 'session:7', 'signed in')
  t.match(await run('import', url), {
    code: 0,
    stdout: `Imported 1 of 1 key from ${url} into cache "db1"`,
    stderr: /^$/,
  })
  t.equal(await port.send('GET', 'session:7'), '$signed in')
  t.equal(await client.count(), 0)
  await run('import', url, '--cache', 'other')
  t.equal(await client.cache('other').get('session:7'), 'signed in')
  t.match(await run('import', urlOf(server.port, 32)), { code: 2, stderr: 'name one with --cache' })
})

test('a source without keys gives a warning, because it may be the wrong one', async (t) => {
  const { run, url } = await startEnds(t)
  for (const command of ['import', 'export'])
    t.match(await run(command, url), { code: 0, stderr: /^warning: the source has no keys to copy/ })
})

test('keys of other types are named by prefix, and binary keys are copied', async (t) => {
  const { run, redis, port, url } = await startEnds(t)
  const serialized = '\xac\xed\0\x05t\0\x06'
  await redis.pipeline([
    ['SET', `${serialized}user:7`, 'value', 'EX', '600'],
    ['HSET', `${serialized}cart:7`, 'lamp', '2'],
    ...['mails', 'bull:a', 'bull:b', '\xff\x1b'].map((name) => ['RPUSH', name, 'x']),
    ['XADD', 'orders', '*', 'item', 'lamp'],
  ])
  const { code, stdout } = await run('import', url)
  t.equal(code, 0)
  t.strictSame(stdout.split('\n').slice(1), [
    'Types: 1 string, 1 hash (44 B).',
    String.raw`4 keys of type list stay in Redis: bull: (2), "\\xff\u001b" (1), mails (1)`,
    '1 key of type stream stays in Redis: orders (1)',
    '',
  ])
  t.equal(await port.send('GET', `${serialized}user:7`), '$value')
  t.equal(await port.send('HGET', `${serialized}cart:7`, 'lamp'), '$2')
})

test('JSON needs --values, which decides what the SDK reads', async (t) => {
  const { run, json, redis, port, url, client } = await startEnds(t)
  const row = '{"name": "Ada", "isBlocked": true}'
  const others = { number: '42', quoted: '"a"', word: 'Ada', broken: '{"a":', zeros: '007' }
  await redis.send('MSET', ...Object.entries(others).flat())
  t.match(await run('import', url, '--cache', 'scalars'), { code: 0 }, 'only objects and arrays need the choice')
  await redis.send('SET', 'user:42', row)
  t.match(await run('import', url), {
    code: 2,
    stdout: /^$/,
    stderr: /user:42 holds JSON.*--values json.*--values text/,
  })
  t.match(await run('import', url, '--dry-run'), { code: 0, stderr: /^warning: .*--values/ })
  t.equal(await client.count(), 0)
  await run('import', url, '--values', 'json')
  t.strictSame(await client.getOrSet('user:42', () => 'loaded', { ttlMs: 60_000 }), JSON.parse(row))
  t.strictSame(await client.getMany(Object.keys(others)), [42, 'a', 'Ada', '{"a":', '007'])
  t.strictSame([await port.send('GET', 'user:42'), await port.send('INCR', 'number')], [`$${row}`, ':43'])
  await run('import', url, '--values', 'text', '--cache', 'text')
  t.equal(await client.cache('text').get('user:42'), row)
  t.match(await json('import', url, '--values', 'json', '--cache', 'text'), { copied: 0, kept: 3, identical: 3 })
  await redis.send('SET', 'large:1', JSON.stringify(['x'.repeat(20_000)]))
  t.match(await run('import', url, '--prefix', 'large:'), { code: 2 }, 'a large value is sampled too')
})

test('--prefix is literal, and --new-prefix replaces it, also by nothing', async (t) => {
  const { run, redis, url, client } = await startEnds(t)
  await redis.send('MSET', 's*:a', '1', 'sx:b', '2', 's', '3')
  const keysAfter = async (cache: string, ...words: string[]) => {
    await run('import', url, '--cache', cache, ...words)
    return (await Array.fromAsync(client.cache(cache).keys())).sort()
  }
  t.strictSame(await keysAfter('a', '--prefix', 's*:'), ['s*:a'])
  t.strictSame(await keysAfter('b', '--prefix', 's*:', '--new-prefix', ''), ['a'])
  t.strictSame(await keysAfter('c', '--prefix', 'sx', '--new-prefix', 'é'), ['é:b'])
  t.strictSame(await keysAfter('d', '--new-prefix', 'old/'), ['old/s', 'old/s*:a', 'old/sx:b'])
  t.match(await run('import', url, '--prefix', 'sx*'), { code: 0, stderr: 'not a pattern' })
})

test("the cache's own keys are kept, its default TTL does not apply, and Redis is not written", async (t) => {
  const caches = new Map([['default', { ttlMs: 60_000, groupByHashTag: true }]])
  const { run, redis, port, url } = await startEnds(t, { config: { caches } })
  await redis.send('MSET', ...['a', 'b', 'c', '{g}a', '{g}b', '{g}c'].flatMap((name) => [name, 'old']))
  await port.send('MSET', 'a', 'new', 'b', 'old', '{g}a', 'new', '{g}b', 'old')
  const before = await expiryAt(port, '{g}a')
  const changes = async () => /rdb_changes_since_last_save:\d+/.exec((await redis.send('INFO')) as string)?.[0]
  const changesBefore = await changes()
  const { code, stdout } = await run('import', url)
  t.equal(code, 0)
  t.match(stdout, /^Imported 2 of 6 .*had 2 keys with the same value.*had 2 keys with another value, which were kept/s)
  t.match(await port.send('MGET', 'a', 'c', '{g}a', '{g}c'), { items: ['$new', '$old', '$new', '$old'] })
  t.strictSame([await port.send('TTL', 'c'), await port.send('TTL', '{g}c')], [':-1', ':-1'])
  t.ok(Number((await expiryAt(port, '{g}a'))?.[0]) <= Number(before?.[1]), "the group's other key lives no longer")
  t.equal(await changes(), changesBefore)
})

test('a hash with an expiring field fails', async (t) => {
  const { run, redis, port, server } = await startEnds(t)
  await redis.send('HSET', 'logins:ada', 'phone', 'token-1', 'laptop', 'token-2')
  await redis.send('HPEXPIRE', 'logins:ada', '600000', 'FIELDS', '1', 'phone')
  await redis.send('SET', 'a', 'x')
  // The proxy gives the reply of Redis 7.4 for a server that has no TTLs for fields.
  const after = (_: string, replies: string) =>
    replies.replace(/-ERR unknown command .HPTTL.*\r\n/, '*2\r\n:600000\r\n:-1\r\n')
  const url = urlOf(await startProxy(t, server.port, { after }))
  const stderr = /^key logins:ada: RINGHOLD_BAD_VALUE: the hash has fields with their own TTL/
  t.match(await run('import', url, '--dry-run'), { code: 1, stderr })
  t.match(await run('import', url), { code: 1, stdout: 'Imported 1 of 2 keys', stderr })
  t.equal(await port.send('EXISTS', 'logins:ada'), ':0')
})

test('a dry run finds the values and groups that are too large, and the memory', async (t) => {
  const config = { caches: new Map([['db16', { valueBytesMax: 20_000 }]]) }
  const { run, json, redis, port, url } = await startEnds(t, { database: 16, config })
  await redis.pipeline([
    ...setsOf(3, '{g}', 'x'.repeat(9_000)),
    ...setsOf(21, 'over:', 'x'.repeat(20_001)),
    ['SET', 'fits', 'x'.repeat(20_000)],
    ['HSET', 'hash', 'field', 'x'.repeat(20_000)],
  ])
  const expected = { code: 1, keys: 26, copied: 3, failed: 23, bytes: 38_012, failures: { length: 20 } }
  t.match(await json('import', url, '--dry-run'), { ...expected, memory: { neededBytes: 40_071 } })
  t.match(await run('import', url, '--dry-run'), {
    stdout: /^Would import 3 of 26.*need about 39.1 KiB/s,
    stderr: 'and 3 more keys',
  })
  t.equal(await port.send('DBSIZE'), ':0')
  t.match(await json('import', url), expected)
  t.equal(await port.send('DBSIZE'), ':3')
})

test('a collection that is far too large is not read', async (t) => {
  const { run, redis, server } = await startEnds(t)
  await redis.send('EVAL', `for at = 1, 70 do redis.call('HSET', 'huge', at, string.rep('x', 2 ^ 20)) end`, '0')
  t.match(await run('import', server.url), { code: 1, stderr: /^key huge: RINGHOLD_VALUE_TOO_LARGE/ })
  t.notMatch(await redis.send('INFO', 'commandstats'), /hgetall/)
})

test('the import fails if the fleet has evicted entries', async (t) => {
  const { run, redis, url } = await startEnds(t, { config: { memoryBytesMax: 16 * 2 ** 20 } })
  await redis.send('EVAL', `for at = 1, 2400 do redis.call('SET', at, string.rep('x', 10000)) end`, '0')
  t.match(await run('import', url, '--dry-run'), { code: 0, stderr: 'too little free memory' })
  t.match(await run('import', url), { code: 1, stderr: /^The fleet evicted [\d,]+ entries meanwhile/ })
})

test('many keys of one hash tag keep their TTLs', async (t) => {
  const { json, redis, port, url, server } = await startEnds(t, { database: 16 })
  await redis.pipeline(setsOf(3_000, '{g}').map((set, at) => [...set, 'EX', `${1_000 + at}`]))
  t.match(await json('import', url), { code: 0, copied: 3_000 })
  t.match(await json('export', urlOf(server.port, 1), '--cache', 'db16'), { code: 0, copied: 3_000 })
  const back = await connectTo(t, server.port, 1)
  const wrong: string[] = []
  for (let at = 0; at < 3_000; at += 50) {
    const [before = [0, 0], ...copies] = await Promise.all(
      [redis, port, back].map((each) => expiryAt(each, `{g}${at}`)),
    )
    if (copies.some((copy) => !copy || copy[0] > before[1] || copy[1] < before[0] - 60_000)) wrong.push(`{g}${at}`)
  }
  t.strictSame(wrong, [])
})

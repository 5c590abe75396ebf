/** Tests `ringhold backup FILE` and `ringhold restore FILE` with real nodes. The tests in test/long add faults. */
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { gunzipSync } from 'node:zlib'
import { FleetWatch } from '#cli/backup/fleet-watch.js'
import type { FleetAccess } from '#cli/fleet/with-cache.js'
import type { CacheNode } from '#node/index.js'
import { drainMsMax } from '#node/leave.js'
import { Ringhold } from '#sdk/index.js'
import { patienceMs, until } from '#support/until.ts'
import { test } from '#tap'
import { addNode } from '../../integration/in-process-fleet.ts'
import { holdHandovers } from '../../node/hold-handovers.ts'
import { RedisClient } from '../../node/resp/redis-client.ts'
import { called, calledWithInput, stateFolder } from '../ringhold.ts'
import { fleetOf, keysIn, numbered } from './backup-fleet.ts'

test('a backup carries all caches into a fleet of another size', async (t) => {
  const folder = stateFolder(t)
  const file = join(folder, 'fleet.jsonl.gz')
  const caches = new Map([
    ['pages', { ttlMs: 5_000_000 }],
    ['small', { valueBytesMax: 4 }],
  ])
  const [from, to] = await Promise.all([fleetOf(t, 2), fleetOf(t, 3, { caches })])
  const { client } = from
  const loading = { ttlMs: 1, staleMs: 600_000, missingTtlMs: 600_000 }
  const stale = numbered(10).map(([key]) => key)
  await client.cache('pages').set('home', Buffer.from([0, 255]), { contentType: 'image/png', tags: ['a', 'b'] })
  await client.set('k'.repeat(600), { long: true }, { ttlMs: 600_000 })
  for (const key of stale) await client.cache('loaded').getOrSet(key, () => 'old', loading)
  await client.cache('loaded').getOrSet('nothing', () => undefined, loading)
  await until(async () => (await client.cache('loaded').count()) === 0, 'the values are stale')
  await client.set('code', '123456', { ttlMs: 1_500 })

  const saved = await from.json('backup', file)
  const hasCode = keysIn(file).includes('code')
  const entries = hasCode ? 14 : 13
  t.match(saved, { fleet: 'ringhold', entries, caches: { loaded: 11, pages: 1 }, bytes: statSync(file).size })
  t.strictSame([readdirSync(folder), saved.warnings], [['fleet.jsonl.gz'], []])
  await until(async () => !(await client.has('code')), 'the code has expired')

  t.match(await to.json('restore', file), { entries, restored: 13, expired: entries - 13, existing: 0, failed: 0 })
  t.equal(await to.client.get('code'), undefined)
  for (const cache of ['default', 'loaded', 'pages']) {
    for await (const key of client.cache(cache).keys({ includeStale: true })) {
      const [before, after] = await Promise.all([client, to.client].map((each) => each.cache(cache).exportEntry(key)))
      t.strictSame({ ...after, expiresAt: 0 }, { ...before, expiresAt: 0 })
      t.ok(Math.abs((after?.expiresAt ?? 0) - (before?.expiresAt ?? 0)) < 5_000, 'the expiry, or its absence, is kept')
    }
  }
  t.equal(await to.client.cache('loaded').get('key:1'), undefined, 'a stale value stays stale')
  t.equal(await to.client.cache('loaded').getOrSet('key:1', () => 'new', loading), 'old')

  await t.test('existing keys are kept unless --overwrite is given', async (t) => {
    const pages = to.client.cache('pages')
    await pages.set('home', 'newer')
    const kept = await to.run('restore', file, '--cache', 'pages')
    t.match(kept.stdout, /^The backup of fleet "ringhold" is \w+ old .*\nRestored 0 of 1 entry .* 1 already existed/)
    t.equal(await pages.get('home'), 'newer')
    t.match(await to.json('restore', file, '--cache', 'pages', '--overwrite'), { entries: 1, restored: 1 })
    await pages.invalidateTag('b')
    t.equal(await pages.get('home'), undefined)
    t.match(await to.run('restore', file, '--cache', 'page'), { code: 2, stderr: /are: default, loaded, pages/ })
  })

  await t.test('a damaged file writes nothing, even if the damage is at its end', async (t) => {
    const damaged = join(folder, 'damaged')
    writeFileSync(damaged, readFileSync(file).subarray(0, -5))
    t.match(await to.run('restore', damaged), { code: 1, stderr: /RINGHOLD_BAD_BACKUP.*is incomplete/ })
    t.equal(await to.client.cache('pages').count(), 0)
  })

  await t.test('entries that the nodes refuse are reported, and the others are restored', async (t) => {
    await client.cache('small').setMany([...numbered(25), ['fits', 'yes']])
    t.match(await from.json('backup', file, '--cache', 'small', '--cache', 'typo'), {
      entries: 26,
      warnings: [/"typo"/],
    })
    const ran = await to.run('restore', file)
    t.match(ran, {
      code: 1,
      stdout: /Restored 1 of 26 .* 25 failed/,
      stderr: /VALUE_TOO_LARGE.*\nand 5 more entries\n$/,
    })
  })
})

test('backups of one node', async (t) => {
  const file = join(stateFolder(t), 'backup')
  const { nodes, client, json } = await fleetOf(t, 1)

  await t.test('a backup that version 0.2.0 wrote is restored whole', async (t) => {
    const fixture = fileURLToPath(new URL('backup-0.2.0.jsonl.gz', import.meta.url))
    const lines = gunzipSync(readFileSync(fixture)).toString().split('\n').slice(1, -2)
    const live = lines.map((line) => JSON.parse(line)).filter(({ expiresAt }) => !(expiresAt < Date.now()))
    t.match(await json('restore', fixture), { entries: 12, restored: live.length, existing: 0, failed: 0 })
    for (const { cache, key, text, base64, contentType, tags, expiresAt = 0 } of live) {
      const entry = await client.cache(cache).exportEntry(key)
      const value = text === undefined ? Buffer.from(base64, 'base64') : Buffer.from(text)
      t.strictSame([Buffer.from(entry?.value ?? 'absent'), entry?.contentType, entry?.tags], [value, contentType, tags])
      t.ok(Math.abs((entry?.expiresAt ?? 0) - expiresAt) < 60_000, 'the expiry, or its absence, is kept')
    }
  })

  await t.test('the node examines each ring token once, however many caches there are', async (t) => {
    const names = Array.from({ length: 300 }, (_, at) => `customer-${at}`)
    await Promise.all(names.map((name) => client.cache(name).set('settings', '{}')))
    await client.cache('sessions').setMany(numbered(500))
    const calls = t.capture(nodes[0]?.store as object, 'keys' as never, nodes[0]?.store.keys)
    for (const words of [[], names.flatMap((name) => ['--cache', name])]) {
      const { caches } = await json('backup', file, ...words)
      const examined = calls().length
      t.strictSame([caches['customer-299'], caches.sessions], [1, words.length === 0 ? 500 : undefined])
      t.ok(examined > 0 && examined <= 812, `${examined} ring tokens were examined for at most 812 entries`)
    }
  })

  await t.test('more cache names than fit into one request are all saved', async (t) => {
    const names = Array.from({ length: 300 }, (_, at) => String(at).padEnd(64, 'x'))
    await Promise.all(names.map((name) => client.cache(name).set('k', 'v')))
    t.match(await json('backup', file, ...names.flatMap((name) => ['--cache', name])), { entries: 300 })
  })
})

test('a cache that the access token cannot read fails the backup instead of being left out', async (t) => {
  const folder = stateFolder(t)
  const [tokens, file] = [join(folder, 'tokens'), join(folder, 'backup')]
  const tokenOf = async (...words: string[]) => (await called(['token', ...words, '--file', tokens], {})).stdout.trim()
  const [writer, reader] = [await tokenOf('writer', 'write'), await tokenOf('reader', 'none', 'pages:read')]
  const node = await addNode(t, [], 'n1', { tokens })
  const client = await Ringhold.connect({ nodes: node.clientUrl, token: writer, timeoutMs: 60_000 })
  t.teardown(() => client.destroy())
  const run = (...words: string[]) => called([...words, '--seeds', node.clientUrl, '--token', reader], {})
  await client.cache('pages').set('home', 'hello')
  t.match(await run('backup', file), { code: 0, stdout: /Saved 1 entry/ })
  await client.cache('sessions').set('secret', 'ada')
  t.match(await run('backup', file), { code: 1, stderr: /RINGHOLD_FORBIDDEN.*"sessions"/ })
  t.match(await run('backup', file, '--cache', 'empty'), { code: 1, stderr: /RINGHOLD_FORBIDDEN.*"empty"/ })
  t.match(await run('backup', file, '--cache', 'pages'), { code: 0, stdout: /Saved 1 entry/ })
  t.match(await run('dump', '--cache', 'pages'), { code: 0, stdout: /"home"/ })
})

test('a backup and a dump restore hashes, sets and sorted sets with their order and TTL', async (t) => {
  const file = join(stateFolder(t), 'hashes.jsonl.gz')
  const { nodes, run, flags } = await fleetOf(t, 1, { respPort: 0 })
  const redis = new RedisClient(t, nodes[0]?.respPort)
  const text = ['name', 'Ada', '2', '', '__proto__', '\r\n']
  const binary = ['\xff', '\0\xfe', 'long', 'x'.repeat(200)]
  await redis.all(['HSET', 'text', ...text], ['HSET', 'binary', ...binary], 'EXPIRE text 1000')
  await redis.all('SADD set b a \xff', 'ZADD zset 0.1 b -inf \xff', 'EXPIRE zset 1000')
  await run('backup', file)
  const dump = (await run('dump')).stdout
  for (const restore of [() => run('restore', file), () => calledWithInput(['restore', ...flags], dump)]) {
    t.equal(await redis.one('DEL text binary set zset'), 4)
    await restore()
    const replies = await redis.all('HGETALL text', 'HGETALL binary', 'PERSIST text', 'PERSIST binary')
    t.strictSame(replies, [text, binary, 1, 0])
    const sets = await redis.all('SMEMBERS set', 'ZRANGE zset 0 -1 WITHSCORES', 'PERSIST set', 'PERSIST zset')
    t.strictSame(sets, [['a', 'b', '\xff'], ['\xff', '-inf', 'b', '0.1'], 0, 1])
  }

  await t.test('the hashes in a backup that version 0.3.0 wrote can be read and changed', async (t) => {
    const fixture = fileURLToPath(new URL('backup-0.3.0.jsonl.gz', import.meta.url))
    await redis.one('FLUSHALL')
    t.match(await run('restore', fixture), { code: 0 })
    const replies = await redis.all(
      'HGETALL text',
      'HGETALL binary',
      'HINCRBY counts a 1',
      'PERSIST counts',
      'GET plain',
    )
    t.strictSame(replies, [text, binary, 42, 1, 'value'])
  })
})

for (const end of ['complete', 'stalled'] as const)
  test(`a backup outwaits a leave whose client port has closed, and learns that it ended ${end}`, async (t) => {
    const { nodes } = await fleetOf(t, 2, { copies: 1, leaveTimeoutMs: 100 })
    const [first, leaver] = nodes as [CacheNode, CacheNode]
    const access = { seeds: [first.clientUrl], requestOptions: { timeoutMs: patienceMs } } as FleetAccess
    const watch = new FleetWatch(access, performance.now())
    t.teardown(() => watch.close())
    await watch.settled(patienceMs)
    const release = holdHandovers(t)
    const stopped = leaver.stop()
    await until(
      () =>
        fetch(`${leaver.clientUrl}/livez`).then(
          () => false,
          () => true,
        ),
      'the client port has closed',
    )
    const impatient = watch.settled(0).catch(() => {})
    await until(() => watch.leaveWaitMs > (end === 'complete' ? drainMsMax : 0), 'the backup waits beyond its timeout')
    release(end)
    await Promise.all([stopped, impatient])
    if (end === 'stalled') return t.rejects(watch.settled(patienceMs), { code: 'RINGHOLD_INCOMPLETE' })
    t.strictSame([(await watch.settled(patienceMs)).nodes.length, [...watch.failed]], [1, []])
  })

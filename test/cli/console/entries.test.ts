import { Ringhold, typedJson } from '@ringhold/sdk'
import * as fc from 'fast-check'
import { rewritesMax } from '#cli/console/collection-edits.js'
import { decode, type EntryEdit, encode, listEntries, readEntry, saveEntry } from '#cli/console/entries.js'
import { locateKey } from '#cli/console/key-location.js'
import { test } from '#tap'
import { addNode } from '../../integration/in-process-fleet.ts'
import { RedisClient } from '../../node/resp/redis-client.ts'
import { holds } from '../../property.ts'
import { startFleet } from '../ringhold.ts'

test('any value survives the editor, although text fields turn CR and CRLF into LF', async (t) => {
  const strings = fc.string({ unit: fc.constantFrom('a', 'é', '\r\n', '\n', '\r', '\t', '\0', '\ufeff') })
  const values = fc.oneof(
    fc.uint8Array(),
    strings.map((text) => Buffer.from(text)),
  )
  const survives = fc.property(values, (bytes) => {
    const { value, encoding } = encode(bytes, 'text/plain')
    return decode({ value: value.replace(/\r\n?/g, '\n'), encoding }).equals(bytes)
  })
  await holds(t, 'the bytes are identical', survives)
  t.equal(encode(Buffer.from('abc'), 'text/plain; charset=iso-8859-1').encoding, 'base64')
  t.throws(() => decode({ value: 'not base64!', encoding: 'base64' }), { code: 'RINGHOLD_BAD_REQUEST' })
})

test('a group is shown as its keys, each with its own type and TTL, and cannot be edited', async (t) => {
  const node = await addNode(t, [], 'n1', { respPort: 0, caches: new Map([['default', { groupByHashTag: true }]]) })
  const cache = await Ringhold.connect({ nodes: [node.clientUrl] })
  t.teardown(() => cache.close())
  const redis = new RedisClient(t, node.respPort)
  await redis.all('SET {a}n 4 EX 3600', 'SET {a}\xff \xfe', 'SADD {a}s m', 'ZADD {a}z 1 m')
  const key = '{ringhold:group}a'
  const { value, encoding, ttlMs, version, contentType } = await readEntry(cache, key)
  const minutes = (name: string, field: unknown) =>
    name === 'ttlMs' ? Math.round(Number(field) / 600_000) * 10 : field
  t.strictSame(JSON.parse(value, minutes), [
    { key: '{a}n', type: 'string', ttlMs: 60, value: '4' },
    { key: '{a}s', type: 'set', value: ['m'] },
    { key: '{a}z', type: 'zset', value: [{ member: 'm', score: 1 }] },
    { key: { base64: 'e2F9/w==' }, type: 'string', value: { base64: '/g==' } },
  ])
  t.equal(ttlMs, undefined, 'some of its keys never expire')
  t.match(await listEntries(cache, [key]), [{ value: /^\{a\}n = 4, / }])
  await t.rejects(saveEntry(cache, key, { version, value, encoding }), { code: 'RINGHOLD_BAD_REQUEST' })
  await cache.set(key, Buffer.from([0xff]), { contentType })
  t.match(await readEntry(cache, key), { encoding: 'base64' }, 'a damaged group is shown as it is')
})

test('a value is saved as JSON only if the SDK can read it', async (t) => {
  const node = await addNode(t, [], 'n1')
  const cache = await Ringhold.connect({ nodes: [node.clientUrl] })
  t.teardown(() => cache.close())
  const refusal = { code: 'RINGHOLD_BAD_REQUEST' }
  for (const contentType of ['application/json', 'Application/JSON; charset=utf-8', 'a/b+json', typedJson.contentType])
    for (const value of ['{"a":1,}', '', '\ufeff1'])
      await t.rejects(saveEntry(cache, 'k', { value, contentType }), refusal)
  await t.rejects(saveEntry(cache, 'k', { value: '{"$bigint":"x"}', contentType: typedJson.contentType }), refusal)
  const save = async (edit: EntryEdit) =>
    saveEntry(cache, 'k', { version: (await readEntry(cache, 'k')).version, ...edit })
  await cache.set('k', 'text')
  await t.rejects(save({ contentType: 'application/json' }), refusal)
  await cache.set('k', Buffer.from('{'), { contentType: 'application/json' })
  t.equal(await save({ ttlMs: 60_000 }), 'saved', 'a value that was not edited is not checked')
  t.equal(await save({ value: '{}' }), 'saved')
})

test('a change of only the TTL applies to the current value, unless the key is gone or a lock', async (t) => {
  const node = await addNode(t, [], 'n1')
  await using cache = await Ringhold.connect({ nodes: [node.clientUrl], timeoutMs: 20_000 })
  await cache.set('n', 1, { tags: ['t'] })
  const { version } = await readEntry(cache, 'n')
  await cache.increment('n')
  for (const ttlMs of [3_600_000, null]) {
    t.equal(await saveEntry(cache, 'n', { version, ttlMs }), 'saved')
    const entry = await readEntry(cache, 'n')
    t.strictSame([entry.value, entry.tags, entry.ttlMs > 3_000_000], ['2', ['t'], ttlMs !== null])
  }

  let writes = 0
  const busy = {
    getBytes: (key) => cache.getBytes(key),
    exportEntry: (key) => cache.increment(key).then(() => ++writes && cache.exportEntry(key)),
    importEntry: (...given) => cache.importEntry(...given),
    touch: (...given) => cache.touch(...given),
  }
  t.equal(await saveEntry(busy, 'n', { version, ttlMs: 60_000 }), 'saved', 'a new TTL needs no quiet moment')
  t.strictSame([await saveEntry(busy, 'n', { version, ttlMs: null }), writes], ['busy', 1 + rewritesMax])
  t.equal(await cache.get('n'), 2 + writes, 'no increment is lost')

  await cache.getOrSet('loaded', () => 1, { ttlMs: 3_600_000, staleMs: 5_000 })
  await saveEntry(cache, 'loaded', { version, ttlMs: 60_000 })
  t.match((await cache.exportEntry('loaded')).contentType, 'stale-ms=5000')
  const edit = { version, ttlMs: 60_000 }
  t.equal(await saveEntry(cache, 'gone', edit), 'conflict')
  await cache.withLock('lock', async () => t.equal(await saveEntry(cache, 'lock', edit), 'conflict'))
})

test('a key is located at the entry in which a node stores it', async (t) => {
  const node = await addNode(t, [], 'n1', { respPort: 0 })
  const client = await Ringhold.connect({ nodes: [node.clientUrl], cache: 'db16' })
  t.teardown(() => client.close())
  const redis = new RedisClient(t, node.respPort)
  for (const name of ['plain', '{}empty', 'a{tag}b', 'é'.repeat(300), `{${'t'.repeat(600)}}`]) {
    await redis.all('SELECT 16', 'FLUSHDB', ['SET', Buffer.from(name).toString('latin1'), '1'])
    const { key, group = key, groups } = await locateKey('db16', name)
    t.strictSame([(await client.keys().next()).value, groups], [group, true], name.slice(0, 9))
    const explained = await (await fetch(`${node.clientUrl}/v1/explain/db16/${encodeURIComponent(name)}`)).json()
    t.strictSame([explained.key, explained.group?.key ?? key], [key, group], 'the node explains the same entries')
  }
  t.strictSame(await locateKey('db15', 'bin\uf7ff'), { key: 'bin\uf7ff', groups: undefined })
})

test('saving an entry changes only the edited fields', async (t) => {
  const fleet = await startFleet(t, ['--nodes', '2'], { RINGHOLD_CACHES: '{"default":{"ttlMs":60000}}' })
  const cache = await Ringhold.connect({ nodes: [fleet.node('node-1').url], timeoutMs: 20_000 })
  t.teardown(() => cache.close())
  const save = async (key: string, edit: EntryEdit) =>
    saveEntry(cache, key, { version: (await readEntry(cache, key)).version, ...edit })
  const hourMs = 3_600_000
  /** Returns the stored entry, with its value in hex and its TTL rounded to hours. */
  const stored = async (key: string) => {
    const { value = [], contentType, tags = [], expiresAt } = (await cache.exportEntry(key)) ?? {}
    const hours = expiresAt && Math.round((expiresAt - Date.now()) / hourMs)
    return { hex: Buffer.from(value).toString('hex'), contentType, tags, hours }
  }

  const original = { hex: 'ff000d', contentType: 'image/png', tags: ['a,b', ' c\n'], hours: 5 }
  const rows: [EntryEdit, object][] = [
    [{ value: 'AQI=', encoding: 'base64' }, { hex: '0102' }],
    [{ contentType: 'image/gif' }, { contentType: 'image/gif' }],
    [{ tags: [] }, { tags: [] }],
    [{ ttlMs: 2 * hourMs }, { hours: 2 }],
    [{ ttlMs: null }, { hours: undefined }],
  ]
  for (const [edit, changed] of rows) {
    await cache.set('k', Buffer.from(original.hex, 'hex'), {
      contentType: 'image/png',
      tags: original.tags,
      ttlMs: 5 * hourMs,
    })
    t.equal(await save('k', edit), 'saved')
    t.strictSame(await stored('k'), { ...original, ...changed }, JSON.stringify(edit))
  }
  await save('k', { value: 'x' })
  t.equal((await stored('k')).hours, undefined, "the cache's default TTL does not apply to an edit")

  await cache.getOrSet('loaded', () => 'a', { ttlMs: hourMs, staleMs: 3 * hourMs })
  await save('loaded', { contentType: 'text/html', ttlMs: 2 * hourMs })
  t.match(
    await stored('loaded'),
    { contentType: `text/html; stale-ms=${3 * hourMs}`, hours: 5 },
    'the stale period stays',
  )

  const { version } = await readEntry(cache, 'k')
  t.equal(await saveEntry(cache, 'k', { version }), 'unchanged')
  t.equal((await readEntry(cache, 'k')).version, version, 'an edit without changes writes nothing')
  await cache.set('k', 'n'.repeat(100))
  for (const edit of [{ version }, { version, tags: ['t'] }, { value: 'new' }])
    t.equal(await saveEntry(cache, 'k', edit), 'conflict', JSON.stringify(edit))
  t.equal(await saveEntry(cache, 'gone', { version, value: 'x' }), 'conflict')
  t.match(await listEntries(cache, ['k', 'gone']), [
    { value: /^n{80}$/, bytes: 100, type: 'string' },
    { problem: /no longer exists/ },
  ])
})

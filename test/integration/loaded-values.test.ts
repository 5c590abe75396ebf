/** Tests what the loading methods return if the cache cannot store a result, or cannot use what the key holds. */

import { msgpack } from '#sdk/adapters/msgpack.js'
import { type LoadOptions, Ringhold, type StandardSchema } from '#sdk/index.js'
import { keyed } from '#support/keyed.ts'
import { patienceMs } from '#support/until.ts'
import { type Test, test } from '#tap'
import { sharedFleet } from './in-process-fleet.ts'

async function stage(t: Test) {
  const nodes = (await sharedFleet(3)).map(({ clientUrl }) => clientUrl)
  const client = await Ringhold.connect({ nodes, connectTimeoutMs: patienceMs, timeoutMs: patienceMs })
  const errors: string[] = []
  client.on('error', ({ code }) => errors.push(code))
  t.teardown(() => client.destroy())
  return { client, errors }
}

type Row = { id: number; file?: Blob }
const validate = (value: unknown) => ((value as Row)?.id ? { value: value as Row } : { issues: [{ message: 'no ID' }] })
const schema: StandardSchema<Row, Row> = { '~standard': { version: 1, validate } }
const badValue = { code: 'RINGHOLD_BAD_VALUE' }
const ttlMs = 10 * patienceMs

test('a result that cannot be stored is returned to all its callers, with one event', async (t) => {
  const { client, errors } = await stage(t)
  const validated = client.cache('default', { schema })
  const rows: [Row, LoadOptions, string][] = [
    [{ id: 1 }, { tags: () => Array.from({ length: 129 }, (_, at) => `row:${at}`) }, 'RINGHOLD_BAD_OPTION'],
    [{ id: 1 }, { tags: () => JSON.parse('') }, 'RINGHOLD_LOAD_NOT_STORED'],
    [{ id: 1 }, { ttlMs: () => Number.NaN }, 'RINGHOLD_BAD_TTL'],
    [{ id: 1 }, { ttlMs: () => '5' as never }, 'RINGHOLD_BAD_TTL'],
    [{ id: 1 }, { ttlMs: () => Date.now() }, 'RINGHOLD_BAD_TTL'],
    [{ id: 1, file: new Blob([]) }, {}, 'RINGHOLD_BAD_VALUE'],
  ]
  for (const [row, options, code] of rows) {
    t.strictSame(await Promise.all([1, 2].map(() => client.getOrSet('row', () => row, options))), [row, row])
    t.strictSame(await validated.getOrSetMany(['other'], () => ({ other: row }), options), [row])
    t.strictSame(
      [await client.getMany(['row', 'other']), errors.splice(0)],
      [
        [undefined, undefined],
        [code, code],
      ],
    )
  }
  await t.rejects(
    validated.getOrSet('row', () => ({ id: 0, file: new Blob([]) })),
    badValue,
    'the schema still applies',
  )
  await t.rejects(
    client.getOrSetMany(['row'], () => ({ row: Promise.resolve(1) })),
    badValue,
    'a promise is no result',
  )
})

test('a result that its codec cannot decode is returned with an event, and not stored', async (t) => {
  const { client, errors } = await stage(t)
  const codec = { ...msgpack, decode: () => JSON.parse('') }
  const broken = client.cache('default', { codec })
  const row = { id: 1 }
  t.strictSame(await broken.getOrSet('row', () => row), row)
  t.strictSame(await client.cache('default', { codec, schema }).getOrSetMany(['row'], () => ({ row: row })), [row])
  t.strictSame([await client.has('row'), errors], [false, [badValue.code, badValue.code]])
  const caches = [client.cache('default', { codec: msgpack }), broken]
  t.strictSame(await Promise.all(caches.map((cache) => cache.getOrSet('row', () => row))), [row, row], 'a shared load')
})

test('with missingTtlMs, null means "not found" under a schema', async (t) => {
  const { client, errors } = await stage(t)
  const rows = client.cache('default', { schema, nearCache: {} })
  await t.rejects(
    rows.getOrSet('7', () => null as never),
    badValue,
  )
  t.equal(await rows.getOrSet('7', () => null, { missingTtlMs: ttlMs }), null)
  const load = (keys: string[]) => keys.map((key) => ({ id: Number(key) }))
  t.strictSame(await rows.getOrSetMany(['7', '8'], keyed(load), { missingTtlMs: ttlMs }), [null, { id: 8 }])
  t.strictSame([await rows.get('7'), errors], [undefined, []])
})

test('no load returns a lock as data, and no load or update overwrites it', async (t) => {
  const { client, errors } = await stage(t)
  const job = async () => [
    await client.getOrSet('row', () => ({ id: 1 })),
    await client.getOrSet('row', () => undefined),
    await client.cache('default', { schema, nearCache: {} }).getOrSetMany(['row'], () => ({ row: { id: 2 } })),
    await client.update('row', () => 1).catch(({ code }) => code),
    await client.has('row'),
  ]
  const value = [{ id: 1 }, undefined, [{ id: 2 }], 'RINGHOLD_BAD_KEY', true]
  t.strictSame(await client.withLock('row', job, { ttlMs }), { acquired: true, value })
  t.equal(errors[0], 'RINGHOLD_LOAD_NOT_STORED')
})

test('plain reads, and updates that keep a lock, see the ID of its holder', async (t) => {
  const { client } = await stage(t)
  const job = async () => {
    const lock = await client.getEntry('job')
    const seen = [await client.get('job'), ...(await client.getMany(['job'])), await client.update('job', (id) => id)]
    await client.update('job', (id) => void seen.push(id))
    t.equal((await client.getEntry('job'))?.contentType, lock?.contentType, 'it stays a lock')
    t.type(lock?.value, 'string')
    t.strictSame([...seen, await client.take('job')], Array(5).fill(lock?.value))
  }
  await t.rejects(client.withLock('job', job, { ttlMs }), { code: 'RINGHOLD_LOCK_LOST' })
})

test("a load treats another codec's value as a miss, and returns every value that it can decode", async (t) => {
  const { client } = await stage(t)
  const codecs = ['one', 'other'].map((name) => ({
    contentType: `application/x-${name}`,
    encode: (value: unknown) => name + JSON.stringify(value),
    decode: (bytes: Uint8Array) => JSON.parse(Buffer.from(bytes).toString().slice(name.length)),
  }))
  const handles = [undefined, msgpack, ...codecs].flatMap((codec) =>
    [undefined, {}].map((nearCache) => client.cache('default', { codec, nearCache })),
  )
  const load = () => ({ id: 1 })
  for (const writer of handles)
    for (const reader of handles) {
      await writer.set('row', load(), { ttlMs, staleMs: 1 })
      const stored = await reader.getOrSet('row', load)
      await writer.delete('row')
      const joined = await Promise.all([writer, reader].map((cache) => cache.getOrSet('row', load)))
      t.strictSame([stored, ...joined], [load(), load(), load()])
    }
  const hits = ['text/html', 'application/ld+json', 'application/octet-stream', 'application/cbor; v=1', 'image/png']
  for (const contentType of [...hits, 'application/pdf', 'application/cbor']) {
    await client.set('typed', Buffer.from('1'), { contentType })
    t.equal((await client.getOrSet('typed', () => 'loaded')) !== 'loaded', hits.includes(contentType), contentType)
  }
  await client.hash('hash', 'string').set({ a: 'b' })
  t.strictSame(await client.getOrSet<unknown>('hash', load), { a: 'b' })
})

test('wrap passes on `this`', async (t) => {
  const { client } = await stage(t)
  function nameOf(this: { table: string }, id: number): string {
    return `${this.table}:${id}`
  }
  const users = { table: 'users', find: client.wrap(nameOf, { key: nameOf }) }
  t.strictSame([await users.find(7), await client.get('users:7')], ['users:7', 'users:7'])
})

test('refresh runs its loader once for a value that can never be stored', async (t) => {
  const { client } = await stage(t)
  const nodes = client.topology?.members.map(({ url }) => url) ?? []
  const generous = await Ringhold.connect({ nodes, timeoutMs: patienceMs, valueBytesMax: 2 ** 21 })
  t.teardown(() => generous.destroy())
  generous.on('error', () => {})
  const large = 'x'.repeat(2 ** 20 + 1)
  const rows: [Ringhold, unknown, LoadOptions, string][] = [
    [client, new WeakMap(), {}, 'RINGHOLD_BAD_VALUE'],
    [client, 1, { ttlMs: () => Number.NaN }, 'RINGHOLD_BAD_TTL'],
    [client, large, {}, 'RINGHOLD_VALUE_TOO_LARGE'],
    [generous, large, {}, 'RINGHOLD_VALUE_TOO_LARGE'],
  ]
  await client.set('refreshed', 'old')
  for (const [cache, value, options, code] of rows) {
    const load = t.captureFn(() => value)
    await t.rejects(cache.refresh('refreshed', load, options), { code: 'RINGHOLD_LOAD_NOT_STORED', cause: { code } })
    t.strictSame([load.calls.length, await client.get('refreshed')], [1, 'old'])
    t.ok((await cache.refresh('never stored', load, options)) === value, 'without an old value, it is returned')
  }
})

/** Without any option, a value comes back as it was stored, on every path that a value can take. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import * as fc from 'fast-check'
import { type Cache, json, Ringhold, type StandardSchema, typedJson } from '#sdk/index.js'
import { patienceMs, until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { called } from '../cli/ringhold.ts'
import { sampledRuns } from '../sample.ts'
import { freezableValues, plainValues, typedValues } from '../sdk/typed-values.ts'
import { seed } from '../seed.ts'
import { sharedFleet } from './in-process-fleet.ts'

const schema: StandardSchema = { '~standard': { version: 1, validate: (value) => ({ value }) } }
const at = new Date(0)

async function stage(t: Test, cache: string) {
  const nodes = (await sharedFleet(1)).map(({ clientUrl }) => clientUrl)
  const client = await Ringhold.connect({ nodes, cache, connectTimeoutMs: patienceMs, timeoutMs: patienceMs })
  t.teardown(() => client.destroy())
  return { client, env: { RINGHOLD_NODES: nodes.join() } }
}

const textOf = async (cache: Cache, key: string) => {
  const entry = await cache.getBytes(key)
  return [entry?.contentType, Buffer.from(entry?.value ?? []).toString()]
}

test('a value survives writes, loads, updates, a near cache, a channel, a backup and a restore', async (t) => {
  const { client, env } = await stage(t, 'typed')
  const near = client.cache('typed', { nearCache: {} })
  const messages = (await client.subscribe('typed'))[Symbol.asyncIterator]()
  const written = new Map<string, unknown>()
  const never = () => t.fail('a stored value was loaded again')
  const survives = async ([value, isPlain]: [unknown, boolean]) => {
    const key = String(written.size)
    written.set(key, value)
    await Promise.all([client.set(key, value), client.publish('typed', value)])
    const copies = [
      (await messages.next()).value.value,
      await client.update(key, (stored) => stored),
      await client.get(key),
      await near.getOrSet(`loaded:${key}`, () => value, { ttlMs: 10 * patienceMs, staleMs: 1 }),
      await client.getOrSet(`loaded:${key}`, never),
    ]
    for (const _ of ['miss', 'hit']) copies.push(await near.get(key), await near.getOrSet(`loaded:${key}`, never))
    const hasPlainBytes = isDeepStrictEqual(
      await textOf(client, key),
      isPlain && ['application/json', JSON.stringify(value)],
    )
    return copies.every((copy) => isDeepStrictEqual(copy, value)) && hasPlainBytes === isPlain
  }
  const values = fc.oneof(
    fc.tuple(fc.oneof(typedValues, freezableValues), fc.constant(false)),
    fc.tuple(plainValues, fc.constant(true)),
  )
  await t.resolves(fc.assert(fc.property(values, survives), { seed, numRuns: sampledRuns(200) }))
  t.ok(Number(client.stats().nearCache?.hits) > 0, 'the near cache has served reads')

  const folder = mkdtempSync(join(tmpdir(), 'ringhold-typed-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  const file = join(folder, 'backup')
  t.match(await called(['backup', file, '--cache', 'typed'], env), { code: 0 })
  await client.clear()
  t.match(await called(['restore', file], env), { code: 0 })
  t.ok(isDeepStrictEqual(await client.getMany(written.keys()), [...written.values()]))
})

test('the codec json, a schema, a content type and a hash field write plain JSON', async (t) => {
  const { client, env } = await stage(t, 'plain')
  const row = { at, ratio: Number.NaN }
  const text = JSON.stringify(row)
  for (const cache of [client.cache('plain', { codec: json }), client.cache('plain', { schema }) as Cache]) {
    await cache.set('set', row)
    await cache.update('update', () => row)
    t.strictSame(await cache.refresh('load', () => row), JSON.parse(text))
    for (const key of ['set', 'update', 'load']) t.strictSame(await textOf(client, key), ['application/json', text])
    await t.rejects(cache.set('id', { id: 1n }), { code: 'RINGHOLD_BAD_VALUE' })
  }
  await client.set('typed', row, { contentType: 'application/json' })
  t.strictSame(await textOf(client, 'typed'), ['application/json', text])
  for (const cache of [client, client.cache('plain', { codec: json })]) {
    await cache.hash('hash', 'json').set({ row })
    t.strictSame(await client.get('hash'), { row: text })
    await t.rejects(cache.hash('hash', schema).set({ id: 1n }), { code: 'RINGHOLD_BAD_VALUE' })
  }
  const subscription = await client.subscribe('plain', { codec: json })
  await client.publish('plain', row, { codec: json })
  t.strictSame((await subscription[Symbol.asyncIterator]().next()).value.value, JSON.parse(text))

  await client.set('broken', '{', { contentType: 'application/json' })
  await t.rejects(client.cache('plain', { codec: json }).get('broken'), { code: 'RINGHOLD_BAD_REPLY' })
  await client.set('tagged', { at })
  const { stdout } = await called(['get', 'tagged', '--cache', 'plain'], env)
  t.equal(stdout, '{"at":{"$date":"1970-01-01T00:00:00.000Z"}}', 'the CLI shows the stored text')
})

for (const [name, nearCache] of Object.entries({ watched: {}, checked: { ttlMs: 0 }, full: { bytesMax: 1 } }))
  test(`a ${name} near cache gives frozen dates only to the handles without a codec`, async (t) => {
    const { client } = await stage(t, `shared-${name}`)
    const near = client.cache(client.name, { nearCache })
    const row = { list: [{ at }], max: Number.POSITIVE_INFINITY }
    type Row = typeof row
    const reads = async (cache: Cache, key: string) =>
      [await cache.get(key), await cache.getOrSet(key, () => 0), ...(await cache.getMany([key]))] as Row[]
    await client.setMany([
      ['row', row],
      ['map', { ...row, byId: new Map() }],
      ['plain', { list: [] }],
    ])

    const shared = [await near.getOrSet('loaded', () => row), ...(await reads(near, 'row'))]
    for (const copy of shared) {
      const date = copy.list[0]?.at as Date
      t.ok(isDeepStrictEqual(copy, row) && Object.isFrozen(copy.list[0]) && Object.isFrozen(date))
      t.equal(Object.getPrototypeOf(date), Date.prototype)
      t.throws(() => date.setUTCFullYear(2000), { name: 'TypeError', message: /near cache/ })
    }
    t.notOk(Object.isFrozen(at), "the loader's own value stays as it is")
    const handles = [{ codec: json }, { codec: typedJson }, { schema }].map(
      (options) => client.cache(client.name, { nearCache, ...options }) as Cache,
    )
    const own = [...(await reads(near, 'map')), (await near.update('row', (stored) => stored)) as Row]
    for (const handle of handles) own.push(...(await reads(handle, 'row')))
    for (const copy of own) t.equal(copy.list[0]?.at.setTime(Number(copy.list[0].at) + 1), 1)

    if (name === 'full') return
    for (const [cache, key] of [
      [near, 'row'],
      [handles[0] as Cache, 'plain'],
    ] as const)
      await until(async () => new Set(await reads(cache, key)).size === 1, `all readers of ${key} share one object`)
  })

test('a near cache counts the dates that it shares', async (t) => {
  const bytesWith = async (options: object) => {
    const { client } = await stage(t, 'counted')
    const near = client.cache('counted', { nearCache: {}, ...options })
    await client.set('dates', Array(100).fill(at), { ttlMs: 10 * patienceMs, staleMs: 1 })
    await until(
      async () => (await near.get('dates')) !== undefined && client.stats().nearCache?.entries === 1,
      'a copy',
    )
    return Number(client.stats().nearCache?.bytes)
  }
  t.equal((await bytesWith({})) - (await bytesWith({ codec: typedJson })), 100 * 128)
})

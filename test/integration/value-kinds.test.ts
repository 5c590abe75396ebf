/** Each kind of member gives the result of its row in the table of values, on every path and in every format. */
import { readFileSync } from 'node:fs'
import { stripTypeScriptTypes } from 'node:module'
import { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { Encoder } from '@msgpack/msgpack'
import * as fc from 'fast-check'
import { type Cache, Ringhold, type StandardSchema } from '#sdk/index.js'
import { defaultAdmission } from '#sdk/near-cache/hot-values.js'
import { patienceMs } from '#support/until.ts'
import { type Test, test } from '#tap'
import { called, calledWithInput } from '../cli/ringhold.ts'
import { sampledRuns } from '../sample.ts'
import { plainValues } from '../sdk/typed-values.ts'
import { codecs, type FormatName, isSameValue, type Kind, kinds, ObjectId, refused } from '../sdk/value-kinds.ts'
import { seed } from '../seed.ts'
import { sharedFleet } from './in-process-fleet.ts'

const badValue = { code: 'RINGHOLD_BAD_VALUE' }
const schema: StandardSchema = { '~standard': { version: 1, validate: (value) => ({ value }) } }
const { json, msgpack, typedJson } = codecs

async function stage(t: Test, cache: string, format: FormatName = 'default') {
  const nodes = (await sharedFleet(1)).map(({ clientUrl }) => clientUrl)
  const timeouts = { connectTimeoutMs: patienceMs, timeoutMs: patienceMs }
  const client = await Ringhold.connect({ nodes, cache, codec: codecs[format], ...timeouts })
  t.teardown(() => client.destroy())
  t.capture(process, 'emitWarning')
  return { client: client.on('error', () => {}), env: { RINGHOLD_NODES: nodes.join() } }
}

const storedOf = async (cache: Cache, key: string) => Buffer.from((await cache.getBytes(key))?.value ?? []).toString()

/** Generates functions that put a member somewhere into plain data. msgpack refuses the name `__proto__`. */
const siblings = plainValues.filter((value) => !JSON.stringify(value).includes('__proto__'))
const holders = fc
  .array(fc.tuple(fc.constantFrom('list', 'a', '$date', '$URL'), siblings), { minLength: 1, maxLength: 3 })
  .map(
    (levels) => (member: unknown) =>
      levels.reduce((it, [name, data]) => (name === 'list' ? [data, it] : [{ [name]: it }, data]), member),
  )

for (const format of Object.keys(codecs) as FormatName[])
  test(`${format} gives the table's result through writes, loads, updates, channels, copies and dumps`, async (t) => {
    const { client, env } = await stage(t, `kinds-${format.toLowerCase()}`, format)
    const near = client.cache(client.name, { nearCache: {} })
    const messages = (await client.subscribe(client.name))[Symbol.asyncIterator]()
    const written = new Map<string, unknown>()
    const padding = 'x'.repeat(defaultAdmission.bytesMin)
    let keys = 0

    const isRefused = async (key: string, make: () => unknown) => {
      const writes = [client.set(key, make()), client.update(key, make), client.publish(client.name, make())]
      const codes = await Promise.all(writes.map((write) => write.then(String, ({ code }) => code)))
      const loaded = new Set()
      const load = () => Array.from(loaded.add(make())).at(-1)
      const results = await Promise.all([client.getOrSet(key, load), near.getOrSet(key, load)])
      return (
        codes.every((code) => code === badValue.code) &&
        results.every((it) => loaded.has(it)) &&
        !(await client.has(key))
      )
    }
    const comesBack = async (key: string, make: () => unknown, expected: unknown) => {
      written.set(key, expected)
      await Promise.all([client.set(key, make()), client.publish(client.name, make()), client.update(`u${key}`, make)])
      const copies = await Promise.all([client.getOrSet(`l${key}`, make), near.getOrSet(`l${key}`, make)])
      copies.push((await messages.next()).value.value, await client.update(key, (stored) => stored))
      for (const _ of ['miss', 'hit']) copies.push(...(await near.getMany([key, `u${key}`])))
      copies.push(await client.getOrSet(`l${key}`, () => 'loaded again'), await client.get(key))
      // Only a value of some size becomes hot.
      await client.set(`h${key}`, [make(), padding])
      for (const _ of ['cold', 'hot'])
        for (const [copy] of (await Promise.all(
          Array.from({ length: defaultAdmission.reads }, () => client.get(`h${key}`)),
        )) as unknown[][])
          copies.push(copy)
      return copies.every((copy) => isSameValue(copy, expected))
    }
    const followsTable = ({ make, results }: Kind, holderOf: (member: unknown) => unknown) => {
      const [key, result, whole] = [String(++keys), results[format], () => holderOf(make())]
      return result === refused ? isRefused(key, whole) : comesBack(key, whole, holderOf(result))
    }
    const examples = kinds.map((kind) => [kind, (it: unknown) => ({ it })] as [Kind, (it: unknown) => unknown[]])
    const property = fc.property(fc.constantFrom(...kinds), holders, followsTable)
    await t.resolves(fc.assert(property, { seed, examples, numRuns: kinds.length + sampledRuns(50) }))
    t.equal(client.stats().hotValues.served > 0, format !== 'msgpack', 'hot values have served reads')

    const { stdout: dump } = await called(['dump', '--cache', client.name], env)
    await client.clear()
    t.match(await calledWithInput(['restore', '--cache', client.name], dump, env), { code: 0 })
    t.ok(isSameValue(await client.getMany(written.keys()), [...written.values()]))
  })

test("the manual's codec keeps the classes of a library", async (t) => {
  const { client } = await stage(t, 'classes')
  const recipe = stripTypeScriptTypes(readFileSync('examples/recipes/class-codec.ts', 'utf8'))
  const code = recipe.replace('@ringhold/sdk', import.meta.resolve('@ringhold/sdk'))
  const { codecKeeping } = await import(`data:text/javascript,${encodeURIComponent(code)}`)
  const cache = client.cache(client.name, { codec: codecKeeping({ ObjectId }) })
  const order = { ids: [new ObjectId('a')], at: new Date(0), note: { $class: ['ObjectId', 'b'] }, none: null }
  for (const copy of [await cache.getOrSet('k', () => order), await cache.get('k')]) t.ok(isSameValue(copy, order))
})

test('each caller of a load gets its own nested stream, also from a Map', async (t) => {
  const { client } = await stage(t, 'nested-streams')
  const load = () => ({ files: new Map([['a', { body: Readable.from(['report']) }]]) })
  const read = async () => text((await client.getOrSet('k', load)).files.get('a')?.body as Readable)
  t.strictSame(await Promise.all([read(), read(), read()]), Array(3).fill('report'))
})

test('a loaded value that has no end reaches its caller', async (t) => {
  const { client } = await stage(t, 'endless')
  let readsLeft = 1_000_000
  const endless = (): object => ({
    get next() {
      return --readsLeft > 0 ? endless() : undefined
    },
  })
  const value = endless()
  t.ok((await client.getOrSet('k', () => value)) === value)
  t.ok(readsLeft > 0, 'no search has followed it to the end')
})

test("a batch rejects if its loader's keys collide on a requested key, and only then", async (t) => {
  const { client } = await stage(t, 'collisions')
  const mapOf = (...keys: unknown[]) => new Map(keys.map((key, at) => [key, at])) as Map<string, number>
  const [a, again] = [new ObjectId('a'), new ObjectId('a')]
  for (const map of [mapOf(a, again), mapOf('a', a)])
    await t.rejects(
      client.getOrSetMany(['b', 'a'], () => map),
      { ...badValue, message: /String\(row\.id\)/ },
    )
  t.equal(await client.count(), 0)
  t.strictSame(await client.getOrSetMany(['b'], () => mapOf(a, again, new ObjectId('b'))), [2])
})

test('a value with an unknown tag is a miss for a load, and `update` leaves it alone', async (t) => {
  const { client } = await stage(t, 'unknown-tags')
  const typed = [Buffer.from('{"at":{"$Later":1}}'), typedJson.contentType] as const
  const rows = [
    [{}, typed, 'RINGHOLD_BAD_REPLY'],
    [{ nearCache: {} }, typed, 'RINGHOLD_BAD_REPLY'],
    [{ codec: json, failOpen: true }, typed, 'RINGHOLD_BAD_REPLY'],
    [{ codec: typedJson }, typed, undefined],
    [{ codec: msgpack }, typed, undefined],
    [{ codec: msgpack }, [Buffer.from('91d40900', 'hex'), msgpack.contentType], undefined],
    [{ schema }, typed, undefined],
  ] as const
  for (const [at, [options, [bytes, contentType], read]] of rows.entries()) {
    const [cache, key] = [client.cache(`unknown-tags-${at}`, options) as Cache, 'k']
    await cache.importEntry(key, { value: bytes, contentType })
    t.equal(await cache.get(key).catch(({ code }) => code), read)
    await t.rejects(
      cache.update(key, () => ({})),
      { code: 'RINGHOLD_BAD_REPLY' },
    )
    t.equal(await storedOf(cache, key), bytes.toString())
    t.strictSame(await cache.getOrSet(key, () => ({ id: 1 })), { id: 1 })
  }
})

test("`update` rejects without the stored value's codec, unless the call has a content type", async (t) => {
  const { client } = await stage(t, 'other-codec')
  const packed = client.cache(client.name, { codec: msgpack })
  await packed.set('cart', { items: 1 })
  for (const options of [{}, { codec: json }, { codec: typedJson }, { schema }, { failOpen: true }]) {
    const updated = (client.cache(client.name, options) as Cache).update('cart', (cart) => ({ ...Object(cart), a: 1 }))
    await t.rejects(updated, { ...badValue, message: /application\/msgpack.*`contentType`/ })
  }
  await client.update('cart', (bytes) => bytes, { contentType: msgpack.contentType })
  t.strictSame(await packed.get('cart'), { items: 1 })
})

test('`update` rejects if it would write back an integer that reading has rounded', async (t) => {
  const { client } = await stage(t, 'rounded')
  type Order = { ids: unknown[]; views: number }
  const id = '1234567890123456789'
  const store = (value: string | Uint8Array, contentType = json.contentType) => client.set('k', value, { contentType })
  const order = `{"ids":[-${id}],"views":1}`
  const stripping = {
    '~standard': { version: 1, validate: (it: unknown) => ({ value: { views: (it as Order).views } }) },
  }
  for (const options of [{}, { codec: json }, { codec: typedJson }, { codec: msgpack }, { schema: stripping }]) {
    await store(order)
    const cache = client.cache(client.name, options as object)
    await t.rejects(
      cache.update<Order>('k', (it) => it && { ...it, views: 2 }),
      { ...badValue, message: /rounded/ },
    )
    t.equal(await storedOf(client, 'k'), order)
  }
  for (const convert of [String, BigInt] as ((id: never) => unknown)[])
    await t.rejects(
      client.update<Order>('k', (it) => it && { ...it, ids: it.ids.map(convert as never) }),
      badValue,
    )
  t.strictSame(await client.get('k'), JSON.parse(order), 'other reads round')
  t.strictSame(await client.update<Order>('k', () => ({ ids: [id], views: 2 })), { ids: [id], views: 2 })

  const exact = JSON.stringify({ ids: [2 ** 60, 1e21, 0.1234567890123456, id], views: 1 })
  await store(exact)
  await client.update('k', (it) => it)
  t.equal(await storedOf(client, 'k'), exact, "the SDK's own numbers are not rounded")

  const packed = client.cache(client.name, { codec: msgpack })
  await store(new Encoder({ useBigInt64: true }).encode({ ids: [BigInt(id)] }), msgpack.contentType)
  await t.rejects(
    packed.update('k', (it) => it),
    badValue,
  )
  await packed.set('k', { ids: [BigInt(id), 2 ** 60] })
  t.strictSame(await packed.update('k', (it) => it), { ids: [BigInt(id), 2 ** 60] })
})

test('`update` finds the smallest rounded integer at any position', async (t) => {
  const { client } = await stage(t, 'rounded-anywhere')
  for (let digits = 1; digits <= 20; digits++) {
    await client.set('k', `["${'1'.repeat(digits)}",9007199254740993]`, { contentType: json.contentType })
    await t.rejects(
      client.update('k', (it) => it),
      badValue,
    )
  }
})

test('`update` accepts a large integer that was read exactly', async (t) => {
  const { client } = await stage(t, 'not-rounded')
  await client.set('stock', '9007199254740993', { contentType: json.contentType })
  t.equal(await client.update<string>('stock', (it) => String(BigInt(it ?? 0) - 1n)), '9007199254740992')
  const decode = (bytes: Uint8Array) => [BigInt(Buffer.from(bytes).toString().slice(1, -1))]
  const codec = { contentType: 'application/x-exact-json', encode: (ids: unknown) => `[${ids}]`, decode }
  const exact = client.cache(client.name, { codec })
  await exact.set('ids', [2n ** 60n])
  t.strictSame(await exact.update('ids', (ids) => ids), [2n ** 60n])
})

test("`take` and `getAndTouch` reject `ack: 'none'`, and leave the value", async (t) => {
  const { client } = await stage(t, 'unanswered')
  await client.set('code', '493817')
  const refusal = { code: 'RINGHOLD_BAD_OPTION', message: /cannot return a value/ }
  await t.rejects(client.take('code', { ack: 'none' }), refusal)
  await t.rejects(client.getAndTouch('code', { ack: 'none', ttlMs: 1 }), refusal)
  t.equal(await client.take('code', { ack: 'one' }), '493817')
})

test('an error about an integer names the type that it got', async (t) => {
  const { client } = await stage(t, 'integers')
  const text = '41' as never
  const message = /not the string "41"/
  for (const options of [{ initial: text }, { min: text }, { max: text }, { timeoutMs: text }])
    await t.rejects(client.increment('k', 1, options), { message })
  await t.rejects(client.increment('k', text), { message })
  await t.rejects(client.subscribe('k', { bufferMax: text }), { message })
  await t.rejects(client.importEntry('k', { value: Buffer.of(), contentType: 'a/b', expiresAt: text }), { message })
  t.throws(() => client.cache('near', { nearCache: { bytesMax: text } }), { message })
  t.throws(() => new Ringhold({ nodes: 'http://127.0.0.1:1', streams: text }), { message })
  for (const codec of [undefined, msgpack])
    for (const count of [41n, 1n, 10n ** 18n]) {
      await client.cache(client.name, { codec }).set('k', count)
      await t.rejects(client.increment('k'), { code: 'RINGHOLD_NOT_A_NUMBER', message: /bigint.*Number\(/ })
    }
  await client.set('k', '"41"', { contentType: json.contentType })
  await t.rejects(client.increment('k'), { code: 'RINGHOLD_NOT_A_NUMBER', message: /a JSON string/ })
})

import { deserialize, serialize } from 'node:v8'
import { typedJson } from '@ringhold/sdk'
import { type } from 'arktype'
import * as v from 'valibot'
import { expect, test } from 'vitest'
import { z } from 'zod'
import { client, emptyCache } from './support.js'

const toDate = (text) => new Date(text)
const isNamed = async ({ name }) => name !== ''
const valibotUser = v.object({ name: v.string(), born: v.pipe(v.string(), v.transform(toDate)) })
const zodUser = z.object({ name: z.string(), born: z.string().transform(toDate) })
const schemas = {
  zod: zodUser,
  'asynchronous zod': zodUser.refine(isNamed),
  valibot: valibotUser,
  'asynchronous valibot': v.pipeAsync(valibotUser, v.checkAsync(isNamed)),
  ArkType: type({ name: 'string', born: 'string.date.parse' }),
}

test.each(Object.entries(schemas))('%s validates and transforms values, also in a near cache', async (_, schema) => {
  const users = emptyCache({ schema, nearCache: {} })
  const ada = { name: 'Ada', born: new Date(0) }
  await users.importEntry('ada', { value: Buffer.from('{"fullName":"Ada"}'), contentType: 'application/json' })
  expect(await users.get('ada')).toBeUndefined()
  expect(await users.getOrSet('ada', () => ada)).toEqual(ada)
  for (let read = 0; read < 2; read++) expect(await users.get('ada')).toEqual(ada)
  await expect(users.set('ada', { ...ada, name: 7 })).rejects.toMatchObject({
    code: 'RINGHOLD_BAD_VALUE',
    message: expect.stringContaining('schema: name: '),
  })
})

const ttlMs = 600_000
const count = (cart = { count: 0, owner: { name: 'new' }, currency: 'EUR' }) => ({ ...cart, count: cart.count + 1 })

/** Stores a value, updates it once with each schema, checks its TTL and tags, and returns it as it is stored. */
async function updated(value, schemas, compute = count) {
  const raw = client.cache('releases')
  await raw.set('cart', value, { ttlMs, tags: ['ada'] })
  for (const schema of schemas) await client.cache(raw.name, { schema, ttlMs: 2 * ttlMs }).update('cart', compute)
  const entry = await raw.getEntry('cart')
  expect(entry.ttlMs).toBeLessThanOrEqual(ttlMs)
  expect(entry.tags).toEqual(['ada'])
  return entry.value
}

test.each(Object.entries({ zod: z, valibot: v }))(
  'with %s, two releases update one entry side by side',
  async (_, s) => {
    const cartOf = (fields, ofOwner) =>
      s.object({ count: s.number(), owner: s.object({ name: s.string(), ...ofOwner }), ...fields })
    const old = cartOf()
    const added = cartOf({ currency: s.optional(s.string()) }, { city: s.optional(s.string()) })
    const removed = s.object({ count: s.number() })
    const required = cartOf({ currency: s.string() })
    const cart = { count: 0, owner: { name: 'Ada', city: 'Bern' }, currency: 'CHF' }
    for (const next of [added, removed, required])
      expect(await updated(cart, [old, next, old, next])).toEqual({ ...cart, count: 4 })
    expect(await updated({ count: 7, owner: cart.owner }, [required]), 'an invalid entry is replaced').toEqual(count())
    const withoutCurrency = (value) => delete value.currency && value
    expect(await updated(cart, [added], withoutCurrency)).toEqual({ count: 0, owner: cart.owner })
  },
)

test('update keeps stripped fields beside transforms and random defaults, but not inside arrays', async () => {
  const renamed = z.object({ nick: z.string().optional() }).transform(({ nick }) => ({ name: nick }))
  expect(await updated({ nick: 'Ada', other: 1 }, [renamed], ({ name, ...rest }) => rest)).toEqual({ other: 1 })
  const random = z.object({ id: z.string().default(() => crypto.randomUUID()) })
  expect(await updated({ other: 1 }, [random], ({ id, ...rest }) => rest)).toEqual({ other: 1 })
  const list = z.object({ items: z.array(z.object({ id: z.number() })) })
  expect(await updated({ items: [{ id: 1, other: 1 }] }, [list], (same) => same)).toEqual({ items: [{ id: 1 }] })
})

test('a hash field with a schema reads what other clients wrote', async () => {
  const cache = emptyCache()
  const large = '9007199254740993'
  const rows = [
    ['Ada', z.string(), 'Ada'],
    ['"Ada"', z.string(), 'Ada'],
    ['"Ada"', z.string().min(4), undefined],
    ['42', z.string(), '42'],
    ['42', z.union([z.string(), z.number()]), 42],
    ['42', z.bigint(), 42n],
    [large, z.string(), large],
    [large, v.bigint(), BigInt(large)],
    [large, z.coerce.bigint(), BigInt(large)],
    [large, z.number(), undefined],
    ['100000000000000000000', z.number(), 1e20],
    ['{', z.string().transform((text) => JSON.parse(text)), undefined],
  ]
  for (const [field, schema, expected] of rows) {
    await cache.hash('user').set({ field })
    expect(await cache.hash('user', schema).get('field'), field).toBe(expected)
  }
  await expect(cache.hash('user', z.string()).set({ field: 42 })).rejects.toMatchObject({ code: 'RINGHOLD_BAD_VALUE' })
})

const binary = { contentType: 'application/x-v8', encode: serialize, decode: deserialize }

test.each(Object.entries({ typedJson, 'a binary codec': binary }))(
  'a hash field uses %s only where JSON is not enough',
  async (_, codec) => {
    const cache = emptyCache({ codec })
    const user = cache.hash('user', {
      name: z.string(),
      seen: z.coerce.date(),
      born: z.date(),
      id: z.bigint(),
      more: z.any(),
    })
    const ada = { name: 'Ada', seen: new Date(0), born: new Date(0), id: 2n ** 63n, more: new Set([1]) }
    await user.set(ada)
    expect(await user.getAll()).toEqual(ada)
    expect(await cache.get('user')).toMatchObject({ name: '"Ada"', seen: JSON.stringify(ada.seen) })
    expect(await client.cache(cache.name).hash('user', z.any()).get('id')).toBe(
      codec === typedJson ? ada.id : undefined,
    )
    await expect(user.set({ born: 1n })).rejects.toMatchObject({ code: 'RINGHOLD_BAD_VALUE' })
  },
)

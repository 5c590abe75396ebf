import { isDeepStrictEqual } from 'node:util'
import fc from 'fast-check'
import { type Test, test } from 'tap'
import { msgpack } from '#sdk/adapters/msgpack.js'
import { decode, encode } from '#sdk/codecs/codec.js'
import { type Codec, Ringhold, type RingholdOptions, typedJson } from '#sdk/index.js'
import { until } from '#support/until.js'
import { holds } from '../property.ts'
import { fakeFleet } from './fake-fleet.ts'

/**
 * Generates JSON values with nested Date, Map, Set and BigInt. Some property names look like the type tags of
 * typedJson.
 */
const names = fc.oneof(fc.string(), fc.constantFrom('$date', '$map', '$object', '$', 'toJSON'))
const { value: values } = fc.letrec((tie) => ({
  value: fc.oneof(
    { maxDepth: 4 },
    fc.constantFrom<unknown>(null, true, 0, -1.5, ''),
    fc.string({ unit: 'grapheme' }),
    fc.bigInt(),
    fc.date({ noInvalidDate: true }),
    fc.array(tie('value'), { maxLength: 4 }),
    fc.dictionary(names, tie('value'), { maxKeys: 4, noNullPrototype: true }),
    fc.array(fc.tuple(tie('value'), tie('value')), { maxLength: 4 }).map((pairs) => new Map(pairs)),
    fc.array(tie('value'), { maxLength: 4 }).map((members) => new Set(members)),
  ),
}))

for (const [name, codec] of Object.entries({ typedJson, msgpack })) {
  test(`${name} preserves Date, Map, Set and BigInt at any depth`, async (t) => {
    const comesBack = (value: unknown) => {
      const { value: stored, contentType } = encode(value, { codec })
      return isDeepStrictEqual(decode(Buffer.from(stored), contentType, codec), value)
    }
    holds(t, name, fc.property(values, comesBack), 2_000)
  })

  test(`${name} rejects values that it cannot serialize`, async (t) => {
    const loop: { self?: unknown } = {}
    loop.self = loop
    for (const value of [undefined, () => 1, Symbol('a'), Promise.resolve(1), loop]) {
      t.throws(() => encode(value, { codec }), { code: 'RINGHOLD_BAD_VALUE' }, String(value))
    }
  })
}

test('typedJson writes valid plain JSON, and rejects values whose content would be lost', async (t) => {
  const textOf = (value: unknown) => encode(value, { codec: typedJson }).value
  t.equal(textOf({ name: 'Ada', tags: ['a'], none: undefined }), '{"name":"Ada","tags":["a"]}')
  t.equal(textOf({ born: new Date(0), n: 5n }), '{"born":{"$date":"1970-01-01T00:00:00.000Z"},"n":{"$bigint":"5"}}')
  class Point {
    x = 1
    toJSON = () => ({ ...this, at: new Date(0) })
  }
  t.equal(textOf(new Point()), '{"x":1,"at":{"$date":"1970-01-01T00:00:00.000Z"}}')
  for (const value of [new Error('a'), /a/, { deep: Promise.resolve(1) }])
    t.throws(() => textOf(value), { code: 'RINGHOLD_BAD_VALUE' })
})

test('the codec is bypassed for primitives, bytes and explicit content types', async (t) => {
  const codec: Codec = {
    contentType: 'application/x-none',
    encode: () => String(t.fail('the codec was called')),
    decode: () => 0,
  }
  for (const value of ['text', 5, true, null, Buffer.from('a')]) {
    t.strictSame(encode(value, { codec }), encode(value))
  }
  t.equal(encode({ a: 1 }, { codec, contentType: 'application/json' }).value, '{"a":1}')
})

async function connected(t: Test, options: RingholdOptions): Promise<Ringhold> {
  const client = await Ringhold.connect(options)
  t.teardown(() => client.destroy())
  return client
}

test('clients with and without a codec read the same cache', async (t) => {
  const { urls: nodes } = await fakeFleet(t)
  const plain = await connected(t, { nodes })
  const typed = await connected(t, { nodes, codec: typedJson })
  const user = { name: 'Ada', born: new Date(0), tags: new Set(['a']) }
  await typed.set('user', user)
  t.strictSame([await plain.get('user'), await typed.get('user')], [user, user])
  await plain.set('user', { name: 'Eve' })
  t.strictSame(await typed.getMany(['user']), [{ name: 'Eve' }])
  t.strictSame(await typed.getOrSet('day', () => new Date(5)), new Date(5), 'the loading caller gets the stored value')
  t.strictSame(await typed.update<Date>('day', (day) => new Date(Number(day) + 1)), new Date(6))
  const packed = typed.cache('packed', { codec: msgpack })
  await packed.set('map', new Map([[1, 2n]]))
  t.strictSame(await packed.get('map'), new Map([[1, 2n]]))
})

test('a value that the codec cannot decode is a miss, and an error is emitted', async (t) => {
  const { urls: nodes } = await fakeFleet(t)
  const plain = await connected(t, { nodes })
  const typed = await connected(t, { nodes, codec: msgpack })
  const codes: string[] = []
  typed.on('error', ({ code }) => codes.push(code))
  const spoil = () => plain.set('a', Buffer.from([0xc1]), { contentType: 'application/msgpack' })
  await spoil()
  t.strictSame([await typed.get('a'), await typed.getEntry('a')], [undefined, undefined])
  t.strictSame(await typed.lookup('a'), { found: false, reason: undefined })
  await until(() => codes.join() === 'RINGHOLD_BAD_REPLY', 'one error event')
  t.strictSame(await typed.getOrSet('a', () => ({ is: 'loaded' })), { is: 'loaded' })
  await spoil()
  t.strictSame(await typed.update('a', (value) => ({ was: value ?? 'nothing' })), { was: 'nothing' })
  await plain.set('b', '{', { contentType: 'application/json' })
  await t.rejects(plain.get('b'), { code: 'RINGHOLD_BAD_REPLY' }, 'without a codec, the call rejects')
})

test('the constructor rejects an invalid codec', async (t) => {
  const others = [null, 'msgpack', {}, { ...typedJson, decode: 5 }, { ...typedJson, contentType: 'application/json' }]
  for (const codec of others as Codec[]) {
    t.throws(() => new Ringhold({ nodes: 'http://127.0.0.1:1', codec }), { code: 'RINGHOLD_BAD_OPTION' })
  }
})

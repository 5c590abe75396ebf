/** Typed arrays come back from both codecs as they were stored, and each reader gets its own. */
import { isDeepStrictEqual, types } from 'node:util'
import { runInNewContext } from 'node:vm'
import * as fc from 'fast-check'
import { msgpack } from '#sdk/adapters/msgpack.js'
import { copyOfEncoded, decode, encode } from '#sdk/codecs/codec.js'
import { typedArrayKinds } from '#sdk/codecs/typed-arrays.js'
import { type Cache, Ringhold, type StandardSchema, typedJson } from '#sdk/index.js'
import { patienceMs } from '#support/until.ts'
import { test } from '#tap'
import { seed } from '../seed.ts'
import { sharedFleet } from './in-process-fleet.ts'

const kinds = typedArrayKinds.map((kind) => globalThis[kind] as Float32ArrayConstructor)

/** Generates views with any bits, at an offset into a larger buffer. A fifth of them are empty. */
const arrays = fc
  .tuple(fc.constantFrom(...kinds), fc.uint8Array({ minLength: 64, maxLength: 64 }), fc.nat(3), fc.nat(4))
  .map(([Kind, bytes, at, length]) => new Kind(bytes.slice().buffer, at * Kind.BYTES_PER_ELEMENT, length))
const { value: values } = fc.letrec((tie) => ({
  value: fc.oneof(
    { maxDepth: 3 },
    arrays,
    fc.array(tie('value'), { maxLength: 3 }),
    fc.dictionary(fc.constantFrom('a', '0', '$Float32Array'), tie('value'), { noNullPrototype: true }),
    fc.tuple(arrays, tie('value')).map((pair) => new Map([pair])),
    tie('value').map((member) => new Set([member])),
  ),
}))

/** Inverts every bit that a reader can reach through the value's arrays. */
function spoil(value: unknown): void {
  if (types.isTypedArray(value)) {
    const bytes = new Uint8Array(value.buffer)
    bytes.set(bytes.map((byte) => ~byte))
  } else
    for (const member of types.isMap(value) || types.isSet(value) ? value : Object.values(value as object))
      spoil(member)
}

const schema: StandardSchema = { '~standard': { version: 1, validate: (value) => ({ value }) } }
const setups = { plain: {}, near: { nearCache: {} }, schema: { schema }, both: { nearCache: {}, schema } }
let keys = 0

for (const [name, codec] of Object.entries({ typedJson, msgpack })) {
  test(`${name} preserves typed arrays at any depth, and no reader can change another's value`, async (t) => {
    const nodes = (await sharedFleet(1)).map(({ clientUrl }) => clientUrl)
    const client = await Ringhold.connect({ nodes, connectTimeoutMs: patienceMs, timeoutMs: patienceMs })
    t.teardown(() => client.destroy())
    for (const [setup, options] of Object.entries(setups)) {
      const cache = client.cache(`arrays-${setup}`, { codec, ...options }) as Cache
      const comesBack = async (value: unknown) => {
        const [loadedKey, key] = [`${++keys}`, `${++keys}`]
        await cache.set(key, value)
        const read = await Promise.all([1, 2].map(() => cache.getOrSet(loadedKey, () => value)))
        const isIntact = (copy: unknown) => {
          const isEqual = isDeepStrictEqual(copy, value)
          spoil(copy)
          return isEqual
        }
        for (let round = 0; round < 3; round++) {
          read.push(...(await Promise.all([cache.get(key), cache.get(key), cache.getOrSet(loadedKey, () => 0)])))
          if (!read.splice(0).every(isIntact)) return false
        }
        return true
      }
      await t.resolves(fc.assert(fc.property(values, comesBack), { seed, numRuns: 25 }), setup)
    }
    t.ok(Number(client.stats().nearCache?.hits) > 0, 'the near caches have served reads')
  })

  test(`${name} stores a subclass or an array of another realm as its built-in kind`, async (t) => {
    const given = [new (class Vector extends Float32Array {})([1]), runInNewContext('Int16Array.of(-2)')]
    t.ok(isDeepStrictEqual(copyOfEncoded(encode(given, { codec }), codec), [Float32Array.of(1), Int16Array.of(-2)]))
  })
}

test('the stored forms are little-endian', async (t) => {
  const text = (value: unknown) => encode(value, { codec: typedJson }).value
  const hex = (value: unknown) => Buffer.from(encode(value, { codec: msgpack }).value).toString('hex')
  t.equal(text(Float32Array.of(0.5)), '{"$Float32Array":"AAAAPw=="}')
  t.equal(text([Buffer.of(1)]), '[{"$Buffer":"AQ=="}]')
  t.equal(hex([Buffer.of(1), Uint8Array.of(2), new DataView(Uint8Array.of(3).buffer)]), '93c40101c40102c40103')
  t.equal(hex(Float32Array.of(0.5)), 'c70504070000003f')
  const others = [Int8Array, Uint8ClampedArray, Int16Array, Uint16Array, Int32Array, Uint32Array, Float32Array]
  t.strictSame(
    [...others, Float64Array, BigInt64Array, BigUint64Array].map((Kind) => hex(new Kind(0))),
    ['00', '02', '03', '04', '05', '06', '07', '08', '09', '0a'].map((kind) => `d404${kind}`),
  )
})

test('a typed array of an unknown kind or a wrong length cannot be decoded', async (t) => {
  const badReply = { code: 'RINGHOLD_BAD_REPLY' }
  for (const hex of ['d404ff', 'd5040700', 'c70004'])
    t.throws(() => decode(Buffer.from(hex, 'hex'), msgpack.contentType, msgpack), badReply)
  t.throws(() => decode(Buffer.from('{"$Float32Array":"AA=="}'), typedJson.contentType), badReply)
})

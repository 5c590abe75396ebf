import { isDeepStrictEqual } from 'node:util'
import * as fc from 'fast-check'
import { decode, encode } from '#sdk/codecs/codec.js'
import { defaultLimits } from '#sdk/protocol/index.js'
import { test } from '#tap'
import { holds } from '../../property.ts'

function roundTrip(value: unknown): unknown {
  const { value: stored, contentType } = encode(value)
  return decode(Buffer.from(stored), contentType)
}

test('JSON values, strings and bytes survive a round trip', async (t) => {
  const text = fc.string({ unit: 'grapheme' })
  const bytes = fc.uint8Array()
  const json = fc.jsonValue({ stringUnit: 'binary' }).filter((value) => !hasMinusZero(value))
  await holds(
    t,
    'values',
    fc.property(fc.oneof(text, bytes, json), (value) => isDeepStrictEqual(roundTrip(value), value)),
    2000,
  )
  for (const value of [null, false, 0, '', 'null', '{"a":1}', [], {}, new Uint8Array(0), '\ufeffbom', '\0']) {
    t.strictSame(roundTrip(value), value)
  }
})

/** Returns whether a value contains negative zero, which JSON.stringify turns into 0. */
function hasMinusZero(value: unknown): boolean {
  if (typeof value === 'object' && value !== null) return Object.values(value).some(hasMinusZero)
  return Object.is(value, -0)
}

test('the content type distinguishes JSON, strings and bytes', async (t) => {
  t.equal(encode({ a: 1 }).contentType, 'application/json')
  t.equal(encode('a').contentType, 'text/plain; charset=utf-8')
  t.equal(encode(new Uint8Array(1)).contentType, 'application/octet-stream')
  t.equal(encode(Buffer.from('a')).contentType, 'application/octet-stream; type=buffer')
  t.equal(encode(Buffer.from('a'), { contentType: 'image/png' }).contentType, 'image/png')
  t.equal(encode('{}', { contentType: 'application/json' }).contentType, 'application/json')
})

test('a Buffer comes back as a Buffer, a Uint8Array as a Uint8Array', async (t) => {
  const buffer = roundTrip(Buffer.from('hello')) as Buffer
  t.ok(Buffer.isBuffer(buffer))
  t.equal(buffer.toString('base64'), 'aGVsbG8=')
  t.equal((roundTrip(new Uint8Array(5)) as Uint8Array).constructor, Uint8Array)
  t.equal((roundTrip(Buffer.alloc(0)) as Buffer).constructor, Buffer)
})

test('decoded bytes are copied into their own buffer of exactly their length', async (t) => {
  const network = Buffer.alloc(65_536, 1)
  for (const type of ['application/octet-stream', 'application/octet-stream; type=buffer', 'image/png']) {
    for (const length of [0, 1, 64, 65, 1_024, 1_025, network.length]) {
      const value = decode(network.subarray(0, length), type) as Uint8Array
      t.strictSame([value.length, value.byteOffset, value.buffer.byteLength], [length, 0, length], `${type} ${length}`)
      value.fill(2)
    }
  }
  t.ok(
    network.every((byte) => byte === 1),
    'modifying a value does not change the network buffer',
  )
  const floats = Float32Array.of(0.5, 1.5)
  t.strictSame(new Float32Array((roundTrip(new Uint8Array(floats.buffer)) as Uint8Array).buffer as ArrayBuffer), floats)
})

test('values stored by clients that predate the Buffer content type decode unchanged', async (t) => {
  const rows: [type: string, stored: string, value: unknown][] = [
    ['text/plain; charset=utf-8', '', ''],
    ['text/plain; charset=utf-8', 'é€😀', 'é€😀'],
    ['application/json', '{"a":[1,null,"x"]}', { a: [1, null, 'x'] }],
    ['application/json', '{}', {}],
    ['application/json', 'null', null],
    ['application/json', '"1970-01-01T00:00:00.000Z"', '1970-01-01T00:00:00.000Z'],
    ['application/octet-stream', 'ab', Uint8Array.of(97, 98)],
    ['application/octet-stream', '', new Uint8Array(0)],
  ]
  for (const [type, stored, value] of rows) t.strictSame(decode(Buffer.from(stored), type), value, type)
})

test('a detached array is rejected, but an empty one is accepted', async (t) => {
  const bytes = new Uint8Array(4)
  structuredClone(bytes, { transfer: [bytes.buffer] })
  t.throws(() => encode(bytes), { code: 'RINGHOLD_BAD_VALUE' })
  for (const empty of [new Uint8Array(0), Buffer.alloc(0), new Uint8Array(new ArrayBuffer(4), 4)]) {
    t.equal(encode(empty).value.length, 0)
  }
})

test('a value over the byte limit and a malformed content type are rejected', async (t) => {
  const limits = { ...defaultLimits, valueBytesMax: 4 }
  const options = { limits }
  for (const value of ['abcd', '😀', Buffer.alloc(4), 1234]) t.doesNotThrow(() => encode(value, options))
  for (const value of ['abcde', '😀a', '€€', Buffer.alloc(5), 12345, { a: 1 }]) {
    t.throws(() => encode(value, options), { code: 'RINGHOLD_VALUE_TOO_LARGE' }, String(value))
  }
  t.throws(() => encode('a', { contentType: 'nonsense' }), { code: 'RINGHOLD_BAD_CONTENT' })
})

test('values from other clients are decoded by their content type', async (t) => {
  const rows: [type: string, stored: string, value: unknown][] = [
    ['application/json; charset=utf-8', '[1]', [1]],
    ['APPLICATION/JSON', '[1]', [1]],
    ['application/problem+json', '{"a":1}', { a: 1 }],
    ['text/html', '<p>', '<p>'],
    ['text/plain;charset="UTF-8"', 'é', 'é'],
    ['text/plain; charset=latin1', 'a', new Uint8Array([97])],
    ['image/png', 'a', new Uint8Array([97])],
    ['application/x-www-form-urlencoded', 'hello', 'hello'],
    ['application/x-www-form-urlencoded', '', ''],
    ['application/x-www-form-urlencoded', '5', '5'],
    ['application/x-www-form-urlencoded', ' {"a":1}', { a: 1 }],
    ['application/x-www-form-urlencoded', '[1]', [1]],
    ['application/x-www-form-urlencoded', '[1] note', '[1] note'],
    ['nonsense', 'a', new Uint8Array([97])],
    ['', 'a', new Uint8Array([97])],
  ]
  for (const [type, stored, value] of rows) t.strictSame(decode(Buffer.from(stored), type), value, type)
  const image = Uint8Array.of(0x89, 0x50)
  t.strictSame(decode(image, 'application/x-www-form-urlencoded'), image, 'as curl --data-binary sends it')
})

test('bytes that do not match their content type throw RINGHOLD_BAD_REPLY', async (t) => {
  const refused = { code: 'RINGHOLD_BAD_REPLY' }
  t.throws(() => decode(Buffer.from('{'), 'application/json'), refused)
  t.throws(() => decode(new Uint8Array(0), 'application/json'), refused)
  t.throws(() => decode(new Uint8Array([0xff]), 'text/plain'), refused)
})

test('a stored integer that would lose digits as a number is decoded as a string', async (t) => {
  const rows: [stored: string, read: unknown][] = [
    ['9007199254740992', 2 ** 53],
    ['9007199254740993', '9007199254740993'],
    [' -9223372036854775808\n', '-9223372036854775808'],
    ['9'.repeat(400), '9'.repeat(400)],
    [JSON.stringify(2 ** 60), 2 ** 60],
    [JSON.stringify(1e21), 1e21],
    ['1.0', 1],
    ['-0', -0],
  ]
  for (const type of ['application/json', 'application/ld+json; charset=utf-8'])
    for (const [stored, read] of rows) t.equal(decode(Buffer.from(stored), type), read, stored)
})

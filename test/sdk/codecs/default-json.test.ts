import { inspect, isDeepStrictEqual } from 'node:util'
import { runInNewContext } from 'node:vm'
import * as fc from 'fast-check'
import { copyOfEncoded, encode } from '#sdk/codecs/codec.js'
import { typedJson } from '#sdk/index.js'
import { test } from '#tap'
import { holds } from '../../property.ts'
import { plainValues, typedValues } from '../typed-values.ts'

const stored = (value: unknown) => encode(value, { keepsTypes: true })
const roundTrip = (value: unknown) => copyOfEncoded(stored(value))
const badValue = { code: 'RINGHOLD_BAD_VALUE' }
const at = new Date(0)

/** A model that shows only the result of its `toJSON`. */
const model = (shown: unknown) => Object.assign(Object.create({ toJSON: () => shown }), { hidden: new Map() })

class Row {
  id = 1
  get total(): never {
    throw new Error('an inherited getter was read')
  }
}

/** Generates values with everything that JSON converts or omits, except the types that need a tag. */
const { value: untypedValues } = fc.letrec((tie) => ({
  value: fc.oneof(
    { maxDepth: 4 },
    plainValues,
    fc.constantFrom<unknown>(-0, () => 1, Symbol('a'), Object(5), Object('a'), '\ud800'),
    fc.constantFrom<unknown>(new Row(), Object.create(null), runInNewContext('({ a: [1] })')),
    fc.constantFrom<unknown>({ a: undefined }, { toJSON: (name: unknown) => [name] }, model(undefined)),
    fc.constant(Object.assign(() => 1, { toJSON: () => 'function' })),
    fc.array(tie('value'), { maxLength: 3 }),
    fc.dictionary(fc.constantFrom('a', '$date', '$object', '__proto__'), tie('value'), { maxKeys: 3 }),
    tie('value').map((shown) => model({ $map: shown })),
  ),
}))

test('every listed type comes back at any depth, also from the result of toJSON', async (t) => {
  const comesBack = (value: unknown) =>
    isDeepStrictEqual(roundTrip(value), value) && isDeepStrictEqual(roundTrip([model(value)]), [value])
  await holds(t, 'comes back', fc.property(typedValues, comesBack), 2_000)
  for (const value of [at, 5n, Float32Array.of(1), new Map(), new Set()]) t.ok(comesBack(value), inspect(value))
  t.ok(isDeepStrictEqual(roundTrip(runInNewContext('[new Date(0), new Map([[1, NaN]])]')), [at, new Map([[1, 0 / 0]])]))
  t.ok(isDeepStrictEqual(roundTrip(Object.assign(new Row(), { at })), { id: 1, at }))
  t.ok(Number.isNaN((roundTrip([new Date(Number.NaN)]) as Date[])[0]?.getTime()))
})

test('any other value has exactly the bytes of JSON.stringify, and keeps them beside a Date', async (t) => {
  const isPlain = (value: unknown) => {
    const { value: bytes, contentType } = stored([value])
    const text = JSON.stringify([value])
    if (contentType !== 'application/json' || String(bytes) !== text) return false
    return isDeepStrictEqual(roundTrip([value, at]), [...JSON.parse(text), at])
  }
  await holds(t, 'is plain', fc.property(untypedValues, isPlain), 2_000)
})

test('toJSON is called once, whichever format is chosen', async (t) => {
  for (const shown of [{ 0: 'a', empty: {} }, { at }, { bytes: Uint8Array.of(1) }]) {
    const toJSON = t.captureFn(() => shown)
    encode({ model: { toJSON } }, { keepsTypes: true, events: { warn: () => t.fail('a warning') } })
    t.equal(toJSON.calls.length, 1)
  }
})

test('a patched toJSON of BigInt does not turn it into a string', async (t) => {
  Object.assign(BigInt.prototype, { toJSON: () => 'patched' })
  const copies = [roundTrip({ id: 1n }), roundTrip(1n)]
  Reflect.deleteProperty(BigInt.prototype, 'toJSON')
  t.ok(isDeepStrictEqual(copies, [{ id: 1n }, 1n]))
})

test('an error of the walk is not hidden by a fallback to plain JSON, and a deep value keeps its types', async (t) => {
  const parent = { children: new Map<number, unknown>() }
  parent.children.set(1, parent)
  t.throws(() => stored(model(parent)), { ...badValue, message: /circular/ })
  t.throws(() => stored(model({ at, later: Promise.resolve(1) })), { ...badValue, message: /await it first/ })
  const deep = Array.from({ length: 1_000 }).reduce((inner) => [inner], 1)
  t.equal(String(stored(deep).value), JSON.stringify(deep))
  t.equal(stored([deep, at]).contentType, typedJson.contentType)
})

test('a value whose content would be lost is rejected, also beside or inside a type with a tag', async (t) => {
  const invalid = new Date(Number.NaN)
  for (const value of [Number.NaN, 1 / 0, Object(1 / 0), invalid, model(Number.NaN), undefined, new Error('a')])
    t.throws(() => stored(value), badValue, inspect(value))
  for (const it of [Promise.resolve(1), new Blob(['a']), new Headers(), new ArrayBuffer(1)])
    for (const value of [it, { at, it }, new Map([[1, it]]), { set: new Set([[it]]) }])
      t.throws(() => stored(value), badValue, inspect(value))
  const cycles = [{ at }, { rows: Array(10_000).fill({ id: 1 }) }].map((it) => Object.assign(it, { self: it }))
  const map = new Map()
  for (const value of [...cycles, map.set(1, map)]) t.throws(() => stored(value), { ...badValue, message: /circular/ })
})

test('a content type asks for plain JSON', async (t) => {
  t.equal(encode({ at }, { keepsTypes: true, contentType: 'application/json' }).value, JSON.stringify({ at }))
})

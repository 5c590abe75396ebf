import { jsonOf } from '#sdk/codecs/json.js'
import { test } from '#tap'

class Money {
  readonly #cents = 5

  get cents(): number {
    return this.#cents
  }
}

class Options {
  readonly limit: number | undefined
}

/** A thenable that imitates a query builder, which runs its query only when it is awaited. */
const query = Object.fromEntries([
  ['sql', 'select 1'],
  ['then', () => {}],
])

test('a value that JSON cannot represent or would silently change is rejected with advice', async (t) => {
  const cycle: { self?: unknown } = {}
  cycle.self = cycle
  const rows: [value: unknown, message: RegExp][] = [
    [undefined, /undefined/],
    [() => 1, /function/],
    [Symbol('s'), /symbol/],
    [1n, /String\(value\)/],
    [{ deep: 1n }, /BigInt/],
    [cycle, /circular/],
    [Number.NaN, /NaN/],
    [Number.POSITIVE_INFINITY, /Infinity/],
    [new Date(Number.NaN), /an invalid Date into null/],
    [new Map(), /a Map: store \[\.\.\.value\]/],
    [new Set([1]), /a Set/],
    [Promise.resolve(1), /await it first/],
    [query, /await it first/],
    [new Float64Array(1), /as a Uint8Array/],
    [new ArrayBuffer(1), /as a Uint8Array/],
    [new Error('not found'), /message of an Error/],
    [Object.assign(new TypeError('no'), { code: 'E' }), /message of a TypeError/],
    [/a/, /a RegExp into \{\}/],
    [new URLSearchParams('a=1'), /an? URLSearchParams into \{\}/],
    [new Blob(['abc']), /a Blob into \{\}/],
    [new Headers({ a: '1' }), /a Headers into \{\}/],
    [new Money(), /a Money into \{\}: store a plain object/],
    [{ load: () => 1 }, /an Object into \{\}/],
    [{ toJSON: () => undefined }, /cannot be serialized as JSON/],
    [{ toJSON: () => null }, /null/],
    [
      {
        toJSON() {
          throw new Error('broken')
        },
      },
      /broken/,
    ],
  ]
  for (const [value, message] of rows)
    t.throws(() => jsonOf(value), { code: 'RINGHOLD_BAD_VALUE', message }, String(message))
})

test('an object that would become {} is rejected at any depth', async (t) => {
  const rows: [value: unknown, message: RegExp][] = [
    [{ user: Promise.resolve(1) }, /in `user`: the value is a promise/],
    [{ page: { users: [{}, Promise.resolve(1)] } }, /in `1`: the value is a promise/],
    [{ users: Object.fromEntries([['then', () => {}]]) }, /in `users`: the value is a promise/],
    [{ byId: new Map([[1, 2]]) }, /in `byId`: JSON would drop the contents of a Map/],
    [{ ids: new Map().keys() }, /in `ids`/],
    [[new Headers()], /in `0`/],
    [{ error: new Error('a') }, /in `error`: JSON would drop the message/],
    [{ pattern: /a/ }, /in `pattern`.*store its source and flags/],
    [{ file: new Blob(['a']) }, /in `file`.*read it first/],
    [{ bytes: new ArrayBuffer(1) }, /in `bytes`.*Uint8Array/],
  ]
  for (const [value, message] of rows)
    t.throws(() => jsonOf(value), { code: 'RINGHOLD_BAD_VALUE', message }, String(message))
})

test('all other values serialize exactly as with JSON.stringify', async (t) => {
  const values = [
    {},
    [],
    [{}],
    Object.create(null),
    new Options(),
    { a: undefined },
    { options: new Options(), money: new Money(), text: Object(''), none: [] },
    { at: new Date(0), never: new Date(Number.NaN), ratio: Number.NaN, list: [undefined] },
    { vector: new Float32Array(0), bytes: Buffer.from('a') },
    { toJSON: () => ({}), hidden: new Map() },
    new URL('http://a/{}'),
    Object(5),
  ]
  for (const value of values) t.equal(jsonOf(value), JSON.stringify(value))
})

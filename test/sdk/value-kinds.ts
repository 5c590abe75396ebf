/** Examples for each row of the table in docs/values.md, with what each format makes of them. */
import { createSecretKey } from 'node:crypto'
import { EventEmitter } from 'node:events'
import { Readable } from 'node:stream'
import { isDeepStrictEqual, types } from 'node:util'
import { runInNewContext } from 'node:vm'
import { msgpack } from '#sdk/adapters/msgpack.js'
import { json, typedJson } from '#sdk/index.js'

export const codecs = { default: undefined, typedJson, json, msgpack }
export type FormatName = keyof typeof codecs
export const refused = Symbol('refused')

export interface Kind {
  readonly name: string
  readonly make: () => unknown
  /** What a reader gets for such a member, by format. */
  readonly results: Readonly<Record<FormatName, unknown>>
}

export class ObjectId {
  readonly #text: string
  constructor(text: string) {
    this.#text = text
  }
  toJSON(): string {
    return this.#text
  }
  toString(): string {
    return this.#text
  }
}

class TokyoDate extends Date {
  override toISOString(): string {
    return new Date(this.getTime() + 9 * 3_600_000).toISOString().replace('Z', '+09:00')
  }
}

/** Returns an instance of a class with these fields. */
export const instanceOf = (fields: object): object => Object.assign(new (class Model {})(), fields)
const errorOf = (fields: object): object => Object.assign(new Error(), fields)
const emitterOf = (fields: object): object => Object.assign(Object.create(EventEmitter.prototype), fields)
const thenable = (fields: object) => Object.assign(Object.fromEntries([['then', () => {}]]), fields)

const kind = (name: string, make: () => unknown, result: unknown, others: object = {}): Kind => ({
  name,
  make,
  results: { default: result, typedJson: result, json: result, msgpack: result, ...others },
})

const at = new Date(0)
const isoText = at.toISOString()
const temporalTexts = {
  Instant: '2027-01-02T03:04:05.000000006Z',
  ZonedDateTime: '2027-10-31T02:30:00+01:00[Europe/Berlin]',
  PlainDate: '2027-01-31',
  PlainTime: '03:04:05',
  PlainDateTime: '2027-01-31T03:04:05',
  PlainYearMonth: '2027-01',
  PlainMonthDay: '02-29',
  Duration: '-P1Y2DT90M',
}
export const temporalOf = (name: string, from: unknown) => Reflect.get(globalThis, 'Temporal')[name].from(from)

const opaque: Record<string, () => unknown> = {
  'an Error': () => new Error('down'),
  'an Error with fields': () => Object.assign(new TypeError('down'), { code: 'E' }),
  'an Error of another realm': () => runInNewContext('new Error("down")'),
  'a DOMException': () => new DOMException('down'),
  'a Node.js stream': () => Readable.from(['a']),
  'a web stream': () => new Blob(['a']).stream(),
  'an async generator': async function* () {},
  'a plain async iterable': () => ({ async *[Symbol.asyncIterator]() {} }),
  'a plain iterable': () => ({ *[Symbol.iterator]() {} }),
  'a promise': () => Promise.resolve(1),
  'a query': () => thenable({ sql: 'select 1', catch: () => {} }),
  'a thenable without data': () => thenable({}),
  'a KeyObject': () => createSecretKey('secret', 'utf8'),
  'a KeyObject with a field': () => Object.assign(createSecretKey('secret', 'utf8'), { kid: 'a' }),
  'a WeakMap': () => new WeakMap(),
  'a WeakRef': () => new WeakRef(at),
  'a locale': () => new Intl.Locale('de'),
  'an ArrayBuffer': () => new ArrayBuffer(1),
  'a Blob with a field': () => Object.assign(new Blob(['a']), { name: 'a' }),
  Headers: () => new Headers({ a: 'b' }),
  'an iterator': () => new Set([1]).keys(),
  'a Map with equal IDs': () => new Map([1, 2].map((row) => [new ObjectId('a'), row])),
  'a Set with an ID and its text': () => new Set([new ObjectId('a'), 'a']),
  'a Set of functions': () => new Set([String, Number]),
  'a Set with equal bigints': () => new Set([1n, { toJSON: () => 1n }]),
}
const bothRefuse = { typedJson: refused, msgpack: refused }

export const kinds: readonly Kind[] = [
  kind('a date with a zone', () => new TokyoDate(0), '1970-01-01T09:00:00.000+09:00'),
  kind(
    'a date with its own toJSON',
    () =>
      new (class extends Date {
        override toJSON = () => 'today'
      })(0),
    'today',
  ),
  kind('a subclass of Date with the same text', () => new (class extends Date {})(0), at, { json: isoText }),
  kind('a Date', () => new Date(0), at, { json: isoText }),
  kind('a bigint', () => 7n, 7n, { json: refused }),
  kind('NaN', () => Number.NaN, Number.NaN, { json: null }),
  kind('a Map', () => new Map([[new ObjectId('a'), at]]), new Map([['a', at]]), { json: refused }),
  kind('a Set of equal objects', () => new Set([{}, {}, 1n, '1']), new Set([{}, {}, 1n, '1']), { json: refused }),
  kind('a Buffer', () => Buffer.of(1), Buffer.of(1), {
    json: { type: 'Buffer', data: [1] },
    msgpack: Uint8Array.of(1),
  }),
  kind('a typed array', () => Int16Array.of(1), Int16Array.of(1), { json: { 0: 1 } }),
  ...Object.entries(temporalTexts).map(([name, text]) =>
    kind(name, () => temporalOf(name, text), temporalOf(name, text), { json: text, msgpack: refused }),
  ),
  kind('a URL', () => new URL('http://a/b?c'), new URL('http://a/b?c'), { json: 'http://a/b?c', msgpack: refused }),
  kind('a RegExp', () => /^\/a[/]\n/giu, /^\/a[/]\n/giu, { json: refused, msgpack: refused }),
  kind('an object with toJSON', () => new ObjectId('a'), 'a'),
  kind('an Error with toJSON', () => Object.assign(new Error('down'), { toJSON: () => ({ code: 1 }) }), { code: 1 }),
  kind('an error from toJSON', () => ({ toJSON: () => ({ error: new Error('down') }) }), refused),
  ...Object.entries(opaque).map(([name, make]) => kind(name, make, refused)),
  kind('a DataView', () => new DataView(Uint8Array.of(1).buffer), refused, { msgpack: Uint8Array.of(1) }),
  kind('a lazy relation', () => thenable({ id: 1 }), { id: 1 }, bothRefuse),
  kind('an instance', () => instanceOf({ id: 1 }), { id: 1 }),
  kind('a subclass of EventTarget', () => Object.assign(new (class extends EventTarget {})(), { id: 1 }), { id: 1 }),
  kind('an instance without fields', () => instanceOf({}), {}),
  kind('a model with a WeakMap', () => instanceOf({ id: 1, seen: new WeakMap() }), { id: 1, seen: {} }, bothRefuse),
  kind('a model with an error', () => instanceOf({ last: [new Error('down')] }), refused),
  kind('a model with a DOMException', () => instanceOf({ last: new DOMException('down') }), refused),
  kind(
    'a model with an error of another realm',
    () => instanceOf({ last: runInNewContext('new Error("a")') }),
    refused,
  ),
  kind(
    'a model with an error without a message',
    () => instanceOf({ last: errorOf({ code: 1 }) }),
    { last: { code: 1 } },
    bothRefuse,
  ),
  kind('a model with an AggregateError', () => instanceOf({ last: new AggregateError([new Error('a')]) }), refused),
  kind(
    'a model with an error that has only a cause',
    () => instanceOf({ last: new Error('', { cause: 'a' }) }),
    refused,
  ),
  kind('a model with a SuppressedError', () => instanceOf({ last: new SuppressedError(new Error('a'), 1) }), refused),
  kind(
    'a model with a message in a field, and a cause',
    () => instanceOf({ last: Object.assign(new Error(undefined, { cause: 1 }), { message: 'a' }) }),
    { last: { message: 'a' } },
    bothRefuse,
  ),
  kind(
    'a model with a message in a field',
    () => instanceOf({ last: errorOf({ message: 'a' }) }),
    { last: { message: 'a' } },
    bothRefuse,
  ),
  kind(
    'a model with a failed pool',
    () => instanceOf({ pool: emitterOf({ last: [new Error('down')] }) }),
    { pool: { last: [{}] } },
    bothRefuse,
  ),
  kind(
    'a model with a failed socket',
    () => instanceOf({ db: { pipe: String, on: String, errored: new Error('down') } }),
    { db: { errored: {} } },
    bothRefuse,
  ),
  kind('a model with a socket', () => instanceOf({ db: { port: 1, pipe: String, on: String } }), { db: { port: 1 } }),
  kind('a model with a promise', () => instanceOf({ posts: Promise.resolve([]) }), refused),
  kind('a model with a Date', () => instanceOf({ at }), { at }, { json: { at: isoText } }),
]

/** Compares like `isDeepStrictEqual`, which does not see the content of a Temporal object. */
export function isSameValue(one: unknown, other: unknown): boolean {
  const textOf = (value: unknown) =>
    JSON.stringify(value, (_, it) => (typeof it === 'bigint' ? String(it) : types.isMap(it) ? [...it] : it))
  return isDeepStrictEqual(one, other) && textOf(one) === textOf(other)
}

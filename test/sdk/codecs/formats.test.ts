import { EventEmitter } from 'node:events'
import { inspect } from 'node:util'
import { runInNewContext } from 'node:vm'
import { copyOfEncoded, decode, encode, encodingOf } from '#sdk/codecs/codec.js'
import { encodeMessage } from '#sdk/pubsub/arguments.js'
import { test } from '#tap'
import { codecs, type FormatName, instanceOf, isSameValue, kinds, refused, temporalOf } from '../value-kinds.ts'

const badValue = { code: 'RINGHOLD_BAD_VALUE' }
const roundTrip = (value: unknown, format: FormatName = 'default') => {
  const options = encodingOf(codecs[format])
  return copyOfEncoded(encode(value, options), options.codec)
}

for (const format of Object.keys(codecs) as FormatName[])
  test(`${format} does with each kind of member what the table says`, async (t) => {
    for (const { name, make, results } of kinds) {
      const result = results[format]
      // An instance at the top is no model.
      for (const holderOf of [(it: unknown) => ({ it }), (it: unknown) => instanceOf({ it })])
        if (result === refused)
          t.throws(() => roundTrip(holderOf(make()), format), { ...badValue, message: /^in `\w+`: .+: \w+/ }, name)
        else t.ok(isSameValue(roundTrip(holderOf(make()), format), { it: result }), name)
    }
  })

test('a refusal names the member, also in a Map', async (t) => {
  t.throws(() => roundTrip([{ reason: new Error('a') }]), { message: /in `reason`.*an Error: store a plain object/ })
  t.throws(() => roundTrip(new Map([['signing', new WeakMap()]])), { message: /in `signing`.*a WeakMap/ })
})

test("the result of a model's toJSON may hold what the model may hold", async (t) => {
  const model = Object.create({ toJSON: () => ({ id: 1, seen: new WeakMap() }) })
  t.strictSame(roundTrip([model]), [{ id: 1, seen: {} }])
  t.throws(() => roundTrip(model), badValue)
})

test('Temporal objects keep what their usual text would lose', async (t) => {
  const monrovia = temporalOf('Instant', '1970-01-01T00:00:00Z').toZonedDateTimeISO('Africa/Monrovia')
  t.ok(monrovia.equals(roundTrip(monrovia)), 'an offset with seconds')
  const duration = roundTrip(temporalOf('Duration', { hours: 30, milliseconds: 1_500 })) as Record<string, number>
  t.strictSame([duration.hours, duration.seconds, duration.milliseconds], [30, 0, 1_500])
  const moved = Buffer.from('{"$ZonedDateTime":"1970-01-01T05:00:00+05:00[Europe/Berlin]"}')
  t.equal(
    Reflect.get(Object(decode(moved, codecs.typedJson.contentType)), 'epochMilliseconds'),
    0,
    "a zone's new rules",
  )
})

test('an object that only calls itself a URL is stored as its fields', async (t) => {
  t.strictSame(roundTrip([instanceOf({ id: 1, [Symbol.toStringTag]: 'URL' })]), [{ id: 1 }])
})

test('raw JSON is written as its text, whether or not its value needs a tag', async (t) => {
  const raw = Reflect.get(JSON, 'rawJSON')('1')
  for (const format of ['default', 'typedJson'] as const)
    for (const other of [2, 2n]) t.strictSame(roundTrip([raw, other], format), [1, other])
})

test('a value that is too deep for the walk is stored as plain JSON, whose refusals still apply', async (t) => {
  const deepOf = (leaf: unknown) => Array.from({ length: 20_000 }).reduce((inner) => [inner], leaf)
  for (const format of ['default', 'json'] as const) {
    const options = encodingOf(codecs[format])
    t.equal(String(encode(deepOf(1), options).value), JSON.stringify(deepOf(1)))
    for (const leaf of [new Map([[1, 2]]), new Error('a')]) t.throws(() => encode(deepOf(leaf), options), badValue)
  }
  t.throws(() => roundTrip(deepOf(1), 'typedJson'), { ...badValue, message: /too deeply/ })
})

test('a value with an unknown or malformed tag cannot be decoded', async (t) => {
  const contents = {
    $Later: ['a'],
    $date: ['soon 1', '2027-13-01', 5, {}],
    $bigint: ['', '0x1', 1, null],
    $map: ['', [[1]], ['ab'], null],
    $set: ['ab', null],
    $number: ['1', 1, null],
    $undefined: [0],
    $Buffer: ['!!!!', [1], null],
    $Int8Array: ['a b', [1]],
    $object: ['a', [], null],
    $URL: ['/a', ['http://a/']],
    $RegExp: ['a', '/(/', '/a/z', 1],
    $PlainDate: ['2027-02-30', { year: 1, month: 1, day: 1 }],
    $Duration: ['1h', {}, null],
  }
  const undecodable = { code: 'RINGHOLD_BAD_REPLY', cause: { name: 'TagError' } }
  for (const [tag, all] of Object.entries(contents))
    for (const content of all) {
      const text = JSON.stringify({ a: { $set: [{ [tag]: content }] } })
      t.throws(() => decode(Buffer.from(text), codecs.typedJson.contentType), undecodable, text)
    }
  // An unknown extension type, a bigint that is a number, a Map of numbers, and a Set that is a string.
  for (const hex of ['91d40900', 'd40101', 'd5029101', 'd503a161'])
    t.throws(() => decode(Buffer.from(hex, 'hex'), codecs.msgpack.contentType, codecs.msgpack), undecodable, hex)
})

test('bytes of another realm are bytes, as a value, as a message and from a codec', async (t) => {
  const bytes: Uint8Array = runInNewContext('Uint8Array.of(1, 2)')
  for (const codec of Object.values(codecs)) {
    const expected = { value: Uint8Array.of(1, 2), contentType: 'application/octet-stream' }
    t.equal(encode(bytes, encodingOf(codec)).contentType, expected.contentType, inspect(codec?.contentType))
    t.strictSame(encodeMessage(bytes, { codec }), expected)
    t.not(encodeMessage(bytes, { codec }).value, bytes, 'a message has its own copy')
  }
  t.equal(encode(bytes, { contentType: 'image/png' }).value, bytes)
  const codec = { contentType: 'application/x-own', encode: () => bytes, decode: String }
  t.strictSame(encode({}, { codec }).value, Uint8Array.of(1, 2))
})

test('an instance is warned of with its class and its getters, none of which is called', async (t) => {
  class Step {
    id = 1
    get secret(): never {
      throw new Error('called')
    }
  }
  class Reply extends Step {
    steps = [{ id: 1 }]
    get text(): never {
      throw new Error('called')
    }
    set setting(_: unknown) {}
  }
  const shadowed = () => Object.defineProperty(new (class extends Step {})(), 'secret', { value: 1, enumerable: true })
  const result = instanceOf({ reply: new Reply() })
  const pool = Object.assign(Object.create(EventEmitter.prototype), { last: new Reply() })
  for (const codec of Object.values(codecs)) {
    const warningsOf = (value: unknown) => {
      const warnings: string[] = []
      encode(value, { ...encodingOf(codec), events: { warn: (_code, message) => void warnings.push(message) } })
      return warnings
    }
    for (const value of [new Reply(), { replies: [new Reply(), new Reply()] }, result, [result]])
      t.match(warningsOf(value), [/class "Reply" .* getters.*: "text", "secret"\. Store a plain object/])
    t.match(warningsOf([new Step(), new Reply()]), [/"Step"/, /"Reply"/])
    const withJson = Object.assign(new Reply(), { toJSON: () => 'text' })
    for (const value of [[instanceOf({ pool })], [withJson], shadowed()]) t.strictSame(warningsOf(value), [])
  }
})

test("the work for a page of an API's results grows in proportion to its items", async (t) => {
  class Item {
    id = 1
    get label(): string {
      return 'item'
    }
  }
  const inPool = (last: unknown) =>
    instanceOf({ id: 1, pool: Object.assign(Object.create(EventEmitter.prototype), { last }) })
  const readsOf = (newItem: () => unknown, length: number) => {
    let reads = 0
    const data = new Proxy(Array.from({ length }, newItem), {
      get(items, name) {
        if (name === '0') reads++
        return Reflect.get(items, name)
      },
    })
    const page = new (class {
      data = data
      async *[Symbol.asyncIterator]() {}
    })()
    encode(page, { ...encodingOf(undefined), events: { warn() {} } })
    return reads
  }
  for (const newItem of [() => new Item(), () => inPool(new Item()), () => inPool(new Error('closed'))])
    t.equal(readsOf(newItem, 100), readsOf(newItem, 1), `the first item is read equally often: ${newItem}`)
})

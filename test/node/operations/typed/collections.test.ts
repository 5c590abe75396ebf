/** Tests the typed operations on hashes, sets and sorted sets at the coordinator, and the validation of requests. */
import { deepStrictEqual } from 'node:assert'
import {
  encodeOperation,
  hashFieldsMax,
  type Operation,
  packTags,
  RingholdError,
  tagsMax,
  unpackTags,
} from '@ringhold/sdk/internal/protocol'
import * as fc from 'fast-check'
import { operate } from '#node/operations/operate.js'
import { attachOperation } from '#node/operations/typed/commands.js'
import { NodeCommand } from '#node/replication/node-command.js'
import { test } from '#tap'
import { sampledRuns } from '../../../sample.ts'
import { contextAt } from '../context.ts'
import { TypedKey } from './typed-key.ts'

const infinity = Number.POSITIVE_INFINITY
const maybe = <T>(values: fc.Arbitrary<T>) => fc.option(values, { nil: undefined, freq: 2 })

test('a sorted set that is written and trimmed equals a sorted list, and its ranges have the right ranks', async (t) => {
  const names = fc.constantFrom('', 'a', 'ab', 'b', 'c', 'd', 'e')
  const scores = fc.oneof(fc.integer({ min: -2, max: 3 }), fc.constantFrom(0.5, infinity, -infinity))
  const step = fc.record({
    pairs: fc.array(fc.tuple(names, scores), { maxLength: 5 }),
    only: maybe(fc.constantFrom('higher' as const, 'lower' as const)),
    trim: fc.record({ keepHighest: maybe(fc.integer({ min: 1, max: 5 })), removeBelow: maybe(scores) }),
    range: fc.record({
      min: maybe(scores),
      max: maybe(scores),
      offset: maybe(fc.nat(3)),
      limit: maybe(fc.nat(4)),
      descending: fc.boolean(),
    }),
  })
  const property = fc.property(fc.array(step, { maxLength: 12 }), (steps) => {
    const key = new TypedKey()
    let sorted: [string, number][] = []
    for (const { pairs, only, trim, range } of steps) {
      const model = new Map(sorted)
      for (const [name, score] of pairs) {
        const before = model.get(name) ?? score
        model.set(name, only === undefined ? score : (only === 'higher' ? Math.max : Math.min)(before, score))
      }
      const added = model.size - sorted.length
      sorted = [...model]
        .sort(([one, a], [other, b]) => (a === b ? (one < other ? -1 : 1) : a - b))
        .filter(([, score]) => score >= (trim.removeBelow ?? -infinity))
        .slice(-(trim.keepHighest ?? infinity))
      const elements = { names: pairs.map(([name]) => name), scores: pairs.map(([, score]) => score) }
      const { copies: _, ...written } = { copies: 0, ...key.run({ type: 'sortedSet.set', ...elements, only, ...trim }) }
      const { min = -infinity, max = infinity, offset = 0, limit = infinity, descending } = range
      const inRange = (descending ? [...sorted].reverse() : sorted)
        .map(([member, score], rank) => ({ member, score, rank }))
        .filter(({ score }) => score >= min && score <= max)
      const found = [
        written,
        key.run({ type: 'sortedSet.range', ...range }),
        key.run({ type: 'sortedSet.count', min, max }),
        inRange.map(({ member }) => ({ member, ...key.run({ type: 'sortedSet.get', name: member, descending }) })),
        key.entry !== undefined,
      ]
      const expected = [{ stored: true, added, size: sorted.length }, inRange.slice(offset, offset + limit)]
      deepStrictEqual(found, [...expected, inRange.length, inRange, sorted.length > 0])
    }
  })
  await t.resolves(fc.assert(property, { numRuns: sampledRuns(500) }))
})

test('a full collection refuses a new element, unless the write also trims it', async (t) => {
  const names = Array.from({ length: hashFieldsMax }, (_, at) => at.toString(36))
  const tooLarge = { code: 'RINGHOLD_VALUE_TOO_LARGE' }
  const key = new TypedKey({ valueBytesMax: 8_388_608 })
  key.run({ type: 'sortedSet.set', names, scores: names.map((_, at) => at) })
  const increment = { type: 'sortedSet.increment', name: 'newest', by: 9 } as const
  t.throws(() => key.run({ ...increment, renewTtl: true, ttlMs: 5 }), tooLarge)
  t.strictSame([key.writes, key.entry?.expiresAt], [1, undefined])
  t.match(key.run({ ...increment, keepHighest: hashFieldsMax }), { size: hashFieldsMax, value: 9 })
  t.throws(() => key.run({ type: 'sortedSet.remove', names: [...names, 'newest'] }), tooLarge)
  t.throws(() => new TypedKey({ valueBytesMax: 9 }).run({ type: 'memberSet.add', names: ['too long'] }), tooLarge)
})

test('a TTL applies to a new key, or with `renewTtl` to every write, even one that changes no element', async (t) => {
  const key = new TypedKey({ ttlMs: 500 })
  const expiryAfter = (settings: object) => {
    key.now += 10
    key.run({ type: 'memberSet.add', names: ['a'], ...settings })
    return key.entry?.expiresAt
  }
  t.equal(expiryAfter({ ttlMs: 100, ifPresent: true }), undefined)
  t.equal(expiryAfter({ ttlMs: 100 }), 120)
  t.equal(expiryAfter({ ttlMs: 100 }), 120)
  t.equal(key.writes, 1)
  t.equal(expiryAfter({ ttlMs: 100, renewTtl: true }), 140)
  t.equal(expiryAfter({ renewTtl: true }), 550, "the cache's default")
  t.equal(expiryAfter({ countsCopies: true }), 550)
  t.equal(key.writes, 4)
  t.throws(() => new TypedKey().run({ type: 'hash.increment', name: 'a', renewTtl: true }), {
    code: 'RINGHOLD_BAD_TTL',
  })
})

test("a write adds its tags to the key's, and fails as a whole if they are too many", async (t) => {
  const key = new TypedKey()
  const add = (tags: string[]) => key.run({ type: 'hash.increment', name: 'n', tags: packTags(tags) })
  for (const tags of [['a'], [], ['b', 'a'], ['b']]) add(tags)
  t.throws(() => add(Array.from({ length: tagsMax - 1 }, (_, at) => String(at))), { code: 'RINGHOLD_BAD_OPTION' })
  t.strictSame(unpackTags(key.entry?.tags as Uint8Array), ['a', 'b'])
  t.equal(key.run({ type: 'hash.get', name: 'n' }), '4')
})

test('a field is incremented like in Redis, within the integers that are exact in JavaScript', async (t) => {
  const rows: [stored: string, by: number, result: string][] = [
    ['41', 1, '42'],
    ['0.1', 0.2, '0.3'],
    ['1.5', -2, '-0.5'],
    ['1e-3', 1e-7, '0.0010001'],
    ['9007199254740993', -2, '9007199254740991'],
    ['9007199254740991', 1, 'RINGHOLD_OUT_OF_RANGE'],
    ['1', 1e300, 'RINGHOLD_OUT_OF_RANGE'],
    ['9e4931', 9e15, 'RINGHOLD_OUT_OF_RANGE'],
    ['', 1, 'RINGHOLD_NOT_A_NUMBER'],
    ['inf', 1, 'RINGHOLD_NOT_A_NUMBER'],
    ['12 apples', 1, 'RINGHOLD_NOT_A_NUMBER'],
    ['1', infinity, 'RINGHOLD_BAD_OPTION'],
  ]
  for (const [stored, by, result] of rows) {
    const key = new TypedKey()
    key.run({ type: 'hash.set', names: ['n'], values: [stored] })
    const increment = () => key.run({ type: 'hash.increment', name: 'n', by })
    const fails = result.startsWith('RINGHOLD')
    if (fails) t.throws(increment, { code: result })
    else t.match(increment(), { value: Number(result), size: 1 })
    t.equal(key.run({ type: 'hash.get', name: 'n' }), fails ? stored : result)
  }
})

test('an operation on another type or on a damaged collection is an error, and changes nothing', async (t) => {
  const writes: [Operation, string][] = [
    [{ type: 'hash.set', names: ['a'], values: ['1'] }, 'RINGHOLD_NOT_A_HASH'],
    [{ type: 'memberSet.add', names: ['a'] }, 'RINGHOLD_NOT_A_SET'],
    [{ type: 'sortedSet.increment', name: 'a' }, 'RINGHOLD_NOT_A_SET'],
  ]
  for (const [first] of writes) {
    for (const [second, code] of writes) {
      const key = new TypedKey()
      key.run(first)
      if (first === second && key.entry !== undefined) key.entry = { ...key.entry, value: key.entry.value.subarray(1) }
      t.throws(() => key.run({ ...second, ttlMs: 5, renewTtl: true } as Operation), { code, executed: 'no' })
      t.equal(key.writes, 1)
    }
  }
})

test("a client's damaged request is refused with a code or runs, and a read cannot carry a write", async (t) => {
  const commandOf = (type: 'get' | 'set', value: Uint8Array) => {
    const command = Object.assign(NodeCommand.of({ type: 'get', cache: 'default', key: Buffer.from('k') }), { type })
    attachOperation(Object.assign(command, { value }), new Map())
    return command
  }
  const request = encodeOperation({ type: 'sortedSet.set', names: ['a', 'b'], scores: [1, 2], tags: packTags(['t']) })
  t.throws(() => commandOf('get', request), { code: 'RINGHOLD_BAD_REQUEST' })
  const codes = new Set<string>()
  for (let at = 0; at < request.length; at++) {
    for (const damaged of [
      request.subarray(0, at),
      ...[0, 2, 16, 255].map((byte) => request.slice().fill(byte, at, at + 1)),
    ]) {
      try {
        operate(commandOf('set', damaged).operation as Uint8Array, undefined, contextAt(0))
      } catch (error) {
        codes.add(error instanceof RingholdError ? error.code : String(error))
      }
    }
  }
  t.strictSame(
    [...codes].sort(),
    ['BAD_OPTION', 'BAD_REQUEST', 'BAD_TTL', 'UNSUPPORTED'].map((code) => `RINGHOLD_${code}`),
  )
})

import assert from 'node:assert'
import * as fc from 'fast-check'
import { tokensPerTable } from '#node/store/hash-index.js'
import { test } from '#tap'
import { holds } from '../../property.ts'
import { sampledRuns } from '../../sample.ts'
import { writeEntry } from './entries.ts'
import { smallStore } from './small-store.ts'

const text = (keys: readonly Uint8Array[]) => keys.map((key) => Buffer.from(key).toString())
const byBytes = (a: string, b: string) => Buffer.compare(Buffer.from(a), Buffer.from(b))
const all = { cache: 'default', prefix: new Uint8Array(0), from: { token: 0, after: undefined } }
/** Some of these ring tokens share a table of the index, and some have the same position in different tables. */
const someTokens = [0, 1, tokensPerTable - 1, tokensPerTable, tokensPerTable + 1, 16_383]

test('a listing and a count have exactly the matching keys of the selected tokens', async (t) => {
  const anyText = (minLength: number) => fc.string({ unit: fc.constantFrom('a', 'b', 'é'), minLength, maxLength: 3 })
  const anyEntry = fc.record({
    key: anyText(1),
    token: fc.constantFrom(...someTokens),
    cache: fc.constantFrom('default', 'default', 'other'),
    fate: fc.constantFrom('stays', 'stays', 'expires', 'deleted', 'stale'),
  })
  const anySelection = fc.record({
    tokens: fc.subarray(someTokens),
    prefix: fc.oneof(fc.constant(''), anyText(0)),
    after: fc.option(anyText(1), { nil: undefined }),
    includesStale: fc.boolean(),
    max: fc.integer({ min: 1, max: 5 }),
  })
  const anyEntries = fc.uniqueArray(anyEntry, {
    maxLength: 120,
    size: 'max',
    selector: ({ cache, key, token }) => `${cache} ${key} ${token}`,
  })
  await holds(
    t,
    'lists and counts match the model',
    fc.property(anyEntries, anySelection, (entries, { tokens, prefix, after, includesStale, max }) => {
      const store = smallStore()
      for (const { key, token, cache, fate } of entries) {
        // The store takes a key's ring token from its caller, so the same key must not be given two.
        const place = { token, cache, key: Buffer.from(`${key}${token}`) }
        const expiresAt = { expires: 5, stale: 500, stays: undefined, deleted: undefined }[fate]
        const contentType = fate === 'stale' ? 'application/json; stale-ms=495' : 'text/plain'
        writeEntry(store, place, { value: Buffer.from('1'), contentType, version: 1, expiresAt }, 0)
        if (fate === 'deleted') store.apply(place, { type: 'tombstone', version: 2, keptUntil: 1_000 }, 0)
      }
      const expected = tokens.map((token) =>
        entries
          .filter((entry) => entry.token === token && entry.cache === 'default')
          .filter(({ fate }) => fate === 'stays' || (fate === 'stale' && includesStale))
          .map(({ key }) => `${key}${token}`)
          .filter((key) => key.startsWith(prefix) && (token !== 1 || after === undefined || byBytes(key, after) > 0))
          .sort(byBytes),
      )
      const from = { token: 1, after: after === undefined ? undefined : Buffer.from(after) }
      const selection = { ...all, tokens, prefix: Buffer.from(prefix), from, includesStale }
      assert.deepEqual(
        store.keys(selection, max, 10).map(text),
        expected.map((keys) => keys.slice(0, max)),
      )
      assert.deepEqual(
        store.countKeys(selection, 10),
        expected.map((keys) => keys.length),
      )
    }),
    sampledRuns(500),
  )
})

test('a dropped token has no keys, even before its memory is freed', async (t) => {
  const store = smallStore()
  const keys = Array.from({ length: 3_000 }, (_, at) => `key-${at}`)
  for (const key of keys) {
    const entry = { value: Buffer.from('v'), contentType: 'text/plain', version: 1, expiresAt: undefined }
    writeEntry(store, { token: 7, cache: 'default', key: Buffer.from(key) }, entry, 0)
  }
  const selection = { ...all, tokens: [7] }
  t.strictSame(store.keys(selection, 100, 0).map(text), [keys.sort().slice(0, 100)])
  t.strictSame(store.countKeys(selection, 0), [3_000])
  store.drop([7])
  t.strictSame([store.keys(selection, 100, 0), store.countKeys(selection, 0)], [[[]], [0]])
})

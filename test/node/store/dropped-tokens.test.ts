/**
 * Tests dropping ring tokens from the store. Their entries become invisible immediately, and their memory is freed
 * incrementally.
 */

import type { ByteStore } from '#node/store/byte-store.js'
import type { Entry, KeyLocation } from '#node/store/store.js'
import { test } from '#tap'
import { removeEntry, writeEntry } from './entries.ts'
import { smallStore } from './small-store.ts'

const count = 40_000
const tokens = 50
const at = (index: number): KeyLocation => ({ token: index % tokens, cache: 'default', key: Buffer.from(`k${index}`) })
const entry = (value: string, version = 1): Entry => ({
  value: Buffer.from(value),
  contentType: 'a/b',
  version,
  expiresAt: 1e6,
})
const isOdd = (token: number): boolean => token % 2 === 1
const oddTokens = Array.from({ length: tokens }, (_, token) => token).filter(isOdd)

function filled(): ByteStore {
  const store = smallStore()
  for (let index = 0; index < count; index++) writeEntry(store, at(index), entry(`v${index}`), 0)
  return store
}

function readable(store: ByteStore): { odd: number; even: number } {
  const found = { odd: 0, even: 0 }
  for (let index = 0; index < count; index++) {
    if (store.read(at(index), 0) !== undefined) found[isOdd(at(index).token) ? 'odd' : 'even']++
  }
  return found
}

test('entries of a dropped token are invisible and uncounted before their memory is freed', async (t) => {
  const store = filled()
  const { bytes } = store.stats(0)
  t.equal(store.drop(oddTokens), count / 2)
  t.ok(store.stats(0).bytes > 0.8 * bytes, 'their memory is not freed yet')
  t.same(readable(store), { odd: 0, even: count / 2 })
  t.match(store.stats(0), { entries: count / 2, evictions: 0, expirations: 0, misses: { never: count / 2 } })
  t.same(store.digest(1), { entries: 0, low: 0, high: 0 })
  t.equal(store.version(at(1), 0), undefined)
  t.equal(removeEntry(store, at(1), 0), false)
  t.equal(store.evict(at(1), 1, 0), false)
  const page = store.page({ tokens: isOdd, changesMax: count, bytesMax: 1e9 }, 0)
  t.strictSame([page.count, page.cursor], [0, undefined])
  t.equal(store.drop(oddTokens), 0, 'a second drop removes nothing')
})

test('the memory of dropped tokens is freed incrementally', async (t) => {
  const store = filled()
  const { bytes } = store.stats(0)
  store.drop(oddTokens)
  let slices = 1
  while (store.cleanUp()) slices++
  t.ok(slices > 5, `${slices} slices`)
  t.ok(store.stats(0).bytes < 0.7 * bytes)
  t.same(readable(store), { odd: 0, even: count / 2 })
  t.equal(store.stats(0).caches.get('default')?.entries, count / 2)
})

test('a write to a dropped token is readable with any version, before and after the old entries are freed', async (t) => {
  const store = filled()
  store.drop(oddTokens)
  for (let index = 1; index < 200; index += 2) {
    t.equal(store.apply(at(index), { type: 'entry', ...entry('new', 0.5) }, 0), 'applied')
  }
  for (let settles = true; settles; settles = store.cleanUp()) {
    for (let index = 1; index < 200; index += 2) {
      if (Buffer.from(store.read(at(index), 0)?.value ?? []).toString() !== 'new')
        t.fail(`entry ${index} does not have the new value`)
    }
  }
  t.equal(store.stats(0).entries, count / 2 + 100)
  t.equal(store.digest(1).entries, 4)
  t.equal(removeEntry(store, at(1), 0), true)
})

test('expiry, eviction and compaction handle entries of dropped tokens without counting them', async (t) => {
  const store = filled()
  store.setCoordinatedTokens(() => true)
  store.drop(oddTokens)
  for (let index = 0; index < 400; index++) writeEntry(store, at(2 * index * tokens), entry('x'.repeat(60_000), 2), 0)
  store.compact()
  const { evictions, entries } = store.stats(0)
  t.equal(store.takeEvicted().evicted.filter(({ location: place }) => isOdd(place.token)).length, 0)
  while (store.sweep(2e6, 10_000) > 0);
  t.match(store.stats(2e6), { entries: 0, evictions, expirations: entries })
  t.equal(store.cleanUp(), false)
})

test('a token can be dropped repeatedly before the memory of the first drop is freed', async (t) => {
  const store = smallStore()
  for (let round = 0; round < 600; round++) {
    for (let index = 0; index < 3; index++) writeEntry(store, at(index * tokens), entry(`round ${round}`), 0)
    t.equal(store.read(at(0), 0)?.value.length, `round ${round}`.length)
    store.apply(at(3 * tokens), { type: 'tombstone', version: 1, keptUntil: 1e6 }, 0)
    if (store.drop([0]) !== 4) t.fail('the drop count does not match the records of this round')
    if (store.read(at(0), 0) !== undefined || store.stats(0).entries + store.stats(0).tombstones > 0)
      t.fail('not dropped')
  }
})

test('dropped entries stay invisible when the generation of their token wraps around', async (t) => {
  const store = smallStore()
  // A smaller drop would free its entries at once.
  const perDrop = 257
  writeEntry(store, at(1), entry('of another token'), 0)
  for (let drop = 0; drop < 256; drop++) {
    for (let key = 0; key < perDrop; key++) writeEntry(store, at((drop * perDrop + key) * tokens), entry('v'), 0)
    store.drop([0])
  }
  t.equal(store.read(at(0), 0), undefined)
  t.ok(store.read(at(1), 0))
  store.audit()
})

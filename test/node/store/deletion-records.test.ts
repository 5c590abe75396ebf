import { cachesMax, encodeTag, packTags } from '@ringhold/sdk/internal/protocol'
import { ByteStore, bytesMaxMin } from '#node/store/byte-store.js'
import type { Entry, KeyLocation } from '#node/store/store.js'
import { tagHash } from '#node/store/tag-log.js'
import { cacheFloorsMax, deletionBudgetsOf } from '#node/store/version-floors.js'
import { test } from '#tap'
import { writeEntry } from './entries.ts'
import { smallStore } from './small-store.ts'

const graceMs = 600_000
const { tombstoneBytesMax, tagRecordsMax } = deletionBudgetsOf(bytesMaxMin)
const at = (key: string, token = 1, cache = 'default'): KeyLocation => ({ token, cache, key: Buffer.from(key) })
const hashOf = (tag: string) => tagHash(encodeTag(tag))

function entry(version: number, more: Partial<Entry> = {}): Entry {
  return { value: Buffer.alloc(100), contentType: 'text/plain', version, expiresAt: undefined, ...more }
}

/** Deletes keys of token 1 with the versions 1 to `count`, and returns how many deletes the store accepted. */
function deleteMany(store: ByteStore, count: number): number {
  let applied = 0
  for (let version = 1; version <= count; version++) {
    const place = at(`${'.'.repeat(200)}${version}`)
    if (store.apply(place, { type: 'tombstone', version, keptUntil: graceMs }, 0) === 'applied') applied++
  }
  return applied
}

test('tombstones beyond their budget replace the oldest ones, and neither evict entries nor block writes', async (t) => {
  const store = smallStore()
  for (let key = 0; key < 10_000; key++) writeEntry(store, at(`session:${key}`, key), entry(1), 0)
  t.equal(deleteMany(store, 100_000), 100_000)
  const { tombstones, bytesByKind, entries } = store.stats(0)
  t.ok(bytesByKind.tombstones <= tombstoneBytesMax && bytesByKind.tombstones > 0.99 * tombstoneBytesMax)
  t.equal(entries, 10_000)
  t.equal(writeEntry(store, at('new'), entry(100_001), 0), 'created')
  t.equal(store.floors.dropped(1), 100_000 - tombstones, 'the floor covers all dropped tombstones')
  t.equal(store.floors.dropped(2), 0, 'other tokens get no floor')
  store.sweep(graceMs, 1)
  t.equal(store.floors.dropped(1), 0, 'the floor ends with their grace period')
})

test('a floor applies only up to the version at which the local copy of its token was complete', async (t) => {
  const store = smallStore()
  store.apply(at('early'), { type: 'tombstone', version: 50, keptUntil: graceMs }, 0)
  store.floors.setCeiling(1, store.floors.lastDeletion(1))
  deleteMany(store, 10_000)
  t.equal(store.floors.floor(1), 50)
  store.floors.setCeiling(1, 0)
  t.equal(store.floors.floor(1), 0)
  store.floors.setCeiling(1, Infinity)
  t.equal(store.floors.floor(1), store.floors.dropped(1))
  store.drop([1])
  t.equal(store.floors.dropped(1), 0)
})

test('invalidations that overflow the tag log delete the entries with their tags and no others', async (t) => {
  const store = smallStore()
  const count = 5 * tagRecordsMax
  const place = (row: number) => at(`row:${row}`, row % 16_384)
  for (let row = 0; row < count; row++) writeEntry(store, place(row), entry(1, { tags: packTags([`row:${row}`]) }), 0)
  writeEntry(store, at('session', 1, 'sessions'), entry(1, { tags: packTags(['row:0']) }), 0)
  store.floors.setCeiling(1, Infinity)
  // This test never runs the background sweep. Before `invalidate` drops an old tag invalidation to make space, it must
  // therefore free the invalidated entries itself.
  for (let row = 0; row < count; row += 2) {
    store.invalidate({ cache: 'default', tag: hashOf(`row:${row}`), version: 2 + row, keptUntil: graceMs }, 0)
  }
  const wrong = Array.from({ length: count }, (_, row) => row).filter(
    (row) => (store.read(place(row), 0) === undefined) !== (row % 2 === 0),
  )
  t.strictSame(wrong, [])
  t.ok(store.read(at('session', 1, 'sessions'), 0))
  t.equal(store.tagInvalidationOf('default', hashOf('row:0')), undefined, 'the oldest record was dropped')
  t.ok(store.floors.mayBeInvalidated('default', 1))
  t.notOk(store.floors.mayBeInvalidated('sessions', 1))
})

test('a dropped invalidation raises a floor only in its cache, and only if a member missed it', async (t) => {
  const store = new ByteStore({ bytesMax: bytesMaxMin, secret: [1, 2], now: 0, budgets: { tagRecordsMax: 4 } })
  store.floors.setCeiling(1, Infinity)
  const invalidate = (cache: string, from: number, isMissed: boolean) => {
    for (let tag = from; tag < from + 10; tag++)
      store.invalidate({ cache, tag, version: tag, isMissed, keptUntil: graceMs }, 0)
  }
  invalidate('pages', 10, false)
  t.equal(store.floors.floor(1), 0)
  invalidate('pages', 20, true)
  t.equal(store.floors.floor(1, 'pages'), 26)
  t.equal(store.floors.floor(1, 'sessions'), 0)
  t.strictSame(
    store.missedInvalidations(0, 100).invalidations.map(({ tag }) => tag),
    [26, 27, 28, 29],
  )
})

test('beyond the limit of per-cache floors, a floor applies to all caches', async (t) => {
  const { floors } = smallStore()
  const drop = (cache: number) =>
    floors.dropInvalidation(`cache-${cache}`, cache, { isMissed: true, keptUntil: graceMs })
  floors.setCeiling(1, Infinity)
  for (let cache = 1; cache <= cacheFloorsMax; cache++) drop(cache)
  t.equal(floors.floor(1, 'other'), 0)
  drop(cacheFloorsMax + 1)
  t.equal(floors.floor(1, 'other'), cacheFloorsMax + 2)
})

test('invalidations are forgotten after their grace period while new ones keep arriving', async (t) => {
  const store = smallStore()
  for (let row = 0; row < 5_000; row++)
    writeEntry(store, at(`row:${row}`, row), entry(1, { tags: packTags([`row:${row}`]) }), 0)
  for (let row = 0; row < 5_000; row++) {
    const now = 200 * row
    store.invalidate({ cache: 'default', tag: hashOf(`row:${row}`), version: 2 + row, keptUntil: now + graceMs }, now)
    store.cleanUp()
    store.sweep(now, 100)
  }
  t.equal(store.tagInvalidationOf('default', hashOf('row:1900')), undefined)
  t.ok(store.tagInvalidationOf('default', hashOf('row:2100')))
  t.equal(store.floors.isActive, false)
})

test('the versions of expired entries raise a floor when their table overflows within the grace period', async (t) => {
  const store = smallStore()
  const expire = (from: number, to: number, now: number) => {
    for (let version = from; version < to; version++)
      writeEntry(store, at(`k${version}`), entry(version, { expiresAt: now }), now)
  }
  for (let step = 0; step < 100; step++) expire(1 + step * 300, 301 + step * 300, step * graceMs)
  t.equal(store.floors.isActive, false, 'records older than the grace period are dropped without raising a floor')
  expire(100_000, 130_000, 100 * graceMs)
  const floor = store.floors.dropped(1)
  const uncovered = Array.from({ length: 30_000 }, (_, index) => 100_000 + index).filter(
    (version) => version > floor && store.expiredVersion(at(`k${version}`)) !== version,
  )
  t.ok(floor > 100_000)
  t.strictSame(uncovered, [])
})

test('a delete or an invalidation is accepted even if its cache would exceed the limit on caches', async (t) => {
  const store = smallStore()
  for (let cache = 0; cache < cachesMax; cache++) writeEntry(store, at('k', cache % 16_384, `c${cache}`), entry(1), 0)
  t.equal(writeEntry(store, at('k', 1, 'one-more'), entry(1), 0), 'caches')
  store.floors.setCeiling(1, Infinity)
  store.floors.setCeiling(2, Infinity)
  t.equal(store.apply(at('k', 1, 'one-more'), { type: 'tombstone', version: 7, keptUntil: graceMs }, 0), 'applied')
  t.equal(store.floors.floor(1, 'one-more'), 7)
  t.ok(store.invalidate({ cache: 'one-more', version: 9, keptUntil: graceMs }, 0))
  t.equal(store.floors.floor(2, 'one-more'), 10)
})

const removals: Record<string, (store: ByteStore) => void> = {
  'has expired': (store) => store.read(at('other'), 20),
  'was invalidated': (store) => store.invalidate({ cache: 'default', tag: hashOf('page'), version: 7 }, 0),
  'was evicted': (store) => store.evict(at('k'), 6, 0),
}
for (const [how, remove] of Object.entries(removals)) {
  test(`an older entry does not replace one that ${how}, even if nothing has looked at that one since`, async (t) => {
    const removed = () => {
      const store = smallStore()
      writeEntry(store, at('k'), entry(6, { expiresAt: 10, tags: packTags(['page']) }), 0)
      remove(store)
      return store
    }
    t.ok(removed().removedVersion(at('k'), 0) > 4)
    t.equal(removed().apply(at('k'), { type: 'entry', ...entry(4) }, 0), 'stale')
    const store = removed()
    t.throws(() => writeEntry(store, at('k'), entry(4), 0), /not higher/)
    store.apply(at('k'), { type: 'tombstone', version: 3, keptUntil: graceMs }, 0)
    t.throws(() => writeEntry(store, at('k'), entry(4), 0), /not higher/, 'nor after an even older delete')
    t.equal(store.read(at('k'), 0), undefined)
    t.equal(writeEntry(store, at('k'), entry(8), 0), 'created')
  })
}

test('a delete beyond the limit on caches adds only its own key to a filtered floor', async (t) => {
  const store = smallStore()
  for (let cache = 0; cache < cachesMax; cache++) writeEntry(store, at('k', 2, `cache-${cache}`), entry(1), 0)
  store.floors.setCeiling(1, Number.POSITIVE_INFINITY)
  store.floors.startFilter(1)
  store.apply(at('gone', 1, 'one-more'), { type: 'tombstone', version: 9, keptUntil: graceMs }, 0)
  t.strictSame(
    ['gone', 'other'].map((key) => store.floors.floorOfKey(at(key, 1, 'one-more'))),
    [9, 0],
  )
})

test('a cache clear is forgotten only when its entries have been freed, so that none comes back', async (t) => {
  const store = smallStore()
  const places = Array.from({ length: 1_000 }, (_, row) => at(`row:${row}`, row * 16))
  for (const place of places) writeEntry(store, place, entry(1), 0)
  store.invalidate({ cache: 'default', tag: undefined, version: 2, keptUntil: graceMs }, 0)
  writeEntry(store, at('newer'), entry(3), 0)
  writeEntry(store, at('tagged'), entry(3, { tags: packTags(['t']) }), 0)
  t.equal(store.forgetClear('default', 0), false)

  store.sweep(graceMs, 1)
  while (store.cleanUp());
  store.invalidate({ cache: 'default', tag: hashOf('t'), version: 4, keptUntil: 2 * graceMs }, graceMs)
  t.equal(store.forgetClear('default', 0), true)
  t.equal(store.clearedVersion('default'), -1)
  t.equal(places.filter((place) => store.read(place, graceMs)).length, 0)
  t.ok(store.read(at('newer'), graceMs))
  t.notOk(store.read(at('tagged'), graceMs), 'a later invalidation of a tag still applies')
})

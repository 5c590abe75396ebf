import { ByteStore } from '#node/store/byte-store.js'
import { Segments } from '#node/store/memory/segments.js'
import type { KeyLocation } from '#node/store/store.js'
import { brokenInvariantsOf, withoutPoison } from '#support/self-checks.ts'
import { test } from '#tap'
import { removeEntry, writeEntry } from './entries.ts'
import { smallStore, smallStoreBytes } from './small-store.ts'

let version = 0

function locationOf(key: number): KeyLocation {
  return { token: key % 8, cache: `cache-${key % 3}`, key: Buffer.from(`key:${key}`) }
}

function write(store: ByteStore, key: number, bytes: number, expiresAt?: number): void {
  const entry = { value: new Uint8Array(bytes), contentType: 'text/plain', version: ++version, expiresAt }
  writeEntry(store, locationOf(key), entry, 0)
}

test('the bookkeeping matches the entries after each kind of change', async (t) => {
  const store = new ByteStore({ bytesMax: 2 ** 19, segmentBytes: 4_096, secret: [1, 2], now: 0 })
  const each = (count: number, change: (key: number) => unknown) => () => {
    for (let key = 0; key < count; key++) change(key)
  }
  const cleanUp = (): void => {
    while (store.cleanUp());
  }
  const steps: Record<string, () => unknown> = {
    'small writes': each(2_000, (key) => write(store, key, 20, 10_000)),
    'new deadlines': each(500, (key) => write(store, key, 20, 20_000 * (key + 1))),
    'values that span segments': each(10, (key) => write(store, key, 20_000)),
    notes: each(10, (key) => store.noteOf(locationOf(key), 0)),
    deletes: each(50, (key) =>
      store.apply(locationOf(3 * key), { type: 'tombstone', version: ++version, keptUntil: 60_000 }, 0),
    ),
    'new roles': () => store.setCoordinatedTokens((token) => token % 2 === 0),
    'moves between logs': cleanUp,
    'dropped ring tokens': () => store.drop([0, 1]),
    'tag invalidations': each(10, (tag) => store.invalidate({ cache: 'cache-0', tag: tag % 5, version: ++version }, 0)),
    cleanup: cleanUp,
    'a shrinking index': each(1_500, (key) => removeEntry(store, locationOf(500 + key), 0)),
    compaction: () => store.compact(),
    expiry: () => store.sweep(5_000_000, 1_000),
    eviction: each(100, (key) => write(store, key, 9_000)),
    'a clear': () => store.clear(),
  }
  for (const [name, step] of Object.entries(steps)) {
    const broken = await brokenInvariantsOf(() => {
      step()
      store.audit()
    })
    t.strictSame(broken, [], name)
  }
})

test('a sweep audits a small store after many changes, and only while poisoning is on', async (t) => {
  const store = smallStore()
  const sweepAfter = (writes: number) => {
    for (let count = 0; count < writes; count++) write(store, 0, 1)
    return brokenInvariantsOf(() => store.sweep(0, 1))
  }
  store.occupiedTokens[100] = 1
  t.strictSame(await sweepAfter(3_000), ["a ring token's digest matches its entries and tombstones"])
  t.strictSame(await sweepAfter(1_000), [])
  withoutPoison(t)
  t.strictSame(await sweepAfter(3_000), [])
})

test('a segment that is freed twice is reported, and does not get two owners', async (t) => {
  const segments = new Segments(smallStoreBytes)
  const segment = segments.allocate()
  segments.free(segment)
  t.strictSame(await brokenInvariantsOf(() => segments.free(segment)), ['a segment is freed once'])
  t.not(segments.allocate(), segments.allocate())
})

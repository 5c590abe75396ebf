/** A cache within its `memoryShare` never loses an entry to another cache's writes. */

import { keptType } from '@ringhold/sdk/internal/protocol'
import { ByteStore } from '#node/store/byte-store.js'
import type { Entry, KeyLocation } from '#node/store/store.js'
import { test } from '#tap'
import { writeEntry } from '../entries.ts'

const mebibyte = 2 ** 20
const bytesMax = 2 * mebibyte
const zeros = new Uint8Array(8 * mebibyte)
/**
 * Maps each role to the parity of its ring tokens. In these tests the store coordinates even tokens and holds replicas
 * of odd tokens.
 */
const tokenBits = { coordinator: 0, replica: 1 } as const
type Role = keyof typeof tokenBits

function storeWith(shares: Record<string, number>): ByteStore {
  const limits = { bytesMax, segmentBytes: 16_384, shares: new Map(Object.entries(shares)) }
  const store = new ByteStore({ ...limits, secret: [1, 2], now: 0 })
  store.setCoordinatedTokens((token) => token % 2 === 0)
  return store
}

function placeOf(cache: string, key: number, role: Role = 'coordinator'): KeyLocation {
  return { token: ((key * 2 * 7_919) & 16_383) | tokenBits[role], cache, key: Buffer.from(`${role[0]}${key}`) }
}

function entryOf(bytes: number, version = 1): Entry {
  return { value: zeros.subarray(0, bytes), contentType: 'a/b', version, expiresAt: undefined }
}

function fill(store: ByteStore, cache: string, options: { count: number; bytes: number; role?: Role }): void {
  for (let key = 0; key < options.count; key++)
    writeEntry(store, placeOf(cache, key, options.role), entryOf(options.bytes), 0)
}

function entriesOf(store: ByteStore, cache: string): number {
  return store.stats(0).caches.get(cache)?.entries ?? 0
}

test('small entries within their share survive values of any size, in every combination of roles', async (t) => {
  for (const role of ['coordinator', 'replica'] as const) {
    for (const otherRole of ['coordinator', 'replica'] as const) {
      for (const bytes of [300, 30_000, 0.4 * bytesMax]) {
        const store = storeWith({ sessions: 0.5 })
        const count = Math.ceil((2 * bytesMax) / bytes)
        fill(store, 'sessions', { count: 10_000, bytes: 50, role })
        fill(store, 'files', { count, bytes, role: otherRole })
        const newest = store.version(placeOf('files', count - 1, otherRole), 0)
        t.same([entriesOf(store, 'sessions'), newest], [10_000, 1], `${role} beside ${bytes} bytes as ${otherRole}`)
      }
    }
  }
})

test('400,000 sessions survive values of 1 MB and 8 MiB, and eviction does not move them', async (t) => {
  const store = new ByteStore({ bytesMax: 48 * mebibyte, shares: new Map([['sessions', 0.5]]), secret: [1, 2], now: 0 })
  fill(store, 'sessions', { count: 400_000, bytes: 20 })
  fill(store, 'pages', { count: 60, bytes: 1_000_000 })
  fill(store, 'files', { count: 10, bytes: 8 * mebibyte })
  t.same([entriesOf(store, 'sessions'), store.version(placeOf('files', 9), 0)], [400_000, 1])
  t.ok(store.stats(0).compactedBytes < mebibyte, `compaction moved ${store.stats(0).compactedBytes} bytes`)
})

test("a value that would fit only into another cache's share is evicted immediately, with the value it replaces", async (t) => {
  for (const role of ['coordinator', 'replica'] as const) {
    const store = storeWith({ sessions: 0.8 })
    fill(store, 'sessions', { count: 1_500, bytes: 1_000 })
    fill(store, 'files', { count: 10, bytes: 1_000, role })
    const place = placeOf('files', 0, role)
    t.equal(writeEntry(store, place, entryOf(0.3 * bytesMax, 2), 0), 'replaced')
    t.same([store.read(place, 0), store.missReason(place, 0)], [undefined, 'evicted'])
    t.same([entriesOf(store, 'sessions'), entriesOf(store, 'files')], [1_500, 9], 'nothing else is evicted for it')
    const { evicted } = store.takeEvicted()
    t.same(evicted, [{ location: { ...place, key: new Uint8Array(place.key) }, version: 2, role }])
    t.equal(store.evictionThreshold(place), 3, 'repair does not bring it back')
  }
})

test('a cache whose share and index fill the memory evicts only its own entries', async (t) => {
  const store = storeWith({ tiny: 0.8, sessions: 0.1 })
  fill(store, 'sessions', { count: 190, bytes: 1_000 })
  fill(store, 'tiny', { count: 70_000, bytes: 0 })
  const { caches, bytes, evictions } = store.stats(0)
  t.ok(
    evictions > 0 && (caches.get('tiny')?.bytes ?? 0) < 0.8 * bytesMax,
    'the store is full before the cache reaches its share',
  )
  t.ok(bytes < 1.01 * bytesMax)
  t.same([entriesOf(store, 'sessions'), store.version(placeOf('tiny', 69_999), 0)], [190, 1])
  const tiny = entriesOf(store, 'tiny')
  for (let key = 0; key < 2_000; key++) {
    store.apply(placeOf('pages', key), { type: 'tombstone', version: 1, keptUntil: 1_000 }, 0)
  }
  t.same([entriesOf(store, 'tiny'), entriesOf(store, 'sessions')], [tiny, 190], 'tombstones evict nothing')
  t.ok(store.stats(0).bytes < 1.01 * bytesMax)
})

test('entries that were skipped while within their share are evicted once their cache outgrows it', async (t) => {
  const store = storeWith({ first: 0.2, second: 0.2 })
  fill(store, 'first', { count: 300, bytes: 1_000 })
  fill(store, 'second', { count: 300, bytes: 1_000 })
  fill(store, 'pages', { count: 4_000, bytes: 1_000 })
  for (let key = 300; key < 5_000; key++) {
    writeEntry(store, placeOf('second', key), entryOf(1_000), 0)
    store.read(placeOf('second', key), 0)
  }
  t.same([entriesOf(store, 'first'), store.version(placeOf('second', 0), 0)], [300, undefined])
})

test('a memory share also protects stale values that are kept past their TTL', async (t) => {
  const store = storeWith({ sessions: 0.5 })
  const stale = { ...entryOf(1_000), contentType: keptType('a/b', 600_000), expiresAt: 601_000 }
  for (let key = 0; key < 500; key++) writeEntry(store, placeOf('sessions', key), stale, 0)
  for (let key = 0; key < 4_000; key++) writeEntry(store, placeOf('pages', key), entryOf(1_000), 3_000)
  t.equal(entriesOf(store, 'sessions'), 500)
})

test('a share that moves to another cache applies to the entries that are already stored', async (t) => {
  for (const role of ['coordinator', 'replica'] as const) {
    const store = storeWith({ before: 0.6 })
    fill(store, 'after', { count: 500, bytes: 1_000, role })
    fill(store, 'before', { count: 1_100, bytes: 1_000, role })
    store.setShares(new Map([['after', 0.3]]))
    fill(store, 'files', { count: 5, bytes: 0.4 * bytesMax, role })
    t.equal(entriesOf(store, 'after'), 500, role)
    t.ok(entriesOf(store, 'before') < 800, role)
  }
})

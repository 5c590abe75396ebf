import { encodeTag, keptType, packTags } from '@ringhold/sdk/internal/protocol'
import type { ByteStore } from '#node/store/byte-store.js'
import type { KeyLocation } from '#node/store/store.js'
import { tagHash } from '#node/store/tag-log.js'
import { test } from '#tap'
import { seededRandom } from '../../../sim/random.ts'
import { writeEntry } from '../entries.ts'
import { smallStore, smallStoreBytes } from '../small-store.ts'

const objects = 7_500
const passes = 4
/** The value size of each test object. The largest is a hundred times the smallest. */
const sizes = Array.from({ length: objects }, (_, object) =>
  Math.floor(400 * 100 ** (((object * 7_919) % 1_000) / 1_000)),
)
const value = new Uint8Array(40_000)

/** Reads an object and writes it on a miss, like a cache-aside client. Returns true on a hit. */
function getOrSet(store: ByteStore, object: number, version: number): boolean {
  const place: KeyLocation = {
    token: (object * 7_919) & 16_383,
    cache: 'default',
    key: Buffer.from(`object:${object}`),
  }
  if (store.read(place, 0) !== undefined) return true
  const entry = { value: value.subarray(0, sizes[object]), contentType: 'a/b', version, expiresAt: undefined }
  writeEntry(store, place, entry, 0)
  return false
}

test('a cyclic access pattern larger than the store still gets hits, with mixed value sizes', async (t) => {
  const store = smallStore()
  const bytes = sizes.reduce((sum, size) => sum + size, 0)
  t.ok(bytes > smallStoreBytes * 3, 'not even a third of them fits')
  let hits = 0
  for (let pass = 0, version = 0; pass < passes; pass++) {
    hits = 0
    for (let object = 0; object < objects; object++) if (getOrSet(store, object, ++version)) hits++
  }
  t.ok(hits / objects > (0.5 * smallStoreBytes) / bytes, `${hits} of ${objects} objects, ${bytes} bytes`)
})

test('frequently read objects survive a scan of other objects', async (t) => {
  const store = smallStore()
  const hot = 200
  const next = seededRandom(1)
  let version = 0
  for (let turn = 0; turn < 20_000; turn++) getOrSet(store, Math.floor(next() * hot), ++version)
  for (let object = hot; object < objects; object++) {
    getOrSet(store, object, ++version)
    getOrSet(store, Math.floor(next() * hot), ++version)
  }
  let stayed = 0
  for (let object = 0; object < hot; object++) if (getOrSet(store, object, ++version)) stayed++
  t.ok(stayed > 0.9 * hot, `${stayed} of ${hot}`)
})

/**
 * Writes about `total` bytes of equally sized entries, and reads each one `reads` times so that eviction prefers to
 * keep it. Returns the number of entries written.
 */
function fill(
  store: ByteStore,
  cache: string,
  { bytes, total, reads }: { bytes: number; total: number; reads: number },
): number {
  const count = Math.floor(total / (bytes + 50))
  for (let at = 0; at < count; at++) {
    const place = { token: (at * 7_919) & 16_383, cache, key: Buffer.from(`key:${at}`) }
    writeEntry(
      store,
      place,
      { value: value.subarray(0, bytes), contentType: 'a/b', version: at + 1, expiresAt: undefined },
      0,
    )
    for (let time = 0; time < reads; time++) store.read(place, 0)
  }
  return count
}

test('a cache within its memory share loses no entries to another cache, whatever the value sizes', async (t) => {
  for (const bytes of [200, 40_000]) {
    for (const others of [200, 40_000]) {
      const left = (shares?: ReadonlyMap<string, number>) => {
        const store = smallStore(0, shares)
        const written = fill(store, 'kept', { bytes, total: 0.3 * smallStoreBytes, reads: 0 })
        fill(store, 'others', { bytes: others, total: 2 * smallStoreBytes, reads: 3 })
        const { caches, bytes: held } = store.stats(0)
        t.ok(held <= smallStoreBytes)
        return (caches.get('kept')?.entries ?? 0) / written
      }
      const what = `values of ${bytes} bytes beside others of ${others}`
      t.equal(left(new Map([['kept', 0.5]])), 1, what)
      t.ok(left() < 0.9, `${what}, without a share`)
    }
  }
})

test('entries beyond the memory share of a cache are evicted normally', async (t) => {
  const store = smallStore(0, new Map([['greedy', 0.2]]))
  fill(store, 'greedy', { bytes: 1_000, total: 2 * smallStoreBytes, reads: 0 })
  fill(store, 'others', { bytes: 1_000, total: 3 * smallStoreBytes, reads: 3 })
  const { caches } = store.stats(0)
  const share = (name: string) => (caches.get(name)?.bytes ?? 0) / smallStoreBytes
  t.ok(share('greedy') > 0.19 && share('greedy') < 0.3, String(share('greedy')))
  t.ok(share('others') > 0.6, String(share('others')))
})

test('expired, stale and invalidated entries are freed before any live entry is evicted', async (t) => {
  const ways: Record<string, (store: ByteStore) => void> = {
    expired: () => {},
    stale: () => {},
    'of a cleared cache': (store) => store.invalidate({ cache: 'old', version: 1_000_000 }, 2_000),
    'of an invalidated tag': (store) =>
      store.invalidate({ cache: 'old', tag: tagHash(encodeTag('list')), version: 1_000_000 }, 2_000),
  }
  for (const [what, end] of Object.entries(ways)) {
    const store = smallStore()
    const old = {
      value: value.subarray(0, 400),
      contentType: what === 'stale' ? keptType('application/json', 600_000) : 'a/b',
      expiresAt: { expired: 1_000, stale: 601_000 }[what],
      tags: packTags(['list']),
    }
    const half = (0.5 * smallStoreBytes) / 500
    for (let at = 0; at < half; at++) {
      const place = { token: (at * 7_919) & 16_383, cache: 'old', key: Buffer.from(`key:${at}`) }
      writeEntry(store, place, { ...old, version: at + 1 }, 0)
    }
    const living = fill(store, 'living', { bytes: 400, total: 0.4 * smallStoreBytes, reads: 0 })
    end(store)
    for (let at = 0; at < half / 2; at++) {
      const place = { token: (at * 7_919) & 16_383, cache: 'new', key: Buffer.from(`key:${at}`) }
      writeEntry(
        store,
        place,
        { value: old.value, contentType: 'a/b', version: 2_000_000 + at, expiresAt: undefined },
        3_000,
      )
    }
    const { caches } = store.stats(3_000)
    t.strictSame([caches.get('living')?.entries, caches.get('new')?.entries], [living, Math.ceil(half / 2)], what)
  }
})

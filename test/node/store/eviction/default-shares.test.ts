/** Without any setting, one cache's writes do not evict a small cache. */
import { ByteStore, bytesMaxMin } from '#node/store/byte-store.js'
import { abandonedAfterMs, defaultShareSlots } from '#node/store/eviction/shares.js'
import type { Entry, KeyLocation } from '#node/store/store.js'
import { test } from '#tap'
import { writeEntry } from '../entries.ts'

const mebibyte = 2 ** 20
const zeros = new Uint8Array(8 * mebibyte)
/** With its header and key, an entry with this value takes 1,000 bytes. */
const valueBytes = 976

/** A store with room for a little under 1,000 entries of the default size, and a clock. */
class Node {
  readonly store: ByteStore
  now = 0
  #version = 0

  constructor(shares: Record<string, number> = {}, bytesMax = 1_000_000) {
    const limits = { bytesMax, segmentBytes: bytesMax < bytesMaxMin ? 16_384 : undefined }
    this.store = new ByteStore({ ...limits, shares: new Map(Object.entries(shares)), secret: [1, 2], now: 0 })
  }

  /** Returns a new key and an entry for it. */
  next(cache: string, bytes = valueBytes): [KeyLocation, Entry] {
    const version = ++this.#version
    const location = { token: (version * 7_919) & 16_383, cache, key: Buffer.from(version.toString(36).padStart(4)) }
    return [location, { value: zeros.subarray(0, bytes), contentType: 'a/b', version, expiresAt: undefined }]
  }

  write(cache: string, count: number, bytes = valueBytes): void {
    for (let at = 0; at < count; at++) writeEntry(this.store, ...this.next(cache, bytes), this.now)
  }

  /** Writes three times the memory to the cache `pages`, and reads each page, so that it displaces unread entries. */
  flood(): void {
    for (let at = 0; at < 3_000; at++) {
      const [location, entry] = this.next('pages')
      writeEntry(this.store, location, entry, this.now)
      this.store.read(location, this.now)
    }
    this.store.audit()
  }

  entriesOf(cache: string): number {
    return this.store.stats(this.now).caches.get(cache)?.entries ?? 0
  }
}

const namesOf = (count: number): string[] => Array.from({ length: count }, (_, at) => `cache-${at}`)

test('a small cache keeps its entries, as coordinator and as replica, whenever it was first written', async (t) => {
  for (const role of ['coordinator', 'replica']) {
    for (const isFull of [false, true]) {
      const node = new Node()
      node.store.setCoordinatedTokens(() => role === 'coordinator')
      if (isFull) node.flood()
      node.write('sessions', 100)
      node.flood()
      t.equal(node.entriesOf('sessions'), 100, `as ${role} in ${isFull ? 'a full' : 'an empty'} store`)
    }
  }
})

test('caches divide what the configured shares leave of a quarter, and get a tenth each at most', async (t) => {
  for (const { shares, caches, kept } of [
    { shares: {}, caches: 1, kept: 100 },
    { shares: {}, caches: 3, kept: 62 },
    { shares: { other: 0.125 }, caches: 1, kept: 62 },
    { shares: { other: 0.25 }, caches: 1, kept: 0 },
    { shares: { other: 0.5 }, caches: 1, kept: 0 },
    { shares: { 'cache-0': 0 }, caches: 1, kept: 100 },
    { shares: { 'cache-0': 0.02 }, caches: 1, kept: 20 },
    { shares: { pages: 0.125 }, caches: 2, kept: 62 },
  ]) {
    const node = new Node(shares)
    for (const name of namesOf(caches)) node.write(name, 200)
    node.flood()
    for (const name of namesOf(caches)) t.equal(node.entriesOf(name), kept, `${name} beside ${JSON.stringify(shares)}`)
  }
})

test('the default shares follow a change of the configured ones', async (t) => {
  const node = new Node({ other: 0.5 })
  node.write('sessions', 100)
  node.write('pages', 1)
  node.store.setShares(new Map())
  node.flood()
  t.equal(node.entriesOf('sessions'), 100)
  node.store.setShares(new Map([['other', 0.5]]))
  node.flood()
  t.equal(node.entriesOf('sessions'), 0)
})

test('with too many caches none has a default share, until the others are abandoned', async (t) => {
  const node = new Node()
  for (const name of namesOf(defaultShareSlots - 1)) node.write(name, 10)
  node.flood()
  t.equal(node.entriesOf('cache-0'), 10)
  node.write('sessions', 10)
  node.flood()
  t.strictSame([node.entriesOf('cache-0'), node.entriesOf('sessions')], [0, 0])
  for (const name of namesOf(defaultShareSlots)) node.write(name, 1)
  node.now += abandonedAfterMs + 1
  node.write('sessions', 100)
  node.flood()
  t.equal(node.entriesOf('sessions'), 100)
})

test('caches that have only tombstones take no share from the others', async (t) => {
  const node = new Node()
  node.write('sessions', 100)
  for (const name of namesOf(defaultShareSlots))
    node.store.apply(node.next(name)[0], { type: 'tombstone', version: 1, keptUntil: 600_000 }, 0)
  node.flood()
  t.equal(node.entriesOf('sessions'), 100)
})

test('a cache loses its default share a day after its last write, and regains it with the next', async (t) => {
  const node = new Node({ configured: 0.02 })
  const [location, entry] = node.next('patched')
  writeEntry(node.store, location, entry, 0)
  for (const name of ['abandoned', 'configured', 'written']) node.write(name, 10)
  const counts = () => ['abandoned', 'configured', 'written', 'patched'].map((name) => node.entriesOf(name))
  node.now = abandonedAfterMs
  node.flood()
  t.strictSame(counts(), [10, 10, 10, 1])
  node.write('written', 1)
  t.ok(node.store.overwriteRanges(location, { ...entry, version: 1e9 }, [0, 1], node.now))
  node.now += 1_000
  node.flood()
  t.strictSame(counts(), [0, 10, 11, 1])
  node.write('abandoned', 10)
  node.flood()
  t.strictSame(counts(), [10, 10, 11, 1])
})

test('a cache keeps its default share after the store was cleared', async (t) => {
  const node = new Node()
  node.write('sessions', 100)
  node.flood()
  node.store.clear()
  node.write('sessions', 100)
  node.flood()
  t.equal(node.entriesOf('sessions'), 100)
})

test('the largest value fits into the smallest store beside full shares of tiny entries and tombstones', async (t) => {
  const node = new Node({}, bytesMaxMin)
  for (const name of namesOf(defaultShareSlots)) node.write(name, 20_000, 0)
  for (let at = 0; at < 30_000; at++)
    node.store.apply(node.next('cache-0')[0], { type: 'tombstone', version: 1, keptUntil: 600_000 }, 0)
  const [location, entry] = node.next('cache-0', 8 * mebibyte)
  writeEntry(node.store, location, entry, 0)
  t.equal(node.store.version(location, 0), entry.version)
})

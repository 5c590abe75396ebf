import { lockType } from '@ringhold/sdk/internal/protocol'
import { ByteStore } from '#node/store/byte-store.js'
import { markerValueBytesMax } from '#node/store/eviction/markers.js'
import { test } from '#tap'
import { SmallNet } from '../../replication/small-net.ts'
import { writeEntry } from '../entries.ts'

const bytesMax = 2 ** 20

/** Returns a full store of unread pages, which were all written only if absent if `arePagesMarkers`. */
function fullStore(pageBytes: number, arePagesMarkers = false) {
  const store = new ByteStore({ bytesMax, segmentBytes: 16_384, secret: [1, 2], now: 0 })
  const ids = Array.from({ length: 100 }, (_, id) => id)
  // A page's id is the current version, which starts above the markers' ids.
  let version = ids.length
  // All entries are in one cache, because a cache of their own would protect the markers by its default share.
  const at = (id: number) => ({ token: (id * 7_919) & 16_383, cache: 'default', key: Buffer.from(`${id}`) })
  const write = (id: number, bytes: number, contentType: string, isMarker: boolean): void => {
    const entry = { value: new Uint8Array(bytes), contentType, version: ++version, expiresAt: 60_000 }
    if (writeEntry(store, at(id), entry, 0) === 'created' && isMarker) store.noteMarker(at(id))
  }
  /** Writes pages worth this fraction of the memory. */
  const writePages = (share: number, isRead = false): void => {
    for (let bytes = 0; bytes < share * bytesMax; bytes += pageBytes + 50) {
      write(version, pageBytes, 'a/b', arePagesMarkers)
      if (isRead && version % 2 === 0) store.read(at(version - 1), 0)
    }
  }
  writePages(1.5)
  return {
    writePages,
    writeMarkers: (bytes: number, contentType = 'a/b'): void => {
      for (const id of ids) write(id, bytes, contentType, contentType !== lockType)
    },
    markers: () => ids.filter((id) => store.version(at(id), 0) !== undefined).length,
  }
}

test('markers outlive older unread entries of any size', async (t) => {
  for (const pageBytes of [20, 150, 1_000, 8_192]) {
    const { writePages, writeMarkers, markers } = fullStore(pageBytes)
    writeMarkers(40)
    writePages(0.5)
    t.equal(markers(), 100, `among pages of ${pageBytes} bytes`)
  }
})

test('a marker stays while it is renewed, and is evicted after that', async (t) => {
  const { writePages, writeMarkers, markers } = fullStore(1_000)
  for (let round = 0; round < 12; round++) {
    writeMarkers(round < 2 ? 40 + round : 50)
    writePages(0.4, true)
    t.equal(markers(), 100)
  }
  writePages(6, true)
  t.equal(markers(), 0)
})

test('a large value is no marker', async (t) => {
  const survivors = (bytes: number): number => {
    const { writePages, writeMarkers, markers } = fullStore(150)
    writeMarkers(bytes)
    writePages(0.5)
    return markers()
  }
  t.strictSame([survivors(markerValueBytesMax), survivors(markerValueBytesMax + 1)], [100, 0])
})

test('if every entry is a marker, only locks are still protected', async (t) => {
  const survivors = (contentType: string): number => {
    const { writePages, writeMarkers, markers } = fullStore(40, true)
    writeMarkers(60, contentType)
    writePages(0.5)
    return markers()
  }
  t.strictSame([survivors(lockType), survivors('a/b')], [100, 0])
})

test('a conditional write and a read-modify-write create markers, and a plain write does not', async (t) => {
  const net = new SmallNet([])
  const node = net.add('a', { bytesMax, segmentBytes: 16_384 })
  net.setView(net.all)
  net.run(100)
  const writePages = (prefix: string, count: number): void => {
    for (let at = 0; at < count; at++) node.set(`${prefix}-${at}`, 'x'.repeat(100))
  }
  const keyOf = (kind: string) => kind.padEnd(200, '.')
  writePages('old', 10_000)
  node.set(keyOf('plain'), '1')
  node.set(keyOf('conditional'), '1', { condition: { type: 'absent' } })
  node.execute({ type: 'increment', cache: 'default', key: Buffer.from(keyOf('counter')), by: 1n })
  writePages('new', 3_000)
  const values = ['plain', 'conditional', 'counter'].map((kind) => node.storedValue(keyOf(kind)))
  t.strictSame(values, [undefined, '1', '1'])
})

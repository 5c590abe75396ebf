/** Tests that the store stays within its segment limit when values have the maximum allowed size. */

import { packTags } from '@ringhold/sdk/internal/protocol'
import { ByteStore } from '#node/store/byte-store.js'
import type { KeyLocation } from '#node/store/store.js'
import { type Test, test } from '#tap'
import { seededRandom } from '../../sim/random.ts'
import { writeEntry } from './entries.ts'

const mebibyte = 2 ** 20
const largestBytes = 8 * mebibyte
const pattern = Buffer.alloc(largestBytes + 1_000)
for (let at = 0; at < pattern.length; at += 4) pattern.writeUInt32LE(at, at)
const tags = packTags(['a tag', 'another tag'])

function placeOf(cache: string, key: number): KeyLocation {
  return { token: (key * 7_919) & 16_383, cache, key: Buffer.from(key.toString(36)) }
}

/** Writes values whose content follows from their version, and counts rejected writes and corrupted reads. */
class Client {
  readonly store: ByteStore
  faults = 0
  #version = 0

  constructor(bytesMax: number, segmentBytes?: number) {
    this.store = new ByteStore({ bytesMax, segmentBytes, secret: [1, 2], now: 0 })
  }

  write(place: KeyLocation, bytes: number): void {
    const version = ++this.#version
    const value = pattern.subarray(version % 1_000, (version % 1_000) + bytes)
    const entry = { value, contentType: 'a/b', version, expiresAt: undefined, tags: bytes > 0 ? tags : undefined }
    const written = writeEntry(this.store, place, entry, 0)
    if (written !== 'created' && written !== 'replaced') this.faults++
  }

  read(place: KeyLocation): void {
    const entry = this.store.read(place, 0)
    if (entry === undefined) return
    const from = entry.version % 1_000
    if (!pattern.subarray(from, from + entry.value.length).equals(entry.value)) this.faults++
  }
}

function check(t: Test, { store, faults }: Client, segmentBytes = 2 ** 18): void {
  const { peakSegmentBytes } = store
  const { bytesMax } = store.stats(0)
  t.equal(faults, 0, 'no write was rejected and no value was corrupted')
  t.ok(peakSegmentBytes <= 1.04 * bytesMax + 20 * segmentBytes, `${peakSegmentBytes} bytes for ${bytesMax}`)
}

for (const { bytesMax, segmentBytes } of [
  { bytesMax: 16 * mebibyte },
  { bytesMax: 64 * mebibyte },
  { bytesMax: 64 * mebibyte, segmentBytes: mebibyte },
]) {
  const name = `${bytesMax / mebibyte} MiB${segmentBytes === undefined ? '' : ' in segments of 1 MiB'}`
  test(`a store of ${name} holds 8 MiB values among small ones through compaction, eviction and role changes`, async (t) => {
    const client = new Client(bytesMax, segmentBytes)
    const { store } = client
    const next = seededRandom(bytesMax)
    const below = (count: number) => Math.floor(next() * count)
    for (let round = 0; round < 24; round++) {
      for (let write = 0; write < 500; write++) {
        client.write(placeOf('pages', below(4_000)), [50, 200, 1_000, 5_000, 30_000][below(5)] as number)
        client.read(placeOf('pages', below(4_000)))
      }
      const file = placeOf('files', below(10))
      client.write(file, largestBytes - (round % 2) * below(mebibyte))
      // Three reads make eviction move the entry to the head of the log instead of dropping it.
      for (let read = 0; read < (round % 3 === 0 ? 3 : 0); read++) client.read(file)
      if (round % 8 === 7) store.setCoordinatedTokens((token) => (token + round) % 3 > 0)
      for (let slice = 0; slice < 20; slice++) store.cleanUp()
      store.compact()
    }
    for (let key = 0; key < 10; key++) client.read(placeOf('files', key))
    t.ok(store.stats(0).evictions > 0 && store.stats(0).compactedBytes > 0)
    check(t, client, segmentBytes)
  })
}

test('the index frees its segments when large values replace tiny ones', async (t) => {
  const segmentBytes = 2 ** 15
  const client = new Client(4 * mebibyte, segmentBytes)
  for (let key = 0; key < 125_000; key++) client.write(placeOf('default', 100 + key), 0)
  t.ok(client.store.stats(0).bytesByKind.index > mebibyte)
  for (let key = 0; key < 100; key++) {
    const place = placeOf('default', key)
    client.write(place, key % 50 === 0 ? 2 * mebibyte : 100_000)
    for (let read = 0; read < 3; read++) client.read(place)
  }
  const { index } = client.store.stats(0).bytesByKind
  t.ok(index < mebibyte / 4, `${index} bytes of index`)
  check(t, client, segmentBytes)
})

test('the segment size must be a power of two and at least 4,096', async (t) => {
  for (const segmentBytes of [2_048, 5_000, Number.NaN]) t.throws(() => new Client(mebibyte, segmentBytes), TypeError)
  t.throws(() => new Client(64 * 1024, 4_096), TypeError)
})

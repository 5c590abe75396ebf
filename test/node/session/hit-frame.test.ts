/**
 * A node can write the reply frame for a cache hit directly from the store. Tests that this fast path produces the same
 * bytes as the general reply encoder.
 */

import { FrameWriter, writeOutcome } from '@ringhold/sdk/internal/protocol'
import * as fc from 'fast-check'
import { ttlMsLeft } from '#node/replication/hit-sink.js'
import { HitFrame } from '#node/session/hit-frame.js'
import type { ByteStore } from '#node/store/byte-store.js'
import { rangeOf } from '#node/store/store.js'
import { knownContentTypes } from '#sdk/protocol/frame-layout.js'
import { test } from '#tap'
import { holds } from '../../property.ts'
import { removeEntry, writeEntry } from '../store/entries.ts'
import { smallStore } from '../store/small-store.ts'

const at = { token: 1, cache: 'default', key: Buffer.from('k') }
const hit = (store: ByteStore, sink: HitFrame) => store.readInto(at.token, rangeOf(at), sink.now, sink)

const entry = fc.record({
  value: fc.oneof(
    fc.uint8Array({ maxLength: 40 }),
    fc.integer({ min: 0, max: 1_048_576 }).map((length) => new Uint8Array(length).fill(length)),
  ),
  contentType: fc.oneof(fc.constantFrom(...knownContentTypes), fc.stringMatching(/^[a-z]{1,100}$/)),
  version: fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER }),
  expiresAt: fc.option(fc.double({ min: 10.5, max: 1e9, noNaN: true }), { nil: undefined }),
})

test('a hit written through the sink equals the encoded outcome', async (t) => {
  const store = smallStore()
  // Fill the store's content type table, so that further types are stored with their values.
  for (let type = 1; type <= 1_024; type++)
    writeEntry(store, at, { ...fields(0), contentType: `t/${type}`, version: type }, 10)
  const property = fc.property(entry, fc.nat(0xffff_ffff), fc.nat(20_000), (fields, id, before) => {
    removeEntry(store, at, 10)
    writeEntry(store, at, fields, 10)
    const [straight, encoded] = [new FrameWriter(), new FrameWriter()]
    for (const writer of [straight, encoded]) {
      writer.reserve(before)
      writer.skip(before)
    }
    const sink = new HitFrame(straight)
    sink.command.id = id
    sink.valueBytesMax = 1_048_576
    sink.now = 10
    if (hit(store, sink) !== 'hit') return false
    const { value, contentType, version, expiresAt } = fields
    writeOutcome(encoded, id, { type: 'hit', value, contentType, version, ttlMs: ttlMsLeft(expiresAt, 10) })
    return Buffer.compare(straight.bytes, encoded.bytes) === 0
  })
  await holds(t, 'equal frames', property, 300)

  function fields(length: number) {
    return { value: new Uint8Array(length), version: 1, expiresAt: undefined }
  }
})

test('a value too large for the client is answered with an error, and none of it is written', async (t) => {
  const store = smallStore()
  writeEntry(
    store,
    at,
    { value: new Uint8Array(101).fill(0xee), contentType: 'a/b', version: 1, expiresAt: undefined },
    10,
  )
  const writer = new FrameWriter()
  const sink = new HitFrame(writer)
  sink.valueBytesMax = 100
  t.equal(hit(store, sink), 'hit')
  t.match(Buffer.from(writer.bytes).toString('latin1'), /RINGHOLD_VALUE_TOO_LARGE.*101 bytes/)
  t.notOk(writer.bytes.includes(0xee))
})

test('a miss writes nothing through the sink', async (t) => {
  const writer = new FrameWriter()
  t.equal(hit(smallStore(), new HitFrame(writer)), 'never')
  t.equal(writer.length, 0)
})

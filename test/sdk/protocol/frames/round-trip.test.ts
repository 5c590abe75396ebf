import assert from 'node:assert'
import * as fc from 'fast-check'
import {
  allCapabilities,
  type ByteCommand,
  CommandView,
  FrameReader,
  FrameWriter,
  frameFlags,
  Names,
  type Outcome,
  protocolRelease,
  ReceivedHit,
  RingholdError,
  readAnswer,
  readCommand,
  readHello,
  readRing,
  receiveAnswer,
  writeCommand,
  writeError,
  writeHello,
  writeOutcome,
  writeRing,
} from '#sdk/protocol/index.js'
import { test } from '#tap'
import { holds } from '../../../property.ts'
import { anyCommand, anyError, anyHello, anyKey, anyOutcome } from './arbitraries.ts'

const id = fc.nat({ max: 0xffff_ffff })

/** Reads the only frame that was written. */
function onlyFrame(writer: FrameWriter): FrameReader {
  const reader = new FrameReader({ frameBytesMax: 1e6, fault: 'RINGHOLD_BAD_REQUEST' })
  reader.feed(writer.take())
  if (!reader.next()) throw new Error('the writer does not hold a complete frame')
  return reader
}

test('every command round-trips with its ID and direct flag', async (t) => {
  const names = new Names()
  await holds(
    t,
    'every command round-trips',
    fc.property(anyCommand, id, fc.boolean(), (command, number, isDirect) => {
      const writer = new FrameWriter(1)
      writeCommand(writer, command, { id: number, isDirect })
      const reader = onlyFrame(writer)
      assert.strictEqual(reader.id, number)
      assert.strictEqual((reader.flags & frameFlags.direct) !== 0, isDirect)
      assert.deepEqual(readCommand(reader, names), { ...command })
      assert.strictEqual(reader.next(), false)
    }),
  )
})

test('a write carries its sequence number and deadline when they are given', async (t) => {
  const sending = { id: 7, isDirect: true, sequence: 2 ** 32 - 1, sentMs: 12_345.6, leftMs: 1_999.5 }
  await holds(
    t,
    'idempotency keys round-trip',
    fc.property(anyCommand, (command) => {
      const writer = new FrameWriter(1)
      writeCommand(writer, command, sending)
      const view = new CommandView().read(onlyFrame(writer), new Names())
      const isWrite = command.type !== 'get'
      assert.strictEqual(view.sequence, isWrite ? 2 ** 32 - 1 : 0)
      if (isWrite) assert.deepEqual([view.sentMs, view.leftMs], [12_345, 1_999])
      writeCommand(writer, command, sending)
      assert.deepEqual(readCommand(onlyFrame(writer), new Names()), { ...command })
    }),
  )
})

test('string keys and values are encoded as UTF-8', async (t) => {
  const anyText = fc.oneof(fc.string({ unit: 'binary', maxLength: 2_000, size: 'max' }), fc.string({ maxLength: 100 }))
  await holds(
    t,
    'strings round-trip',
    fc.property(anyKey, anyText, fc.nat(100), (keyText, valueText, before) => {
      const [key, value] = [keyText, valueText].map((text) => Buffer.from(text).toString()) as [string, string]
      const writer = new FrameWriter(1)
      writer.reserve(before)
      writer.skip(before)
      writeCommand(
        writer,
        { type: 'set', cache: 'c', key, value, contentType: 'text/plain' },
        { id: 1, isDirect: true },
      )
      const reader = new FrameReader({ frameBytesMax: 1e6, fault: 'RINGHOLD_BAD_REQUEST' })
      reader.feed(writer.take().subarray(before))
      assert.ok(reader.next())
      const command = readCommand(reader, new Names()) as Extract<ByteCommand, { type: 'set' }>
      assert.strictEqual(Buffer.from(command.key).toString(), key)
      assert.strictEqual(Buffer.from(command.value).toString(), value)
    }),
  )
})

test('every outcome round-trips', async (t) => {
  await holds(
    t,
    'every outcome',
    fc.property(anyOutcome, id, (outcome, number) => {
      const writer = new FrameWriter(1)
      writeOutcome(writer, number, outcome)
      const reader = onlyFrame(writer)
      assert.strictEqual(reader.id, number)
      assert.deepEqual(readAnswer(reader), { ...outcome })
    }),
  )
})

test('a lazily decoded outcome equals the original, and provides its value on demand', async (t) => {
  await holds(
    t,
    'every outcome',
    fc.property(anyOutcome, id, (outcome, number) => {
      const writer = new FrameWriter(1)
      writeOutcome(writer, number, outcome)
      const received = receiveAnswer(onlyFrame(writer), new ReceivedHit()) as Outcome
      assert.strictEqual(received.type, outcome.type)
      if (received.type !== 'hit') assert.deepEqual(received, { ...outcome })
      else {
        const { type, value, contentType, version, ttlMs, tags } = received
        const found = { type, value, contentType, version, ttlMs, ...(tags && { tags }) }
        assert.deepEqual(found, { ttlMs: undefined, ...outcome })
        const kept = (received as ReceivedHit).kept()
        value.fill(0)
        assert.deepEqual(kept, { ttlMs: undefined, ...outcome }, 'the copy survives overwriting the receive buffer')
      }
    }),
  )
})

test('every error round-trips with its code and facts', async (t) => {
  await holds(
    t,
    'every error',
    fc.property(anyError, (error) => {
      const writer = new FrameWriter(1)
      writeError(writer, 7, error)
      const read = readAnswer(onlyFrame(writer)) as RingholdError
      assert.ok(read instanceof RingholdError)
      assert.strictEqual(read.code, error.code)
      assert.strictEqual(read.executed, error.executed)
      assert.deepEqual({ ...read.facts, executed: error.facts.executed }, { executed: undefined, ...error.facts })
    }),
  )
})

test('handshake and ring frames round-trip, and extra handshake bytes from a later version are ignored', async (t) => {
  await holds(
    t,
    'handshakes',
    fc.property(anyHello, (hello) => {
      const writer = new FrameWriter(1)
      writeHello(writer, hello)
      assert.deepEqual(readHello(onlyFrame(writer)), { release: protocolRelease, knows: allCapabilities, ...hello })
      writeHello(writer, hello)
      writer.reserve(3)
      writer.raw(new Uint8Array(3))
      writer.end()
      assert.deepEqual(readHello(onlyFrame(writer)), { release: protocolRelease, knows: allCapabilities, ...hello })
      writeRing(writer, hello.ring)
      assert.strictEqual(readRing(onlyFrame(writer)), hello.ring)
    }),
  )
})

test('interned cache names are never confused with each other', async (t) => {
  const names = new Names()
  await holds(
    t,
    'names',
    fc.property(fc.array(fc.stringMatching(/^[ab][a-c]{0,2}$/), { maxLength: 50 }), (caches) => {
      for (const cache of caches) {
        const writer = new FrameWriter()
        writeCommand(writer, { type: 'get', cache, key: 'k' }, { id: 1, isDirect: false })
        assert.strictEqual(readCommand(onlyFrame(writer), names).cache, cache)
      }
    }),
  )
})

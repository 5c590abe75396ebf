import assert from 'node:assert'
import * as fc from 'fast-check'
import {
  FrameReader,
  FrameWriter,
  frameTypes,
  isCommand,
  Names,
  RingholdError,
  readAnswer,
  readCommand,
  readHello,
  readRing,
  writeCommand,
  writeOutcome,
} from '#sdk/protocol/index.js'
import { test } from '#tap'
import { holds } from '../../../property.ts'
import { anyCommand, anyOutcome } from './arbitraries.ts'

const frameBytesMax = 100_000
const newReader = () => new FrameReader({ frameBytesMax, fault: 'RINGHOLD_BAD_REQUEST' })

/** Decodes all frames in the chunks into plain values. */
function framesIn(chunks: readonly Uint8Array[], reader = newReader()): unknown[] {
  const found: unknown[] = []
  const names = new Names()
  for (const chunk of chunks) {
    reader.feed(chunk)
    while (reader.next()) {
      const { id, type } = reader
      if (isCommand(type)) found.push({ id, type, ...plain(readCommand(reader, names)) })
      else if (type === frameTypes.hello) found.push(readHello(reader))
      else if (type === frameTypes.ring) found.push(readRing(reader))
      else found.push({ id, type, ...plain(readAnswer(reader)) })
    }
  }
  return found
}

/** Deep-copies a decoded frame, because its byte views become invalid when the reader reuses its buffer. */
function plain(value: object): object {
  const copyOf = (_key: string, part: unknown) => {
    if (typeof part === 'bigint') return `${part}n`
    return part instanceof Uint8Array ? [...part] : part
  }
  return JSON.parse(JSON.stringify(value, copyOf))
}

function split(bytes: Uint8Array, offsets: readonly number[]): Uint8Array[] {
  const sorted = [...new Set(offsets.map((place) => place % (bytes.length + 1)))].sort((a, b) => a - b)
  return [0, ...sorted].map((from, index) => bytes.slice(from, sorted[index] ?? bytes.length))
}

const anyStream = fc.array(fc.oneof(anyCommand, anyOutcome), { minLength: 1, maxLength: 12 }).map((items) => {
  const writer = new FrameWriter()
  for (const [id, item] of items.entries()) {
    if ('cache' in item) writeCommand(writer, item, { id, isDirect: true })
    else writeOutcome(writer, id, item)
  }
  return writer.take()
})

test('a stream decodes to the same frames however it is split into chunks', async (t) => {
  await holds(
    t,
    'the same frames',
    fc.property(anyStream, fc.array(fc.nat(), { maxLength: 20 }), (bytes, offsets) => {
      assert.deepEqual(framesIn(split(bytes, offsets)), framesIn([bytes]))
    }),
  )
  const writer = new FrameWriter()
  writeCommand(writer, { type: 'get', cache: 'c', key: 'k' }, { id: 1, isDirect: true })
  writeOutcome(writer, 2, { type: 'miss' })
  const bytes = writer.take()
  t.equal(framesIn([...bytes].map((byte) => Uint8Array.of(byte))).length, 2, 'byte by byte')
})

test('a frame that fits in one chunk is read without copying', async (t) => {
  const writer = new FrameWriter()
  const value = new Uint8Array(50)
  writeOutcome(writer, 1, { type: 'hit', value, contentType: 'x/y', version: 1, ttlMs: undefined })
  const bytes = writer.take()
  const reader = newReader()
  reader.feed(bytes)
  reader.next()
  const hit = readAnswer(reader) as { value: Uint8Array }
  t.equal(hit.value.buffer, bytes.buffer)
})

test('arbitrary bytes are either decoded or rejected with the configured error code', async (t) => {
  const refusedOrRead = (chunks: Uint8Array[]) => {
    try {
      framesIn(chunks)
    } catch (error) {
      assert.ok(error instanceof RingholdError, String(error))
      assert.strictEqual(error.code, 'RINGHOLD_BAD_REQUEST')
    }
  }
  await holds(
    t,
    'any bytes',
    fc.property(fc.uint8Array({ maxLength: 300 }), (bytes) => refusedOrRead([bytes])),
  )
  // Use a valid length prefix, so that the reader goes on to parse the body.
  const anyPayload = fc.tuple(fc.integer({ min: 0, max: 40 }), fc.uint8Array({ minLength: 6, maxLength: 200 }))
  await holds(
    t,
    'valid length',
    fc.property(anyPayload, ([type, rest]) => {
      const bytes = new Uint8Array(4 + rest.length)
      bytes[0] = rest.length
      bytes.set(rest, 4)
      bytes[8] = type
      refusedOrRead([bytes])
    }),
  )
  await holds(
    t,
    'one byte changed',
    fc.property(anyStream, fc.nat(), fc.integer({ min: 0, max: 255 }), (bytes, place, byte) => {
      bytes[place % bytes.length] = byte
      refusedOrRead([bytes])
    }),
  )
})

test('finish throws only if the stream ends in the middle of a frame', async (t) => {
  await holds(
    t,
    'the end of a stream',
    fc.property(anyStream, fc.nat(), (bytes, place) => {
      const reader = newReader()
      const length = place % (bytes.length + 1)
      const whole = framesIn([bytes.slice(0, length)], reader).length
      const isWithin = framesIn([bytes.slice(0, length)]).length === whole && !endsBetween(bytes, length)
      if (isWithin) assert.throws(() => reader.finish(), { code: 'RINGHOLD_BAD_REQUEST' })
      else assert.doesNotThrow(() => reader.finish())
    }),
  )
})

function endsBetween(bytes: Uint8Array, length: number): boolean {
  let at = 0
  while (at < length) at += 4 + new DataView(bytes.buffer, bytes.byteOffset).getUint32(at, true)
  return at === length
}

test('a frame with an invalid length is rejected as soon as its length prefix arrives', async (t) => {
  for (const length of [0, 5, frameBytesMax + 1, 0x7fff_ffff, 0xffff_ffff]) {
    const bytes = new Uint8Array(4)
    new DataView(bytes.buffer).setUint32(0, length, true)
    t.throws(() => framesIn([bytes]), { code: 'RINGHOLD_BAD_REQUEST' }, `${length} at once`)
    t.throws(() => framesIn([...bytes].map((byte) => Uint8Array.of(byte))), { code: 'RINGHOLD_BAD_REQUEST' })
  }
})

test('the reader allocates memory for the bytes received, not for the declared length', async (t) => {
  const big = new FrameReader({ frameBytesMax: 0x7fff_ffff, fault: 'RINGHOLD_BAD_REPLY' })
  const before = process.memoryUsage().arrayBuffers
  const bytes = new Uint8Array(20)
  new DataView(bytes.buffer).setUint32(0, 0x7fff_fff0, true)
  big.feed(bytes)
  t.equal(big.next(), false)
  t.ok(process.memoryUsage().arrayBuffers - before < 1_000_000)
})

test('the reader releases a chunk once it has been consumed', async (t) => {
  const writer = new FrameWriter()
  for (let id = 1; id <= 100; id++) writeOutcome(writer, id, { type: 'miss' })
  const reader = newReader()
  reader.feed(writer.take())
  while (reader.next());
  t.ok(reader.bytes.length >= 1_000)
  reader.feed(new Uint8Array(0))
  t.equal(reader.bytes.length, 0)
})

test('a large frame is reassembled from many chunks', async (t) => {
  const value = Uint8Array.from({ length: 1_048_576 }, (_, index) => index * 7)
  const writer = new FrameWriter()
  writeCommand(writer, { type: 'set', cache: 'c', key: 'k', value, contentType: 'x/y' }, { id: 1, isDirect: true })
  writeOutcome(writer, 2, { type: 'miss' })
  const bytes = writer.take()
  const reader = new FrameReader({ frameBytesMax: 2_000_000, fault: 'RINGHOLD_BAD_REQUEST' })
  const found: (Uint8Array | string)[] = []
  for (let at = 0; at < bytes.length; at += 65_536) {
    reader.feed(bytes.subarray(at, at + 65_536))
    while (reader.next()) {
      if (!isCommand(reader.type)) found.push((readAnswer(reader) as { type: string }).type)
      else found.push((readCommand(reader, new Names()) as { value: Uint8Array }).value.slice())
    }
  }
  t.equal(Buffer.compare(found[0] as Uint8Array, value), 0)
  t.equal(found[1], 'miss')
})

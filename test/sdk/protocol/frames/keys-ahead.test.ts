import {
  type CommandView,
  FrameReader,
  FrameWriter,
  framesAheadMax,
  frameTypes,
  isCommand,
  KeysAhead,
  Names,
  readCommand,
  writeCommand,
  writeSignal,
} from '@ringhold/sdk/internal/protocol'
import * as fc from 'fast-check'
import { test } from '#tap'
import { holds } from '../../../property.ts'

const command = fc.record({
  type: fc.constantFrom('get', 'set', 'delete', 'ping'),
  cache: fc.constantFrom('default', 'sessions'),
  key: fc.string({ minLength: 1, maxLength: 20 }),
})

/** Returns whether a view's key is the last field of a frame. */
const isAllOf = (view, frame) => view.to === frame.end && view.isIn(frame)

test('look-ahead returns the keys of the next frames in order, without affecting the reader', async (t) => {
  const property = fc.property(fc.array(command, { minLength: 1, maxLength: 80 }), fc.nat(4_000), (commands, cut) => {
    const { reader, chunks, names } = receive(commands, cut)
    const ahead = new KeysAhead()
    const read: string[] = []
    let at = 0
    ahead.frames = 0
    for (const chunk of chunks) {
      reader.feed(chunk)
      while (reader.next()) {
        if (at === ahead.frames) {
          ahead.visit(reader, names)
          if (ahead.frames < 1 || ahead.frames > framesAheadMax) return false
          at = 0
        }
        const found = ahead.keys[at++] as CommandView
        if (isCommand(reader.type)) {
          const { type, bytes, end } = reader
          const isAll = isAllOf(found, reader)
          if (!found.isIn(reader)) return false
          const { cache, key } = readCommand(reader, names)
          const isSame = found.cache === cache && text(found.bytes.subarray(found.from, found.to)) === text(key)
          if (
            !isSame ||
            found.isWrite !== (type !== frameTypes.get) ||
            found.bytes !== bytes ||
            found.to > end ||
            isAll !== (type !== frameTypes.set)
          )
            return false
          read.push(`${cache} ${text(key)}`)
        } else if (found.to > 0 || found.isIn(reader)) return false
      }
    }
    const wanted = commands.filter(({ type }) => type !== 'ping').map(({ cache, key }) => `${cache} ${key}`)
    return read.join('\n') === wanted.join('\n')
  })
  await holds(t, 'keys ahead', property, 500)
})

test('look-ahead finds every remaining command in the chunk', async (t) => {
  const commands = Array.from({ length: 10 }, (_, index) => ({ type: 'get', cache: 'default', key: `k${index}` }))
  const { reader, chunks, names } = receive(commands, 0)
  reader.feed(chunks[0] as Uint8Array)
  reader.next()
  readCommand(reader, names)
  reader.next()
  const ahead = new KeysAhead()
  ahead.visit(reader, names)
  const keys = ahead.keys.slice(0, ahead.frames).map(({ bytes, from, to }) => text(bytes.subarray(from, to)))
  t.same(keys, ['k1', 'k2', 'k3', 'k4', 'k5', 'k6', 'k7', 'k8', 'k9'])
  t.ok(isAllOf(ahead.keys[0], reader), 'the first key belongs to the current frame')
  t.notOk(isAllOf(ahead.keys[1], reader))
})

test('look-ahead tolerates bytes that are not valid frames', async (t) => {
  const property = fc.property(fc.uint8Array({ maxLength: 200 }), (junk) => {
    const { reader, chunks, names } = receive([{ type: 'get', cache: 'default', key: 'k' }], 0)
    reader.feed(Buffer.concat([chunks[0] as Uint8Array, junk]))
    reader.next()
    const ahead = new KeysAhead()
    ahead.visit(reader, names)
    return ahead.frames <= framesAheadMax
  })
  await holds(t, 'no hang, no error', property, 1_000)
})

interface SampleCommand {
  readonly type: string
  readonly cache: string
  readonly key: string
}

function receive(commands: readonly SampleCommand[], cut: number) {
  const writer = new FrameWriter()
  const value = Uint8Array.of(1, 2, 3)
  for (const [id, { type, cache, key }] of commands.entries()) {
    if (type === 'get' || type === 'delete') writeCommand(writer, { type, cache, key }, { id, isDirect: true })
    else if (type === 'set')
      writeCommand(writer, { type, cache, key, value, contentType: 'a/b' }, { id, isDirect: true })
    else writeSignal(writer, 'ping')
  }
  const bytes = writer.take()
  const chunks = [bytes.subarray(0, cut % bytes.length), bytes.subarray(cut % bytes.length)].filter(
    ({ length }) => length > 0,
  )
  const reader = new FrameReader({ frameBytesMax: 1_000_000, fault: 'RINGHOLD_BAD_REQUEST' })
  return { reader, chunks, names: new Names() }
}

function text(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString()
}

import * as fc from 'fast-check'
import { FrameBuffer } from '#node/session/frame-buffer.js'
import { FrameReader, FrameWriter } from '#sdk/protocol/index.js'
import { test } from '#tap'
import { holds } from '../../property.ts'

/** Encodes one frame per string, with the string as its body and IDs counting from 1. */
function framesOf(bodies: readonly string[]): Uint8Array {
  const writer = new FrameWriter()
  for (const [at, text] of bodies.entries()) {
    writer.begin(1, at + 1, 0, text.length)
    writer.latin1(text)
    writer.end()
  }
  return new Uint8Array(writer.bytes)
}

const step = fc.record({ bytes: fc.integer({ min: 1, max: 400 }), isLent: fc.boolean(), frames: fc.nat({ max: 12 }) })
const bodies = fc.array(fc.string({ unit: fc.constantFrom('a', 'b', 'c'), maxLength: 120 }), {
  minLength: 1,
  maxLength: 60,
})

test('frames are read intact however owned and borrowed chunks are split, and wherever reading pauses', async (t) => {
  await holds(
    t,
    'borrowed chunks are overwritten as soon as they are returned',
    fc.property(bodies, fc.array(step, { minLength: 1, maxLength: 20 }), (sent, steps) => {
      const reader = new FrameReader({ frameBytesMax: 1_000, fault: 'RINGHOLD_BAD_REQUEST' })
      const frameBuffer = new FrameBuffer(reader)
      const read: string[] = []
      const readSome = (frames: number) => {
        for (let left = frames; left > 0 && frameBuffer.next(); left--) {
          read.push(`${reader.id}:${Buffer.from(reader.rest()).toString('latin1')}`)
        }
      }
      const all = framesOf(sent)
      for (let at = 0, turn = 0; at < all.length; turn++) {
        const { bytes, isLent: isBorrowed, frames } = steps[turn % steps.length] as (typeof steps)[0]
        const chunk = all.slice(at, at + bytes)
        at += bytes
        if (!isBorrowed) {
          frameBuffer.add(chunk, false)
          readSome(frames)
          continue
        }
        frameBuffer.add(chunk, true)
        readSome(frames)
        frameBuffer.keep()
        chunk.fill(0xff)
      }
      readSome(Number.POSITIVE_INFINITY)
      const expected = sent.map((text, at) => `${at + 1}:${text}`)
      return read.join() === expected.join() && !frameBuffer.hasMore()
    }),
    1_000,
  )
})

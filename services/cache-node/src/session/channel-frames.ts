/** Encodes the frames that a node sends on a pub/sub connection, as the binary strings that an outbox takes. */
import { channelFrameTypes, contentTypeNumber, FrameWriter, namedContentType } from '@ringhold/sdk/internal/protocol'
import type { MessageFormat } from '../pubsub/outboxes.ts'

const { fromCharCode } = String
const two32 = 4_294_967_296
const writer = new FrameWriter()

/** Returns the frames that `write` appends to a writer. */
export function framesOf(write: (writer: FrameWriter) => void): string {
  write(writer)
  const frames = binaryOf(writer.buffer, 0, writer.length)
  writer.clear()
  return frames
}

export const gapFrame = frameOf(channelFrameTypes.gap, 0, 0, '')

export function doneFrame(id: number, result: number): string {
  return frameOf(channelFrameTypes.done, id, 0, u32(result))
}

export const messageFormat: MessageFormat = {
  head({ origin, sequence, channel, contentType, payload }, pattern = '') {
    const type = contentTypeNumber(contentType)
    const named = type === namedContentType ? fromCharCode(contentType.length) + contentType : ''
    const fixed = u53(origin) + u53(sequence) + u32(channel.length | (pattern.length << 16))
    return frameOf(channelFrameTypes.message, 0, type, fixed + channel + pattern + named, payload.length)
  },
  body: ({ payload }) => payload,
}

const { latin1Slice } = Buffer.prototype as { latin1Slice(this: Uint8Array, from: number, to: number): string }

/** Copies a range of bytes into a string with one character per byte. */
export function binaryOf(bytes: Uint8Array, from: number, to: number): string {
  return latin1Slice.call(bytes, from, to)
}

/** Returns a frame, without its last `restBytes`. */
function frameOf(type: number, id: number, flags: number, body: string, restBytes = 0): string {
  return u32(6 + body.length + restBytes) + u32(id) + fromCharCode(type, flags) + body
}

function u32(value: number): string {
  return fromCharCode(value & 255, (value >>> 8) & 255, (value >>> 16) & 255, value >>> 24)
}

function u53(value: number): string {
  return u32(value) + u32(Math.floor(value / two32))
}

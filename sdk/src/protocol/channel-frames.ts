/**
 * The frames of a pub/sub connection. They have the header of frame-layout.ts, and share its `ping`, `pong`, `goodbye`,
 * `ring`, `resume` and `error` frames.
 *
 *       open         ─►  publisher u53 · term u32 · client name               the first frame
 *       publish      ─►  channel length u16 · channel · [content type] · payload
 *       subscribe    ─►  channel or pattern                                   (also unsubscribe, which has no reply)
 *       flush        ─►  [the view of the client's next node u32]
 *       done         ◄─  result u32                                           the reply to the request with this id
 *       message      ◄─  origin u53 · sequence u53 · channel length u16 · pattern length u16 · channel · pattern ·
 *                        [content type] · payload
 *       gap          ◄─  no body
 *
 * The flags byte of `publish` and `message` is the code of the content type. That of `subscribe` and `unsubscribe` is 1
 * for a pattern. The result of `publish` is the number of receivers, that of `subscribe` is a digest of the node's view
 * of the fleet, and that of `flush` is 1 if nothing is missing.
 */
import { contentTypeBytes, contentTypeNumber, writeContentType } from './frame-content-type.ts'
import type { FrameWriter } from './frame-writer.ts'
import { utf8BytesPerUnit } from './key.ts'

/** The value of the HTTP Upgrade header that makes a connection a pub/sub connection. */
export const channelProtocol = 'ringhold-pubsub/1'

/** The wire codes of the frame types. A code never changes its meaning. */
export const channelFrameTypes = {
  open: 64,
  publish: 65,
  subscribe: 66,
  unsubscribe: 67,
  flush: 68,
  done: 80,
  message: 81,
  gap: 82,
} as const

/** The flag of a `subscribe` or `unsubscribe` frame whose name is a pattern. */
export const patternFlag = 1

/** The fields of an `open` frame. */
export interface Opening {
  /** The client's random ID. */
  readonly publisher: number
  /** The number of pub/sub connections that the client has opened before this one. */
  readonly term: number
  readonly name: string
}

export function writeOpen(writer: FrameWriter, { publisher, term, name }: Opening): void {
  writer.begin(channelFrameTypes.open, 0, 0, 13 + name.length)
  writer.u53(publisher)
  writer.u32(term)
  writer.u8(name.length)
  writer.latin1(name)
  writer.end()
}

/** The fields of a `publish` frame. Strings are sent as UTF-8. */
export interface Publishing {
  readonly channel: string
  readonly value: Uint8Array | string
  readonly contentType: string
}

export function writePublish(writer: FrameWriter, id: number, { channel, value, contentType }: Publishing): void {
  const type = contentTypeNumber(contentType)
  const valueBytes = typeof value === 'string' ? value.length * utf8BytesPerUnit : value.length
  const bytes = 2 + channel.length * utf8BytesPerUnit + contentTypeBytes(type, contentType) + valueBytes
  writer.begin(channelFrameTypes.publish, id, type, bytes)
  writer.patchU16(writer.skip(2), writer.utf8(channel))
  writeContentType(writer, type, contentType)
  if (typeof value === 'string') writer.text(value)
  else writer.raw(value)
  writer.end()
}

/** A channel or a pattern. `bytes` is its name as a string with one character per byte. */
export interface TopicName {
  readonly isPattern: boolean
  readonly bytes: string
}

export function writeTopic(
  writer: FrameWriter,
  type: 'subscribe' | 'unsubscribe',
  id: number,
  { isPattern, bytes }: TopicName,
): void {
  writer.begin(channelFrameTypes[type], id, isPattern ? patternFlag : 0, bytes.length)
  writer.latin1(bytes)
  writer.end()
}

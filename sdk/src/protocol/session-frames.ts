/** Control frames: the handshake, ring changes, pings, goodbye, trace context and near-cache invalidation messages. */
import { allCapabilities } from './capabilities.ts'
import { frameFlags, frameTypes, protocolRelease } from './frame-layout.ts'
import type { FrameReader } from './frame-reader.ts'
import type { FrameWriter } from './frame-writer.ts'
import type { Limits } from './limits.ts'

/** The handshake frame, which is the first frame that each side sends. */
export interface Hello {
  /** The sender's protocol version. */
  readonly release: number
  /** The size limits on what the sender accepts: commands for a node, responses for a client. */
  readonly limits: Limits
  /** The node's name. Clients send an empty string. */
  readonly name: string
  /** The sender's ring checksum, or an empty string if it has no ring. */
  readonly ring: string
  /** Bit mask of the sender's `capabilities`. It is 0 if the sender supports only the original protocol. */
  readonly knows: number
  /** The client id, which identifies a client across all of its connections. 0 means that the sender has none. */
  readonly client: number
}

/** The fields that the sender of a hello frame provides. `knows` defaults to all capabilities of this version. */
export interface HelloFields extends Pick<Hello, 'limits' | 'name' | 'ring'> {
  readonly knows?: number | undefined
  readonly client?: number | undefined
}

const helloBytes = 28
const textCharsMax = 255
const newsBytes = 9
const tagHashBytes = 4

/** Appends a hello frame for the current protocol version. */
export function writeHello(
  writer: FrameWriter,
  { limits, name, ring, knows = allCapabilities, client = 0 }: HelloFields,
): void {
  writer.begin(frameTypes.hello, 0, 0, helloBytes + name.length + ring.length)
  writer.u16(protocolRelease)
  writer.u32(limits.keyBytesMax)
  writer.u32(limits.valueBytesMax)
  writer.u32(limits.contentTypeCharsMax)
  writeText(writer, name)
  writeText(writer, ring)
  writer.u32(knows)
  writer.u53(client)
  writer.end()
}

/** Decodes a hello frame. Trailing fields added by newer versions are ignored. */
export function readHello(reader: FrameReader): Hello {
  const release = reader.u16()
  const limits = { keyBytesMax: reader.u32(), valueBytesMax: reader.u32(), contentTypeCharsMax: reader.u32() }
  const [name, ring] = [reader.latin1(reader.u8()), reader.latin1(reader.u8())]
  if (reader.at === reader.end) return { release, limits, name, ring, knows: 0, client: 0 }
  return { release, limits, name, ring, knows: reader.u32(), client: reader.u53() }
}

/** Appends a frame that announces the sender's new ring checksum. */
export function writeRing(writer: FrameWriter, ring: string): void {
  writer.begin(frameTypes.ring, 0, 0, 1 + ring.length)
  writeText(writer, ring)
  writer.end()
}

/** Decodes a ring frame and returns the sender's new ring checksum. */
export function readRing(reader: FrameReader): string {
  const ring = reader.latin1(reader.u8())
  reader.done()
  return ring
}

/** Appends a control frame that has no body. */
export function writeSignal(writer: FrameWriter, type: 'goodbye' | 'ping' | 'pong'): void {
  writer.begin(frameTypes[type], 0, 0)
  writer.end()
}

/**
 * Appends a watch ping, with which a client checks that it has missed no invalidation messages. The node replies with a
 * `changed` frame that has the same id.
 */
export function writeAsk(writer: FrameWriter, id: number): void {
  writer.begin(frameTypes.ping, id, frameFlags.watch)
  writer.end()
}

/**
 * Appends a frame that confirms how many error frames the client has received on this connection, so that the node
 * accepts commands for their keys again. The receiver must have the `orderedRefusals` capability.
 */
export function writeResume(writer: FrameWriter, errorsSeen: number): void {
  writer.begin(frameTypes.resume, errorsSeen >>> 0, 0)
  writer.end()
}

/**
 * Appends a frame which says that the write in the next command frame is a retry, and that an attempt which was sent
 * `agoMs` ago may have been executed. The receiver must have the `retryAges` capability.
 */
export function writeRetry(writer: FrameWriter, agoMs: number): void {
  writer.begin(frameTypes.retry, Math.min(Math.ceil(agoMs), 0xffff_ffff), 0)
  writer.end()
}

/** Appends a frame with the W3C traceparent of the command in the next frame. */
export function writeTrace(writer: FrameWriter, traceparent: string): void {
  writer.begin(frameTypes.trace, 0, 0, 1 + traceparent.length)
  writeText(writer, traceparent)
  writer.end()
}

/** Decodes a trace frame and returns its traceparent, without validating it. */
export function readTrace(reader: FrameReader): string {
  const traceparent = reader.latin1(reader.u8())
  reader.done()
  return traceparent
}

/** Appends a report that the named node does not respond. The receiver must have the `hedges` capability. */
export function writeSilent(writer: FrameWriter, node: string): void {
  writer.begin(frameTypes.silent, 0, 0, 1 + node.length)
  writeText(writer, node)
  writer.end()
}

/** Decodes a client's report that another node does not respond, and returns that node's name. */
export function readSilent(reader: FrameReader): string {
  const node = reader.latin1(reader.u8())
  reader.done()
  return node
}

/** An invalidation message, which a node sends to a client that keeps values in a near cache. */
export interface News {
  /** The message's sequence number. A gap in the sequence means that the client has missed an invalidation. */
  readonly number: number
  /** The hash of the key that changed. It is the same hash that determines the key's ring token. */
  readonly hash?: number | undefined
  /** The name of a cache in which many entries were invalidated at once. */
  readonly cache?: string | undefined
  /**
   * The hashes of the tags that were invalidated in `cache`. If it is undefined, any entry of the cache may be
   * affected. The receiver must have the `tagWatches` capability.
   */
  readonly tags?: readonly number[] | undefined
  /** The id of the client's poll for missed invalidations that this message answers, or 0 if it is not a reply. */
  readonly id?: number
}

/** Appends an invalidation message as a `changed` or `cleared` frame. */
export function writeNews(writer: FrameWriter, { number, hash, cache, tags, id = 0 }: News): void {
  const bytes = newsBytes + (cache?.length ?? 0) + tagHashBytes * (tags?.length ?? 0)
  writer.begin(cache === undefined ? frameTypes.changed : frameTypes.cleared, id, 0, bytes)
  writer.u32(number)
  if (hash !== undefined) writer.u32(hash)
  if (cache !== undefined) writeText(writer, cache)
  if (tags !== undefined) for (const tag of tags) writer.u32(tag)
  writer.end()
}

/** Decodes the reader's current frame as an invalidation message. */
export function readNews(reader: FrameReader): News {
  const { id } = reader
  const number = reader.u32()
  const cache = reader.type === frameTypes.cleared ? reader.latin1(reader.u8()) : undefined
  if (cache !== undefined && reader.at < reader.end) {
    const tags: number[] = []
    while (reader.at < reader.end) tags.push(reader.u32())
    return { number, cache, tags, id }
  }
  const hash = reader.at < reader.end ? reader.u32() : undefined
  reader.done()
  return { number, hash, cache, id }
}

function writeText(writer: FrameWriter, text: string): void {
  const short = text.slice(0, textCharsMax)
  writer.u8(short.length)
  writer.latin1(short)
}

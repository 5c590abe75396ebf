/** Replies as plain values, and their encoding in RESP2 and RESP3. */
import type { FrameWriter } from '@ringhold/sdk/internal/protocol'
import { copy } from './copy.ts'
import { formatDouble } from './double.ts'
import { CommandError } from './errors.ts'
import { Slices } from './slices.ts'

export type Protocol = 2 | 3

/** A reply that is already encoded in RESP, and is sent unchanged. */
export class Raw {
  readonly text: string

  constructor(text: string) {
    this.text = text
  }
}

/** A reply that a coordinator has encoded in the client's protocol. The node that sends it only copies the bytes. */
export class Encoded {
  readonly bytes: Uint8Array

  constructor(bytes: Uint8Array) {
    this.bytes = bytes
  }
}

/** A reply of human-readable text, such as that of `INFO`. RESP3 has its own type for it, the verbatim string. */
export class Verbatim {
  readonly text: string

  constructor(text: string) {
    this.text = text
  }
}

/** A floating-point number, such as a score. It is a bulk string in RESP2. */
export class Double {
  readonly value: number

  constructor(value: number) {
    this.value = value
  }
}

/** A list of pairs, such as members and their scores. It is a flat array in RESP2, and an array of arrays in RESP3. */
export class Pairs {
  readonly elements: Reply[]

  constructor(elements: Reply[]) {
    this.elements = elements
  }

  toArray(protocol: Protocol): Reply[] {
    const { elements } = this
    if (protocol === 2) return elements
    return Array.from({ length: elements.length / 2 }, (_, at) => elements.slice(2 * at, 2 * at + 2))
  }
}

/** The replies of several commands, which are sent one after another. */
export class Replies {
  readonly list: readonly Reply[]

  constructor(list: readonly Reply[]) {
    this.list = list
  }
}

/**
 * A reply. Bytes and strings are bulk strings, and a string has one character per byte. `null` is the reply for a
 * missing value. A Map or a Set is a flat array in RESP2.
 */
export type Reply =
  | Uint8Array
  | string
  | number
  | bigint
  | null
  | Raw
  | Encoded
  | Slices
  | Double
  | Pairs
  | Verbatim
  | CommandError
  | Replies
  | Reply[]
  | Map<string, Reply>
  | Set<Reply>

export function status(text: string): Raw {
  return new Raw(`+${text}\r\n`)
}

/**
 * Returns the header of an array of `count` elements. The caller must send the elements as separate replies after it.
 */
export function arrayOf(count: number): Raw {
  return new Raw(`*${count}\r\n`)
}

export const ok = status('OK')
/** The reply for a missing array in RESP2. In RESP3 and in a script, it is the same as `null`. */
export const nullArray = new Raw('*-1\r\n')
/** An empty reply, for a step that sends nothing itself, such as one key of a multi-key `DEL`. */
export const noReply = new Raw('')

/** The most bytes that RESP adds around a value (type, length and line endings), or needs for a number. */
export const framingBytes = 32
/** The most bytes that RESP adds around a part of a stored value, whose length has at most seven digits. */
const sliceFramingBytes = 12

/** Returns an upper bound for the size of an encoded reply. */
export function replyBytesMaxOf(reply: Reply): number {
  if (reply === null || typeof reply === 'number' || typeof reply === 'bigint') return framingBytes
  if (reply instanceof Raw || reply instanceof Verbatim) return framingBytes + reply.text.length
  if (reply instanceof Uint8Array || typeof reply === 'string') return framingBytes + reply.length
  if (reply instanceof CommandError) return framingBytes + reply.message.length
  if (reply instanceof Encoded) return framingBytes + reply.bytes.length
  if (reply instanceof Slices) return framingBytes + reply.contentBytes + sliceFramingBytes * reply.length
  if (reply instanceof Double) return framingBytes
  if (reply instanceof Pairs) return replyBytesMaxOf(reply.elements)
  let bytes = framingBytes
  for (const element of reply instanceof Replies ? reply.list : reply) bytes += replyBytesMaxOf(element)
  return bytes
}

/** Appends a reply. The caller must have reserved `replyBytesMaxOf(reply)`. */
export function encode(writer: FrameWriter, reply: Reply, protocol: Protocol): void {
  if (reply instanceof Raw) writer.latin1(reply.text)
  else if (reply instanceof Uint8Array) {
    const at = writeBulkFrame(writer, reply.length)
    writer.buffer.set(reply, at)
  } else if (reply === null) writer.latin1(protocol === 3 ? '_\r\n' : '$-1\r\n')
  else if (typeof reply === 'number' || typeof reply === 'bigint') writeLine(writer, 0x3a, reply)
  else if (typeof reply === 'string') writer.latin1(`$${reply.length}\r\n${reply}\r\n`)
  else if (reply instanceof CommandError) writer.latin1(`-${printable(reply.message)}\r\n`)
  else if (reply instanceof Encoded) writer.raw(reply.bytes)
  else if (reply instanceof Slices) encodeSlices(writer, reply, protocol)
  else if (reply instanceof Replies) for (const each of reply.list) encode(writer, each, protocol)
  else if (reply instanceof Pairs) encode(writer, reply.toArray(protocol), protocol)
  else if (reply instanceof Double) {
    if (protocol === 3) writer.latin1(`,${formatDouble(reply.value)}\r\n`)
    else encode(writer, formatDouble(reply.value), protocol)
  } else if (reply instanceof Verbatim) {
    if (protocol === 3) writer.latin1(`=${reply.text.length + 4}\r\ntxt:${reply.text}\r\n`)
    else encode(writer, reply.text, protocol)
  } else if (reply instanceof Map) {
    writer.latin1(protocol === 3 ? `%${reply.size}\r\n` : `*${2 * reply.size}\r\n`)
    for (const pair of reply) for (const element of pair) encode(writer, element, protocol)
  } else {
    if (Array.isArray(reply)) writeLine(writer, 0x2a, reply.length)
    else writeLine(writer, protocol === 3 ? 0x7e : 0x2a, reply.size)
    for (const element of reply) encode(writer, element, protocol)
  }
}

function encodeSlices(writer: FrameWriter, { bytes, offsets, length, shape }: Slices, protocol: Protocol): void {
  if (protocol === 2 || shape === 'array') writer.latin1(`*${length}\r\n`)
  else writer.latin1(shape === 'map' ? `%${length / 2}\r\n` : `~${length}\r\n`)
  for (let at = 0; at < 2 * length; at += 2) {
    const from = offsets[at] as number
    const to = offsets[at + 1] as number
    if (from === -1) {
      encode(writer, null, protocol)
      continue
    }
    writeLine(writer, 0x24, to - from)
    copy(writer, bytes, from, to)
    writer.u16(0x0a0d)
  }
}

/** Appends a bulk string without its content, and returns the offset in `writer.buffer` at which the content goes. */
export function writeBulkFrame(writer: FrameWriter, length: number): number {
  writeLine(writer, 0x24, length)
  const at = writer.skip(length)
  writer.u16(0x0a0d)
  return at
}

/** Appends a type byte, an integer and a line ending. A small integer is written without creating a string. */
function writeLine(writer: FrameWriter, type: number, integer: number | bigint): void {
  writer.u8(type)
  if (typeof integer === 'bigint' || (integer & 0x7fff_ffff) !== integer) writer.latin1(String(integer))
  else {
    let digits = 1
    for (let rest = integer; rest >= 10; rest = (rest / 10) | 0) digits++
    const from = writer.skip(digits)
    for (let rest = integer; digits > 0; rest = (rest / 10) | 0) writer.buffer[from + --digits] = 0x30 + (rest % 10)
  }
  writer.u16(0x0a0d)
}

/** Replaces control characters, because an error can quote a client's bytes and must stay one line of text. */
function printable(text: string): string {
  return text.replace(/[^ -~\x80-\xff]/g, ' ')
}

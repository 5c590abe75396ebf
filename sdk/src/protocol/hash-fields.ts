/**
 * Converts between a stored hash and its fields, for every interface but the Redis port. No byte is lost:
 *
 *      a value     is a string if it is UTF-8, and bytes otherwise; JSON has { "base64": "…" } for bytes
 *      a name      is always a string; unless it is UTF-8, each byte from 0x80 up becomes the character U+F700 + byte
 *
 * A name that has such characters itself is escaped too, so that two fields never get the same name.
 */
import { RingholdError } from './errors.ts'
import { FrameWriter } from './frame-writer.ts'
import { countHashFields, hashItemEnd, hashItemHeadBytes } from './hash-value.ts'
import { isUtf8, isWellFormed } from './key.ts'
import { hashFieldsMax } from './limits.ts'

export type HashFields = ReadonlyMap<string, string | Uint8Array>

const escapePage = 0xf7
const hasEscape = /[\uf780-\uf7ff]/

/** Returns the fields of a stored hash, or undefined if the bytes are not one. Binary values are views of `hash`. */
export function readHashFields(hash: Uint8Array): HashFields | undefined {
  const count = countHashFields(hash)
  if (count === undefined) return undefined
  const bytes = bufferOf(hash)
  const fields = new Map<string, string | Uint8Array>()
  for (let at = 0; at < hash.length; ) {
    const nameEnd = hashItemEnd(hash, at)
    const name = nameOf(bytes, at + hashItemHeadBytes, nameEnd)
    const from = nameEnd + hashItemHeadBytes
    at = hashItemEnd(hash, nameEnd)
    fields.set(name, isUtf8(hash, from, at) ? bytes.toString('utf8', from, at) : hash.subarray(from, at))
  }
  return fields.size === count ? fields : undefined
}

/** Returns the fields as the text of a JSON object, in their order. */
export function hashJsonOf(fields: HashFields): string {
  const members: string[] = []
  for (const [name, value] of fields) {
    const json =
      typeof value === 'string' ? JSON.stringify(value) : `{"base64":"${bufferOf(value).toString('base64')}"}`
    members.push(`${JSON.stringify(name)}:${json}`)
  }
  return `{${members.join()}}`
}

/**
 * Encodes a plain object of strings, bytes and numbers as a Redis hash. Throws RINGHOLD_BAD_VALUE for any other value.
 */
export function storedHashOf(object: unknown): Uint8Array {
  const isPlain = Object.prototype.toString.call(object) === '[object Object]'
  const fields = isPlain ? Object.entries(object as object).filter(([, value]) => value !== undefined) : []
  if (fields.length === 0 || fields.length > hashFieldsMax)
    throw bad(`a hash must be an object with 1 to ${hashFieldsMax} fields; to remove all fields, delete the key`)
  const items = fields.flatMap(([name, value]) => [nameBytesOf(name), valueBytesOf(name, value)])
  const writer = new FrameWriter(items.reduce((bytes, item) => bytes + hashItemHeadBytes + item.length, 0))
  for (const item of items) {
    writer.u32(item.length)
    writer.raw(item)
  }
  return writer.bytes
}

function nameOf(bytes: Buffer, from: number, to: number): string {
  const text = isUtf8(bytes, from, to) ? bytes.toString('utf8', from, to) : undefined
  if (text !== undefined && !hasEscape.test(text)) return text
  const units = Buffer.from(bytes.toString('latin1', from, to), 'utf16le')
  for (let at = 0; at < units.length; at += 2) if ((units[at] as number) >= 0x80) units[at + 1] = escapePage
  return units.toString('utf16le')
}

function nameBytesOf(name: string): Uint8Array {
  // In a binary field name, the characters U+F780 to U+F7FF stand for the bytes 0x80 to 0xFF. Encoding as Latin-1
  // restores those bytes, because it keeps the low byte of each character.
  const bytes = Buffer.from(name, hasEscape.test(name) ? 'latin1' : 'utf8')
  if (nameOf(bytes, 0, bytes.length) === name) return bytes
  throw bad(`the field name ${quoted(name)} has a lone surrogate, or one of the reserved characters U+F780 to U+F7FF`)
}

function valueBytesOf(name: string, value: unknown): Uint8Array {
  if (ArrayBuffer.isView(value)) return bufferOf(value)
  const isText = typeof value === 'string' ? isWellFormed(value) : typeof value === 'bigint' || Number.isFinite(value)
  if (isText) return Buffer.from(String(value))
  throw bad(`the field ${quoted(name)} of a hash must be a well-formed string, bytes or a finite number`)
}

function bufferOf({ buffer, byteOffset, byteLength }: ArrayBufferView): Buffer {
  return Buffer.from(buffer, byteOffset, byteLength)
}

function quoted(name: string): string {
  return JSON.stringify(name.slice(0, 64))
}

function bad(detail: string): RingholdError {
  return new RingholdError('RINGHOLD_BAD_VALUE', { detail, advice: 'Correct the fields of the hash.' })
}

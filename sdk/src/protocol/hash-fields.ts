/**
 * Converts between a stored hash and its fields, for every interface but the Redis port. No byte is lost: a value is a
 * string if it is UTF-8, and bytes otherwise, for which JSON has { "base64": "…" }. For names, see element-names.ts.
 */

import { countHashFields, hashItemEnd, hashItemHeadBytes } from './collection-format.ts'
import { bufferOf, nameBytesOf, nameOf, quoted } from './element-names.ts'
import { RingholdError } from './errors.ts'
import { FrameWriter } from './frame-writer.ts'
import { isUtf8 } from './key.ts'
import { hashFieldsMax } from './limits.ts'

export type HashFields = ReadonlyMap<string, string | Uint8Array>

/** Returns the fields of a stored hash, or undefined if the bytes are not one. Binary values are views of `hash`. */
export function readHashFields(hash: Uint8Array): HashFields | undefined {
  const count = countHashFields(hash)
  if (count === undefined) return undefined
  const bytes = bufferOf(hash)
  const fields = new Map<string, string | Uint8Array>()
  for (let at = 0; at < hash.length;) {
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
  return storedFieldsOf(fields.flatMap(([name, value]) => [nameBytesOf(name, 'field name'), valueBytesOf(name, value)]))
}

/** Encodes a hash from the name and then the value of each field. The names must be distinct. */
export function storedFieldsOf(items: readonly Uint8Array[]): Uint8Array {
  const writer = new FrameWriter(items.reduce((bytes, item) => bytes + hashItemHeadBytes + item.length, 0))
  for (const item of items) {
    writer.u32(item.length)
    writer.raw(item)
  }
  return writer.bytes
}

function valueBytesOf(name: string, value: unknown): Uint8Array {
  if (ArrayBuffer.isView(value)) return bufferOf(value)
  const isText = typeof value === 'string' ? value.isWellFormed() : typeof value === 'bigint' || Number.isFinite(value)
  if (isText) return Buffer.from(String(value))
  throw bad(`the field ${quoted(name)} of a hash must be a well-formed string, bytes or a finite number`)
}

function bad(detail: string): RingholdError {
  return new RingholdError('RINGHOLD_BAD_VALUE', { detail, advice: 'Correct the fields of the hash.' })
}

/** The format `typedJson`: JSON with tags for the types that JSON lacks. */
import { Buffer } from 'node:buffer'
import type { Codec } from './codec.ts'
import { type Format, serializableOf } from './formats.ts'
import { jsonOf } from './json.ts'
import { asBuiltIn } from './members.ts'
import { kindOf, littleEndianOf, typedArrayKinds, typedArrayOf } from './typed-arrays.ts'

/**
 * A codec that preserves Date, Map, Set, BigInt and typed arrays anywhere in a value. Every client can read its output,
 * even without this codec. Each of those types is stored as a JSON object with a single property:
 *
 *       Date      { "$date": "2026-01-31T12:00:00.000Z" }       BigInt    { "$bigint": "12" }
 *       Map       { "$map": [["a", 1], ["b", 2]] }              Set       { "$set": [1, 2] }
 *       a typed array, as little-endian bytes in Base64         { "$Float32Array": "AAAAPw==" }
 *
 * An object that looks like one of these is wrapped: `{ "$object": { "$date": 5 } }`. Everything else is plain JSON, so
 * any JSON parser can read it.
 */
export const typedJson: Codec = asBuiltIn<Codec>({
  contentType: 'application/vnd.ringhold+json',
  encode: (value) => jsonOf(serializableOf(value, typedFormat)),
  decode: (bytes) => fromTyped(JSON.parse(utf8.decode(bytes))),
})

const utf8 = new TextDecoder('utf-8', { fatal: true })

const typedFormat: Format = {
  keepsBytes: false,
  bigint: (value) => ({ $bigint: String(value) }),
  // An invalid date becomes null, as in plain JSON.
  date: (value) => ({ $date: Number.isNaN(value.getTime()) ? null : new Date(value).toISOString() }),
  typedArray: (value) => ({ [`$${kindOf(value)}`]: littleEndianOf(value).toString('base64') }),
  map: (pairs) => ({ $map: pairs }),
  set: (members) => ({ $set: members }),
  object: (fields) => (typeTagOf(fields) === undefined ? fields : { $object: fields }),
}

/** Restores the tagged types in freshly parsed JSON. The value is not shared yet, so it is modified in place. */
function fromTyped(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value
  const fields = value as Record<string, unknown>
  const name = typeTagOf(fields)
  const read = name === undefined ? undefined : readers[name]
  return read === undefined ? withMembers(fields) : read(fields[name as string])
}

function withMembers(fields: Record<string, unknown>): unknown {
  for (const name of Object.keys(fields)) fields[name] = fromTyped(fields[name])
  return fields
}

const readers: Readonly<Record<string, (content: unknown) => unknown>> = {
  $date: (text) => new Date((text as string | null) ?? Number.NaN),
  $bigint: (text) => BigInt(text as string),
  $map: (pairs) => new Map(withMembers(pairs as Record<string, unknown>) as [unknown, unknown][]),
  $set: (members) => new Set(withMembers(members as Record<string, unknown>) as unknown[]),
  $object: (fields) => withMembers(fields as Record<string, unknown>),
  ...Object.fromEntries(
    typedArrayKinds.map((kind) => [
      `$${kind}`,
      (text: unknown) => typedArrayOf(kind, Buffer.from(text as string, 'base64')),
    ]),
  ),
}

/** Returns the name of an object's only property, if that name starts with `$`. */
function typeTagOf(fields: object): string | undefined {
  const [name, ...others] = Object.keys(fields)
  return name?.startsWith('$') && others.length === 0 ? name : undefined
}

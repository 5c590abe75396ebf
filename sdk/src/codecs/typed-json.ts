/** The format `typedJson`: JSON with tags for the types that JSON lacks. */
import { Buffer } from 'node:buffer'
import type { Codec } from './codec.ts'
import { type Format, serializableOf } from './formats.ts'
import { jsonOf } from './json.ts'
import { asBuiltIn } from './members.ts'
import { kindOf, littleEndianOf, type TypedArray, typedArrayKinds, typedArrayOf } from './typed-arrays.ts'

export const typedType = 'application/vnd.ringhold+json'

/**
 * A codec that preserves the types below anywhere in a value. Every client can read its output, even without this
 * codec. Each of those types is stored as a JSON object with a single property:
 *
 *       Date      { "$date": "2026-01-31T12:00:00.000Z" }       BigInt    { "$bigint": "12" }
 *       Map       { "$map": [["a", 1], ["b", 2]] }              Set       { "$set": [1, 2] }
 *       a typed array, as little-endian bytes in Base64         { "$Float32Array": "AAAAPw==" }
 *       Buffer, in Base64                                       { "$Buffer": "YWI=" }
 *       NaN, Infinity and -Infinity                             { "$number": "NaN" }
 *       undefined in an array, a Map or a Set                   { "$undefined": null }
 *
 * An object whose only property starts with `$` is wrapped: `{ "$object": { "$date": 5 } }`. Everything else is plain
 * JSON, so any JSON parser can read it.
 *
 * It rejects a nested Error or RegExp, which JSON would empty.
 */
export const typedJson: Codec = asBuiltIn<Codec>({
  contentType: typedType,
  // `jsonOf` rejects NaN or an infinity as the whole value.
  encode: (value) => jsonOf(typeof value === 'number' ? value : serializableOf(value, new TypedFormat(false))),
  decode: (bytes) => parseTyped(utf8.decode(bytes)),
})

const utf8 = new TextDecoder('utf-8', { fatal: true })

export class TypedFormat implements Format {
  readonly keepsViews = false
  readonly isLenient: boolean
  /** Whether the output is `typedJson`. A lenient format writes plain JSON unless it has met a type that needs a tag. */
  isTyped: boolean

  constructor(isLenient: boolean) {
    this.isLenient = isLenient
    this.isTyped = !isLenient
  }

  nonFinite(value: number): unknown {
    return this.#tagged({ $number: String(value) })
  }

  undefinedItem(): unknown {
    return this.#tagged({ $undefined: null })
  }

  bigint(value: bigint): unknown {
    return this.#tagged({ $bigint: String(value) })
  }

  date(value: Date): unknown {
    // The copy has no methods of a subclass. An invalid date becomes null, as in plain JSON.
    const date = new Date(value)
    return this.#tagged({ $date: Number.isNaN(date.getTime()) ? null : date.toISOString() })
  }

  typedArray(value: TypedArray): unknown {
    const kind = Buffer.isBuffer(value) ? 'Buffer' : kindOf(value)
    return this.#tagged({ [`$${kind}`]: littleEndianOf(value).toString('base64') })
  }

  map(pairs: unknown): unknown {
    return this.#tagged({ $map: pairs })
  }

  set(members: unknown): unknown {
    return this.#tagged({ $set: members })
  }

  object(fields: Record<string, unknown>): unknown {
    if (typeTagOf(fields) === undefined) return fields
    if (this.isTyped) return { $object: fields }
    // A later member may still need a tag, so the decision waits until the value is serialized.
    return { toJSON: () => (this.isTyped ? { $object: fields } : fields) }
  }

  #tagged(tagged: object): object {
    this.isTyped = true
    return tagged
  }
}

/** Parses the output of `typedJson`. */
export function parseTyped(text: string): unknown {
  return fromTyped(JSON.parse(text))
}

/** Restores the tagged types in freshly parsed JSON. The value is not shared yet, so it is modified in place. */
function fromTyped(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value
  if (Array.isArray(value)) return withItems(value)
  const fields = value as Record<string, unknown>
  const name = typeTagOf(fields)
  const read = name === undefined ? undefined : readers[name]
  return read === undefined ? withMembers(fields) : read(fields[name as string])
}

function withItems(items: unknown[]): unknown[] {
  for (let at = 0; at < items.length; at++) if (typeof items[at] === 'object') items[at] = fromTyped(items[at])
  return items
}

function withMembers(fields: Record<string, unknown>): unknown {
  for (const name of Object.keys(fields)) {
    const member = fields[name]
    if (typeof member === 'object') fields[name] = fromTyped(member)
  }
  return fields
}

const readers: Readonly<Record<string, (content: unknown) => unknown>> = {
  $date: (text) => new Date((text as string | null) ?? Number.NaN),
  $bigint: (text) => BigInt(text as string),
  $map: (pairs) => new Map(withItems(pairs as unknown[]) as [unknown, unknown][]),
  $set: (members) => new Set(withItems(members as unknown[])),
  $number: Number,
  $undefined: () => undefined,
  // A Buffer gets its own memory, so that it neither keeps nor exposes the pool of Node.js.
  $Buffer: (text) => Buffer.from(new Uint8Array(Buffer.from(text as string, 'base64')).buffer),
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
  let only: string | undefined
  for (const name in fields) {
    if (!Object.hasOwn(fields, name)) continue
    if (only !== undefined || !name.startsWith('$')) return undefined
    only = name
  }
  return only
}

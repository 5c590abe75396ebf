/** The format `typedJson`: JSON with tags for the types that JSON lacks. */
import { Buffer } from 'node:buffer'
import type { Codec } from './codec.ts'
import { type Format, isObject } from './formats.ts'
import { type JsonFormat, jsonInFormat } from './json.ts'
import { asBuiltIn } from './members.ts'
import { badValue, type MemberName } from './refusals.ts'
import {
  isMissingKind,
  type StandardKind,
  standardContentOf,
  standardKinds,
  standardValueOf,
} from './standard-types.ts'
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
 *       a Temporal object, a URL or a RegExp, as its text       { "$PlainDate": "2026-01-31" }
 *
 * An object whose only property starts with `$` is wrapped: `{ "$object": { "$date": 5 } }`. Everything else is plain
 * JSON, so any JSON parser can read it. A value with an unknown or malformed tag cannot be decoded.
 */
export const typedJson: Codec = asBuiltIn({
  contentType: typedType,
  encode(value, events) {
    const text = jsonInFormat(value, new TypedFormat({ refusals: 'strict', isAlwaysTyped: true }), events)
    if (text === undefined) throw badValue('the value is nested too deeply for the typedJson codec')
    return text
  },
  decode: (bytes) => parseTyped(utf8.decode(bytes)),
})

const utf8 = new TextDecoder('utf-8', { fatal: true })

export class TypedFormat implements JsonFormat {
  readonly name = 'JSON'
  readonly keepsViews = false
  readonly refusals: Format['refusals']
  readonly isAlwaysTyped: boolean
  /** Whether the output is `typedJson`, because it always is, or because a member has needed a tag. */
  isTyped: boolean

  constructor({ refusals, isAlwaysTyped }: Pick<JsonFormat, 'refusals' | 'isAlwaysTyped'>) {
    this.refusals = refusals
    this.isAlwaysTyped = this.isTyped = isAlwaysTyped
  }

  nonFinite(value: number, name: MemberName): unknown {
    // As the whole value, NaN, an infinity or an invalid Date is a mistake. `jsonInFormat` rejects their null.
    if (name === undefined && !this.isAlwaysTyped) return null
    return this.#tagged({ $number: String(value) })
  }

  undefinedItem(): unknown {
    return this.#tagged({ $undefined: null })
  }

  bigint(value: bigint): unknown {
    return this.#tagged({ $bigint: String(value) })
  }

  date(value: Date, name: MemberName): unknown {
    // The copy has no methods of a subclass.
    const date = new Date(value)
    if (!Number.isNaN(date.getTime())) return this.#tagged({ $date: date.toISOString() })
    return name === undefined && !this.isAlwaysTyped ? null : this.#tagged({ $date: null })
  }

  typedArray(value: TypedArray): unknown {
    const kind = Buffer.isBuffer(value) ? 'Buffer' : kindOf(value)
    return this.#tagged({ [`$${kind}`]: littleEndianOf(value).toString('base64') })
  }

  standard(value: object, _name: MemberName, kind: StandardKind): unknown {
    return this.#tagged({ [`$${kind}`]: standardContentOf(kind, value) })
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

/** Says that a value has a tag that is malformed, or that only a later version knows. */
export class TagError extends TypeError {
  override readonly name = 'TagError'
}

/** Says that a value holds a Temporal object, which this runtime cannot restore. */
export class NoTemporalError extends TagError {}

/** Parses the output of `typedJson`. */
export function parseTyped(text: string): unknown {
  return fromTyped(JSON.parse(text))
}

/** Restores the tagged types in freshly parsed JSON. The value is not shared yet, so it is modified in place. */
function fromTyped(value: unknown): unknown {
  if (!isObject(value)) return value
  if (Array.isArray(value)) return withItems(value)
  const tag = typeTagOf(value)
  if (tag === undefined) return withMembers(value)
  try {
    return (readers[tag] as Reader)(value[tag])
  } catch (cause) {
    if (cause instanceof TagError) throw cause
    if (isMissingKind(tag.slice(1))) throw new NoTemporalError(`the tag "${tag}" needs Temporal`)
    const fault = tag in readers ? 'malformed' : 'unknown to this version of the SDK'
    throw new TagError(`the tag ${JSON.stringify(tag.slice(0, 80))} is ${fault}`, tag in readers ? { cause } : {})
  }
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

type Reader = (content: unknown) => unknown

const readers: Readonly<Record<string, Reader>> = {
  $date(text) {
    const date = new Date(text === null ? Number.NaN : textOf(text, /^[+-]?\d{4,6}-\d\d-\d\d/))
    return checked(date, text === null || !Number.isNaN(date.getTime()))
  },
  $bigint: (text) => BigInt(textOf(text, /^-?\d+$/)),
  $map: (pairs) => new Map(itemsOf(pairs).map((pair) => checked(pair as [unknown, unknown], isPair(pair)))),
  $set: (members) => new Set(itemsOf(members)),
  $number: (text) => Number(textOf(text, /^(NaN|-?Infinity)$/)),
  $undefined: (content) => checked(undefined, content === null),
  // A Buffer gets its own memory, so that it neither keeps nor exposes the pool of Node.js.
  $Buffer: (text) => Buffer.from(new Uint8Array(bytesOf(text)).buffer),
  $object: (fields) => withMembers(checked(fields as never, isObject(fields) && !Array.isArray(fields))),
  ...Object.fromEntries<Reader>(typedArrayKinds.map((kind) => [`$${kind}`, (it) => typedArrayOf(kind, bytesOf(it))])),
  ...Object.fromEntries<Reader>(standardKinds.map((kind) => [`$${kind}`, (it) => standardValueOf(kind, it)])),
}

const textOf = (text: unknown, form: RegExp) => checked(text as string, typeof text === 'string' && form.test(text))
const itemsOf = (items: unknown) => withItems(checked(items as unknown[], Array.isArray(items)))
const isPair = (pair: unknown) => Array.isArray(pair) && pair.length === 2

/** Decodes Base64. Node.js skips invalid characters, so they show in the length. */
function bytesOf(text: unknown): Buffer {
  const bytes = Buffer.from(checked(text as string, typeof text === 'string'), 'base64')
  return checked(bytes, Math.ceil(bytes.length / 3) * 4 === (text as string).length)
}

function checked<T>(value: T, isWellFormed: boolean): T {
  if (!isWellFormed) throw new TypeError('its content has another form')
  return value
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

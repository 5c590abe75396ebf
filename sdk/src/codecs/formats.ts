/** Prepares a value for a format that keeps more types than JSON, by the same rules for `toJSON` and lost content. */
import { types } from 'node:util'
import { badValue, isAwaitable, isEmptied, type Methods, nameOf, unawaited, unread } from './json.ts'
import { isPlain, isStream } from './streams.ts'
import type { TypedArray } from './typed-arrays.ts'

/** The serialization steps that differ between the built-in codecs. */
export interface Format {
  /** Whether the format stores byte arrays as they are. If not, a Buffer is stored as its `toJSON` result. */
  readonly keepsBytes: boolean
  readonly bigint: (value: bigint) => unknown
  readonly date: (value: Date) => unknown
  readonly typedArray: (value: TypedArray) => unknown
  /** `map`, `set` and `object` receive contents that have already been converted. */
  readonly map: (pairs: [unknown, unknown][]) => unknown
  readonly set: (members: unknown[]) => unknown
  readonly object: (fields: Record<string, unknown>) => unknown
}

/**
 * Returns a copy of a value that a format can serialize. Like JSON.stringify, it calls `toJSON` methods and omits
 * fields that are undefined, functions or symbols. Throws RINGHOLD_BAD_VALUE for an object at any depth whose content
 * is not in its fields, such as a promise, an error or Headers.
 */
export function serializableOf(value: unknown, format: Format): unknown {
  if (typeof value === 'object' && value !== null && isStream(value)) throw badValue(unread)
  const data = convert(value, '', format)
  if (data === undefined) throw badValue('the value cannot be serialized, because its `toJSON` returns no data')
  const isEmpty = typeof data === 'object' && data !== null && isPlain(data) && Object.keys(data).length === 0
  if (isEmpty && isEmptied(value as object)) throw badValue(contentLoss(value as object))
  return data
}

/** Converts the member `name` of an object or array. Returns undefined for a member that is omitted. */
function convert(member: unknown, name: string, format: Format): unknown {
  const value = jsonFormOf(member, name, format)
  if (typeof value === 'bigint') return format.bigint(value)
  if (typeof value === 'function' || typeof value === 'symbol') return undefined
  if (typeof value !== 'object' || value === null) return value
  // Fast path: most objects are literals, and each of the type checks below is a call into Node.js.
  if (Object.getPrototypeOf(value) === Object.prototype && !isAwaitable(value)) return convertFields(value, format)
  const each = (item: unknown, at: number) => convert(item, String(at), format)
  if (Array.isArray(value)) return Array.from(value, each)
  if (types.isDate(value)) return format.date(value)
  if (types.isMap(value)) return format.map(Array.from(value, ([key, item]) => [each(key, 0), each(item, 1)]))
  if (types.isSet(value)) return format.set(Array.from(value, each))
  if (types.isBoxedPrimitive(value)) return convert(value.valueOf(), name, format)
  if (ArrayBuffer.isView(value)) {
    if (types.isTypedArray(value)) return format.typedArray(value)
    if (format.keepsBytes) return value
  }
  const loss = hiddenContentOf(value)
  if (loss !== undefined) throw badValue(name === '' ? loss : `in \`${name}\`: ${loss}`)
  return convertFields(value, format)
}

function convertFields(value: object, format: Format): unknown {
  const fields: [string, unknown][] = []
  for (const key of Object.keys(value)) {
    const field = convert((value as Record<string, unknown>)[key], key, format)
    if (field !== undefined) fields.push([key, field])
  }
  return format.object(Object.fromEntries(fields))
}

/**
 * Returns the result of a value's `toJSON` method. Returns the value unchanged if it has no such method, or if the
 * format supports the value's type directly.
 */
function jsonFormOf(value: unknown, name: string, { keepsBytes }: Format): unknown {
  if (typeof value !== 'object' || value === null) return value
  const { toJSON } = value as Methods
  if (typeof toJSON !== 'function' || types.isDate(value) || (keepsBytes && ArrayBuffer.isView(value))) return value
  return toJSON.call(value, name)
}

/** Returns an error message if an object's content is not in its enumerable fields, or undefined otherwise. */
function hiddenContentOf(value: object): string | undefined {
  if (isAwaitable(value)) return unawaited
  if (isPlain(value)) return undefined
  if (value instanceof Error || types.isNativeError(value)) return contentLoss(value)
  if (Object.keys(value).length > 0) return undefined
  // An object without enumerable fields is accepted if it is an instance of an application class, which may really be
  // empty. A RegExp, a Blob or a collection would lose its content.
  const isBuiltIn = Object.prototype.toString.call(value) !== '[object Object]'
  return isBuiltIn || Symbol.iterator in value ? contentLoss(value) : undefined
}

function contentLoss(value: object): string {
  return `the codec would drop the contents of ${nameOf(value)}: store a plain object with the fields that you need`
}

/** Prepares a value for a format that keeps more types than JSON, by the same rules for `toJSON` and lost content. */
import { Buffer } from 'node:buffer'
import { types } from 'node:util'
import { badValue, isAwaitable, isEmptied, kindNameOf, type Methods, unawaited, unread } from './json.ts'
import { isPlain, isStream } from './streams.ts'
import type { TypedArray } from './typed-arrays.ts'

/** The serialization steps that differ between the built-in codecs. */
export interface Format {
  /** Whether the format stores every view of bytes as it is, even a DataView or an array that has `toJSON`. */
  readonly keepsViews: boolean
  /** Whether an object whose content is not in its fields is stored as JSON would store it, instead of rejected. */
  readonly isLenient: boolean
  /** Converts NaN or an infinity. */
  readonly nonFinite: (value: number) => unknown
  /** Converts undefined in an array, a Map or a Set. */
  readonly undefinedItem: () => unknown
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
  const data = convert(value, '', { format, holders: [] })
  if (data === undefined) throw badValue('the value cannot be serialized, because its `toJSON` returns no data')
  const isEmpty = typeof data === 'object' && data !== null && isPlain(data) && Object.keys(data).length === 0
  if (isEmpty && isEmptied(value as object)) throw badValue(contentLoss(value as object))
  return data
}

/** The state of one conversion. `holders` are the objects that contain the current member. */
interface Walk {
  readonly format: Format
  readonly holders: object[]
}

/** Converts the member `name` of an object or array. Returns undefined for a member that is omitted. */
function convert(member: unknown, name: string | number, walk: Walk): unknown {
  return convertForm(jsonFormOf(member, name, walk.format), name, walk)
}

/** Converts a result of `jsonFormOf`. Like JSON, it does not call the `toJSON` of that result. */
export function convertForm(value: unknown, name: string | number, walk: Walk): unknown {
  const { format, holders } = walk
  if (typeof value === 'number') return Number.isFinite(value) ? value : format.nonFinite(value)
  if (typeof value === 'bigint') return format.bigint(value)
  if (typeof value === 'function' || typeof value === 'symbol') return undefined
  if (typeof value !== 'object' || value === null) return value
  if (holders.includes(value)) throw new TypeError(`\`${name}\` is a circular reference`)
  holders.push(value)
  const converted = convertObject(value, name, walk)
  holders.pop()
  return converted
}

function convertObject(value: object, name: string | number, walk: Walk): unknown {
  const { format } = walk
  if (Array.isArray(value)) return convertItems(value, walk)
  // Fast path: most objects are literals, and each of the type checks below is a call into Node.js.
  if (Object.getPrototypeOf(value) === Object.prototype && (format.isLenient || !isAwaitable(value)))
    return convertFields(value, walk)
  if (types.isDate(value)) return format.date(value)
  if (types.isMap(value)) return format.map(Array.from(value, (pair) => convertItems(pair, walk) as [unknown, unknown]))
  if (types.isSet(value)) return format.set(convertItems([...value], walk))
  if (types.isBoxedPrimitive(value) && !types.isSymbolObject(value)) return convertForm(value.valueOf(), name, walk)
  if (ArrayBuffer.isView(value)) {
    if (types.isTypedArray(value)) return format.typedArray(value)
    if (format.keepsViews) return value
  }
  if (format.isLenient) return isRawJSON(value) ? value : convertFields(value, walk)
  const loss = hiddenContentOf(value)
  if (loss !== undefined) throw badValue(name === '' ? loss : `in \`${name}\`: ${loss}`)
  return convertFields(value, walk)
}

/** TypeScript 6, which builds the API reference, does not declare this function. */
const { isRawJSON } = JSON as JSON & { isRawJSON(value: unknown): boolean }

function convertItems(items: readonly unknown[], walk: Walk): unknown[] {
  const converted: unknown[] = []
  for (let at = 0, { length } = items; at < length; at++) {
    const item = items[at]
    converted.push(item === undefined ? walk.format.undefinedItem() : convert(item, at, walk))
  }
  return converted
}

function convertFields(value: object, walk: Walk): unknown {
  let fields: Record<string, unknown> = {}
  for (const name of Object.keys(value)) {
    const field = convert((value as Record<string, unknown>)[name], name, walk)
    if (field === undefined) continue
    // An assignment to this name would set the prototype, whereas a computed name defines a field.
    if (name === '__proto__') fields = { ...fields, [name]: field }
    else fields[name] = field
  }
  return walk.format.object(fields)
}

/**
 * Returns the result of a value's `toJSON` method. Returns the value unchanged if it has no such method, or if the
 * format supports the value's type directly.
 */
export function jsonFormOf(value: unknown, name: string | number, { keepsViews }: Format): unknown {
  if ((typeof value !== 'object' && typeof value !== 'function') || value === null) return value
  const { toJSON } = value as Methods
  if (typeof toJSON !== 'function' || types.isDate(value)) return value
  return (keepsViews ? ArrayBuffer.isView(value) : Buffer.isBuffer(value)) ? value : toJSON.call(value, String(name))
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
  return `the codec would drop the contents of ${kindNameOf(value)}: store a plain object with the fields that you need`
}

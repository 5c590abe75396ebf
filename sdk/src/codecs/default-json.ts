/** The default format of objects: plain JSON, unless that would change a type that `typedJson` preserves. */
import { Buffer } from 'node:buffer'
import { types } from 'node:util'
import type { Codec } from './codec.ts'
import { convertForm, jsonFormOf } from './formats.ts'
import { jsonOf, type Methods } from './json.ts'
import { asBuiltIn, type ValueWarner } from './members.ts'
import { TypedFormat, typedType } from './typed-json.ts'

export const jsonType = 'application/json'

/**
 * The codec that stores every object as plain JSON, for values that Redis clients, Lua scripts, HTTP clients or other
 * languages read. A Date comes back as a string, and a Map, a Set or a BigInt is rejected.
 */
export const json: Codec = asBuiltIn<Codec>({
  contentType: jsonType,
  encode: (value) => jsonOf(value),
  decode: (bytes) => JSON.parse(Buffer.from(bytes).toString()),
})

/** The depth at which `isPlainData` gives up, so that a circular value ends its search. */
const searchDepth = 32

/**
 * Returns whether JSON certainly keeps a value's types. Every write of an object pays for this search, so it calls no
 * `toJSON` and copies nothing.
 */
export function isPlainData(value: unknown): boolean {
  try {
    return isPlainMember(value, 0)
  } catch {
    // The serialization reports the error of a getter.
    return false
  }
}

function isPlainMember(member: unknown, depth: number): boolean {
  if (typeof member === 'string') return true
  if (typeof member === 'number') return Number.isFinite(member)
  if (typeof member === 'object') return member === null || isPlainObject(member, depth + 1)
  return typeof member === 'function' ? (member as Methods).toJSON === undefined : typeof member !== 'bigint'
}

function isPlainObject(value: object, depth: number): boolean {
  if (depth > searchDepth || typeof (value as Methods).toJSON === 'function') return false
  if (Array.isArray(value)) {
    for (let at = 0; at < value.length; at++) {
      const item: unknown = value[at]
      if (item === undefined || !isPlainMember(item, depth)) return false
    }
    return true
  }
  const fields = value as Record<string, unknown>
  if (Object.getPrototypeOf(value) === Object.prototype) {
    for (const name in fields) if (!isPlainMember(fields[name], depth)) return false
    return true
  }
  if (types.isMap(value) || types.isSet(value) || ArrayBuffer.isView(value) || types.isBoxedPrimitive(value))
    return false
  // Unlike `for … in`, JSON reads no inherited getter.
  return Object.keys(fields).every((name) => isPlainMember(fields[name], depth))
}

/**
 * Serializes a value as `typedJson` if it contains one of that format's types, and otherwise exactly like `jsonOf`. In
 * both cases, `jsonOf` decides which other members are rejected.
 */
export function typedOrPlainJsonOf(value: unknown, events?: ValueWarner): { text: string; contentType: string } {
  const format = new TypedFormat(true)
  const withTags = (whole: unknown) => {
    const form = jsonFormOf(whole, '', format)
    const number = types.isDate(form) || types.isNumberObject(form) ? Number(form) : form
    // As the whole value, NaN, an infinity or an invalid Date is a mistake. `jsonOf` rejects their null.
    if (typeof number === 'number' && !Number.isFinite(number)) return null
    return convertForm(form, '', { format, holders: [] })
  }
  try {
    const text = jsonOf(value, events, withTags)
    return { text, contentType: format.isTyped ? typedType : jsonType }
  } catch (error) {
    // Plain JSON may still succeed, because it nests deeper and skips a circular Map in the result of a `toJSON`.
    try {
      return { text: jsonOf(value, events), contentType: jsonType }
    } catch {
      throw error
    }
  }
}

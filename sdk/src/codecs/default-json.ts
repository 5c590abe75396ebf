/** The default format of objects: plain JSON, unless that would change a type that `typedJson` preserves. */
import { Buffer } from 'node:buffer'
import type { Codec } from './codec.ts'
import { deepJsonOf, jsonInFormat, jsonOf } from './json.ts'
import { asBuiltIn, type ValueWarner } from './members.ts'
import { TypedFormat, typedType } from './typed-json.ts'

export const jsonType = 'application/json'

/**
 * The codec that stores every object as plain JSON, for values that Redis clients, Lua scripts, HTTP clients or other
 * languages read. A Date, a Temporal object or a URL comes back as a string, and a Map, a Set, a BigInt or a RegExp is
 * rejected.
 */
export const json: Codec = asBuiltIn({
  contentType: jsonType,
  encode: (value) => jsonOf(value),
  decode: (bytes) => JSON.parse(Buffer.from(bytes).toString()),
})

/** Serializes a value as `typedJson` if it contains one of that format's types, and otherwise exactly like `jsonOf`. */
export function typedOrPlainJsonOf(value: unknown, events?: ValueWarner): { text: string; contentType: string } {
  const format = new TypedFormat({ refusals: 'lenient', isAlwaysTyped: false })
  const text = jsonInFormat(value, format, events)
  if (text === undefined) return { text: deepJsonOf(value, events), contentType: jsonType }
  return { text, contentType: format.isTyped ? typedType : jsonType }
}

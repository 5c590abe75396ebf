/** Plain JSON: what `JSON.stringify` writes, unless the walk (formats.ts) refuses a member. */
import { Buffer } from 'node:buffer'
import { type Format, isObject, noteLoss, serializableOf } from './formats.ts'
import type { ValueWarner } from './members.ts'
import { badValue, badValueOf, checkAwaited, kindNameOf, Refusal, typedCure } from './refusals.ts'
import { isPlain, type Methods } from './streams.ts'
import { kindOf } from './typed-arrays.ts'

export interface JsonFormat extends Format {
  /** Whether the output is `typedJson` even if no member needs a tag. */
  readonly isAlwaysTyped: boolean
}

const plainFormat: JsonFormat = {
  name: 'JSON',
  keepsViews: false,
  refusals: 'lenient',
  isAlwaysTyped: false,
  nonFinite: () => null,
  undefinedItem: () => null,
  bigint(value, name) {
    if (name !== undefined && 'toJSON' in BigInt.prototype) return value
    throw new Refusal(name, `a BigInt cannot be serialized as JSON: store String(value), or ${typedCure}`)
  },
  date: (value) => value.toJSON(),
  typedArray(value, name, walk) {
    const cure = 'the typedJson or msgpack codec, or store'
    if (name === undefined) throw new Refusal(name, `JSON has no typed arrays: use ${cure} the bytes as a Uint8Array`)
    const loss = `into an object with numbered fields. Use ${cure} Array.from(array).`
    if (!Buffer.isBuffer(value)) noteLoss(walk, 'typed array in JSON', `JSON has turned the ${kindOf(value)}`, loss)
    return value
  },
  standard(value, name) {
    if (typeof (value as Methods).toJSON === 'function') return value
    throw new Refusal(name, `JSON would turn ${kindNameOf(value)} into {}: store its source and flags, or ${typedCure}`)
  },
  object: (fields) => fields,
}

/** Serializes a value as plain JSON. Throws RINGHOLD_BAD_VALUE if that is impossible or would lose its content. */
export function jsonOf(value: unknown, events?: ValueWarner): string {
  return jsonInFormat(value, plainFormat, events) ?? deepJsonOf(value, events)
}

/** Serializes a value in one of the JSON formats. Returns undefined if the value is too deep for the walk. */
export function jsonInFormat(value: unknown, format: JsonFormat, events: ValueWarner | undefined): string | undefined {
  checkAwaited(value)
  if (typeof value === 'number' && !Number.isFinite(value)) throw badValue(`${value} cannot be serialized as JSON`)
  if (value === undefined || typeof value === 'function' || typeof value === 'symbol')
    throw badValue(`a value of type ${typeof value} cannot be serialized as JSON`)
  const json = isPlainData(value) ? stringified(value, value) : '{}'
  // The walk tells an empty object from one that has lost its fields, and wraps one that looks like a tag.
  if (json !== '{}' && !(format.isAlwaysTyped && json.includes('{"$'))) return json
  try {
    const data = serializableOf(value, format, events)
    return stringified(data, format.isAlwaysTyped ? data : value)
  } catch (error) {
    if (/^RangeError: Maximum call stack/.test(String((error as Error).cause))) return undefined
    throw error
  }
}

/** Serializes a value that is too deep for the walk's recursion, which JSON.stringify may still manage. */
export function deepJsonOf(value: unknown, events: ValueWarner | undefined): string {
  const json = stringified(value, value)
  serializableOf(value, plainFormat, events, true)
  return json
}

/** Returns the JSON of `data`, which stands for the application's `value`. */
function stringified(data: unknown, value: unknown): string {
  let json: string
  try {
    json = JSON.stringify(data)
  } catch (cause) {
    throw badValueOf(cause)
  }
  // JSON.stringify escapes lone surrogates, except in text that comes from JSON.rawJSON.
  if (!json.isWellFormed()) throw badValue('the JSON contains a lone surrogate, which UTF-8 cannot encode')
  if (json !== 'null' || value === null) return json
  throw badValue(`JSON would turn ${kindNameOf(value)} into null: fix the value, or store null`)
}

/** The depth at which `isPlainData` gives up, so that a circular value ends its search. */
const searchDepth = 32

/**
 * Returns whether a value certainly needs no walk, because it has only primitives, arrays and plain objects. Every write
 * of an object pays for this search, so it calls no `toJSON` and copies nothing.
 */
function isPlainData(value: unknown): boolean {
  try {
    return isPlainMember(value, 0)
  } catch {
    // The walk reports the error of a getter.
    return false
  }
}

function isPlainMember(member: unknown, depth: number): boolean {
  if (typeof member === 'string') return true
  if (typeof member === 'number') return Number.isFinite(member)
  if (isObject(member)) return depth < searchDepth && isPlainHolder(member, depth + 1)
  return typeof member !== 'function' && typeof member !== 'bigint'
}

function isPlainHolder(value: Record<string, unknown>, depth: number): boolean {
  if (typeof value.toJSON === 'function') return false
  if (Array.isArray(value)) {
    for (let at = 0; at < value.length; at++) {
      const item: unknown = value[at]
      if (item === undefined || !isPlainMember(item, depth)) return false
    }
    return true
  }
  // Reading the constructor is several times faster than asking for the prototype.
  if (value.constructor !== Object && !isPlain(value)) return false
  let hasData = false
  for (const name in value) {
    const member = value[name]
    if (typeof member === 'string' || Number.isFinite(member)) hasData = true
    else if (!isPlainMember(member, depth)) return false
  }
  // Only an object without data can be a stream or an iterable that has lost its content.
  return hasData || !(Symbol.asyncIterator in value || Symbol.iterator in value)
}

/**
 * JSON serialization that rejects silent data loss.
 *
 * JSON.stringify turns a promise into {} and an invalid Date into null. Such top-level values are rejected, with advice
 * on what to store instead. Nested values follow the normal JSON rules, except that promises and collections such as
 * Map and Set are rejected too, because {} is never what the caller meant.
 */
import { types } from 'node:util'
import { RingholdError } from '../protocol/index.ts'
import { tracesOf, type ValueWarner, warnOfJsonLosses, warnOfStreams } from './members.ts'
import { isPlain, isStream } from './streams.ts'

/**
 * Serializes a value as JSON. Throws RINGHOLD_BAD_VALUE if that is impossible or would lose the value's content.
 * `events` gets the warnings about nested typed arrays and streams. `withTags` returns the data that is serialized in
 * place of the value, with tags for the types of `typedJson`, which are then no loss.
 */
export function jsonOf(value: unknown, events?: ValueWarner, withTags?: (value: unknown) => unknown): string {
  const loss = withTags && hasTag(value) ? undefined : lossOf(value)
  if (loss !== undefined) throw badValue(loss)
  let json: string | undefined
  try {
    json = JSON.stringify(withTags ? withTags(value) : value)
  } catch (cause) {
    throw badValue(
      `the value cannot be serialized as JSON: ${cause instanceof Error ? cause.message : String(cause)}${/BigInt/.test(String(cause)) ? `; ${typedCure}` : ''}`,
      cause,
    )
  }
  if (json === undefined) throw badValue('the value cannot be serialized as JSON')
  // JSON.stringify escapes lone surrogates, except in text that comes from JSON.rawJSON.
  if (!json.isWellFormed()) throw badValue('the JSON contains a lone surrogate, which UTF-8 cannot encode')
  if (json === 'null' && value !== null)
    throw badValue(`JSON would turn ${kindNameOf(value)} into null: fix the value, or store null`)
  if (json === '{}' && isEmptied(value as object)) {
    throw badValue(`JSON would turn ${kindNameOf(value)} into {}: store a plain object with the fields that you need`)
  }
  const traces = tracesOf(json)
  const hasLossyMember = traces.hasEmptyObject && checkMembers(value as object, withTags !== undefined)
  if (events === undefined || !(hasLossyMember || traces.hasIndex || traces.hasStreamState)) return json
  if (withTags) warnOfStreams(events, value)
  else warnOfJsonLosses(events, value, traces)
  return json
}

/** Returns whether a value has a type that JSON refuses or empties, and for which `typedJson` has a tag. */
function hasTag(value: unknown): boolean {
  return typeof value === 'bigint' || types.isMap(value) || types.isSet(value) || types.isTypedArray(value)
}

const typedCure = 'use the typedJson codec in place of plain JSON'
export const unawaited = 'the value is a promise or a query: await it first'
export const unread = 'the value is a stream: read it first, and store its content'

/** Throws RINGHOLD_BAD_VALUE for a promise or another thenable, such as a database query that was not awaited. */
export function checkAwaited(value: unknown): void {
  if (isAwaitable(value)) throw badValue(unawaited)
}

export function badValue(detail: string, cause?: unknown): RingholdError {
  return new RingholdError('RINGHOLD_BAD_VALUE', { detail, cause })
}

/** The methods that reveal what kind of object a value is (duck typing). */
export interface Methods {
  readonly then?: unknown
  readonly toJSON?: unknown
  readonly arrayBuffer?: unknown
  readonly [Symbol.iterator]?: unknown
}

/** Returns an error message if a value's type shows that JSON would lose its content, or undefined otherwise. */
function lossOf(value: unknown): string | undefined {
  if (typeof value === 'number') return Number.isFinite(value) ? undefined : `${value} cannot be serialized as JSON`
  if (typeof value === 'bigint') return `a BigInt cannot be serialized as JSON: store String(value), or ${typedCure}`
  if (typeof value !== 'object')
    return typeof value === 'boolean' ? undefined : `a value of type ${typeof value} cannot be serialized as JSON`
  if (value === null || Array.isArray(value)) return undefined
  if (isAwaitable(value)) return unawaited
  if (ArrayBuffer.isView(value) || types.isAnyArrayBuffer(value)) {
    const cure = types.isTypedArray(value) ? 'use the typedJson or msgpack codec, or store' : 'store'
    return `${kindNameOf(value)} cannot be serialized as JSON: ${cure} its bytes as a Uint8Array`
  }
  if (typeof (value as Methods).toJSON === 'function') return undefined
  if (isStream(value)) return unread
  if (types.isMap(value) || types.isSet(value)) return collectionLoss(value)
  if (value instanceof Error || types.isNativeError(value)) {
    return `JSON would drop the message of ${kindNameOf(value)}: store a plain object with the fields that you need`
  }
  return undefined
}

export function isAwaitable(value: unknown): boolean {
  return typeof (value as Partial<Methods> | null)?.then === 'function'
}

function collectionLoss(value: object): string {
  const cure = hasTag(value) ? `, or ${typedCure}` : ''
  return `JSON would drop the contents of ${kindNameOf(value)}: store [...value] or Object.fromEntries(value)${cure}`
}

/**
 * Returns whether an object that serializes to {} has lost content. An object whose fields are all undefined counts as
 * empty.
 */
export function isEmptied(value: object): boolean {
  if (typeof (value as Methods).toJSON === 'function') return false
  const fields = Object.values(value)
  return fields.length > 0 ? fields.some((field) => field !== undefined) : !isPlain(value)
}

/**
 * Throws RINGHOLD_BAD_VALUE if a nested member lost its content, and returns whether one is a typed array or a stream,
 * which only gets a warning. It runs only if the JSON contains `{}`.
 */
function checkMembers(value: object, isTagged: boolean): boolean {
  let hasLossyMember = false
  const holders = [value]
  for (let holder = holders.pop(); holder !== undefined; holder = holders.pop()) {
    // Skip objects with a `toJSON` method, because their members may not appear in the JSON.
    if (typeof (holder as Methods).toJSON === 'function') continue
    if (isTagged && hasTag(holder)) {
      if (!types.isTypedArray(holder)) holders.push([...(holder as Iterable<unknown>)])
      continue
    }
    for (const name of Object.keys(holder)) {
      const member = (holder as Record<string, unknown>)[name]
      if (typeof member !== 'object' || member === null) continue
      const loss = isTagged && hasTag(member) ? undefined : memberLossOf(member)
      if (loss !== undefined) throw badValue(`in \`${name}\`: ${loss}`)
      hasLossyMember ||= ArrayBuffer.isView(member) || isStream(member)
      holders.push(member)
    }
  }
  return hasLossyMember
}

function memberLossOf(member: object): string | undefined {
  const { then, toJSON, arrayBuffer, [Symbol.iterator]: iterator } = member as Methods
  if (typeof then === 'function') return lossOf(member)
  if (typeof toJSON === 'function' || Array.isArray(member) || Object.keys(member).length > 0) return undefined
  if (types.isAnyArrayBuffer(member)) return lossOf(member)
  if (typeof arrayBuffer === 'function') return `JSON would drop the contents of ${kindNameOf(member)}: read it first`
  if (ArrayBuffer.isView(member) || types.isBoxedPrimitive(member)) return undefined
  return typeof iterator === 'function' ? collectionLoss(member) : undefined
}

export function kindNameOf(value: unknown): string {
  if (types.isDate(value)) return 'an invalid Date'
  const name = (value as object).constructor?.name || 'object'
  return `${/^[AEIO]/i.test(name) ? 'an' : 'a'} ${name}`
}

/**
 * Searches a value for nested streams and typed arrays. A value that loses such a member is still stored, because a
 * program may never read that member. It gets a warning instead.
 */
import { types } from 'node:util'
import { isPlain, isReadable, isStream } from './streams.ts'
import { kindOf } from './typed-arrays.ts'

/** Prints a warning once for each kind, like a client's events. */
export interface ValueWarner {
  warn(code: string, message: string, kind: string): void
  /** Called with each nested stream that is stored without its content. */
  readonly onStream?: (stream: object) => void
}

const likelyMistake = 'RINGHOLD_LIKELY_MISTAKE'

/** The traces in a JSON text of members that may have lost their content. Only they cause a search of the value. */
export interface Traces {
  /** `{}`, as a collection, an empty typed array and most streams become. */
  hasEmptyObject: boolean
  /** An object that starts with the field "0", as a typed array does. */
  hasIndex: boolean
  /** The `_readableState` or `_writableState` of a Node.js stream. */
  hasStreamState: boolean
}

const codes = { brace: 125, zero: 48, e: 101 }

/** Finds all traces in one pass, because every write of JSON pays for it. */
export function tracesOf(json: string): Traces {
  const traces = { hasEmptyObject: false, hasIndex: false, hasStreamState: false }
  for (let at = json.indexOf('{'); at >= 0; at = json.indexOf('{', at + 1)) {
    if (json.charCodeAt(at + 1) === codes.brace) traces.hasEmptyObject = true
    else if (json.charCodeAt(at + 2) === codes.zero) traces.hasIndex ||= json.startsWith('{"0":', at)
    else if (at > 3 && json.charCodeAt(at - 3) === codes.e) traces.hasStreamState ||= json.endsWith('ableState":', at)
  }
  return traces
}

/** Warns of the typed arrays and streams that a value loses in JSON. */
export function warnOfJsonLosses(events: ValueWarner, value: unknown, { hasIndex }: Traces): void {
  visitObjects(value, (given, field) => {
    if (hasToJson(given) && (!hasIndex || ArrayBuffer.isView(given))) return undefined
    // Like JSON, do not convert the result again, because `toJSON` may return `this`.
    const member = hasToJson(given) ? given.toJSON(field) : given
    if (typeof member !== 'object' || member === null) return undefined
    if (!ArrayBuffer.isView(member)) return unlessStream(events, member, field)
    if (!types.isTypedArray(member)) return undefined
    const text = `JSON has turned the ${kindOf(member)} in ${placeOf(field)} into an object with numbered fields. Use the typedJson or msgpack codec, or store Array.from(array).`
    return void events.warn(likelyMistake, text, 'typed array in JSON')
  })
}

/** A content type does not tell the built-in codecs from an application's own. Every copy of the SDK knows this mark. */
const builtIn = Symbol.for('ringhold.builtInCodec')

/** Marks a codec that stores only the fields of a nested stream, and refuses cycles. */
export function asBuiltIn<T extends object>(codec: T): T {
  return Object.defineProperty(codec, builtIn, { value: codec })
}

/** Returns whether a codec is a built-in one itself, and not derived from one by the application. */
export function isBuiltIn(codec: object): boolean {
  // The traps of a Proxy may not expect this symbol, so neither the codec's nor those of its prototypes are called.
  return !types.isProxy(codec) && Object.getOwnPropertyDescriptor(codec, builtIn)?.value === codec
}

/** Warns of the streams in a value that `codec` has encoded, if that is a built-in one. */
export function warnOfNestedStreams(events: ValueWarner, value: unknown, codec: object): void {
  if (builtIn in codec) warnOfStreams(events, value)
}

/** Warns of the streams in a value that is stored in a built-in format. */
export function warnOfStreams(events: ValueWarner, value: unknown): void {
  visitObjects(value, (member, field) =>
    hasToJson(member) || ArrayBuffer.isView(member) ? undefined : unlessStream(events, member, field),
  )
}

/**
 * Returns the streams that a value is, or hands to its reader. Nested class instances are not searched, because a
 * model or a request may lead to the sockets of its client.
 */
export function streamsIn(value: unknown): object[] {
  const seen = new Set<object>()
  const streams: object[] = []
  visitObjects(value, (member) => {
    if (seen.has(member)) return undefined
    seen.add(member)
    if (isReadable(member) || (member === value && isStream(member))) streams.push(member)
    return !ArrayBuffer.isView(member) && (member === value || Array.isArray(member) || isPlain(member))
      ? member
      : undefined
  })
  return streams
}

function unlessStream(events: ValueWarner, member: object, field: string): object | undefined {
  if (!isStream(member)) return member
  events.onStream?.(member)
  const text = `The stream in ${placeOf(field)} was stored without its content. Read the stream first, or leave it out.`
  return void events.warn(likelyMistake, text, 'nested stream')
}

function hasToJson(value: object): value is { toJSON(name: string): unknown } {
  return typeof (value as { readonly toJSON?: unknown }).toJSON === 'function'
}

function placeOf(field: string): string {
  return field === '' ? 'a value' : `the field ${JSON.stringify(field.slice(0, 80))}`
}

/**
 * Calls `visit` for each object of a value, with the name of the nearest field. `visit` returns the object whose
 * members are visited next, if any. The search ends quietly at an exception, such as that of a getter.
 */
function visitObjects(value: unknown, visit: (member: object, field: string) => object | undefined): void {
  const enter = (member: unknown, field: string): void => {
    if (typeof member !== 'object' || member === null) return
    const holder = visit(member, field)
    if (Array.isArray(holder) || holder instanceof Map || holder instanceof Set)
      for (const item of holder) enter(item, field)
    else if (holder !== undefined)
      for (const name of Object.keys(holder)) enter((holder as Record<string, unknown>)[name], name)
  }
  try {
    enter(value, '')
  } catch {
    // The search must not fail a call that would succeed without it.
  }
}

/** Recognizes the objects whose content is not in their fields, and says what to store instead. */
import { types } from 'node:util'
import { RingholdError } from '../protocol/index.ts'
import { isStream, type Methods } from './streams.ts'

/** The name or index of a member. The whole value has none. */
export type MemberName = string | number | undefined

const unawaited = 'the value is a promise or a query: await it first'
export const unread = 'the value is a stream: read it first, and store its content'
export const typedCure = 'use the typedJson codec in place of plain JSON'
const fieldsCure = 'store a plain object with the fields that you need'

/** Ends the walk of a value. Unlike the error of a getter or a `toJSON` method, its message is complete. */
export class Refusal extends Error {
  constructor(name: MemberName, reason: string) {
    super(name === undefined ? reason : `in \`${String(name).slice(0, 80)}\`: ${reason}`)
  }
}

export function badValue(detail: string, cause?: unknown): RingholdError {
  return new RingholdError('RINGHOLD_BAD_VALUE', { detail, cause })
}

/** Returns RINGHOLD_BAD_VALUE for anything that was thrown while a value was serialized. */
export function badValueOf(cause: unknown, failure = 'the value cannot be serialized as JSON'): RingholdError {
  if (cause instanceof Refusal) return badValue(cause.message)
  return badValue(`${failure}: ${cause instanceof Error ? cause.message : String(cause)}`, cause)
}

/** Throws RINGHOLD_BAD_VALUE for a promise or another thenable, such as a database query that was not awaited. */
export function checkAwaited(value: unknown): void {
  if (isAwaitable(value)) throw badValue(unawaited)
}

export function isAwaitable(value: unknown): boolean {
  return typeof (value as Methods | null)?.then === 'function'
}

/**
 * The kinds of objects whose content is not in their fields.
 *
 *       container    a collection or a buffer without fields, such as Headers, a Blob or an iterator
 *       message      an Error with a message that is not among its fields, or with none but inner errors
 *       error        another Error
 *       fieldless    another built-in object without fields, such as a WeakMap
 *       built-in     a built-in object to which the application has added fields
 */
export type OpaqueKind = 'container' | 'message' | 'error' | 'fieldless' | 'built-in'

/** Returns an object's kind, or undefined if its fields are its content. `tag` is as in `[object WeakMap]`. */
export function opaqueKindOf(value: object, tag: string): OpaqueKind | undefined {
  const isContainer = Symbol.iterator in value || 'arrayBuffer' in value || tag.endsWith('ArrayBuffer')
  if (isContainer && Object.keys(value).length === 0) return 'container'
  if (tag === 'Object' ? value instanceof Error : isError(value)) return hidesMessage(value) ? 'message' : 'error'
  if (tag === 'Object') return undefined
  if (Object.keys(value).length === 0) return 'fieldless'
  // An EventTarget has no content beside its fields.
  const Kind: unknown = tag !== 'EventTarget' && Reflect.get(globalThis, tag)
  return (typeof Kind === 'function' ? value instanceof Kind : types.isKeyObject(value)) ? 'built-in' : undefined
}

/** Says what a format would lose of an object, and names the cure. */
export function lossOf(value: object, format: string): string {
  if (isAwaitable(value)) return unawaited
  if (isStream(value)) return unread
  const kind = kindNameOf(value)
  const spread = 'store [...value] or Object.fromEntries(value)'
  if (isError(value)) return `${format} would drop the message of ${kind}: ${fieldsCure}`
  if (types.isMap(value) || types.isSet(value))
    return `${format} would drop the contents of ${kind}: ${spread}, or ${typedCure}`
  const emptied = `${format} would turn ${kind} into {}`
  if (ArrayBuffer.isView(value) || types.isAnyArrayBuffer(value)) return `${emptied}: store its bytes as a Uint8Array`
  if (types.isKeyObject(value) || types.isCryptoKey(value)) return `${emptied}: export the key, as PEM or a JWK`
  if ('arrayBuffer' in value) return `${emptied}: read it first`
  return `${emptied}: ${Symbol.iterator in value ? spread : fieldsCure}`
}

export function kindNameOf(value: unknown): string {
  if (types.isDate(value)) return 'an invalid Date'
  const name = (value as object).constructor?.name || 'object'
  return `${/^[AEIO]/i.test(name) ? 'an' : 'a'} ${name}`
}

/** The properties in which an error holds others: any error's cause, and those of AggregateError and SuppressedError. */
const innerErrorNames = ['cause', 'errors', 'error']

/**
 * Returns whether an error has a message that is not a field. A getter is not called, and counts as such a message. An
 * error without a message of its own has those of its inner errors, as a connection that fails on every address does.
 */
function hidesMessage(error: object): boolean {
  for (let holder: object | null = error; holder !== null; holder = Object.getPrototypeOf(holder)) {
    const message = Object.getOwnPropertyDescriptor(holder, 'message')
    if (message === undefined) continue
    if (message.get ?? message.value) return !(holder === error && message.enumerable)
    break
  }
  return innerErrorNames.some((name) => {
    const inner = Object.getOwnPropertyDescriptor(error, name)
    return inner?.enumerable === false && inner.value !== undefined
  })
}

function isError(value: object): boolean {
  return value instanceof Error || types.isNativeError(value)
}

/** Recognizes streams, whose content is not in their fields, and which only one caller can read. */
import { types } from 'node:util'

/** The methods that reveal what kind of object a value is (duck typing). */
export interface Methods {
  readonly then?: unknown
  readonly toJSON?: unknown
  readonly pipe?: unknown
  readonly on?: unknown
  readonly emit?: unknown
  readonly [Symbol.asyncIterator]?: unknown
}

/**
 * Returns whether storing an object would keep only the shell of a stream. That is so for a Node.js stream, and for an
 * async iterable without data in its fields, unless it has `toJSON`. A page of an API's results is no stream.
 */
export function isStream(value: object): boolean {
  const isNodeStream = hasPipe(value)
  if (!isNodeStream && !isAsyncIterable(value)) return false
  if (typeof (value as Methods).toJSON === 'function' || Array.isArray(value)) return false
  return isNodeStream || !(hasData(value) || isEmptyPage(value))
}

/** Returns whether an object is a stream or an EventEmitter of any library, as sockets, pools and clients are. */
export function isStreamOrEmitter(value: Methods): boolean {
  return ('emit' in value && typeof value.emit === 'function' && typeof value.on === 'function') || isStream(value)
}

/** Returns whether a value is a plain object from any realm, or an object without a prototype. */
export function isPlain(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value)
  return prototype === Object.prototype || prototype === null || Object.getPrototypeOf(prototype) === null
}

/** Like `hasPipe`, it reads no missing property, because a strict Proxy would throw. */
export function isAsyncIterable(value: object): boolean {
  return Symbol.asyncIterator in value && typeof (value as Methods)[Symbol.asyncIterator] === 'function'
}

export function hasPipe(value: Methods): boolean {
  return 'pipe' in value && typeof value.pipe === 'function' && typeof value.on === 'function'
}

/**
 * Returns whether an async iterable without data is an API's empty page, and not a stream with an empty queue. Clients
 * that Speakeasy generates return a plain object with an array of any name and depth, a `next` function, and a generator
 * of the further pages.
 */
function isEmptyPage(value: object): boolean {
  if (!isPlain(value) || 'return' in value) return false
  const next: unknown = Object.getOwnPropertyDescriptor(value, 'next')?.value
  const isGenerated = types.isGeneratorFunction((value as Methods)[Symbol.asyncIterator])
  return isGenerated && typeof next === 'function' && hasMember(value, Array.isArray)
}

/** Returns whether a value has a string, a number, a boolean or bytes at any depth. */
function hasData(value: unknown): boolean {
  const dataTypes = ['string', 'number', 'boolean', 'bigint']
  return hasMember(value, (member) => dataTypes.includes(typeof member) || ArrayBuffer.isView(member))
}

/** Returns whether a value has a matching member at any depth, including those in the results of `toJSON`. */
export function hasMember(value: unknown, matches: (member: unknown) => boolean): boolean {
  let isFound = false
  try {
    JSON.stringify(value, (_name, member) => {
      isFound ||= matches(member)
      if (isFound) return undefined
      if (typeof member === 'bigint') return undefined
      return member instanceof Map || member instanceof Set ? [...member] : member
    })
  } catch {
    // The codec reports a cycle or a failing getter itself.
  }
  return isFound
}

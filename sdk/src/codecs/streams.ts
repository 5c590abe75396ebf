/** Recognizes streams, whose content is not in their fields, and which only one caller can read. */
import type { Readable } from 'node:stream'
import { types } from 'node:util'

interface Methods {
  readonly toJSON?: unknown
  readonly pipe?: unknown
  readonly on?: unknown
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

/** Returns whether a value is a plain object from any realm, or an object without a prototype. */
export function isPlain(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value)
  return prototype === null || Object.getPrototypeOf(prototype) === null
}

/** Returns whether an object can be read as a stream, whatever fields it has. A Response can, until its body is used. */
export function isReadable(value: object): boolean {
  return isAsyncIterable(value) || (value as { readonly bodyUsed?: unknown }).bodyUsed === false
}

/** Keeps a failing Node.js stream from ending the process. Its listeners, `pipeline` and `for await` still fail. */
export function muteStream(value: object): void {
  try {
    if (hasPipe(value)) (value as Readable).on('error', ignore)
  } catch {
    // An object that only resembles a stream must not fail its load.
  }
}

/** Closes a Node.js or web stream, the body of a Response, or a model client's stream, unless it is being read. */
export function closeStream(value: object): void {
  try {
    const { body, bodyUsed, controller } = value as Partial<Response> & { readonly controller?: unknown }
    const web = bodyUsed === false ? body : (value as ReadableStream)
    if (hasPipe(value)) {
      if ((value as Readable).listenerCount('data') === 0) (value as Readable).destroy()
    } else if (typeof web?.getReader === 'function') web.cancel().catch(ignore)
    // A model client's stream that emits events reads itself, and would report an abort as an unhandled rejection.
    else if (controller instanceof AbortController && isStream(value) && !('on' in value)) controller.abort()
  } catch {
    // No caller is left to get the error.
  }
}

function ignore(): void {}

/** Like `hasPipe`, it reads no missing property, because a strict Proxy would throw. */
function isAsyncIterable(value: object): boolean {
  return Symbol.asyncIterator in value && typeof (value as Methods)[Symbol.asyncIterator] === 'function'
}

function hasPipe(value: Methods): boolean {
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

const dataTypes = ['string', 'number', 'boolean', 'bigint']

/** Returns whether a value has a string, a number, a boolean or bytes at any depth. */
function hasData(value: unknown): boolean {
  return hasMember(value, (member) => dataTypes.includes(typeof member) || ArrayBuffer.isView(member))
}

function hasMember(value: unknown, matches: (member: unknown) => boolean): boolean {
  let isFound = false
  try {
    JSON.stringify(value, (_name, member) => {
      isFound ||= matches(member)
      if (isFound) return undefined
      return member instanceof Map || member instanceof Set ? [...member] : member
    })
  } catch {
    // The codec reports a cycle or a failing getter itself.
  }
  return isFound
}

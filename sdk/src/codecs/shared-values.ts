/** Freezes the values that all readers of a near cache share. */
import { Buffer } from 'node:buffer'
import { types } from 'node:util'
import { isObject } from './formats.ts'
import { isPlain } from './streams.ts'

/**
 * A `typedJson` value in a near cache. It keeps its bytes, because a handle with a codec or a schema decodes its own
 * copy, and so does every reader if the value cannot be frozen.
 */
export class SharedTyped {
  readonly bytes: Uint8Array
  readonly #decode: (bytes: Uint8Array) => unknown
  #shared: unknown
  #canBeShared = true

  constructor(bytes: Uint8Array, decode: (bytes: Uint8Array) => unknown) {
    this.bytes = bytes
    this.#decode = decode
  }

  /** The frozen value, once a reader has decoded it. */
  get shared(): unknown {
    return this.#shared
  }

  /** Returns the frozen value, or a private copy if it cannot be frozen. Throws if it cannot be decoded. */
  read(): unknown {
    if (this.#shared !== undefined) return this.#shared
    const value = this.#decode(this.bytes)
    this.#canBeShared &&= freezeTyped(value)
    if (this.#canBeShared) this.#shared = value
    return value
  }
}

/**
 * Deep-freezes a value that was parsed from `typedJson`, and returns true. If it contains any other object than a
 * Date, such as a Map or a URL, which cannot be frozen, it freezes nothing and returns false.
 */
export function freezeTyped(value: unknown): boolean {
  const objects: object[] = isObject(value) ? [value] : []
  const dates: object[] = []
  for (const next of objects) {
    if (Array.isArray(next) || isPlain(next)) {
      for (const member of Object.values(next)) if (isObject(member)) objects.push(member)
    } else if (types.isDate(next)) dates.push(next)
    else return false
  }
  for (const date of dates) Object.defineProperties(date, refusingSetters)
  for (const next of objects) Object.freeze(next)
  return true
}

/** What a shared Date with its own setters adds to the size of a value. Like that size, it is half of the heap's bytes. */
const sharedDateBytes = 128
const dateTag = Buffer.from('{"$date":')

/** Returns the bytes that a near cache counts for the dates in the output of `typedJson`. */
export function bytesOfDates(bytes: Uint8Array): number {
  const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  let dates = 0
  for (let at = text.indexOf(dateTag); at >= 0; at = text.indexOf(dateTag, at + 1)) dates++
  return dates * sharedDateBytes
}

/** Freezing does not protect a Date's time. Own properties keep it a plain Date, which deep comparisons require. */
const refusingSetters: PropertyDescriptorMap = Object.fromEntries(
  Object.getOwnPropertyNames(Date.prototype)
    .filter((name) => name.startsWith('set'))
    .map((name) => [name, { value: refuseChange }]),
)

function refuseChange(): never {
  throw new TypeError('Cannot change a Date that a near cache shares; change a copy from new Date(date)')
}

/** Deep-freezes a value that was parsed from JSON. */
export function frozen(value: unknown): unknown {
  const open: object[] = []
  for (let next = value; isObject(next); next = open.pop()) {
    if (Array.isArray(next)) {
      for (let at = 0; at < next.length; at++) if (isObject(next[at])) open.push(next[at])
    } else {
      // Unlike `Object.values`, this loop allocates nothing.
      for (const name in next) {
        const member = next[name]
        if (isObject(member) && Object.hasOwn(next, name)) open.push(member)
      }
    }
    Object.freeze(next)
  }
  return value
}

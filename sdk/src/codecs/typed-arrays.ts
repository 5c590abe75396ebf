/** Converts typed arrays to the form in which the codecs store them: the name of their kind, and little-endian bytes. */
import { Buffer } from 'node:buffer'

export type TypedArray = NodeJS.TypedArray

/** The kinds of typed arrays. `msgpack` stores a kind's position in this list, so new kinds go at the end. */
export const typedArrayKinds = [
  'Int8Array',
  'Uint8Array',
  'Uint8ClampedArray',
  'Int16Array',
  'Uint16Array',
  'Int32Array',
  'Uint32Array',
  'Float32Array',
  'Float64Array',
  'BigInt64Array',
  'BigUint64Array',
  'Float16Array',
] as const

export type TypedArrayKind = (typeof typedArrayKinds)[number]

const isLittleEndian = new Uint8Array(Uint16Array.of(1).buffer)[0] === 1

/** Returns the built-in kind of an array, even for a subclass or an array from another realm. */
export function kindOf(array: TypedArray): TypedArrayKind {
  return Reflect.get(Uint8Array.prototype, Symbol.toStringTag, array)
}

/** Returns the elements of an array as little-endian bytes, which may share its memory. */
export function littleEndianOf(array: TypedArray): Buffer {
  const bytes = Buffer.from(array.buffer, array.byteOffset, array.byteLength)
  return isLittleEndian ? bytes : swapped(Buffer.from(bytes), array.BYTES_PER_ELEMENT)
}

/** Returns a new array with its own memory. Throws if the bytes do not fit the kind, or this runtime lacks it. */
export function typedArrayOf(kind: TypedArrayKind | undefined, littleEndian: Uint8Array): TypedArray {
  const Kind: (new (buffer: ArrayBuffer) => TypedArray) | undefined = kind && Reflect.get(globalThis, kind)
  if (Kind === undefined) throw new TypeError(`this process cannot read a typed array of the kind ${kind}`)
  const { buffer } = new Uint8Array(littleEndian)
  const array = new Kind(buffer)
  if (!isLittleEndian) swapped(Buffer.from(buffer), array.BYTES_PER_ELEMENT)
  return array
}

/** Reverses the bytes of each element in place. */
function swapped(bytes: Buffer, elementBytes: number): Buffer {
  if (elementBytes === 1) return bytes
  if (elementBytes === 2) return bytes.swap16()
  return elementBytes === 4 ? bytes.swap32() : bytes.swap64()
}

/**
 * A MessagePack codec based on @msgpack/msgpack, for a whole client or a single cache:
 *
 *      const client = await Ringhold.connect({ nodes, codec: msgpack })
 *
 * It preserves Date, Map, Set, BigInt and typed arrays. The output is standard MessagePack that any language can read.
 * A Uint8Array or Buffer is binary data, and there are four extension types:
 *
 *       1    BigInt               its digits, as a string
 *       2    Map                  an array of pairs
 *       3    Set                  an array
 *       4    other typed arrays   one byte for the kind (see `typedArrayKinds`), and the elements in little-endian order
 *
 * It rejects Temporal objects, URLs and patterns, and cannot decode a value with another extension type.
 */
import { Buffer } from 'node:buffer'
import { Decoder, Encoder, ExtData, ExtensionCodec } from '@msgpack/msgpack'
import { type Codec, msgpackType } from '../codecs/codec.ts'
import { type Format, isObject, serializableOf } from '../codecs/formats.ts'
import { asBuiltIn } from '../codecs/members.ts'
import { badValue, kindNameOf, Refusal } from '../codecs/refusals.ts'
import { kindOf, littleEndianOf, typedArrayKinds, typedArrayOf } from '../codecs/typed-arrays.ts'
import { TagError } from '../codecs/typed-json.ts'

const extensionCodec = new ExtensionCodec()
const encoder = new Encoder({ extensionCodec })
const decoder = new Decoder({ extensionCodec: { tryToEncode: () => null, decode: decodeExtension } })
/** Reads 64-bit integers as BigInts, and leaves the extension types, which the SDK has written, as they are. */
const exactDecoder = new Decoder({ useBigInt64: true })

/** Decodes an extension type. The library would return an unknown one as data. */
function decodeExtension(bytes: Uint8Array, type: number): unknown {
  let value: unknown
  try {
    value = extensionCodec.decode(bytes, type, undefined)
  } catch (cause) {
    throw cause instanceof TagError ? cause : new TagError(`the extension type ${type} is malformed`, { cause })
  }
  if (value instanceof ExtData) throw new TagError(`the extension type ${type} is unknown to this version of the SDK`)
  return value
}

/**
 * Registers a MessagePack extension type, given a type guard and functions that convert to and from the stored form.
 */
function extend<T>(
  type: number,
  is: (value: unknown) => value is T,
  keep: (value: T) => unknown,
  read: (kept: unknown) => T | false,
) {
  extensionCodec.register({
    type,
    encode: (value) => (is(value) ? encoder.encode(keep(value)) : null),
    decode(bytes) {
      const value = read(decoder.decode(bytes))
      if (value === false) throw new TypeError('its content has another form')
      return value
    },
  })
}

extend(
  1,
  (value) => typeof value === 'bigint',
  String,
  (digits) => typeof digits === 'string' && /^-?\d+$/.test(digits) && BigInt(digits),
)
extend(
  2,
  (value) => value instanceof Map,
  (map) => [...map],
  (pairs) => Array.isArray(pairs) && pairs.every((pair) => Array.isArray(pair) && pair.length === 2) && new Map(pairs),
)
extend(
  3,
  (value) => value instanceof Set,
  (set) => [...set],
  (members) => Array.isArray(members) && new Set(members),
)

const typedArrayType = 4
extensionCodec.register({
  type: typedArrayType,
  // `format` has already converted the arrays.
  encode: () => null,
  decode: (bytes) => typedArrayOf(typedArrayKinds[bytes[0] as number], bytes.subarray(1)),
})

const format: Format = {
  name: 'MessagePack',
  keepsViews: true,
  refusals: 'strict',
  nonFinite: (value) => value,
  undefinedItem: () => null,
  bigint: (value) => value,
  // MessagePack has no invalid date, so it becomes null, as in JSON. A valid date is copied, because the encoder does
  // not recognize a Date from another realm, such as a `vm` context.
  date: (value) => (Number.isNaN(value.getTime()) ? null : new Date(value)),
  typedArray(value) {
    const kind = kindOf(value)
    if (kind === 'Uint8Array') return value
    const position = Uint8Array.of(typedArrayKinds.indexOf(kind))
    return new ExtData(typedArrayType, Buffer.concat([position, littleEndianOf(value)]))
  },
  standard(value, name) {
    const cure = 'store String(value), or use the typedJson codec'
    throw new Refusal(name, `the msgpack codec has no type for ${kindNameOf(value)}: ${cure}`)
  },
  map: (pairs) => new Map(pairs),
  set: (members) => new Set(members),
  object(fields, name) {
    if (!Object.hasOwn(fields, '__proto__')) return fields
    throw new Refusal(name, 'the msgpack codec cannot read a field named `__proto__` back: rename it, or use a Map')
  },
}

/** A codec for MessagePack. A nested Buffer comes back as a Uint8Array, and undefined in an array as null. */
export const msgpack: Codec = asBuiltIn({
  contentType: msgpackType,
  encode(value, events) {
    const data = serializableOf(value, format, events)
    if (data === null) throw badValue('the msgpack codec would turn the value into null: fix it, or store null')
    return encoder.encode(data)
  },
  decode: (bytes) => decoder.decode(bytes),
  roundedIn: (bytes) => unsafeIntegersIn(exactDecoder.decode(bytes)),
})

/** Returns the integers beyond 2^53. Even one that a number holds exactly would be written back as a float. */
function unsafeIntegersIn(value: unknown): number[] {
  if (typeof value === 'bigint') return Number.isSafeInteger(Number(value)) ? [] : [Number(value)]
  return isObject(value) && !ArrayBuffer.isView(value) ? Object.values(value).flatMap(unsafeIntegersIn) : []
}

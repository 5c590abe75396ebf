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
 */
import { Buffer } from 'node:buffer'
import { Decoder, Encoder, ExtData, ExtensionCodec } from '@msgpack/msgpack'
import { type Codec, msgpackType } from '../codecs/codec.ts'
import { type Format, serializableOf } from '../codecs/formats.ts'
import { badValue } from '../codecs/json.ts'
import { asBuiltIn } from '../codecs/members.ts'
import { kindOf, littleEndianOf, typedArrayKinds, typedArrayOf } from '../codecs/typed-arrays.ts'

const extensionCodec = new ExtensionCodec()
const encoder = new Encoder({ extensionCodec })
const decoder = new Decoder({ extensionCodec })

/**
 * Registers a MessagePack extension type, given a type guard and functions that convert to and from the stored form.
 */
function extend<T>(
  type: number,
  is: (value: unknown) => value is T,
  keep: (value: T) => unknown,
  read: (kept: never) => T,
) {
  extensionCodec.register({
    type,
    encode: (value) => (is(value) ? encoder.encode(keep(value)) : null),
    decode: (bytes) => read(decoder.decode(bytes) as never),
  })
}

extend(
  1,
  (value) => typeof value === 'bigint',
  String,
  (digits: string) => BigInt(digits),
)
extend(
  2,
  (value) => value instanceof Map,
  (map) => [...map],
  (pairs: [unknown, unknown][]) => new Map(pairs),
)
extend(
  3,
  (value) => value instanceof Set,
  (set) => [...set],
  (members: unknown[]) => new Set(members),
)

const typedArrayType = 4
extensionCodec.register({
  type: typedArrayType,
  // `format` has already converted the arrays.
  encode: () => null,
  decode: (bytes) => typedArrayOf(typedArrayKinds[bytes[0] as number], bytes.subarray(1)),
})

const format: Format = {
  keepsViews: true,
  isLenient: false,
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
  map: (pairs) => new Map(pairs),
  set: (members) => new Set(members),
  object(fields) {
    if (!Object.hasOwn(fields, '__proto__')) return fields
    throw badValue('the msgpack codec cannot read a field named `__proto__` back: rename it, or use a Map')
  },
}

/** A codec for MessagePack. A nested Buffer comes back as a Uint8Array, and undefined in an array as null. */
export const msgpack: Codec = asBuiltIn<Codec>({
  contentType: msgpackType,
  encode(value) {
    const data = serializableOf(value, format)
    if (data === null) throw badValue('the msgpack codec would turn the value into null: fix it, or store null')
    return encoder.encode(data)
  },
  decode: (bytes) => decoder.decode(bytes),
})

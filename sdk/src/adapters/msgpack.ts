/**
 * A MessagePack codec based on @msgpack/msgpack, for a whole client or a single cache:
 *
 *      const client = await Ringhold.connect({ nodes, codec: msgpack })
 *
 * It preserves Date, Map, Set, BigInt and bytes. The output is standard MessagePack that any language can read, with
 * three extension types:
 *
 *       1    BigInt    its digits, as a string
 *       2    Map       an array of pairs
 *       3    Set       an array
 */
import { Decoder, Encoder, ExtensionCodec } from '@msgpack/msgpack'
import type { Codec } from '../codecs/codec.ts'

const extensionCodec = new ExtensionCodec()
const encoder = new Encoder({ extensionCodec, ignoreUndefined: true })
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

export const msgpack: Codec = {
  contentType: 'application/msgpack',
  encode: (value) => encoder.encode(value),
  decode: (bytes) => decoder.decode(bytes),
}

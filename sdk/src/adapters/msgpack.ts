/**
 * MessagePack by @msgpack/msgpack, for a client or a key space:
 *
 *     const client = await Ringhold.connect({ nodes, codec: msgpack })
 *
 * It keeps Date, Map, Set, BigInt and bytes. All but these three is as the standard has it, for readers in any language:
 *
 *      1    BigInt    its digits, as text
 *      2    Map       a list of pairs
 *      3    Set       a list
 */
import { Decoder, Encoder, ExtensionCodec } from '@msgpack/msgpack'
import type { Codec } from '../codecs/codec.ts'

const extensionCodec = new ExtensionCodec()
const encoder = new Encoder({ extensionCodec, ignoreUndefined: true })
const decoder = new Decoder({ extensionCodec })

/** extend says how values that a test holds for are kept, and what is made of that. */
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

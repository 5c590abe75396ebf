/**
 * The stored form of a key that is longer than nodes accept: its first 447 bytes (in whole characters), `#`, and the
 * hexadecimal SHA-256 of all its UTF-8 bytes. The SDK and the Redis protocol both use this form.
 */
import type { Limits } from './limits.ts'

/**
 * The longest key that is accepted and shortened with a hash. A longer string is probably a value that was passed as
 * the key by mistake.
 */
export const longKeyBytesMax = 1_048_576
/** The length of the `#` and the hash at the end of a shortened key. */
export const digestChars = 65
/**
 * The key of the option with which an adapter lets `clear` take a prefix above `prefixBytesMax`. It then also deletes
 * the shortened keys that differ from the prefix only in the part that is not stored.
 */
export const clearsAmbiguousKeys: unique symbol = Symbol.for('ringhold.clearsAmbiguousKeys')

/** `ignoreBOM` keeps a leading U+FEFF, which is a part of the key. */
const decoder = new TextDecoder('utf-8', { ignoreBOM: true })

/** Returns the part of a shortened key that precedes the hash. `key` must be valid UTF-8. */
export function shortenedStartOf(key: Uint8Array, limits: Limits): string {
  let end = limits.keyBytesMax - digestChars
  while (((key[end] as number) & 0xc0) === 0x80) end--
  return `${decoder.decode(key.subarray(0, end))}#`
}

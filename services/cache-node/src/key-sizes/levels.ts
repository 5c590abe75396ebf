/** Splits keys into the levels of their prefixes. */
import type { ByteRange } from '@ringhold/sdk/ring'

/** The most bytes of one level of a prefix, including its separators. */
export const prefixLevelBytesMax = 64

/**
 * Returns the end of the level of a key that starts at an offset. A level is a name with the separators around it, such
 * as `user:`, `/api/` or `https://`. Returns that offset itself if no separator follows the name.
 */
export function levelEndOf({ bytes, to }: ByteRange, from: number): number {
  const end = Math.min(to, from + prefixLevelBytesMax)
  let at = from
  while (at < end && isSeparator(bytes[at])) at++
  while (at < end && !isSeparator(bytes[at])) at++
  if (at === end) return from
  while (at < end && isSeparator(bytes[at])) at++
  return at
}

/** Returns whether a byte is `:`, `/` or `|`. */
function isSeparator(byte: number | undefined): boolean {
  return byte === 0x3a || byte === 0x2f || byte === 0x7c
}

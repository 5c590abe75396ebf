/**
 * The stored form of a Redis hash: its fields in the order in which they were added. Lengths are little-endian.
 *
 *      hash    (name · value) …        at least one field, and no name twice
 *      item    bytes u32 · bytes       the form of a name and of a value
 *
 * Any client can store other bytes under the content type, so a reader validates them first.
 */
import { hashFieldsMax } from './limits.ts'

export const hashType = 'application/vnd.ringhold.hash'
/** The size in bytes of the length prefix before each field name and each value in an encoded Redis hash. */
export const hashItemHeadBytes = 4

/** Returns the end offset of the length-prefixed field name or value that starts at `at`. */
export function hashItemEnd(hash: Uint8Array, at: number): number {
  const low = (hash[at] as number) | ((hash[at + 1] as number) << 8) | ((hash[at + 2] as number) << 16)
  return at + hashItemHeadBytes + ((low | ((hash[at + 3] as number) << 24)) >>> 0)
}

/**
 * Returns the number of fields in an encoded hash, or undefined if it is malformed. Duplicate names are not detected.
 */
export function countHashFields(hash: Uint8Array): number | undefined {
  let items = 0
  let at = 0
  for (; at + hashItemHeadBytes <= hash.length && items < 2 * hashFieldsMax; items++) at = hashItemEnd(hash, at)
  return at === hash.length && items > 0 && items % 2 === 0 ? items / 2 : undefined
}

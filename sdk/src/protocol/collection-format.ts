/**
 * The stored forms of the Redis collections. Each is a list of at least one element, and an element starts with a name
 * that no other element has. Numbers are little-endian.
 *
 *      hash          (name · value) …          in the order in which the fields were added
 *      set           member …                  in the order of their bytes
 *      sorted set    (member · score f64) …    in the order of their scores, and then of their bytes
 *      item          bytes u32 · bytes         the form of a name, a value and a member
 *
 * Any client can store other bytes under these content types, so a reader validates them first.
 */
import { hashFieldsMax } from './limits.ts'

export const hashType = 'application/vnd.ringhold.hash'
/** The size in bytes of the length prefix before each name, value and member. */
export const hashItemHeadBytes = 4

export interface CollectionType {
  /** The reply of Redis' `TYPE`. */
  readonly name: 'hash' | 'set' | 'zset'
  readonly contentType: string
  /** The words for the collection and for its elements in messages. */
  readonly noun: string
  readonly elements: 'fields' | 'members'
  /** The error for a value that is not a valid collection of this type. */
  readonly error: 'RINGHOLD_NOT_A_HASH' | 'RINGHOLD_NOT_A_SET'
  /** The bytes that follow an element's name, or -1 if an item follows it. */
  readonly tailBytes: number
}

export const collectionTypes: Readonly<Record<CollectionType['name'], CollectionType>> = {
  hash: {
    name: 'hash',
    contentType: hashType,
    noun: 'hash',
    elements: 'fields',
    error: 'RINGHOLD_NOT_A_HASH',
    tailBytes: -1,
  },
  set: {
    name: 'set',
    contentType: 'application/vnd.ringhold.set',
    noun: 'set',
    elements: 'members',
    error: 'RINGHOLD_NOT_A_SET',
    tailBytes: 0,
  },
  zset: {
    name: 'zset',
    contentType: 'application/vnd.ringhold.zset',
    noun: 'sorted set',
    elements: 'members',
    error: 'RINGHOLD_NOT_A_SET',
    tailBytes: 8,
  },
}

/** Returns the collection that a content type stands for, or undefined for any other value. */
export function collectionTypeOf(contentType: string | undefined): CollectionType | undefined {
  const { hash, set, zset } = collectionTypes
  if (contentType === hash.contentType) return hash
  return contentType === set.contentType ? set : contentType === zset.contentType ? zset : undefined
}

/** Returns the end offset of the length-prefixed name, value or member that starts at `at`. */
export function hashItemEnd(bytes: Uint8Array, at: number): number {
  const low = (bytes[at] as number) | ((bytes[at + 1] as number) << 8) | ((bytes[at + 2] as number) << 16)
  return at + hashItemHeadBytes + ((low | ((bytes[at + 3] as number) << 24)) >>> 0)
}

/** Returns the end offset of the element whose name ends at `nameEnd`. */
export function elementEnd({ tailBytes }: CollectionType, bytes: Uint8Array, nameEnd: number): number {
  return tailBytes < 0 ? hashItemEnd(bytes, nameEnd) : nameEnd + tailBytes
}

/**
 * Returns the number of elements in a stored collection, or undefined if its lengths are malformed. Duplicate names and
 * a wrong order are not detected. `starts` receives the offset of each element.
 */
export function countElements(type: CollectionType, bytes: Uint8Array, starts?: Int32Array): number | undefined {
  let count = 0
  let at = 0
  for (; at < bytes.length && count < hashFieldsMax; count++) {
    if (starts !== undefined) starts[count] = at
    at = elementEnd(type, bytes, hashItemEnd(bytes, at))
  }
  return at === bytes.length && count > 0 ? count : undefined
}

/** Returns the number of fields in a stored hash, or undefined if it is malformed. */
export function countHashFields(hash: Uint8Array): number | undefined {
  return countElements(collectionTypes.hash, hash)
}

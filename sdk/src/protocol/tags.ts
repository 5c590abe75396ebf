/**
 * Encodes an entry's tags, which allow many entries to be invalidated at once. Frames and the node's store both hold
 * tags as a sequence of length-prefixed strings:
 *
 *       length u16 · tag in UTF-8 · length u16 · tag …
 */
import { RingholdError } from './errors.ts'
import type { FrameWriter } from './frame-writer.ts'
import { isUtf8 } from './key.ts'
import { tagBytesMax, tagsMax } from './limits.ts'

/**
 * The seed of the hash by which nodes and near caches identify a tag. It never changes, and it differs from the ring's
 * seed.
 */
export const tagHashSeed = 0x7a65

/** Size of each tag's length prefix, in bytes. */
const lengthBytes = 2
const coarserTag = 'Use one coarser tag in their place, such as one for the table instead of one for each row.'
const encoder = new TextEncoder()
/** `ignoreBOM` keeps a leading U+FEFF, which is a part of the tag. */
const decoder = new TextDecoder('utf-8', { ignoreBOM: true })

/**
 * Validates, deduplicates and encodes a list of tags. Returns undefined for an empty list. Throws `RINGHOLD_BAD_OPTION`
 * if the list is invalid.
 */
export function packTags(tags: unknown): Uint8Array | undefined {
  if (!Array.isArray(tags)) throw badTags('must be an array of strings')
  if (tags.length === 0) return undefined
  const encoded = [...new Set(tags)].map(encodeTag)
  if (encoded.length > tagsMax)
    throw badTags(`are limited to ${tagsMax} per entry, but ${encoded.length} were given`, coarserTag)
  const packed = new Uint8Array(encoded.reduce((bytes, tag) => bytes + lengthBytes + tag.length, 0))
  let at = 0
  for (const tag of encoded) {
    packed[at] = tag.length
    packed[at + 1] = tag.length >>> 8
    packed.set(tag, at + lengthBytes)
    at += lengthBytes + tag.length
  }
  return packed
}

/** Returns the UTF-8 bytes of a tag. Throws `RINGHOLD_BAD_OPTION` if the tag is invalid. */
export function encodeTag(tag: unknown): Uint8Array {
  if (typeof tag !== 'string' || !tag.isWellFormed()) throw badTags('must be well-formed strings')
  const bytes = encoder.encode(tag)
  if (bytes.length === 0 || bytes.length > tagBytesMax)
    throw badTags(`must be 1 to ${tagBytesMax} bytes of UTF-8 each, not ${bytes.length}`)
  return bytes
}

/**
 * Splits the output of `packTags` into the bytes of each tag. Throws `RINGHOLD_BAD_OPTION` if the input is malformed.
 */
export function tagsIn(packed: Uint8Array): Uint8Array[] {
  const tags: Uint8Array[] = []
  for (let at = 0; at < packed.length;) {
    const from = at + lengthBytes
    at = from + ((packed[at] as number) | ((packed[at + 1] as number) << 8))
    const tag = packed.subarray(from, at)
    if (at > packed.length || tag.length === 0 || tag.length > tagBytesMax || !isUtf8(tag))
      throw badTags('are not encoded correctly')
    if (tags.push(tag) > tagsMax) throw badTags(`are limited to ${tagsMax} per entry`, coarserTag)
  }
  return tags
}

/** Decodes the output of `packTags` into strings. */
export function unpackTags(packed: Uint8Array): string[] {
  return tagsIn(packed).map((tag) => decoder.decode(tag))
}

/** Returns the number of bytes that encoded tags occupy in a frame. */
export function tagsBytes(packed: Uint8Array | undefined): number {
  return packed === undefined ? 0 : lengthBytes + packed.length
}

/** Appends encoded tags, prefixed with their total length. */
export function writeTags(writer: FrameWriter, packed: Uint8Array): void {
  writer.u16(packed.length)
  writer.raw(packed)
}

function badTags(what: string, advice?: string): RingholdError {
  return new RingholdError('RINGHOLD_BAD_OPTION', { detail: `tags ${what}`, advice })
}

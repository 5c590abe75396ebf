/**
 * The tags of an entry, by which many are invalidated at once. In frames and in the memory of nodes they lie one behind the other:
 *
 *      bytes u16 · tag in UTF-8 · bytes u16 · tag …
 */
import { RingholdError } from './errors.ts'
import type { FrameWriter } from './frame-writer.ts'
import { isUtf8, isWellFormed } from './key.ts'
import { tagBytesMax, tagsMax } from './limits.ts'

/** What stands before each tag. */
const lengthBytes = 2
const encoder = new TextEncoder()
const decoder = new TextDecoder()

/** packTags checks a list of tags and puts them together; undefined: there are none. Throws RINGHOLD_BAD_OPTION. */
export function packTags(tags: unknown): Uint8Array | undefined {
  if (!Array.isArray(tags)) throw badTags('must be an array of strings')
  const encoded = [...new Set(tags)].map(encodeTag)
  if (encoded.length > tagsMax) throw badTags(`are limited to ${tagsMax} per entry, but ${encoded.length} were given`)
  if (encoded.length === 0) return undefined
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

/** encodeTag returns a tag as its bytes. Throws RINGHOLD_BAD_OPTION. */
export function encodeTag(tag: unknown): Uint8Array {
  if (typeof tag !== 'string' || !isWellFormed(tag)) throw badTags('must be well-formed strings')
  const bytes = encoder.encode(tag)
  if (bytes.length === 0 || bytes.length > tagBytesMax)
    throw badTags(`must be 1 to ${tagBytesMax} bytes of UTF-8 each, not ${bytes.length}`)
  return bytes
}

/** tagsIn are the bytes of each of the tags. Throws RINGHOLD_BAD_OPTION where they are not put together as packTags does it. */
export function tagsIn(packed: Uint8Array): Uint8Array[] {
  const tags: Uint8Array[] = []
  for (let at = 0; at < packed.length; ) {
    const from = at + lengthBytes
    at = from + ((packed[at] as number) | ((packed[at + 1] as number) << 8))
    const tag = packed.subarray(from, at)
    if (at > packed.length || tag.length === 0 || tag.length > tagBytesMax || !isUtf8(tag))
      throw badTags('are not encoded correctly')
    if (tags.push(tag) > tagsMax) throw badTags(`are limited to ${tagsMax} per entry`)
  }
  return tags
}

/** unpackTags returns tags as texts. */
export function unpackTags(packed: Uint8Array): string[] {
  return tagsIn(packed).map((tag) => decoder.decode(tag))
}

/** tagsBytes is how much room tags take in a frame. */
export function tagsBytes(packed: Uint8Array | undefined): number {
  return packed === undefined ? 0 : lengthBytes + packed.length
}

/** writeTags appends tags with their length before them. */
export function writeTags(writer: FrameWriter, packed: Uint8Array): void {
  writer.u16(packed.length)
  writer.raw(packed)
}

function badTags(what: string): RingholdError {
  return new RingholdError('RINGHOLD_BAD_OPTION', { detail: `tags ${what}` })
}

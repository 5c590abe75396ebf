/** Encodes content types in frames. Common types are a one-byte code, and all others are written out as a string. */

import { knownContentTypes, namedContentType } from './frame-layout.ts'
import type { FrameReader } from './frame-reader.ts'
import type { FrameWriter } from './frame-writer.ts'
import { Names } from './names.ts'

const [bytesType, jsonType, textType] = knownContentTypes
/**
 * A cache of recently decoded content type strings. Such strings are common, because the content types of Buffers and
 * of codec output have no one-byte code.
 */
const namedTypes = new Names()

/** Returns the one-byte code of a content type, or `namedContentType` if it has no code of its own. */
export function contentTypeNumber(contentType: string): number {
  if (contentType === textType) return 2
  if (contentType === jsonType) return 1
  return contentType === bytesType ? 0 : namedContentType
}

/** Returns the number of bytes needed to write out a content type, or 0 if its code is enough. */
export function contentTypeBytes(number: number, contentType: string): number {
  return number === namedContentType ? 1 + contentType.length : 0
}

/** Writes a content type as a length-prefixed string, unless it has a code of its own. */
export function writeContentType(writer: FrameWriter, number: number, contentType: string): void {
  if (number !== namedContentType) return
  writer.u8(contentType.length)
  writer.latin1(contentType)
}

/** Returns the content type for a code. If the code is `namedContentType`, the string is read from the frame. */
export function readContentType(reader: FrameReader, number: number): string {
  if (number === namedContentType) return namedTypes.read(reader, reader.u8())
  const known = knownContentTypes[number]
  if (known === undefined) throw reader.bad(`unknown content type code ${number}`)
  return known
}

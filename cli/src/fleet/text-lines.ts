/**
 * Reads a text file line by line. Accepts UTF-8 and UTF-16, with or without a byte-order mark, and LF, CRLF or CR line
 * endings.
 */

import { TextDecoder } from 'node:util'
import { encodingOf } from '@ringhold/cache-node/internal/settings'

/** A line of text and its 1-based line number. `text` is undefined if the line exceeded the length limit. */
export interface TextLine {
  readonly number: number
  readonly text: string | undefined
  /** Present if the line has U+FFFD characters that may stand for bytes which are invalid in the file's encoding. */
  readonly isMalformed?: true
}

/** Yields the non-blank lines of a byte stream. A line longer than `charsMax` is yielded without its text. */
export async function* textLinesOf(bytes: AsyncIterable<Uint8Array>, charsMax: number): AsyncGenerator<TextLine> {
  let decoder: TextDecoder | undefined
  // The second decoder throws on invalid bytes. It shows whether a U+FFFD character is really in the file, or replaces
  // invalid bytes. After the first invalid byte, every U+FFFD counts as a replacement.
  let strict: TextDecoder | undefined
  const decode = (chunk?: Uint8Array): string => {
    const options = { stream: chunk !== undefined }
    try {
      strict?.decode(chunk, options)
    } catch {
      strict = undefined
    }
    return decoder?.decode(chunk, options) ?? ''
  }
  let number = 1
  // Collect a line in parts and join them once. A large value is a single line, and rescanning it for each chunk would
  // be slow.
  let parts: string[] = []
  let chars = 0
  let lastReturn = ''
  const add = (part: string) => {
    chars += part.length
    if (chars > charsMax) parts = []
    else parts.push(part)
  }
  const take = (): TextLine | undefined => {
    const text = chars > charsMax ? undefined : parts.join('')
    parts = []
    chars = 0
    if (text?.trim() === '') return undefined
    return strict === undefined && text?.includes('\ufffd') ? { number, text, isMalformed: true } : { number, text }
  }
  for await (const chunk of bytes) {
    if (decoder === undefined) {
      decoder = new TextDecoder(encodingOf(chunk))
      strict = new TextDecoder(decoder.encoding, { fatal: true })
    }
    const text = lastReturn + decode(chunk)
    // Hold back a trailing CR, because the next chunk may start with the LF of a CRLF pair.
    lastReturn = text.endsWith('\r') ? '\r' : ''
    const [first = '', ...others] = text.slice(0, text.length - lastReturn.length).split(/\r\n|\n|\r/)
    add(first)
    for (const other of others) {
      const line = take()
      if (line !== undefined) yield line
      number++
      add(other)
    }
  }
  add(decode())
  const line = take()
  if (line !== undefined) yield line
}

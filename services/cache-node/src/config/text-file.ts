/** Decodes and encodes the text files that users edit, which Windows tools often save as UTF-16 with CRLF. */

export type TextEncoding = 'utf-8' | 'utf-16le' | 'utf-16be'

/**
 * Detects the encoding from the first two bytes. Even without a byte-order mark, ASCII text in UTF-16 has a zero in
 * every other byte.
 */
export function encodingOf([first, second]: Uint8Array): TextEncoding {
  if ((first === 0xff && second === 0xfe) || (first !== 0 && second === 0)) return 'utf-16le'
  if ((first === 0xfe && second === 0xff) || (first === 0 && second !== 0)) return 'utf-16be'
  return 'utf-8'
}

/** Returns the text of a file in UTF-8 or UTF-16, without its byte-order mark. */
export function decodeText(bytes: Uint8Array): string {
  return new TextDecoder(encodingOf(bytes)).decode(bytes)
}

/** Splits a text at LF, CRLF and CR. */
export function linesOf(text: string): string[] {
  return text.split(/\r\n|\r|\n/)
}

/** Returns the bytes that add a line to the end of a file, in the file's encoding and with its line ending. */
export function appendedLine(file: Uint8Array, line: string): Buffer {
  const text = decodeText(file)
  const ending = /\r?\n/.exec(text)?.[0] ?? '\n'
  const added = `${text === '' || text.endsWith('\n') ? '' : ending}${line}${ending}`
  const encoding = encodingOf(file)
  if (encoding === 'utf-8') return Buffer.from(added)
  const bytes = Buffer.from(added, 'utf16le')
  return encoding === 'utf-16le' ? bytes : bytes.swap16()
}

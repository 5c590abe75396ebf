import type { FrameReader } from './frame-reader.ts'

const nameSlots = 16

/**
 * Decodes short strings, such as cache names and content types, and caches the results, because thousands of frames per
 * second use the same few.
 */
export class Names {
  readonly #names: string[] = new Array<string>(nameSlots).fill('')

  /** Reads a string of `length` characters from the current frame. */
  read(reader: FrameReader, length: number): string {
    const { at } = reader
    if (at + length > reader.end) return reader.latin1(length)
    reader.at = at + length
    return this.textOf(reader.bytes, at, length)
  }

  /** Decodes the string at the given offset. The caller must have checked the bounds. */
  textOf(bytes: Uint8Array, at: number, length: number): string {
    if (length === 0) return ''
    const slot = (length * 7 + (bytes[at + length - 1] as number)) % nameSlots
    const known = this.#names[slot] as string
    if (matchesAt(known, bytes, at, length)) return known
    let text = ''
    for (let index = at; index < at + length; index++) text += String.fromCharCode(bytes[index] as number)
    this.#names[slot] = text
    return text
  }
}

function matchesAt(text: string, bytes: Uint8Array, at: number, length: number): boolean {
  if (text.length !== length) return false
  for (let index = 0; index < length; index++) if (text.charCodeAt(index) !== bytes[at + index]) return false
  return true
}

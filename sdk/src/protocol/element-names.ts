/**
 * Converts the names of hash fields and the members of sets to strings and back. No byte is lost: unless a name is
 * UTF-8, each byte from 0x80 up becomes the character U+F700 + byte. A name that has such characters itself is escaped
 * too, so that two names never get the same string.
 */
import { RingholdError } from './errors.ts'
import { isUtf8 } from './key.ts'

const escapePage = 0xf7
const hasEscape = /[\uf780-\uf7ff]/

export function nameOf(bytes: Buffer, from: number, to: number): string {
  const text = isUtf8(bytes, from, to) ? bytes.toString('utf8', from, to) : undefined
  if (text !== undefined && !hasEscape.test(text)) return text
  const units = Buffer.from(bytes.toString('latin1', from, to), 'utf16le')
  for (let at = 0; at < units.length; at += 2) if ((units[at] as number) >= 0x80) units[at + 1] = escapePage
  return units.toString('utf16le')
}

/** Reverses `nameOf`. Throws RINGHOLD_BAD_VALUE for a string that it never returns. */
export function nameBytesOf(name: string, subject: 'field name' | 'member'): Buffer {
  // In a binary name, the characters U+F780 to U+F7FF stand for the bytes 0x80 to 0xFF. Encoding as Latin-1 restores
  // those bytes, because it keeps the low byte of each character.
  const bytes = Buffer.from(name, hasEscape.test(name) ? 'latin1' : 'utf8')
  if (nameOf(bytes, 0, bytes.length) === name) return bytes
  throw new RingholdError('RINGHOLD_BAD_VALUE', {
    detail: `the ${subject} ${quoted(name)} has a lone surrogate, or one of the reserved characters U+F780 to U+F7FF`,
    advice: `Correct the ${subject}.`,
  })
}

export function bufferOf({ buffer, byteOffset, byteLength }: ArrayBufferView): Buffer {
  return Buffer.from(buffer, byteOffset, byteLength)
}

export function quoted(name: string): string {
  return JSON.stringify(name.slice(0, 64))
}

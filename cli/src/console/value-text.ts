/** Converts stored bytes to the text of a form field and back, without losing a byte. */
import { isUtf8 } from 'node:buffer'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { isJsonType } from './json-layout.ts'

/**
 * Browsers turn every line break of a text field into LF, so `crlf` marks text whose line breaks must be turned back into
 * CRLF. `mixed` is text with any other use of CR, which is shown as the symbol ␍.
 */
export type TextEncoding = 'text' | 'crlf' | 'mixed' | 'base64'

/** The name, value or score of a collection's element. `number` and `json` are text that is validated on saving. */
export interface Cell {
  readonly text: string
  readonly format: TextEncoding | 'number' | 'json'
  /** The content type with which a codec has marked a hash field. `text` is the rest of the field. */
  readonly codec?: string | undefined
}

const formats: readonly unknown[] = ['text', 'crlf', 'mixed', 'base64', 'number', 'json'] satisfies Cell['format'][]
const codecName = /^[\w.+-]+\/[ -~]+$/

/** Returns bytes as text if a text field can hold them without loss, and as base64 otherwise. */
export function textOf(bytes: Buffer): Cell & { readonly format: TextEncoding } {
  if (isUtf8(bytes)) {
    const stored = bytes.toString()
    const isCrlf = stored.includes('\r\n') && !/(?<!\r)\n/.test(stored)
    const text = isCrlf ? stored.replaceAll('\r\n', '\n') : stored
    if (!/[^\P{Cc}\t\n]/u.test(text)) return { text, format: isCrlf ? 'crlf' : 'text' }
    if (!/[^\P{Cc}\t\n\r]|␍/u.test(stored)) return { text: stored.replaceAll('\r', '␍'), format: 'mixed' }
  }
  return { text: bytes.toString('base64'), format: 'base64' }
}

/** Reverses `textOf`. Throws RINGHOLD_BAD_REQUEST for invalid base64, which Node.js would silently skip. */
export function bytesOf(text: string, format: string | undefined): Buffer {
  if (format === 'mixed') return Buffer.from(text.replaceAll('␍', '\r'))
  if (format !== 'base64') return Buffer.from(format === 'crlf' ? text.replaceAll('\n', '\r\n') : text)
  const compact = text.replace(/\s/g, '')
  const bytes = Buffer.from(compact, 'base64')
  if (bytes.toString('base64') === compact) return bytes
  throw badEdit('the value is binary, so it must be valid base64 with padding')
}

/** Returns the value of a hash field. A hash stores no types, so this infers the strictest one that fits. */
export function fieldCellOf(bytes: Buffer): Cell {
  const markEnd = bytes[0] === 0 ? bytes.indexOf(0, 1) : -1
  const codec = markEnd < 0 ? '' : bytes.toString('latin1', 1, markEnd)
  const isMarked = codecName.test(codec)
  const { text, format } = textOf(isMarked ? bytes.subarray(markEnd + 1) : bytes)
  return { text, format: format === 'text' ? strictestFormatOf(text) : format, ...(isMarked && { codec }) }
}

/** Returns the bytes of a name or a field. Throws RINGHOLD_BAD_REQUEST if the text does not have its format. */
export function cellBytesOf(cell: Cell): Buffer {
  checkCell(cell)
  const { format, codec } = cell
  const text = format === 'number' ? cell.text.trim() : cell.text
  if (format === 'number' && strictestFormatOf(text) !== 'number')
    throw badEdit(`${quoted(text)} is not a number such as 12 or -0.5; correct it, or choose another type`)
  if (format === 'json' && strictestFormatOf(text) === 'text')
    throw badEdit(`${quoted(text)} is not JSON; correct it, or choose another type`)
  const bytes = bytesOf(text, format)
  if (codec !== undefined) checkJson(bytes, codec)
  return codec === undefined ? bytes : Buffer.concat([Buffer.from(`\0${codec}\0`), bytes])
}

/** Throws RINGHOLD_BAD_REQUEST if a value has a content type for JSON, but a client could not parse it. */
export function checkJson(value: Uint8Array, contentType: string): void {
  if (!isJsonType(contentType)) return
  try {
    JSON.parse(new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(value))
  } catch (error) {
    throw badEdit(`the value is not valid JSON, which ${contentType} requires: ${(error as Error).message}`)
  }
}

export function scoreCellOf(score: number): Cell {
  return { text: String(score).replace('Infinity', 'inf'), format: 'number' }
}

/** Reverses `scoreCellOf`. Throws RINGHOLD_BAD_REQUEST for any text but a decimal number, `inf` or `-inf`. */
export function scoreOf(cell: Cell): number {
  checkCell(cell)
  const text = cell.text.trim()
  if (/^[+-]?inf(inity)?$/i.test(text)) return text.startsWith('-') ? -Infinity : Infinity
  if (/^[\d.e+-]+$/i.test(text) && Number.isFinite(Number(text))) return Number(text)
  throw badEdit(`the score must be a number, inf or -inf, not ${quoted(text)}`)
}

export function badEdit(detail: string): RingholdError {
  return new RingholdError('RINGHOLD_BAD_REQUEST', { detail })
}

function checkCell(cell: Cell | undefined): void {
  if (typeof cell?.text !== 'string' || !formats.includes(cell.format))
    throw badEdit(`a name, a value or a score needs a "text", and one of these as its "format": ${formats.join(', ')}`)
  if (!cell.text.isWellFormed()) throw badEdit(`${quoted(cell.text)} has a lone surrogate; enter binary data as base64`)
  if (cell.codec !== undefined && !(typeof cell.codec === 'string' && codecName.test(cell.codec)))
    throw badEdit('"codec" must be a content type')
}

function strictestFormatOf(text: string): 'number' | 'json' | 'text' {
  try {
    return Number.isFinite(JSON.parse(text)) && text === text.trim() ? 'number' : 'json'
  } catch {
    return 'text'
  }
}

function quoted(text: string): string {
  return JSON.stringify(text.slice(0, 64))
}

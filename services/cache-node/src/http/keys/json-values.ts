/**
 * Values in JSON: as what they say where they are text in UTF-8 or JSON themselves, else as their bytes.
 *
 *      text/plain          "value": "Ada"
 *      application/json    "value": { "name": "Ada" }
 *      anything else       "base64": "QWRh"
 */
import { defaultContentType, isUtf8, RingholdError } from '@ringhold/sdk/protocol'
import { quoted } from '../../net/validation-errors.ts'

export interface JsonValue {
  readonly value?: unknown
  readonly base64?: string | undefined
  /** Default: that of the left column. */
  readonly contentType?: string | undefined
}

export interface StoredValue {
  readonly value: Uint8Array
  readonly contentType: string
}

/** storedOf returns the bytes of a value that came in JSON. Throws RINGHOLD_BAD_REQUEST where there are none, or both ways. */
export function storedOf({ value, base64, contentType }: JsonValue): StoredValue {
  if ((value === undefined) === (base64 === undefined))
    throw bad('a set command needs exactly one of the fields "value" and "base64"')
  if (base64 !== undefined) return { value: bytesOf(base64), contentType: contentType ?? defaultContentType }
  if (typeof value === 'string') {
    return { value: Buffer.from(value), contentType: contentType ?? 'text/plain; charset=utf-8' }
  }
  return { value: Buffer.from(JSON.stringify(value)), contentType: contentType ?? 'application/json' }
}

/** Node skips what is no base64 without a word. */
function bytesOf(base64: string): Uint8Array {
  if (!/^[A-Za-z0-9+/]*={0,2}$/.test(base64) || base64.length % 4 !== 0)
    throw bad(`field "base64" must be standard base64 with padding, but is ${quoted(base64)}`)
  return Buffer.from(base64, 'base64')
}

/** jsonOf returns a value as JSON has it. */
export function jsonOf({ value, contentType }: StoredValue): { contentType: string; value?: unknown; base64?: string } {
  const bytes = Buffer.from(value.buffer, value.byteOffset, value.length)
  const isOther = /;\s*charset=(?!"?utf-8)/i.test(contentType)
  if (!isOther && isUtf8(bytes, 0, bytes.length)) {
    if (/^text\//i.test(contentType)) return { contentType, value: bytes.toString() }
    if (/^[^;]*[/+]json\s*(;|$)/i.test(contentType)) {
      try {
        return { contentType, value: JSON.parse(bytes.toString()) }
      } catch {}
    }
  }
  return { contentType, base64: bytes.toString('base64') }
}

function bad(detail: string): RingholdError {
  return new RingholdError('RINGHOLD_BAD_REQUEST', { detail })
}

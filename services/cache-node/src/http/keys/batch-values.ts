/**
 * Converts between stored values and their form in a batch:
 *
 *      text/plain          "value": "Ada"
 *      application/json    "value": { "name": "Ada" }
 *      anything else       "base64": "QWRh"
 *
 * JSON is copied as text in both directions. Parsing and serializing it again would round 64-bit integers, rewrite
 * `1.0` as `1`, reorder numeric keys, and overflow the stack on deeply nested values.
 */
import { defaultContentType, isUtf8, RingholdError } from '@ringhold/sdk/internal/protocol'
import { type JsonPath, walkJson } from '../../config/json-source.ts'
import { quoted } from '../../net/validation-errors.ts'

/** The source text of one valid JSON value. */
class JsonText {
  readonly text: string

  constructor(text: string) {
    this.text = text
  }
}

/** The JSON fields that carry a value in a batch's commands and results. */
export interface BatchValue {
  /** A string, or the source text of any other JSON value. */
  readonly value?: unknown
  readonly base64?: string
  /** The media type. Default: text/plain for a string, application/json for other values, and binary for base64. */
  readonly contentType?: string
}

export interface StoredValue {
  readonly value: Uint8Array
  readonly contentType: string
}

/**
 * Replaces each command's `value` in a parsed batch with its source text, unless the value is a string. `body` must be
 * the result of parsing `text`, and does not have to be a valid batch.
 */
export function keepValueTexts(body: unknown, text: string): void {
  const commands = (body as { commands?: unknown } | null)?.commands
  if (!Array.isArray(commands)) return
  // As in `JSON.parse`, the last of several fields with the same name counts.
  const visit = (path: JsonPath, source: string): void => {
    if (!isValuePath(path)) return
    const command = commands[path[1] as number] as { value?: unknown } | null | undefined
    if (command?.value !== undefined && typeof command.value !== 'string') command.value = new JsonText(source)
  }
  walkJson(text, { visit, isOpaque: isValuePath })
}

/** Returns whether a path in a batch leads to the `value` of a command. */
export function isValuePath(path: JsonPath): boolean {
  return path.length === 3 && path[0] === 'commands' && typeof path[1] === 'number' && path[2] === 'value'
}

/**
 * Converts a batch command's value to bytes and a content type. Throws RINGHOLD_BAD_REQUEST unless exactly one of
 * `value` and `base64` is given and valid.
 */
export function storedOf({ value, base64, contentType }: BatchValue): StoredValue {
  if ((value === undefined) === (base64 === undefined))
    throw bad('a set command needs exactly one of the fields "value" and "base64"')
  if (base64 !== undefined) return { value: decodeBase64(base64), contentType: contentType ?? defaultContentType }
  if (value instanceof JsonText)
    return { value: Buffer.from(value.text), contentType: contentType ?? 'application/json' }
  const text = value as string
  if (!text.isWellFormed())
    throw bad(`field "value" contains a lone surrogate, which UTF-8 cannot encode: ${quoted(text)}`)
  return { value: Buffer.from(text), contentType: contentType ?? 'text/plain; charset=utf-8' }
}

/** Converts a stored value to its JSON fields in a batch reply. They must be serialized with `outcomeTextOf`. */
export function batchValueOf({ value, contentType }: StoredValue): BatchValue {
  const bytes = Buffer.from(value.buffer, value.byteOffset, value.length)
  const isOther = /;\s*charset=(?!"?utf-8)/i.test(contentType)
  if (!isOther && isUtf8(bytes, 0, bytes.length)) {
    if (/^text\//i.test(contentType)) return { contentType, value: bytes.toString() }
    if (/^[^;]*[/+]json\s*(;|$)/i.test(contentType)) {
      const text = bytes.toString()
      // Only valid JSON may be embedded verbatim. Any other text could corrupt the reply, or inject fake results.
      if (isJson(text)) return { contentType, value: new JsonText(text) }
    }
  }
  return { contentType, base64: bytes.toString('base64') }
}

/** Serializes an outcome as JSON, and embeds a stored JSON value unchanged. */
export function outcomeTextOf({ status, ...fields }: BatchValue & { readonly status: number }): string {
  const { value, ...others } = fields
  if (!(value instanceof JsonText)) return JSON.stringify({ status, ...fields })
  return `${JSON.stringify({ status, ...others }).slice(0, -1)},"value":${value.text}}`
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text)
    return true
  } catch {
    return false
  }
}

/** Decodes base64 strictly, because Node.js silently skips invalid characters. */
export function decodeBase64(base64: string): Uint8Array {
  if (!/^[A-Za-z0-9+/]*={0,2}$/.test(base64) || base64.length % 4 !== 0)
    throw bad(`field "base64" must be standard base64 with padding, but is ${quoted(base64)}`)
  return Buffer.from(base64, 'base64')
}

function bad(detail: string): RingholdError {
  return new RingholdError('RINGHOLD_BAD_REQUEST', { detail })
}

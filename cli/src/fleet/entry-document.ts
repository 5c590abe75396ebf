/**
 * The JSON form of an entry, used by `get --json` and for each line of `dump`.
 *
 *      {"key":"user:42","text":"{}","bytes":2,"contentType":"application/json","version":"…","ttlMs":60000}
 *
 * JSON cannot hold raw bytes, so a value that is not valid UTF-8 is written in a `base64` field instead of `text`.
 */
import type { Entry } from '@ringhold/sdk'
import { checkKey, checkTtlMs, defaultContentType, packTags, RingholdError } from '@ringhold/sdk/protocol'

/** Returns an entry's value and metadata as a JSON document. */
export function documentOf({ value, contentType, version, ttlMs, tags }: Entry<Uint8Array>) {
  const text = asText(value)
  const content = text === undefined ? { base64: Buffer.from(value).toString('base64') } : { text }
  return { ...content, bytes: value.length, contentType, version, ttlMs, tags }
}

/** Formats an entry as one line of a dump. The line is pure ASCII, so it survives a change of the file's encoding. */
export function lineOf(key: string, entry: Entry<Uint8Array>): string {
  return JSON.stringify({ key, ...documentOf(entry) }).replace(
    /[\u007f-\uffff]/g,
    (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
}

/** An entry parsed from a dump line, ready to be stored again. */
export interface Restored {
  readonly key: string
  readonly value: Buffer
  readonly options: { readonly contentType: string; readonly ttlMs?: number; readonly tags?: readonly string[] }
}

/**
 * Parses one line of a dump. Unknown fields are ignored, because a later version may add some. Throws a RingholdError
 * if the line is invalid.
 */
export function entryOf(line: string): Restored {
  const { key, text, base64, contentType = defaultContentType, ttlMs, tags } = objectOf(line)
  checkKey(key)
  if (typeof contentType !== 'string') throw badLine('`contentType` must be a string')
  if (ttlMs !== undefined) checkTtlMs(ttlMs)
  if (tags !== undefined) packTags(tags)
  const options = {
    contentType,
    ...(ttlMs !== undefined && { ttlMs: ttlMs as number }),
    ...(tags !== undefined && { tags: tags as string[] }),
  }
  if (typeof text === 'string') return { key: key as string, value: Buffer.from(text), options }
  if (typeof base64 !== 'string') throw badLine('the line needs a string field `text` or `base64`')
  const value = Buffer.from(base64, 'base64')
  if (value.toString('base64') !== base64) throw badLine('the `base64` field is not valid base64')
  return { key: key as string, value, options }
}

function objectOf(line: string): Record<string, unknown> {
  // The text decoder replaces invalid byte sequences with U+FFFD.
  if (line.includes('\ufffd')) throw badLine('the line is not valid UTF-8 or UTF-16')
  let parsed: unknown
  try {
    parsed = JSON.parse(line)
  } catch (error) {
    throw badLine(`the line is not valid JSON: ${(error as Error).message}`)
  }
  if (typeof parsed !== 'object' || parsed === null || Array.isArray(parsed))
    throw badLine('the line is not a JSON object')
  return parsed as Record<string, unknown>
}

function badLine(detail: string): RingholdError {
  return new RingholdError('RINGHOLD_BAD_VALUE', { detail })
}

function asText(bytes: Uint8Array): string | undefined {
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes)
  } catch {
    return undefined
  }
}

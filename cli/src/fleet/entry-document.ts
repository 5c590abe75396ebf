/**
 * The JSON form of an entry, used by `get --json` and for each line of `dump`.
 *
 *      {"key":"user:42","text":"{}","bytes":2,"contentType":"application/json","version":"…","ttlMs":60000}
 *
 * JSON cannot hold raw bytes, so a value that is not valid UTF-8 is written in a `base64` field instead of `text`.
 */
import type { Entry } from '@ringhold/sdk'
import { checkKey, checkTtlMs, defaultContentType, packTags, RingholdError } from '@ringhold/sdk/internal/protocol'
import { printable } from '../output/terminal.ts'

/** Returns an entry's value and metadata as a JSON document. */
export function documentOf({ value, contentType, version, ttlMs, tags }: Entry<Uint8Array>) {
  return { ...contentFieldOf(value), bytes: value.length, contentType, version, ttlMs, tags }
}

/** Returns bytes as the field `text` if they are UTF-8, and otherwise as `base64`. */
export function contentFieldOf(value: Uint8Array) {
  const text = asText(value)
  return text === undefined ? { base64: Buffer.from(value).toString('base64') } : { text }
}

/**
 * Formats an entry that was read at the time `readAt` as one line of a dump. The line is pure ASCII, so it survives a
 * change of the file's encoding.
 */
export function lineOf(key: string, entry: Entry<Uint8Array>, readAt: number): string {
  const expiresAt = entry.ttlMs === undefined ? undefined : readAt + entry.ttlMs
  return JSON.stringify({ key, ...documentOf(entry), expiresAt }).replace(
    /[\u007f-\uffff]/g,
    (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
}

/** The fields that the lines of dumps and backups have in common. */
export interface EntryContent {
  readonly key: string
  readonly value: Buffer
  readonly contentType: string
  readonly tags: readonly string[] | undefined
}

/** An entry parsed from a dump line, ready to be stored again. `expiresAt` takes precedence over `ttlMs`. */
export interface DumpEntry extends EntryContent {
  readonly ttlMs: number | undefined
  readonly expiresAt: number | undefined
  /** Descriptions of the ignored fields that look like mistakes. */
  readonly warnings: readonly string[]
}

const knownFields = new Set(['key', 'text', 'base64', 'bytes', 'contentType', 'version', 'ttlMs', 'expiresAt', 'tags'])
/** Patterns for misspelled field names, in lower case and without punctuation, and the advice for each. */
const misspellings: readonly (readonly [RegExp, string])[] = [
  [/^(expires?|expiry|expiration)(at|time|date)(ms)?$/, 'an expiry time is `expiresAt`, in milliseconds since 1970'],
  [/^(p?ttl|timetolive|expir|maxage|[ep]x$)/, 'a TTL is `ttlMs`, in milliseconds'],
  [/^(content|mime|media)?type$/, 'the content type is `contentType`'],
  [/^(cache)?tags?$/, 'tags are an array named `tags`'],
]
/** The threshold that tells Unix timestamps in milliseconds (above it since 1973) from those in seconds (below it). */
const timestampMin = 1e11

/**
 * Parses one line of a dump for the given cache. Unknown fields are ignored, because a later version may add some.
 * Throws a RingholdError if the line is invalid.
 */
export function entryOf(line: string, cache: string): DumpEntry {
  // Joined files have a byte-order mark at the start of a later line, and jq writes null for an absent field.
  const fields = objectOf(line.replace(/^\ufeff/, ''))
  for (const name in fields) if (fields[name] === null) delete fields[name]
  const { ttlMs, expiresAt } = fields
  const content = contentOf(fields)
  if (ttlMs !== undefined) checkTtlMs(ttlMs)
  const hasExpiry = Number.isSafeInteger(expiresAt) && (expiresAt as number) >= timestampMin
  const warnings = Object.keys(fields).flatMap((name) => {
    const advice =
      name === 'expiresAt' && !hasExpiry ? 'it must be milliseconds since 1970' : adviceOn(name, fields, cache)
    return advice === undefined ? [] : [`the field \`${printable(name.slice(0, 40))}\` is ignored; ${advice}`]
  })
  return { ...content, ttlMs, expiresAt: hasExpiry ? (expiresAt as number) : undefined, warnings }
}

/** Returns advice on a field that looks like a mistake, and undefined for any other field. */
function adviceOn(name: string, fields: Record<string, unknown>, cache: string): string | undefined {
  if (name === 'base64' && typeof fields.text === 'string') return 'the value comes from `text`'
  if (name === 'text' && typeof fields.text !== 'string') return 'it is not a string, so the value comes from `base64`'
  if (knownFields.has(name)) return undefined
  if (name === 'cache') return fields.cache === cache ? undefined : `all lines go to the cache "${cache}" (see --cache)`
  const plain = name.toLowerCase().replace(/[^a-z]/g, '')
  return misspellings.find(([pattern]) => pattern.test(plain))?.[1]
}

/** Validates and returns the key, value, content type and tags of a line. Throws a RingholdError. */
export function contentOf(fields: Record<string, unknown>): EntryContent {
  const { key, text, base64, contentType = defaultContentType } = fields
  const tags = fields.tags as string[] | undefined
  checkKey(key)
  if (typeof contentType !== 'string') throw badLine('`contentType` must be a string')
  if (tags !== undefined) packTags(tags)
  if (typeof text === 'string' && !text.isWellFormed())
    throw badLine('`text` has a lone surrogate, which UTF-8 cannot encode', 'Write binary values as `base64`.')
  if (typeof text === 'string') return { key, value: Buffer.from(text), contentType, tags }
  if (typeof base64 !== 'string') throw badLine('the line needs a string field `text` or `base64`')
  const value = Buffer.from(base64, 'base64')
  if (value.toString('base64') !== base64) throw badLine('the `base64` field is not valid base64')
  return { key, value, contentType, tags }
}

/** Parses a line as a JSON object. Throws a RingholdError if it is anything else. */
export function objectOf(line: string): Record<string, unknown> {
  if (line.trimStart().startsWith('['))
    throw badLine('the line is not a JSON object', "Convert a JSON array to one object per line with: jq -c '.[]' FILE")
  let parsed: unknown
  try {
    parsed = JSON.parse(line)
  } catch (error) {
    throw badLine(`the line is not valid JSON: ${(error as Error).message}`)
  }
  if (typeof parsed !== 'object' || parsed === null) throw badLine('the line is not a JSON object')
  return parsed as Record<string, unknown>
}

const lineAdvice = 'Write one JSON object per line, such as {"key":"a","text":"b"}.'

export function badLine(detail: string, advice = lineAdvice): RingholdError {
  return new RingholdError('RINGHOLD_BAD_VALUE', { detail, advice })
}

function asText(bytes: Uint8Array): string | undefined {
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes)
  } catch {
    return undefined
  }
}

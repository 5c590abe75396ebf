/**
 * The lines of a backup file: a header, one line per entry, and a trailer. See docs/internals/file-formats.md.
 *
 *      {"format":"ringhold-backup","version":1,"createdAt":"2026-01-31T12:00:00.000Z","fleet":"shop"}
 *      {"cache":"sessions","key":"a","text":"{}","contentType":"application/json","expiresAt":1769864400000}
 *      {"entries":1,"sha256":"…"}
 */
import { isUtf8 } from 'node:buffer'
import type { ExportedEntry } from '@ringhold/sdk'
import {
  checkCacheName,
  checkContentType,
  defaultContentType,
  defaultLimits,
  highestLimits,
  RingholdError,
} from '@ringhold/sdk/internal/protocol'
import { badLine, contentOf, objectOf } from '../fleet/entry-document.ts'

export const formatName = 'ringhold-backup'
export const formatVersion = 1
/** Maximum length of a line in bytes. It leaves room for the largest value in base64, with its key and tags. */
export const lineBytesMax = 2 * highestLimits.valueBytesMax
/**
 * The largest value that is written as text. Larger ones use base64, because JSON escaping can turn one byte into six.
 */
const textBytesMax = defaultLimits.valueBytesMax

export interface BackupHeader {
  /** When the backup began, in ISO 8601 format. */
  readonly createdAt: string
  readonly fleet: string
}

export interface BackupEntry extends ExportedEntry {
  readonly cache: string
  readonly key: string
}

export function headerLine({ createdAt, fleet }: BackupHeader): string {
  return `${JSON.stringify({ format: formatName, version: formatVersion, createdAt, fleet })}\n`
}

export function entryLine(cache: string, key: string, { value, contentType, expiresAt, tags }: ExportedEntry): string {
  const bytes = Buffer.isBuffer(value) ? value : Buffer.from(value)
  const text = bytes.length <= textBytesMax && isUtf8(bytes) ? bytes.toString() : undefined
  const base64 = text === undefined ? bytes.toString('base64') : undefined
  return `${JSON.stringify({ cache, key, text, base64, contentType, expiresAt, tags })}\n`
}

export function trailerLine(entries: number, sha256: string): string {
  return `${JSON.stringify({ entries, sha256 })}\n`
}

/** Parses an entry's line, and ignores unknown fields. Throws a RingholdError if no node would accept the entry. */
export function parseEntry(line: string): BackupEntry {
  const fields = objectOf(line)
  const { cache, expiresAt } = fields
  checkCacheName(cache)
  const { key, value, contentType, tags } = contentOf(fields)
  checkContentType(contentType)
  if (value.length > highestLimits.valueBytesMax)
    throw badLine(`the value has ${value.length} bytes, which is too many`)
  if (expiresAt !== undefined && !Number.isSafeInteger(expiresAt)) throw badLine('`expiresAt` must be an integer')
  return { cache, key, value, contentType, expiresAt: expiresAt as number | undefined, tags }
}

/** Works like `parseEntry`, but is faster because it expects a line that `parseEntry` has already accepted. */
export function parseVerifiedEntry(line: string): BackupEntry {
  const { cache, key, text, base64, contentType = defaultContentType, expiresAt, tags } = JSON.parse(line)
  const value = typeof text === 'string' ? Buffer.from(text) : Buffer.from(base64, 'base64')
  return { cache, key, value, contentType, expiresAt, tags }
}

/** Returns the fields of a line, or no fields if the line is not a JSON object. */
export function fieldsOf(line: string): Record<string, unknown> {
  try {
    return objectOf(line)
  } catch {
    return {}
  }
}

/** Returns whether data starts with the two bytes that identify gzip (RFC 1952). */
export function isGzip(start: Uint8Array): boolean {
  return start[0] === 0x1f && start[1] === 0x8b
}

const fileProblems: Readonly<Record<string, string>> = {
  ENOENT: 'no such file or directory',
  ENOTDIR: 'a part of the path is not a directory',
  EACCES: 'permission denied',
  EROFS: 'the file system is read-only',
  ENOSPC: 'the disk is full',
  EDQUOT: 'the disk quota is used up',
  EFBIG: 'the file exceeds the size limit',
}

/** Returns the error for a failed file operation. `cause` is the operating system's error, or a description. */
export function fileFailure(
  action: 'read' | 'write' | 'rename' | 'flush the directory of',
  path: string,
  cause: unknown,
): RingholdError {
  if (cause instanceof RingholdError) return cause
  const { code = '', message = String(cause) } = cause as NodeJS.ErrnoException
  const detail = `could not ${action} ${JSON.stringify(path)}: ${fileProblems[code] ?? message}`
  return new RingholdError('RINGHOLD_FILE_FAILED', { detail, cause })
}

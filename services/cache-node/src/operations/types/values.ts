/** How the values of Redis clients are stored. */
import { isUtf8 as isLargeUtf8 } from 'node:buffer'
import { collectionTypeOf, isUtf8, RingholdError } from '@ringhold/sdk/internal/protocol'
import { wrongType } from '../wire/errors.ts'
import type { ProgramSettings } from '../wire/program.ts'

/** The content type of the entry that holds the keys of one hash tag. */
export const groupType = 'application/vnd.ringhold.group'

/**
 * Values of at least this size are checked for UTF-8 by Node's native function. For smaller ones, JavaScript is faster.
 */
const nativeCheckBytes = 64

/**
 * Returns the content type to store a value with: text if it is valid UTF-8, and binary otherwise. The SDK then returns
 * it as a string or as bytes.
 */
export function contentTypeOf(value: Uint8Array): string {
  const isText = value.length < nativeCheckBytes ? isUtf8(value) : isLargeUtf8(value)
  return isText ? 'text/plain; charset=utf-8' : 'application/octet-stream'
}

export type SizeLimit = Pick<ProgramSettings, 'cache' | 'valueBytesMax'>

/** Throws RINGHOLD_VALUE_TOO_LARGE if a cache does not accept a value of this size. */
export function checkSize(settings: SizeLimit, bytes: number): void {
  if (bytes <= settings.valueBytesMax) return
  const { cache, valueBytesMax } = settings
  const detail = `the value is ${bytes} bytes, but the limit of cache "${cache}" is ${valueBytesMax} bytes`
  throw new RingholdError('RINGHOLD_VALUE_TOO_LARGE', { detail })
}

/** Throws Redis' error if a key holds a hash, a set or a sorted set. */
export function checkString({ contentType }: { readonly contentType: string | undefined }): void {
  if (collectionTypeOf(contentType) !== undefined) throw wrongType
}

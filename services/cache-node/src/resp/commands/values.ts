/** How the values of Redis clients are stored. */
import { isUtf8 as isLargeUtf8 } from 'node:buffer'
import { isUtf8, RingholdError } from '@ringhold/sdk/protocol'
import { valueBytesMaxOf } from '../../config/caches.ts'
import type { Entry } from '../execution/updates.ts'
import type { Call } from './command.ts'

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

/** Throws RINGHOLD_VALUE_TOO_LARGE if the call's cache does not accept a value of this size. */
export function checkSize({ client, cache }: Call, bytes: number): void {
  const bytesMax = valueBytesMaxOf(client.backend.caches, cache)
  if (bytes <= bytesMax) return
  const detail = `the value is ${bytes} bytes, but the limit of cache "${cache}" is ${bytesMax} bytes`
  throw new RingholdError('RINGHOLD_VALUE_TOO_LARGE', { detail })
}

/** Returns the TTL of a new entry for which the client has given none. */
export function defaultTtlMsOf({ client, cache }: Call): number | undefined {
  return client.backend.caches.get(cache)?.ttlMs
}

/** Returns an entry with a modified value. It keeps the tags and the TTL of the entry that it replaces. */
export function modified(call: Call, before: Entry | undefined, value: Uint8Array): Entry {
  checkSize(call, value.length)
  const ttlMs = before === undefined ? defaultTtlMsOf(call) : before.ttlMs
  return { value, contentType: contentTypeOf(value), tags: before?.tags, ttlMs }
}

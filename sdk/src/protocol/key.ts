/** Validation of keys, cache names, TTLs and content types. The client and the node run the same checks. */
import { RingholdError } from './errors.ts'
import { defaultLimits, type Limits, timestampMarginMs } from './limits.ts'

/** Maximum number of UTF-8 bytes per UTF-16 code unit. */
export const utf8BytesPerUnit = 3
const cacheNamePattern = /^[a-z0-9][a-z0-9_-]{0,63}$/
/** Matches `type/subtype` in the token characters of RFC 9110 §5.6.2, followed by optional printable parameters. */
const contentTypePattern = /^[!#$%&'*+.^_`|~0-9A-Za-z-]+\/[!#$%&'*+.^_`|~0-9A-Za-z-]+[ \t]*(;[\x20-\x7e\t]*)?$/

/** Throws `RINGHOLD_BAD_KEY` unless the key is a string of 1 to `keyBytesMax` UTF-8 bytes without lone surrogates. */
export function checkKey(key: unknown, limits: Limits = defaultLimits): asserts key is string {
  if (typeof key !== 'string') throw badKey(`the key must be a string, not ${typeof key}`)
  if (key.length === 0) throw badKey('the key is empty')
  // Count the bytes only if the key could be over the limit.
  if (key.length * utf8BytesPerUnit > limits.keyBytesMax) {
    const bytes = key.length > limits.keyBytesMax ? key.length : utf8Length(key)
    if (bytes > limits.keyBytesMax) throw badKey(`the key is longer than ${limits.keyBytesMax} bytes`)
  }
  if (!key.isWellFormed()) throw badKey('the key contains a lone surrogate, which cannot be encoded as UTF-8')
}

/** Throws `RINGHOLD_BAD_KEY` unless the key is 1 to `keyBytesMax` bytes of valid UTF-8. */
export function checkKeyBytes(key: Uint8Array, limits: Limits = defaultLimits): void {
  if (key.length === 0) throw badKey('the key is empty')
  if (key.length > limits.keyBytesMax) throw badKey(`the key is longer than ${limits.keyBytesMax} bytes`)
  if (!isUtf8(key)) throw badKey('the key is not valid UTF-8')
}

/** Throws `RINGHOLD_BAD_CACHE` unless the name matches `[a-z0-9][a-z0-9_-]{0,63}`. */
export function checkCacheName(name: unknown): asserts name is string {
  if (typeof name !== 'string' || !cacheNamePattern.test(name)) {
    throw new RingholdError('RINGHOLD_BAD_CACHE', { detail: `the cache name ${quote(name)} is invalid` })
  }
}

/** Returns whether a value is a valid TTL: a positive safe integer number of milliseconds. */
export function isTtlMs(ttlMs: unknown): ttlMs is number {
  return Number.isSafeInteger(ttlMs) && (ttlMs as number) > 0
}

/**
 * Throws `RINGHOLD_BAD_TTL` unless the TTL is a positive safe integer number of milliseconds.
 *
 * To check a TTL that a user supplied, pass `Date.now` as `wallMs`, and a timestamp is refused too. Omit it for a
 * computed TTL, such as the remaining TTL of an entry, which can be near the current time by coincidence.
 */
export function checkTtlMs(ttlMs: unknown, wallMs?: () => number): asserts ttlMs is number {
  if (!isTtlMs(ttlMs)) throw new RingholdError('RINGHOLD_BAD_TTL', { detail: `the TTL ${quote(ttlMs)} is invalid` })
  // The first comparison avoids reading the clock for an ordinary TTL.
  if (ttlMs <= timestampMarginMs || wallMs === undefined || Math.abs(ttlMs - wallMs()) > timestampMarginMs) return
  throw new RingholdError('RINGHOLD_BAD_TTL', {
    detail: `the TTL ${ttlMs} is close to the current Unix time; a TTL is a duration in milliseconds, not a timestamp`,
  })
}

/**
 * Throws `RINGHOLD_BAD_CONTENT` unless the content type is ASCII of the form `type/subtype; parameter=value` and within
 * the length limit.
 */
export function checkContentType(type: unknown, limits: Limits = defaultLimits): asserts type is string {
  if (typeof type !== 'string' || type.length > limits.contentTypeCharsMax || !contentTypePattern.test(type)) {
    throw new RingholdError('RINGHOLD_BAD_CONTENT', {
      detail: `the content type ${quote(type)} is invalid`,
      advice: `Use a media type such as application/json or text/plain, of at most ${limits.contentTypeCharsMax} characters.`,
    })
  }
}

/**
 * Returns whether the bytes from `from` up to `to` are valid UTF-8 (RFC 3629): no overlong forms, no surrogates and
 * nothing above U+10FFFF.
 */
export function isUtf8(bytes: Uint8Array, from = 0, to: number = bytes.length): boolean {
  for (let at = from; at < to;) {
    const first = bytes[at] as number
    if (first < 0x80) {
      at++
      continue
    }
    const size = first < 0xc2 ? 0 : first < 0xe0 ? 2 : first < 0xf0 ? 3 : first < 0xf5 ? 4 : 0
    if (size === 0 || at + size > to) return false
    const second = bytes[at + 1] as number
    // The range of the second byte rules out overlong forms, surrogates and code points above U+10FFFF.
    const least = first === 0xe0 ? 0xa0 : first === 0xf0 ? 0x90 : 0x80
    const most = first === 0xed ? 0x9f : first === 0xf4 ? 0x8f : 0xbf
    if (second < least || second > most) return false
    for (let more = at + 2; more < at + size; more++) if ((bytes[more] as number) >>> 6 !== 2) return false
    at += size
  }
  return true
}

/** Returns the length of a string in UTF-8 bytes, without encoding it. */
export function utf8Length(text: string): number {
  let bytes = 0
  for (let index = 0; index < text.length; index++) {
    const code = text.charCodeAt(index)
    if (code < 0x80) bytes += 1
    else if (code < 0x800) bytes += 2
    else if (code >= 0xd800 && code < 0xdc00 && text.charCodeAt(index + 1) >>> 10 === 0x37) {
      bytes += 4
      index++
    } else bytes += 3
  }
  return bytes
}

function badKey(detail: string): RingholdError {
  return new RingholdError('RINGHOLD_BAD_KEY', { detail })
}

function quote(value: unknown): string {
  return typeof value === 'string' ? JSON.stringify(value.slice(0, 80)) : String(value)
}

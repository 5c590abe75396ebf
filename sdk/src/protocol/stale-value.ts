/**
 * Metadata for stale-while-revalidate and negative caching. Nodes store only one TTL per entry, so `getOrSet` records
 * the rest as parameters of the content type:
 *
 *       application/json; stale-ms=60000    The entry is stale during the last 60,000 ms of its TTL.
 *       application/json; missing=true      The loader found nothing, and that result is cached as null.
 *
 * Only `getOrSet` sees these entries. For other reads, nodes report a stale value as expired and a cached "not found"
 * as a plain miss. The oldest nodes do not understand the parameters, so the SDK applies the same rules itself.
 */
import type { Hit, Miss, MissReason } from './command.ts'
import { isTtlMs } from './key.ts'
import { defaultLimits, ttlMsMax } from './limits.ts'
import { lockType } from './lock.ts'

const staleMark = '; stale-ms='
export const missingType = 'application/json; missing=true'
/**
 * The length of `text/plain; charset=utf-8`. Every content type with a `stale-ms` or `missing` parameter is longer than
 * this, so shorter ones are not searched.
 */
const unmarkedCharsMax = 25

/** Adds the `stale-ms` parameter to a content type, if `staleMs` is positive. */
export function keptType(contentType: string, staleMs: number): string {
  // Leading zeros make a short type, such as `text/html`, long enough to be searched.
  const digitsMin = unmarkedCharsMax + 1 - contentType.length - staleMark.length
  return staleMs > 0 ? contentType + staleMark + String(staleMs).padStart(digitsMin, '0') : contentType
}

/**
 * Returns the stored content type and TTL of a value that is fresh for `freshMs`, and then stale for `staleMs`. Returns
 * undefined if it has no such period, or if its content type cannot carry one.
 */
export function withStalePeriod(
  contentType: string,
  freshMs: number | undefined,
  staleMs: number | undefined,
): { readonly contentType: string; readonly ttlMs: number } | undefined {
  if (freshMs === undefined || !isTtlMs(staleMs) || isExactType(contentType) || markAt(contentType) >= 0)
    return undefined
  const periodMs = Math.max(0, Math.min(staleMs, ttlMsMax - freshMs))
  const marked = keptType(contentType, periodMs)
  return marked.length > defaultLimits.contentTypeCharsMax
    ? undefined
    : { contentType: marked, ttlMs: freshMs + periodMs }
}

/** Returns whether nodes recognize a kind of entry by this exact content type, so that a parameter would hide it. */
function isExactType(type: string): boolean {
  return (
    type === lockType || type === missingType || /^application\/vnd\.ringhold\.(hash|z?set|group|limiter)$/.test(type)
  )
}

/**
 * A cache hit, after the `stale-ms` and `missing` parameters that `getOrSet` adds to a content type have been parsed.
 */
export interface UnmarkedHit {
  /**
   * The cache hit. Its `ttlMs` is the time until the value becomes stale, and is 0 or negative for a value that is
   * already stale.
   */
  readonly hit: Hit
  readonly isMissing: boolean
}

/** Returns the `stale-ms` parameter of a content type, or undefined if it has none. */
export function staleMsOf(contentType: string): number | undefined {
  const at = markAt(contentType)
  return at < 0 ? undefined : Number(contentType.slice(at + staleMark.length))
}

/** Returns the content type without the `stale-ms` parameter that `keptType` added. */
export function unmarkedType(contentType: string): string {
  const at = markAt(contentType)
  return at < 0 ? contentType : contentType.slice(0, at)
}

function markAt(contentType: string): number {
  return contentType.length > unmarkedCharsMax ? contentType.lastIndexOf(staleMark) : -1
}

/** Decodes the `stale-ms` and `missing` markers in the content type of a hit. */
export function keptOf(hit: Hit): UnmarkedHit {
  const { contentType } = hit
  const staleMs = staleMsOf(contentType)
  if (staleMs === undefined) return { hit, isMissing: contentType === missingType }
  const { version, ttlMs, value, tags } = hit
  const unmarked = {
    type: 'hit',
    value,
    contentType: unmarkedType(contentType),
    version,
    ttlMs: ttlMs === undefined ? undefined : ttlMs - staleMs,
    ...(tags && { tags }),
    ...('decoded' in hit && { decoded: hit.decoded }),
  } as const
  return { hit: unmarked, isMissing: false }
}

/** Returns the outcome as an ordinary read sees it: a stale value or a cached "not found" becomes a miss. */
export function freshOf(outcome: Hit | Miss): Hit | Miss {
  if (outcome.type === 'miss' || outcome.contentType.length <= unmarkedCharsMax) return outcome
  const { hit, isMissing } = keptOf(outcome)
  if (isMissing) return nothing
  return hit.ttlMs !== undefined && hit.ttlMs <= 0 ? expired : hit
}

const nothing: Miss = { type: 'miss' }
const expired: Miss = { type: 'miss', reason: 'expired' satisfies MissReason }

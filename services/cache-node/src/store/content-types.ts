/**
 * Interns content types. The first 1,024 distinct types are stored once and referred to by id. Any further type is
 * stored inline before each value, so the table stays small whatever clients send.
 *
 * This file also encodes the tags that precede a value, and interprets the content types that mark stale values.
 */
import { missingType, staleMsOf, unmarkedType } from '@ringhold/sdk/internal/protocol'
import type { Entry } from './store.ts'

const knownMax = 1_024

/**
 * The special id for a content type that is not in the lookup table. The type's text is then stored before the entry's
 * value, with its length in the first byte.
 */
export const inlineType = 0x3fff

/**
 * A flag bit in a content type id that marks the special content types of `getOrSet`. These types identify a cached
 * miss (negative caching), or a value that may be served stale after its TTL.
 */
export const marked = 0x4000

/**
 * A flag bit in a content type id. If it is set, the stored value begins with the entry's tags, preceded by their
 * length in two bytes.
 */
export const tagged = 0x8000

/** The size of the length field that precedes an entry's tags. */
export const tagsHeadBytes = 2

/** The maximum length of a content type that is stored inline before a value. */
export const inlineTypeCharsMax = 255

export class ContentTypes {
  readonly #numbers = new Map<string, number>()
  readonly #types: string[] = []
  /**
   * Whether the store has seen one of the special content types of `getOrSet`. These types identify a cached miss, or a
   * value that may be served stale after its TTL.
   */
  areMarked = false
  /** The most recently used content type and its id. Consecutive writes usually have the same content type. */
  #last = { type: '', number: inlineType }

  numberOf(type: string): number {
    if (type !== this.#last.type) this.#last = { type, number: this.#numbers.get(type) ?? this.#add(type) }
    return this.#last.number
  }

  of(number: number): string {
    return this.#types[number & inlineType] as string
  }

  #add(type: string): number {
    const mark = staleMsOf(type) === undefined && type !== missingType ? 0 : marked
    this.areMarked ||= mark > 0
    if (this.#types.length >= knownMax) return inlineType | mark
    const number = (this.#types.push(type) - 1) | mark
    this.#numbers.set(type, number)
    return number
  }
}

/** Returns a value prefixed with its content type, encoded with one byte per character as in HTTP headers. */
export function withInlineType(type: string, value: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(1 + type.length + value.length)
  bytes[0] = type.length
  for (let index = 0; index < type.length; index++) bytes[1 + index] = type.charCodeAt(index)
  bytes.set(value, 1 + type.length)
  return bytes
}

/** Returns a value prefixed with its packed tags and their length. */
export function withTags(tags: Uint8Array, value: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(tagsHeadBytes + tags.length + value.length)
  bytes[0] = tags.length
  bytes[1] = tags.length >>> 8
  bytes.set(tags, tagsHeadBytes)
  bytes.set(value, tagsHeadBytes + tags.length)
  return bytes
}

/** Returns whether an entry is a value that is kept past its TTL. A cached miss is not. */
export function isStale({ contentType, expiresAt }: Pick<Entry, 'contentType' | 'expiresAt'>, now: number): boolean {
  const staleMs = staleMsOf(contentType)
  return staleMs !== undefined && expiresAt !== undefined && expiresAt - staleMs <= now
}

/** Returns why ordinary reads miss an entry that `freshOf` hides. */
export function absenceOf({ contentType }: Pick<Entry, 'contentType'>): 'never' | 'expired' {
  return contentType === missingType ? 'never' : 'expired'
}

/**
 * Returns an entry as ordinary reads see it, or undefined if those reads would miss. Only `getOrSet` sees cached misses
 * and stale values (values kept past their TTL). For other reads, a stale value has expired and a cached miss does not
 * exist.
 */
export function freshOf<E extends Pick<Entry, 'contentType' | 'expiresAt'>>(entry: E, now: number): E | undefined {
  const { contentType, expiresAt } = entry
  if (contentType === missingType) return undefined
  const staleMs = staleMsOf(contentType)
  if (staleMs === undefined) return entry
  // An import or an HTTP client can store the period without a TTL. Such an entry never becomes stale.
  if (expiresAt === undefined) return { ...entry, contentType: unmarkedType(contentType) }
  const freshUntil = expiresAt - staleMs
  return freshUntil > now ? { ...entry, contentType: unmarkedType(contentType), expiresAt: freshUntil } : undefined
}

/**
 * Reads and saves entries for the console's Keys view. The page sends only the fields that the user edited. All other
 * fields are copied from the stored entry, so they never pass through a form, which would round or reformat them.
 */
import type { Cache, ExportedEntry } from '@ringhold/sdk'
import {
  type CollectionType,
  checkTtlMs,
  collectionJsonOf,
  collectionTypeOf,
  collectionTypes,
  defaultContentType,
  keptType,
  type RingholdError,
  staleMsOf,
  storedCollectionOf,
  unmarkedType,
} from '@ringhold/sdk/internal/protocol'
import { keyTypeOf } from '../fleet/key-type.ts'
import { readStale, type StaleEntry } from '../fleet/stale-entries.ts'
import { rewritesMax } from './collection-edits.ts'
import { collectionPreviewOf, elementsOf, keyGone } from './collection-pages.ts'
import { type EntryFacts, factsOf } from './entry-facts.ts'
import { groupedKeysOf, groupPreviewOf } from './groups.ts'
import { checkTypedTags } from './typed-tags.ts'
import { badEdit, bytesOf, checkJson, type TextEncoding, textOf } from './value-text.ts'

/**
 * How a value is represented. `hash`, `set` and `zset` are whole collections as JSON, and `group` is the keys of a group
 * as JSON, which cannot be saved.
 */
export type Encoding = TextEncoding | 'group' | CollectionType['name']

type StoredEntry = NonNullable<Awaited<ReturnType<Cache['getBytes']>>> & Pick<ShownEntry, 'state'>

/** An entry as the page shows it. */
export interface ShownEntry {
  readonly key: string
  readonly value: string
  readonly encoding: Encoding
  readonly bytes: number
  readonly contentType: string
  readonly version: number
  readonly ttlMs?: number | undefined
  readonly tags: readonly string[]
  readonly facts?: EntryFacts | undefined
  /** Set for an entry that only `getOrSet` serves. It cannot be edited, and its `version` is 0. */
  readonly state?: StaleEntry['state']
}

/** One row of the key list: an entry with its type and a shortened value, or the reason why it could not be read. */
export type ListedEntry = (ShownEntry & { readonly type: string }) | { readonly key: string; readonly problem: string }

/** The user's changes to an entry. A field that is absent stays as it is. */
export interface EntryEdit {
  /** The version that the editor showed. Absent for a new key, which must not exist yet. */
  readonly version?: number
  readonly value?: string
  /** The encoding of `value`. Default: text. */
  readonly encoding?: Encoding
  /** An empty string selects the default content type. */
  readonly contentType?: string
  /** The new TTL, or null to remove the expiry. */
  readonly ttlMs?: number | null
  readonly tags?: readonly string[]
}

/** The number of characters of a value that the key list shows. */
const previewChars = 80
/** The number of values that are read at once for the key list. Each can be several MiB large. */
const concurrentReads = 8

/**
 * Returns an entry for the editor. With `isPaged`, the value of a collection is empty, because the caller reads it page
 * by page. Rejects with RINGHOLD_KEY_NOT_FOUND if the key does not exist.
 */
export async function readEntry(cache: Cache, key: string, { isPaged = false } = {}): Promise<ShownEntry> {
  return shownOf(key, await storedEntry(cache, key), isPaged ? 'paged' : 'whole')
}

async function storedEntry(cache: Cache, key: string): Promise<StoredEntry> {
  const entry = await cache.getBytes(key)
  if (entry !== undefined) return entry
  const stale = await readStale(cache, key)
  if (stale === undefined) throw keyGone()
  return { ...stale, tags: stale.tags ?? [], version: 0 }
}

async function shownOf(key: string, entry: StoredEntry, form: 'whole' | 'paged' | 'preview'): Promise<ShownEntry> {
  const { value, contentType, version, ttlMs, tags = [], state } = entry
  const shown = { key, bytes: value.length, contentType, version, ttlMs, tags, ...(state && { state }) }
  const collection = form === 'whole' ? undefined : elementsOf(value, contentType)
  if (collection !== undefined)
    return { ...shown, value: form === 'paged' ? '' : collectionPreviewOf(collection), encoding: collection.type.name }
  const keys = await groupedKeysOf(entry)
  if (keys === undefined) return { ...shown, ...encode(value, contentType), facts: factsOf(value, contentType, ttlMs) }
  const text = form === 'preview' ? groupPreviewOf(keys, previewChars) : JSON.stringify(keys, null, 2)
  // A group whose keys expire only in part is stored with a TTL of 1,000 years.
  const isLasting = keys.some((each) => each.ttlMs === undefined)
  return { ...shown, value: text, encoding: 'group', ttlMs: isLasting ? undefined : ttlMs }
}

/** Returns the rows of the key list for the given keys, in the same order. */
export async function listEntries(cache: Cache, keys: readonly string[]): Promise<ListedEntry[]> {
  const rowOf = (key: string): Promise<ListedEntry> =>
    storedEntry(cache, key)
      .then((entry) => shownOf(key, entry, 'preview'))
      .then(
        // Copy the preview, because a slice of a string keeps the whole value in memory.
        ({ facts, ...entry }) => ({
          ...entry,
          type: entry.state ?? facts?.type ?? keyTypeOf(entry.contentType),
          value: [...(facts?.summary ?? entry.value).slice(0, previewChars)].join(''),
        }),
        (error: RingholdError) => ({ key, problem: error.facts?.detail ?? error.message }),
      )
  const rows: ListedEntry[] = []
  while (rows.length < keys.length) {
    rows.push(...(await Promise.all(keys.slice(rows.length, rows.length + concurrentReads).map(rowOf))))
  }
  return rows
}

/**
 * Applies an edit, and writes nothing if the edit has no changes. The result is `conflict` if the key no longer has the
 * version that the editor showed, or if a new key already exists. An edit of only the TTL ends as `saveTtl` does.
 */
export async function saveEntry(
  cache: Cache,
  key: string,
  edit: EntryEdit,
): Promise<'saved' | 'unchanged' | 'conflict' | 'busy'> {
  const { version, value, contentType, ttlMs, tags } = edit
  if (ttlMs !== undefined && ttlMs !== null) checkTtlMs(ttlMs)
  if (version === undefined) {
    const options = { contentType: typeOf(edit), ttlMs: ttlMs ?? undefined, tags, ifAbsent: true }
    const bytes = decode(edit)
    await checkValue(bytes, options.contentType)
    return (await cache.set(key, bytes, options)).stored ? 'saved' : 'conflict'
  }
  if ([value, contentType, tags].every((field) => field === undefined)) {
    if (ttlMs !== undefined) return saveTtl(cache, key, ttlMs)
    return (await cache.getBytes(key))?.version === version ? 'unchanged' : 'conflict'
  }
  const stored = await cache.exportEntry(key)
  if (stored === undefined) return 'conflict'
  const entry = edited(stored, edit)
  if (value !== undefined || contentType !== undefined) await checkValue(entry.value, unmarkedType(entry.contentType))
  return (await cache.importEntry(key, entry, { ifVersion: version }))?.stored ? 'saved' : 'conflict'
}

/**
 * Changes the TTL of whatever value the key has now. The result is `conflict` if it has none that can be edited. `touch`
 * would apply the cache's default in place of no expiry, and can end a stale period, so those edits rewrite the key. They
 * end with `busy` if every attempt meets another client's write.
 */
async function saveTtl(cache: Cache, key: string, ttlMs: number | null): Promise<'saved' | 'conflict' | 'busy'> {
  for (let attempt = 0; attempt < rewritesMax; attempt++) {
    const current = await cache.getBytes(key)
    const stored = await cache.exportEntry(key)
    if (!current || !stored || factsOf(current.value, current.contentType, current.ttlMs)) return 'conflict'
    if (ttlMs !== null && staleMsOf(stored.contentType) === undefined)
      return (await cache.touch(key, { ttlMs })) ? 'saved' : 'conflict'
    if ((await cache.importEntry(key, edited(stored, { ttlMs }), { ifVersion: current.version }))?.stored)
      return 'saved'
  }
  return 'busy'
}

function edited(stored: ExportedEntry, edit: EntryEdit): ExportedEntry {
  const { ttlMs } = edit
  // Keep the entry's stale-while-revalidate period, unless the entry no longer expires. `getOrSet` records that period
  // in the content type, and it comes on top of the TTL that the editor shows.
  const staleMs = ttlMs === null ? 0 : (staleMsOf(stored.contentType) ?? 0)
  const expiresAt = typeof ttlMs === 'number' ? Date.now() + ttlMs + staleMs : undefined
  const contentType = edit.contentType === undefined ? unmarkedType(stored.contentType) : typeOf(edit)
  const collection = collectionTypeFor(edit.encoding)
  if (collection !== undefined && contentType !== collection.contentType)
    throw badEdit(`the content type of a ${collection.noun} cannot be changed; delete the key, and add it again`)
  return {
    value: edit.value === undefined ? stored.value : decode(edit),
    contentType: keptType(contentType, staleMs),
    expiresAt: ttlMs === undefined ? stored.expiresAt : expiresAt,
    tags: edit.tags ?? stored.tags,
  }
}

/** Rejects with RINGHOLD_BAD_REQUEST if a client could not read a value as its content type. */
async function checkValue(value: Uint8Array, contentType: string): Promise<void> {
  const type = collectionTypeOf(contentType)
  if (type !== undefined && collectionJsonOf(type, value) === undefined)
    throw badEdit(`the value is not a valid ${type.noun}, so it needs another content type than ${contentType}`)
  checkJson(value, contentType)
  await checkTypedTags(value, contentType)
}

function collectionTypeFor(encoding: Encoding | undefined): CollectionType | undefined {
  return Object.values(collectionTypes).find(({ name }) => name === encoding)
}

function typeOf({ contentType, encoding }: EntryEdit): string {
  return contentType || (encoding === 'base64' ? defaultContentType : 'text/plain; charset=utf-8')
}

/**
 * Converts a value for the editor. A Redis collection becomes JSON. Any other value becomes text if a text field can
 * hold it without loss, and base64 otherwise.
 */
export function encode(value: Uint8Array, contentType: string): Pick<ShownEntry, 'value' | 'encoding'> {
  const type = collectionTypeOf(contentType)
  const json = type && collectionJsonOf(type, value)
  if (type && json) return { value: JSON.stringify(JSON.parse(json), null, 2), encoding: type.name }
  const bytes = Buffer.from(value.buffer, value.byteOffset, value.length)
  if (/;\s*charset=(?!"?(utf-?8|us-ascii))/i.test(contentType))
    return { value: bytes.toString('base64'), encoding: 'base64' }
  const { text, format } = textOf(bytes)
  return { value: text, encoding: format }
}

/** Reverses `encode`. Throws RINGHOLD_BAD_REQUEST if the value does not have its encoding. */
export function decode({ value = '', encoding }: Pick<EntryEdit, 'value' | 'encoding'>): Buffer {
  if (typeof value !== 'string') throw badEdit('"value" must be a string')
  if (encoding === 'group') throw badEdit('a group cannot be edited; change its keys with a Redis client')
  const collection = collectionTypeFor(encoding)
  if (collection !== undefined) return Buffer.from(collectionOf(collection, value))
  return bytesOf(value, encoding)
}

/** Converts the JSON of a collection to its stored bytes. */
function collectionOf(type: CollectionType, json: string): Uint8Array {
  try {
    const parsed: unknown = JSON.parse(json)
    return storedCollectionOf(type, type.name === 'hash' ? fieldsOf(parsed) : membersOf(type, parsed))
  } catch (error) {
    throw badEdit(`the ${type.noun} is invalid: ${(error as RingholdError).facts?.detail ?? (error as Error).message}`)
  }
}

/** Returns the fields of a hash. It refuses JSON numbers, because parsing may have rounded them. */
function fieldsOf(parsed: unknown): object {
  if (typeof parsed !== 'object' || parsed === null || Array.isArray(parsed)) throw badEdit('it is not a JSON object')
  const fields = Object.entries(parsed).map(([name, value]) => {
    if (typeof value === 'string') return [name, value]
    if (typeof value?.base64 === 'string') return [name, decode({ value: value.base64, encoding: 'base64' })]
    throw badEdit(`the field ${JSON.stringify(name.slice(0, 64))} must be a string or { "base64": "…" }`)
  })
  return Object.fromEntries(fields)
}

function membersOf(type: CollectionType, parsed: unknown): Set<unknown> | Map<unknown, unknown> {
  if (!Array.isArray(parsed) || parsed.length === 0) throw badEdit('it is not a JSON array with at least one member')
  if (type.name === 'set') return new Set(parsed)
  const scoreOf = (score: unknown) => (score === 'inf' ? Infinity : score === '-inf' ? -Infinity : score)
  return new Map(parsed.map((each) => [each?.member, scoreOf(each?.score)]))
}

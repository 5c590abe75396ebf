/**
 * The types of the store (byte-store.ts), which holds a node's entries. Keys and values are bytes. Callers pass `now`, a
 * reading of the process's monotonic clock, so changes to the wall clock never affect expiry.
 *
 * The store guarantees that an expired entry is never read, and that dropped entries are invisible as soon as `drop`
 * returns. It keeps the bytes that it accounts for within its limit by evicting the least useful entries, and counts
 * each eviction.
 *
 * The store makes no decisions about ownership or conditional writes. The replication engine does that, by reading,
 * deciding and writing within one event-loop iteration. The store is only told which ring tokens its node coordinates,
 * because the coordinator decides what to evict.
 */
import { type MissReason, type ValueRange, type Version, valueIn } from '@ringhold/sdk/internal/protocol'
import type { ByteRange } from '@ringhold/sdk/ring'

/** Identifies an entry by its ring token, cache and key. */
export interface KeyLocation {
  /** The key's ring token under the fleet's ring seed. `drop`, `digest` and `page` select entries by token. */
  readonly token: number
  readonly cache: string
  /** The key in UTF-8. */
  readonly key: Uint8Array
}

/** A stored value with its metadata. */
export interface Entry {
  readonly value: Uint8Array
  readonly contentType: string
  readonly version: Version
  /** The expiry time in milliseconds on the monotonic clock, or undefined if the entry never expires. */
  readonly expiresAt: number | undefined
  /** The entry's tags as encoded by `packTags`, or undefined if it has none. */
  readonly tags?: Uint8Array | undefined
}

/** The record of a deleted key. It is kept for a grace period, so that an older copy cannot bring the key back. */
export interface Tombstone {
  readonly version: Version
  /**
   * The end of the tombstone's grace period, in milliseconds on the monotonic clock. The store may drop the tombstone
   * earlier (see version-floors.ts).
   */
  readonly keptUntil: number
}

/** The state of a key as it is replicated between nodes: an entry or a tombstone. */
export type Change = ({ readonly type: 'entry' } & Entry) | ({ readonly type: 'tombstone' } & Tombstone)

/**
 * The reason why the store refused a write.
 *
 * - 'too-large': the entry can never fit.
 * - 'full': tombstones currently leave too little memory for it.
 * - 'caches': it would create a new cache, and the maximum number of caches has been reached.
 */
export type WriteRefusal = 'too-large' | 'full' | 'caches'

/** The result of writing an entry. */
export type WriteResult = 'created' | 'replaced' | WriteRefusal

/** The result of applying a replicated change. 'stale' means that the store has the same or a higher version. */
export type ApplyResult = 'applied' | 'stale' | WriteRefusal

/**
 * A checksum of all (cache, key, version) triples that a store holds for one ring token, including tombstones. Equal
 * sets have equal digests. All fields are 0 for an empty token.
 */
export interface Digest {
  readonly entries: number
  readonly low: number
  readonly high: number
}

/** A node's role for a ring token. The token's coordinator decides which of its entries are evicted. */
export type Role = 'coordinator' | 'replica'

/** An entry that the store evicted on its own to free memory, as opposed to one removed by calling `evict`. */
export interface EvictedEntry {
  readonly location: KeyLocation
  readonly version: Version
  /**
   * Whether this node was the coordinator or a replica for the evicted entry. An entry held as a replica is evicted
   * only if the node has no coordinated entry left to evict.
   */
  readonly role: Role
}

/** The entries evicted since the previous call of `takeEvicted`, in order of eviction. */
export interface EvictionBatch {
  readonly evicted: readonly EvictedEntry[]
  /**
   * The number of further evictions that did not fit into the list and so are not reported to other nodes. The
   * coordinator and its replicas differ by these entries until anti-entropy repair runs.
   */
  readonly unlisted: number
}

/** Selects the entries that `page` and `list` return. */
export interface PageRequest {
  readonly tokens: (token: number) => boolean
  /** The cursor returned with the previous page, or undefined for the first page. */
  readonly cursor?: number | undefined
  /**
   * The approximate limits of a page: the number of changes, and the bytes of their keys and values. A single change is
   * returned even if it exceeds the byte limit.
   */
  readonly changesMax: number
  readonly bytesMax: number
  /** Selects the tokens whose tombstones are left out. Default: none. */
  readonly omitsTombstones?: ((token: number) => boolean) | undefined
  /** Entries that will have expired by this time are omitted. Default: the current time. */
  readonly aliveAt?: number | undefined
}

/** One page of a store's entries and tombstones. Pages are unordered and may be empty. */
export interface ChangePage {
  /** The number of entries and tombstones, and the bytes that they take in the store. */
  readonly count: number
  readonly bytes: number
  /**
   * Visits the entries and tombstones. Call it before the store changes. The arguments point into the store's memory, and
   * are valid only during the visit.
   */
  readonly each: (visit: (location: KeyView, change: Change) => void) => void
  /** The cursor for the next page, or undefined if this is the last page. */
  readonly cursor: number | undefined
}

/** One page of keys and versions, without values. It includes both entries and tombstones. */
export interface KeyVersionPage {
  readonly keyVersions: readonly {
    readonly location: KeyLocation
    readonly version: Version
    readonly isTombstone: boolean
  }[]
  /** The cursor for the next page, or undefined if this is the last page. */
  readonly cursor: number | undefined
}

/** Selects keys of some ring tokens. */
export interface TokenKeysRequest {
  /** The ring tokens, in ascending order. */
  readonly tokens: readonly number[]
  /** A cache's name, or a function that selects caches by name. With a function, keys are returned as `cache/key`. */
  readonly cache: string | ((name: string) => boolean)
  /** The prefix that the keys must have. An empty prefix matches all keys. */
  readonly prefix: Uint8Array
  /** The end of the previous page. Of this ring token's keys, only those that follow `after` are selected. */
  readonly from: { readonly token: number; readonly after: Uint8Array | undefined }
  /** Whether to include stale values and cached misses, which only `getOrSet` can read. */
  readonly includesStale?: boolean | undefined
}

/** An invalidation: all entries of a cache, or all that have a given tag, count as deleted up to a version. */
export interface StoreInvalidation {
  readonly cache: string
  /** The hash of the tag (see `tagHash`), or undefined to invalidate the whole cache. */
  readonly tag?: number | undefined
  readonly version: Version
  /** Until when the store should remember a tag invalidation, on the monotonic clock. Default: forever. */
  readonly keptUntil?: number
  /**
   * Whether this is the first phase of a two-phase tag invalidation. The second phase invalidates the same tag again,
   * with a higher version. Default: false.
   */
  readonly isFirstPhase?: boolean
  /** For a tag invalidation, whether some member may not have received it. Default: false. */
  readonly isMissed?: boolean
}

/** One page of the tag invalidations that some fleet member may not have received. */
export interface MissedInvalidations {
  readonly invalidations: readonly Required<StoreInvalidation>[]
  /** The position in the store's log of tag invalidations at which the next page begins. */
  readonly position: number
}

/** The size of one cache on this node. `bytes` includes entry headers and the entries held as a replica. */
export interface CacheStats {
  readonly entries: number
  /**
   * The number of entries that this node holds as a replica. For a moment after `setCoordinatedTokens`, some entries
   * are still counted under their old role.
   */
  readonly replicas: number
  readonly bytes: number
}

/** The buffer of a read target that wants no value. */
export const nowhere: Uint8Array = new Uint8Array(0)

/** The object that `readInto` fills with its result. The caller reuses it for every read to avoid allocations. */
export class ReadTarget {
  /** The buffer that receives the value, starting at offset `at`. */
  target: Uint8Array = nowhere
  at = 0
  /** The length of the value in bytes. The value is copied only if it fits into the target buffer. */
  length = 0
  contentType = ''
  version: Version = 0
  expiresAt: number | undefined = undefined
  /**
   * Whether the caller also wants stale values, which are kept past their TTL, and the entry's tags. The tags are
   * available only during the call of `onFound`.
   */
  isWhole?: boolean = false
  /** Whether the lookup counts neither as an access for eviction nor in the store's statistics. It needs `isWhole`. */
  isPeek?: boolean = false
  tags?: Uint8Array | undefined
  /**
   * Called after the entry's metadata is filled in and before its value is copied. The callback may still set `target`
   * and `at`.
   */
  onFound?(): void
}

/** The reason for a miss. 'never' means that the key was never stored, or that the store has forgotten it. */
export type AbsenceReason = MissReason | 'never'

/**
 * A UTF-8 key given as the range from `from` to `to` of a larger buffer, such as a received frame. This saves
 * allocating a view for each key.
 */
export interface KeyRange extends ByteRange {
  readonly cache: string
  /** The key's position in a prefetch batch, set by `ByteStore.queuePrefetch`, or -1 if it was not prefetched. */
  ticket: number
}

/** A key inside a larger buffer, together with its ring token. */
export class KeyView implements KeyRange, KeyLocation {
  token = -1
  cache: string
  bytes: Uint8Array
  from: number
  to: number
  ticket = -1

  constructor(cache: string, bytes: Uint8Array, from: number, to: number) {
    this.cache = cache
    this.bytes = bytes
    this.from = from
    this.to = to
  }

  /** The key's bytes. Each access may allocate a new subarray. */
  get key(): Uint8Array {
    return this.from === 0 && this.to === this.bytes.length ? this.bytes : this.bytes.subarray(this.from, this.to)
  }

  /** Points the view at another copy of the same key. */
  moveTo(bytes: Uint8Array, from: number): void {
    this.to += from - this.from
    this.from = from
    this.bytes = bytes
  }

  /** Copies the key, so that the view stays valid when the original buffer is reused. */
  detach(): void {
    this.moveTo(new Uint8Array(this.key), 0)
  }
}

/** A reusable entry whose value lies inside a larger buffer. Spreading it does not copy `value`. */
export class EntryView implements Entry, ValueRange {
  readonly type = 'entry'
  valueBuffer = nowhere
  valueAt = 0
  valueLength = 0
  contentType = ''
  version: Version = Number.NaN
  expiresAt: number | undefined = undefined
  tags: Uint8Array | undefined = undefined

  /** The value's bytes. Each access may allocate a new subarray. */
  get value(): Uint8Array {
    return valueIn(this)
  }

  /** Takes the value, the content type and the tags of a command or a record. */
  pointAt({
    valueBuffer,
    valueAt,
    valueLength,
    contentType,
    tags,
  }: ValueRange & Pick<Entry, 'contentType' | 'tags'>): void {
    this.moveTo(valueBuffer, valueAt)
    this.valueLength = valueLength
    this.contentType = contentType
    this.tags = tags
  }

  /** Points the view at another copy of the same value. */
  moveTo(buffer: Uint8Array, at: number): void {
    if (this.valueBuffer !== buffer) this.valueBuffer = buffer
    this.valueAt = at
  }
}

/** Returns the length of an entry's value, without creating a view of it. */
export function valueLengthOf(entry: Pick<Entry, 'value'>): number {
  return entry instanceof EntryView ? entry.valueLength : entry.value.length
}

/** Returns a key as a range of bytes. */
export function rangeOf(location: { readonly cache: string; readonly key: Uint8Array }): KeyRange {
  if (location instanceof KeyView) return location
  const { cache, key } = location
  return new KeyView(cache, key, 0, key.length)
}

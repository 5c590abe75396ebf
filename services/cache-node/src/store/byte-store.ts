/**
 * ByteStore implements the store outside the JavaScript heap. It keeps no object or string per entry. Only typed arrays
 * grow with the number of entries, and the garbage collector does not scan those.
 *
 *       key bytes ─► keyed hash ─► index ─► address ─► segment: | header | key | value |
 *
 *       write (writer.ts)   overwrite in place if the size is equal; otherwise expire, evict and append
 *       read (reader.ts)    look up ─► raise the two-bit access counter ─► copy the value out
 *
 * All long-running work is incremental: index tables grow one at a time, compaction keeps pace with writes, and expiry
 * proceeds one second at a time. A value is copied once on the way in and once on the way out.
 */
import { type MissReason, selfChecks, type Version } from '@ringhold/sdk/internal/protocol'
import { tokenCount } from '@ringhold/sdk/ring'
import { ageEntries } from './ageing.ts'
import { audit, isAuditDue } from './audit.ts'
import { neverInvalidated } from './cache-names.ts'
import { cleanUp } from './deferred-cleanup.ts'
import { StoreEngine } from './engine.ts'
import { type SizeVisitor, visitSizes } from './entry-sizes.ts'
import type { BytesByKind, MissCounts } from './entry-table.ts'
import { tableOf } from './hash-index.ts'
import { KeyHash } from './key-hash.ts'
import { keyCountsOf, keysOf, type ListedStore } from './key-listing.ts'
import { tombstones } from './memory/entry.ts'
import { pageOf } from './pages.ts'
import { StoreReader } from './reader.ts'
import {
  type AbsenceReason,
  type ApplyResult,
  type CacheStats,
  type Change,
  type ChangePage,
  type Digest,
  type Entry,
  type EvictionBatch,
  type KeyLocation,
  type KeyRange,
  type KeyVersionPage,
  type MissedInvalidations,
  type PageRequest,
  type ReadTarget,
  rangeOf,
  type StoreInvalidation,
  type TokenKeysRequest,
  type WriteResult,
} from './store.ts'
import type { ValueNote } from './value-notes.ts'
import type { DeletionBudgets, VersionFloors } from './version-floors.ts'
import { StoreWriter } from './writer.ts'

/** The smallest memory limit that a ByteStore accepts. */
export const bytesMaxMin = 16 * 1024 * 1024
/** The smallest memory limit when a test sets `segmentBytes`: twice the size of an index with one page per table. */
const testBytesMaxMin = 128 * 1024

/** The ratio of allocated segment memory to used memory above which the store counts as fragmented. */
const fragmentedShare = 1.05
/** The bytes that one call of `compact` moves. This takes about 2 ms with small entries, and less with large ones. */
const compactSliceBytes = 1_500_000
/**
 * Limits how many entries `sweep` examines while it looks for expired ones: `stepsPerFree` for each entry that it may
 * free, but at least `stepsMin` in total.
 */
const stepsPerFree = 4
const stepsMin = 1_024
/** The maximum number of expired entries that `stats()` frees before it counts the entries. */
const expiriesPerStats = 1_000
/** If `drop` removes at most this many entries, it runs a step of `cleanUp`, which usually frees all of them. */
const fewDropped = 256

export interface ByteStoreOptions {
  /** The memory limit in bytes for values, keys, headers, the index and tombstones. It must be at least 16 MiB. */
  readonly bytesMax: number
  /** Two random 32-bit numbers that key the index's hash function. They must never leave the process. */
  readonly secret: readonly [number, number]
  /** The initial reading of the monotonic clock, in milliseconds. */
  readonly now: number
  /** The fraction of `bytesMax` that is reserved for each named cache. For the others, see eviction/shares.ts. */
  readonly shares?: ReadonlyMap<string, number> | undefined
  /** Called with the size of each value that the store copies into new memory. */
  readonly onAllocate?: (bytes: number) => void
  /**
   * For tests: the size of a segment, a power of two from 4,096. With it, `bytesMax` may be as small as 128 KiB, so
   * that a short run reaches the limits of the store. Default: 256 KiB, or 1 MiB from a `bytesMax` of 1 GiB.
   */
  readonly segmentBytes?: number | undefined
  /**
   * For tests: overrides the memory budgets for tombstones, tag invalidations and the versions of expired entries. By
   * default they are derived from `bytesMax`.
   */
  readonly budgets?: Partial<DeletionBudgets> | undefined
}

/** The current size of a store, and its event counts since the process started. */
export interface StoreStats {
  readonly entries: number
  readonly bytes: number
  readonly bytesMax: number
  readonly caches: ReadonlyMap<string, CacheStats>
  readonly evictions: number
  readonly expirations: number
  readonly tombstones: number
  readonly bytesByKind: BytesByKind
  readonly hits: number
  readonly misses: MissCounts
  /** How far the freeing of expired entries lags behind their expiry times, in milliseconds. */
  readonly expiryLagMs: number
  /** The fraction of index slots that are occupied. */
  readonly indexLoad: number
  /** The fraction of allocated segment memory that holds neither entries nor the index. */
  readonly fragmentation: number
  /** Bytes that compaction has moved. */
  readonly compactedBytes: number
  /** The fraction of memory that eviction currently allots to the probation queue, where new entries start. */
  readonly probationShare: number
}

export class ByteStore {
  /**
   * The minimum versions that keep deleted entries from returning after their tombstones were dropped to save memory.
   */
  readonly floors: VersionFloors
  /** The hash function with the store's secret. Tables outside the store must use a negative number as the cache id. */
  readonly keyHash: KeyHash
  readonly #engine: StoreEngine
  readonly #reader: StoreReader
  readonly #listed: ListedStore
  readonly #writer: StoreWriter

  constructor({ bytesMax, secret, now, shares = new Map(), onAllocate, segmentBytes, budgets }: ByteStoreOptions) {
    const least = segmentBytes === undefined ? bytesMaxMin : testBytesMaxMin
    if (!(bytesMax >= least)) throw new TypeError(`bytesMax must be at least ${least}, not ${bytesMax}`)
    this.#engine = new StoreEngine({ bytesMax, secret, now, segmentBytes, budgets })
    this.floors = this.#engine.floors
    this.keyHash = new KeyHash(secret)
    this.#reader = new StoreReader(this.#engine, onAllocate)
    this.#listed = { engine: this.#engine, allocate: (length) => this.#reader.allocate(length) }
    this.#writer = new StoreWriter(this.#engine)
    this.setShares(shares)
  }

  /** Whether so many caches lack a configured share that none of them has a default share. */
  get hasEndedDefaultShares(): boolean {
    return this.#engine.shares.hasEndedDefaults
  }

  /** Replaces the configured fractions of the memory that caches have reserved. The change itself evicts nothing. */
  setShares(shares: ReadonlyMap<string, number>): void {
    this.#engine.shares.configure(shares, this.#engine.now)
  }

  /** Returns a copy of an entry, or undefined on a miss. The read counts as an access for eviction. */
  read(location: KeyLocation, now: number): Entry | undefined {
    this.#engine.observe(now)
    return this.#reader.read(location)
  }

  /**
   * Reads an entry without allocating, for callers that copy the value straight into a reply. Returns 'hit' or the
   * reason for the miss.
   */
  readInto(token: number, key: KeyRange, now: number, target: ReadTarget): 'hit' | AbsenceReason {
    this.#engine.observe(now)
    return this.#reader.readInto(token, key, target)
  }

  /** Copies a range of an existing entry's value to the offset `at` of `target`. This does not count as an access. */
  readRange(location: KeyLocation, from: number, to: number, target: Uint8Array, at: number, now: number): void {
    this.#engine.observe(now)
    this.#reader.readRange(location, from, to, target, at)
  }

  /** Allocates garbage-collected memory for a value, which is counted like the store's own copies. */
  allocate(bytes: number): Uint8Array {
    return this.#reader.allocate(bytes)
  }

  /** Returns the note of a key's current value, which starts empty. A small or missing value has none. */
  noteOf(location: KeyLocation, now: number): ValueNote | undefined {
    this.#engine.observe(now)
    return this.#reader.noteOf(location)
  }

  /** Replaces the note of a key's value, if that has this version and is large enough to have one. */
  setNote(location: KeyLocation, version: Version, note: ValueNote, now: number): void {
    this.#engine.observe(now)
    this.#reader.setNote(location, version, note)
  }

  /**
   * Adds a key that is about to be read or written to the next prefetch batch, which holds up to 32 keys. The key gets
   * a ticket that lets `readInto` and `writeIfNewer` reuse the lookup. `prefetch` then loads the memory for the whole
   * batch into the CPU cache. Both calls affect only speed, never results.
   */
  queuePrefetch(token: number, key: KeyRange, isWrite: boolean): void {
    this.#engine.prefetcher.add(token, key, isWrite)
  }

  prefetch(): void {
    this.#engine.prefetcher.prefetch()
  }

  /** Returns why a key is missing, or undefined if it is present, was never stored, or has been forgotten. */
  missReason(location: KeyLocation, now: number): MissReason | undefined {
    this.#engine.observe(now)
    return this.#reader.missReason(location)
  }

  /** Returns the version of a key's entry or tombstone. This does not count as an access for eviction. */
  version(location: KeyLocation, now: number): Version | undefined {
    this.#engine.observe(now)
    return this.#reader.version(location)
  }

  /**
   * Returns the highest version of a key that has expired or was invalidated or evicted here, or 0 if the store remembers
   * none. Every lower version has been overwritten, so the store refuses it.
   */
  removedVersion(location: KeyLocation, now: number): Version {
    this.#engine.observe(now)
    return this.#reader.removedVersion(location)
  }

  /** Works like `removedVersion`, but counts only entries that have expired or were invalidated, and have been freed. */
  expiredVersion(location: KeyLocation): Version | undefined {
    return this.#reader.expiredVersion(location)
  }

  /**
   * Returns the lowest version of an evicted key that replication may store here again, if the store still remembers
   * the key. That is the evicted version + 1 if this node ran short of memory, and the evicted version itself if the
   * eviction was requested through `evict`.
   */
  evictionThreshold(location: KeyLocation): Version | undefined {
    return this.#reader.evictionThreshold(location)
  }

  /** Returns the highest `evictionThreshold` of all keys that the store no longer remembers, or 0 if there are none. */
  highestForgottenEvictionThreshold(): Version {
    return this.#engine.highestForgottenEvictionThreshold
  }

  /**
   * Stores a copy of an entry, or returns 'stale' if its version is not the key's newest (see `removedVersion`). With
   * slack, it takes up to 1/64 more memory, within which `overwriteRanges` can change the length of its value.
   */
  writeIfNewer(token: number, key: KeyRange, entry: Entry, now: number, hasSlack = false): WriteResult | 'stale' {
    this.#engine.observe(now)
    return this.#writer.writeIfNewer(token, key, entry, hasSlack)
  }

  /**
   * Stores a newer entry whose value differs from the stored one only in some ranges, given as starts and ends. The rest
   * of the value is not read. Returns false, and changes nothing, if the entry cannot be overwritten in place.
   */
  overwriteRanges(location: KeyLocation, entry: Entry, ranges: readonly number[], now: number): boolean {
    this.#engine.observe(now)
    return this.#writer.overwriteRanges(location, entry, ranges)
  }

  /**
   * Applies an entry or tombstone if its version is higher than the stored one (last-write-wins), so reordered and
   * duplicate changes are harmless.
   */
  apply(location: KeyLocation, change: Change, now: number): ApplyResult {
    this.#engine.observe(now)
    const written =
      change.type === 'entry'
        ? this.#writer.writeIfNewer(location.token, rangeOf(location), change)
        : this.#writer.writeTombstone(location, change)
    return written === 'created' || written === 'replaced' ? 'applied' : written
  }

  /**
   * Evicts an entry because its coordinator did, provided that it has exactly this version. This counts as an eviction,
   * but `takeEvicted` does not report it. Returns false if the key is absent, is a tombstone or has another version.
   */
  evict(location: KeyLocation, version: Version, now: number): boolean {
    this.#engine.observe(now)
    return this.#writer.evict(location, version)
  }

  digest(token: number): Digest {
    return this.#engine.entryTable.digests.of(token)
  }

  /** Returns one digest of all ring tokens in a bitmap. Token `t` is bit `t & 7` of byte `t >>> 3`. */
  combinedDigest(tokens: Uint8Array): Digest {
    return this.#engine.entryTable.digests.sumOf(tokens)
  }

  /** Returns a bitmap of the ring tokens whose digests may have changed since the last call. */
  takeChangedTokens(): Uint8Array {
    return this.#engine.entryTable.digests.takeChanged()
  }

  /** A bitmap of the ring tokens that have entries or tombstones. Callers must not change it. */
  get occupiedTokens(): Uint8Array {
    return this.#engine.entryTable.digests.occupied
  }

  /** Returns the number of a token's entries and tombstones. Unlike `digest`, it allocates nothing. */
  count(token: number): number {
    return this.#engine.entryTable.digests.countOf(token)
  }

  /** Returns the digest of a token without its tombstones. */
  entriesDigest(token: number): Digest {
    const { digests, tombstoneDigests } = this.#engine.entryTable
    const [all, deleted] = [digests.of(token), tombstoneDigests.of(token)]
    if (deleted.entries === 0) return all
    const [low, high] = [(all.low - deleted.low) >>> 0, (all.high - deleted.high) >>> 0]
    return { entries: all.entries - deleted.entries, low, high }
  }

  /** Returns the number of a ring token's entries in all caches, including expired ones that are not freed yet. */
  entriesOf(token: number): number {
    const { entryTable } = this.#engine
    return entryTable.digests.countOf(token) - entryTable.tombstones(token)
  }

  /** Returns how many of the records counted in a token's digest are tombstones. */
  tombstones(token: number): number {
    return this.#engine.entryTable.tombstones(token)
  }

  /**
   * Returns one page of the entries and tombstones of the selected ring tokens. An entry that exists from the first
   * page to the last is returned at least once, regardless of writes, evictions and compaction in between.
   */
  page(request: PageRequest, now: number): ChangePage {
    this.#engine.observe(now)
    const { fields } = this.#engine.entryTable
    const { items, bytes, cursor } = pageOf(this.#engine, request, {
      itemAt: (address) => address,
      bytesAt: (address) => fields.size(address),
    })
    return { count: items.length, bytes, cursor, each: (visit) => this.#reader.visit(items, visit) }
  }

  /** Works like `page`, but omits the values. `bytesMax` counts only keys and headers. */
  list(request: PageRequest, now: number): KeyVersionPage {
    this.#engine.observe(now)
    const { fields } = this.#engine.entryTable
    const { items, cursor } = pageOf(this.#engine, request, {
      itemAt: (address) => ({
        location: this.#engine.locationAt(address),
        version: fields.version(address),
        isTombstone: fields.isTombstone(address),
      }),
      bytesAt: (address) => fields.headerLength(address) + fields.keyLength(address),
    })
    return { keyVersions: items, cursor }
  }

  /**
   * Makes all entries and tombstones of a cache, or all entries with a tag, count as deleted up to a version. This
   * takes effect at once, and also covers copies that arrive later. `cleanUp` frees their memory and updates the
   * cache's statistics incrementally. Returns false if the invalidation was already known.
   */
  invalidate(invalidation: StoreInvalidation, now: number): boolean {
    this.#engine.observe(now)
    return this.#engine.invalidations.add(invalidation, this.#engine.now)
  }

  /** Returns the last invalidation of a tag, if the store still has its record. */
  tagInvalidationOf(
    cache: string,
    tag: number,
  ): Pick<Required<StoreInvalidation>, 'version' | 'isFirstPhase'> | undefined {
    return this.#engine.invalidations.recordOf(cache, tag)
  }

  /**
   * Returns whether an entry that is not stored here counts as deleted, because its cache or one of its tags was
   * invalidated at or after the entry's version.
   */
  isInvalidated(cache: string, { version, tags }: Pick<Entry, 'version' | 'tags'>): boolean {
    const state = this.#engine.entryTable.names.find(cache)
    if (state === undefined) return false
    return (
      version <= state.clearedUpTo ||
      (tags !== undefined && this.#engine.invalidations.coversTags(state, tags, version))
    )
  }

  /**
   * The log position just after the newest tag invalidation that some node may not have received, or 0 if there is
   * none.
   */
  get missedInvalidationsEnd(): number {
    return this.#engine.invalidations.missedEnd
  }

  /**
   * Returns up to `max` tag invalidations that some fleet member may not have received, starting at position `from` in
   * the log of tag invalidations. With `isWholeLog`, it also returns those that all members received.
   */
  missedInvalidations(from: number, max: number, isWholeLog = false): MissedInvalidations {
    return this.#engine.invalidations.missed(from, max, isWholeLog)
  }

  /** Returns the version up to which a whole cache was cleared, or -1 if it was not cleared. */
  clearedVersion(cache: string): Version {
    return this.#engine.entryTable.names.find(cache)?.clearedUpTo ?? neverInvalidated
  }

  /** Returns the highest version up to which a cache or any of its tags was invalidated, or -1 if there is none. */
  lastInvalidatedVersion(cache: string): Version {
    return this.#engine.entryTable.names.find(cache)?.invalidatedUpTo ?? neverInvalidated
  }

  /**
   * Forgets a cache clear that was applied at time `since`. Returns false, and keeps the record, if the cleared entries
   * may not have been freed yet.
   */
  forgetClear(cache: string, since: number): boolean {
    return this.#engine.invalidations.forgetClear(cache, since)
  }

  /** Returns the first `max` selected keys of each ring token, in byte order. Tombstones are omitted. */
  keys(selection: TokenKeysRequest, max: number, now: number): Uint8Array[][] {
    this.#engine.observe(now)
    return keysOf(this.#listed, selection, max)
  }

  /** Returns the number of selected keys of each ring token. It counts exactly the keys that `keys` would list. */
  countKeys(selection: TokenKeysRequest, now: number): number[] {
    this.#engine.observe(now)
    return keyCountsOf(this.#listed, selection)
  }

  /** Reports the size of each entry of a ring token. This does not count as an access for eviction. */
  visitSizes(token: number, now: number, visit: SizeVisitor): void {
    this.#engine.observe(now)
    visitSizes(this.#engine, token, visit)
  }

  /** Returns a key's entry or tombstone for replication. This does not count as an access for eviction. */
  change(location: KeyLocation, now: number): Change | undefined {
    this.#engine.observe(now)
    return this.#reader.change(location)
  }

  /**
   * Removes a key's entry or tombstone if it has exactly this version. The removal appears in no statistics, because
   * other nodes still hold the key.
   */
  discard(location: KeyLocation, version: Version, now: number): boolean {
    this.#engine.observe(now)
    return this.#writer.discard(location, version)
  }

  /**
   * Sets the ring tokens that this node coordinates. It holds all other tokens as a replica. Replica entries are
   * evicted oldest first, and only beyond their share (see `setOwnShare`). `cleanUp` moves existing entries to their
   * new role incrementally.
   *
   * Before the first call, the node counts as the coordinator of every token, and `takeEvicted` reports nothing.
   */
  setCoordinatedTokens(coordinated: (token: number) => boolean): void {
    this.#engine.roles.set(coordinated)
  }

  /**
   * Sets the fraction of its entries that this node would coordinate among equal nodes (eviction/own-share.ts). With
   * the initial 0, replicas are evicted only when there is nothing else to evict.
   */
  setOwnShare(share: number): void {
    this.#engine.ownShare.expected = share
  }

  /** Returns whether the store can take another replica, of this cache or of any, without evicting replicas for it. */
  admitsReplica(cache?: string): boolean {
    return this.#engine.ownShare.admitsReplica(cache)
  }

  /** Records that a key's entry was created because the key was absent. See eviction/markers.ts. */
  noteMarker(location: KeyLocation): void {
    this.#writer.noteMarker(location)
  }

  /**
   * Returns up to `max` (default: all) of the entries evicted since the previous call, oldest first. Call it often,
   * because the list holds only 16,384 entries. The caller forwards a coordinator's evictions to the replicas, which
   * evict the same entries, and reports a replica's evictions to the coordinator.
   */
  takeEvicted(max = Number.POSITIVE_INFINITY): EvictionBatch {
    return this.#engine.evicted.take(max)
  }

  /**
   * Does up to about 2 ms of the work deferred by `drop`, `invalidate` and `setCoordinatedTokens`. Returns false when
   * no work is left.
   */
  cleanUp(): boolean {
    return cleanUp(this.#engine)
  }

  /** Drops all entries and tombstones at once, and returns their number. */
  clear(): number {
    for (let token = 0; token < tokenCount; token++) this.floors.reset(token, this.#engine.now)
    return this.#engine.entryTable.clear()
  }

  /**
   * Drops all entries and tombstones of the given ring tokens, and returns their number. They become invisible at once,
   * and are not counted as evicted, expired or deleted. If there are many, `cleanUp` frees their memory and updates the
   * per-cache statistics incrementally.
   */
  drop(tokens: Iterable<number>): number {
    let dropped = 0
    for (const token of tokens) {
      dropped += this.#engine.entryTable.dropToken(token)
      this.floors.reset(token, this.#engine.now)
    }
    if (dropped <= fewDropped) cleanUp(this.#engine)
    return dropped
  }

  /**
   * Frees the invalidated entries of the given ring tokens without waiting for the background sweep. Until they are
   * freed, such entries are invisible but still count in the tokens' digests.
   */
  freeInvalidated(tokens: Iterable<number>): void {
    if (!this.#engine.invalidations.hasUnswept) return
    for (const table of new Set(Array.from(tokens, tableOf))) this.#engine.freeInvalidated(table)
  }

  /** For the testing kit: shortens every TTL by `ms`, except for tombstones and the locks of the given holders. */
  age(ms: number, lockHolders: readonly string[], now: number): void {
    this.#engine.observe(now)
    ageEntries(this.#engine, ms, lockHolders)
  }

  /** Frees up to `budget` expired entries and returns their number. A lower number means that none are left. */
  sweep(now: number, budget: number): number {
    this.#engine.observe(now)
    const slice = { frees: budget, steps: Math.max(stepsMin, budget * stepsPerFree) }
    const { logs, wheel, names } = this.#engine.entryTable
    wheel.expire(this.#engine.now, slice, (address) => this.#engine.drop(address, 'expired'))
    slice.frees -= this.#engine.trimTombstones(0, slice.frees)
    this.#engine.invalidations.expire(this.#engine.now)
    this.floors.expire(this.#engine.now)
    // Free the empty memory segments at the old end of the tombstone log, which is a side effect of `oldest()`.
    // Eviction does this for the other logs, but never visits the tombstones.
    logs[tombstones]?.oldest()
    names.prune(this.#engine.now, this.#engine.budgets.graceMs)
    if (selfChecks.poisons && isAuditDue(this.#engine.entryTable)) this.audit()
    return budget - slice.frees
  }

  /** For tests: reports a failed assertion if the store's bookkeeping differs from its entries (audit.ts). */
  audit(): void {
    audit(this.#engine)
  }

  /** Returns whether `sweep`, `cleanUp` or `compact` may have entries to free or to move. */
  needsMaintenance(now: number): boolean {
    const { entryTable, invalidations, roles } = this.#engine
    const hasCleanup = entryTable.droppedTokens.count > 0 || !invalidations.isEmpty || roles.hasWork
    return hasCleanup || entryTable.wheel.hasWork(now) || this.isFragmented
  }

  /** Compacts memory for up to about 2 ms. Returns false if there is nothing to reclaim. */
  compact(): boolean {
    return this.#engine.entryTable.compaction.step(compactSliceBytes)
  }

  /** Whether enough segment memory is unused to make compaction worthwhile. */
  get isFragmented(): boolean {
    const { segments, bytes } = this.#engine.entryTable
    return (
      segments.taken * segments.bytes > this.#engine.bytesMax &&
      segments.taken * segments.bytes > bytes * fragmentedShare
    )
  }

  /** The peak memory of all segments in bytes, which is what entries and the index add to the resident set size. */
  get peakSegmentBytes(): number {
    const { segments } = this.#engine.entryTable
    return segments.peak * segments.bytes
  }

  /** Returns the highest number of index slots that any lookup would currently read. It scans the whole index. */
  longestProbe(): number {
    return this.#engine.entryTable.index.longestProbe()
  }

  /** The number of entries evicted since the process started. */
  get evictions(): number {
    return this.#engine.entryTable.counters.evictions
  }

  get entries(): number {
    return this.#engine.entryTable.counters.entries
  }

  stats(now: number): StoreStats {
    this.sweep(now, expiriesPerStats)
    const { counters, logs, index, segments, wheel, names, compaction } = this.#engine.entryTable
    const caches = new Map<string, CacheStats>()
    for (const { name, entries, replicas, bytes } of names.values())
      if (entries > 0) caches.set(name, { entries, replicas, bytes })
    const takenBytes = segments.taken * segments.bytes
    return {
      entries: counters.entries,
      bytes: this.#engine.entryTable.bytes,
      bytesMax: this.#engine.bytesMax,
      caches,
      evictions: counters.evictions,
      expirations: counters.expirations,
      tombstones: counters.tombstones,
      bytesByKind: { ...counters.bytes, index: index.bytes },
      hits: counters.hits,
      misses: { ...counters.misses },
      expiryLagMs: wheel.lagMs(this.#engine.now),
      indexLoad: index.load,
      fragmentation:
        takenBytes === 0 ? 0 : 1 - (index.bytes + logs.reduce((sum, log) => sum + log.bytes, 0)) / takenBytes,
      compactedBytes: compaction.movedBytes,
      probationShare: this.#engine.tuner.settings.probation,
    }
  }
}

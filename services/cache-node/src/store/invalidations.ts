/**
 * Invalidations make all entries of a cache, or all entries with a tag, count as deleted up to a version. They take
 * effect at once, because every lookup checks them. A background sweep of the index then frees the entries.
 *
 * One round of the sweep visits each table of the index once, so a round always ends, whatever is invalidated
 * meanwhile. After a full round that began after an invalidation, none of the invalidated entries is left. Only then
 * may the store forget the invalidation: at the end of its grace period, or earlier if the log of tag invalidations is
 * full (see version-floors.ts). If invalidations arrive faster than the background sweep runs, each new invalidation
 * sweeps part of the index synchronously, so none is ever refused.
 */
import { assert, type Version } from '@ringhold/sdk/internal/protocol'
import { type CacheState, neverInvalidated } from './cache-names.ts'
import type { EntryTable } from './entry-table.ts'
import { tableCount } from './hash-index.ts'
import type { MissedInvalidations, StoreInvalidation } from './store.ts'
import { someTagHash, TagLog, type TagRecord } from './tag-log.ts'
import type { VersionFloors } from './version-floors.ts'

/**
 * Sets the pause between two full index scans for entries with invalidated tags. The pause is the last scan's duration
 * times this factor, clamped to `sweepDelayMs`.
 */
const sweepDelayFactor = 20
const sweepDelayMs = { min: 1_000, max: 60_000 }
/** The maximum number of expired tag invalidations that one call of `expire` drops. */
const expiriesPerCall = 4_096

export interface StoreInvalidationsOptions {
  readonly entryTable: EntryTable
  readonly floors: VersionFloors
  /** The maximum number of tag invalidations that the store remembers. */
  readonly tagRecordsMax: number
  readonly secret: number
  /** Frees the invalidated entries in one table of the index, and returns their number. */
  readonly sweepTable: (table: number) => number
}

/**
 * One full scan of the index that frees invalidated entries. `position` is where the log of tag invalidations ended
 * when the scan started. The scan is only certain to cover invalidations from before its start.
 */
interface SweepRound {
  readonly position: number
  readonly startedAt: number
}

export class StoreInvalidations {
  readonly #options: StoreInvalidationsOptions
  readonly #log: TagLog
  #round: SweepRound | undefined
  #completed: SweepRound = { position: 0, startedAt: Number.NEGATIVE_INFINITY }
  #table = 0
  /** The time at which the next index scan for invalidated entries starts, or undefined if none is needed. */
  #dueAt: number | undefined
  #nextSweepAt = Number.NEGATIVE_INFINITY
  /**
   * The number of index tables by which the background scan for invalidated entries is behind schedule. The next
   * invalidation scans that many tables synchronously, so that the scan keeps up.
   */
  #owedTables = 0

  constructor(options: StoreInvalidationsOptions) {
    this.#options = options
    this.#log = new TagLog(options.tagRecordsMax, options.secret)
  }

  /**
   * The log position just after the newest tag invalidation that some node may not have received, or 0 if there is
   * none.
   */
  get missedEnd(): number {
    return this.#log.missedEnd > this.#log.start ? this.#log.missedEnd : 0
  }

  /** Applies an invalidation, and returns whether it covers more than the invalidations that are already known. */
  add(invalidation: StoreInvalidation, now: number): boolean {
    const { entryTable, floors } = this.#options
    const { cache, tag, version, keptUntil = Number.POSITIVE_INFINITY, isMissed = false } = invalidation
    const state = entryTable.names.findOrCreate(cache)
    if (state !== undefined && version <= state.clearedUpTo) return false
    if (state !== undefined && tag !== undefined) return this.#addTag(state, { ...invalidation, tag }, now)
    if (state === undefined) {
      // The store has reached its limit on caches, so it has no entries of this cache and no place for the
      // invalidation. Remember only the invalidation's version, which keeps older copies on other nodes from coming
      // back.
      floors.noteMissedInvalidation(version)
      floors.dropInvalidation(cache, version, { isMissed: isMissed || tag === undefined, keptUntil })
      return true
    }
    state.clearedUpTo = version
    state.invalidatedUpTo = Math.max(state.invalidatedUpTo, version)
    if (state.entries + state.tombstones > 0) this.#dueAt = now
    return true
  }

  /** Returns whether an entry with these tags and this version was deleted by an invalidation of one of its tags. */
  coversTags({ id, tagRecords, invalidatedUpTo }: CacheState, tags: Uint8Array, version: Version): boolean {
    return (
      tagRecords > 0 &&
      version <= invalidatedUpTo &&
      someTagHash(tags, (tag) => version <= this.#log.versionOf(id, tag))
    )
  }

  /** Returns the latest invalidation of a tag, or undefined if the store does not remember one. */
  recordOf(cache: string, tag: number): TagRecord | undefined {
    const state = this.#options.entryTable.names.find(cache)
    return state && this.#log.get(state.id, tag)
  }

  /**
   * Returns up to `max` tag invalidations that some fleet member may not have received, starting at position `from` in
   * the log of tag invalidations. With `isWholeLog`, it also returns those that all members received.
   */
  missed(from: number, max: number, isWholeLog: boolean): MissedInvalidations {
    const { names } = this.#options.entryTable
    const log = this.#log
    const invalidations: Required<StoreInvalidation>[] = []
    let position = Math.max(from, log.start)
    const end = isWholeLog ? log.end : log.missedEnd
    for (; position < end && invalidations.length < max; position++) {
      const record = log.at(position)
      if (record !== undefined && (isWholeLog || record.isMissed))
        invalidations.push({ ...record, cache: names.of(record.cache).name })
    }
    return { invalidations, position }
  }

  /**
   * Forgets that a cache was cleared at time `since`. Returns false, and keeps the record, if the background scan may
   * not have freed the cleared entries yet.
   */
  forgetClear(cache: string, since: number): boolean {
    const state = this.#options.entryTable.names.find(cache)
    if (state === undefined) return true
    if (state.entries + state.tombstones > 0 && this.#completed.startedAt <= since) {
      this.#dueAt ??= this.#nextSweepAt
      return false
    }
    state.clearedUpTo = neverInvalidated
    if (state.tagRecords === 0) state.invalidatedUpTo = neverInvalidated
    return true
  }

  /** Forgets the tag invalidations whose retention time is over and whose entries have all been freed. */
  expire(now: number): void {
    const log = this.#log
    const end = Math.min(this.#completed.position, log.start + expiriesPerCall)
    while (log.start < end && (log.at(log.start)?.keptUntil ?? now) <= now) this.#dropOldest(now)
  }

  /** Whether there are neither invalidated entries to free nor tag invalidations to expire. */
  get isEmpty(): boolean {
    return !this.hasUnswept && this.#log.start === this.#log.end
  }

  /** Whether the store may hold invalidated entries that no scan has freed yet. */
  get hasUnswept(): boolean {
    return this.#round !== undefined || this.#dueAt !== undefined
  }

  /** Returns whether the background scan that frees invalidated entries is in progress or due. */
  hasWork(now: number): boolean {
    return this.#round !== undefined || (this.#dueAt !== undefined && now >= this.#dueAt)
  }

  /** Frees the invalidated entries in the next table of the index, and returns how many entries the table had. */
  step(now: number): number {
    if (this.#round === undefined) {
      this.#round = { position: this.#log.end, startedAt: now }
      this.#dueAt = undefined
    }
    const entries = this.#options.entryTable.index.countOf(this.#table)
    if (entries > 0) this.#options.sweepTable(this.#table)
    if (++this.#table < tableCount) return entries
    this.#table = 0
    this.#completed = this.#round
    this.#round = undefined
    const tookMs = now - this.#completed.startedAt
    this.#nextSweepAt = now + Math.min(sweepDelayMs.max, Math.max(sweepDelayMs.min, sweepDelayFactor * tookMs))
    if (this.#completed.position < this.#log.end) this.#dueAt ??= this.#nextSweepAt
    return entries
  }

  /** Asserts that the log's index and each cache's summary match the records. */
  audit(): void {
    const { names } = this.#options.entryTable
    const log = this.#log
    assert(log.start <= this.#completed.position, 'a tag invalidation is dropped only after a full sweep')
    const counts = new Map<number, number>()
    for (let position = log.start; position < log.end; position++) {
      const record = log.at(position)
      if (record === undefined) continue
      const { cache, tag, version } = record
      assert(log.versionOf(cache, tag) === version, 'a lookup finds the only record of its tag')
      assert(version <= names.of(cache)?.invalidatedUpTo, "a cache's highest invalidation covers its tags")
      counts.set(cache, (counts.get(cache) ?? 0) + 1)
    }
    for (const { id, tagRecords, clearedUpTo, invalidatedUpTo } of names.values()) {
      assert(tagRecords === (counts.get(id) ?? 0), "a cache's counter matches its tag invalidations")
      assert(clearedUpTo <= invalidatedUpTo, "a cache's highest invalidation covers its clear")
    }
  }

  #addTag(state: CacheState, invalidation: StoreInvalidation & { readonly tag: number }, now: number): boolean {
    const { tag, version, keptUntil = Number.POSITIVE_INFINITY, isFirstPhase = false, isMissed = false } = invalidation
    const log = this.#log
    const before = log.get(state.id, tag)
    const isHigher = before === undefined || version > before.version
    if (!isHigher && (before.isMissed || !isMissed)) return false
    // Increment `tagRecords` before `#freeLogSlot` drops the oldest invalidation. Otherwise the count could reach 0,
    // which would reset the cache's `invalidatedUpTo`.
    state.tagRecords++
    state.invalidatedUpTo = Math.max(state.invalidatedUpTo, version)
    this.#freeLogSlot(now)
    const record = {
      cache: state.id,
      tag,
      version: Math.max(version, before?.version ?? 0),
      keptUntil: Math.max(keptUntil, before?.keptUntil ?? keptUntil),
      isFirstPhase,
      // If a node missed this tag's previous invalidation, it still needs to catch up. So the flag stays set during the
      // first of the two phases of the new invalidation.
      isMissed: isMissed || (isFirstPhase && before?.isMissed === true),
    }
    if (log.append(record)) state.tagRecords--
    if (record.isMissed) this.#options.floors.noteMissedInvalidation(record.version)
    if (this.#round === undefined) this.#dueAt ??= this.#nextSweepAt
    return isHigher
  }

  /**
   * Makes space for one record in the log of tag invalidations. A record can be dropped only after a full index scan
   * has freed its entries. So once half of the log is waiting for a scan, each new invalidation scans part of the
   * index. The pace is set so that two full scans finish before the log is full.
   */
  #freeLogSlot(now: number): void {
    const log = this.#log
    if (log.end - this.#completed.position >= log.capacity / 2) this.#owedTables += (4 * tableCount) / log.capacity
    for (; this.#owedTables >= 1; this.#owedTables--) this.step(now)
    if (!log.isFull) return
    while (this.#completed.position <= log.start) this.step(now)
    this.#dropOldest(now)
  }

  #dropOldest(now: number): void {
    const record = this.#log.shift()
    if (record === undefined) return
    const { entryTable, floors } = this.#options
    const state = entryTable.names.of(record.cache)
    if (record.keptUntil > now) floors.dropInvalidation(state.name, record.version, record)
    if (--state.tagRecords === 0) state.invalidatedUpTo = state.clearedUpTo
  }
}

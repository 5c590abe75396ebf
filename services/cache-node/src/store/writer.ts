/**
 * Writer stores entries and tombstones, and frees the memory that they need.
 *
 *       check the size ─► same size as the old entry: overwrite in place
 *             └──► free memory (dead entries first, then eviction) ─► free a segment (compaction) ─► append
 */
import { lockType, type Version } from '@ringhold/sdk/internal/protocol'
import type { CacheState } from './cache-names.ts'
import { inlineType, inlineTypeCharsMax, tagged, withInlineType, withTags } from './content-types.ts'
import type { StoreEngine } from './engine.ts'
import { Eviction } from './eviction/eviction.ts'
import { markerValueBytesMax } from './eviction/markers.ts'
import { fullUntilShare, maySkipProbation } from './eviction/settings.ts'
import { checksumOfKey } from './forgotten-keys.ts'
import {
  type EntryDraft,
  EntryHeader,
  entryValueBytesMax,
  main,
  probation,
  replicas,
  tombstones,
} from './memory/entry.ts'
import {
  type Entry,
  EntryView,
  type KeyLocation,
  type KeyRange,
  rangeOf,
  type Tombstone,
  type WriteResult,
} from './store.ts'

/** The maximum key length in bytes that an entry's header can represent. */
const keyBytesMax = 1_023
/**
 * Limits the expiry work that a write may do before it evicts. `frees` is the number of expired entries that the write
 * may free, and `steps` is the number of entries that it may examine.
 */
const expiryPerWrite = { frees: 16, steps: 64 }
/** Before a write evicts, it scans up to this many batches of 512 entries for invalidated or stale ones to free. */
const scanStepsPerWrite = 8
const entriesPerScanStep = 512
/**
 * Before a write evicts, it frees leftover entries of ring tokens that the store has dropped. It stops once it has
 * freed `frees` entries or scanned `steps` batches of index buckets.
 */
const releasesPerWrite = { frees: 16, steps: 4 }
/**
 * The maximum number of old tombstones that one delete may drop to make space for its own. This many of the smallest
 * tombstones free enough space for the largest one.
 */
const tombstonesDroppedPerDelete = 32
/**
 * When memory use reaches this fraction of the limit, the store starts to simulate eviction settings on a sample of its
 * keys. The sample is then ready by the time memory is full.
 */
const tunerStartShare = 0.25
const noBytes = new Uint8Array(0)
const emptyKey = { bytes: noBytes, from: 0, to: 0 }

/**
 * How a write obtained its memory: from free space, or by evicting entries. 'reserved' means that the write got no
 * memory, because too much is reserved for other caches.
 */
type MemorySource = 'free' | 'evicted' | 'reserved'

export class StoreWriter {
  readonly #engine: StoreEngine
  readonly #eviction: Eviction
  readonly #draft: EntryDraft = {
    log: probation,
    frequency: 0,
    token: 0,
    cache: 0,
    hash: 0,
    key: emptyKey,
    valueBuffer: noBytes,
    valueAt: 0,
    valueLength: 0,
    contentType: 0,
    version: 0,
    expiresAt: undefined,
    hasSlack: false,
    isMarker: false,
  }

  /** The header of the existing entry for the key that is being written. */
  readonly #head = new EntryHeader()
  /** Whether the store has had to evict, and has not freed much memory since (see `fullUntilShare`). */
  #isFull = false

  constructor(engine: StoreEngine) {
    this.#engine = engine
    this.#eviction = new Eviction(engine)
  }

  /** Stores an entry. Returns 'stale' instead if the key has this version or a higher one, or has had a higher one. */
  writeIfNewer(token: number, key: KeyRange, entry: Entry, hasSlack = false): WriteResult | 'stale' {
    const contentType = this.#engine.types.numberOf(entry.contentType)
    const isInline = (contentType & inlineType) === inlineType
    if (isInline && entry.contentType.length > inlineTypeCharsMax) return 'too-large'
    const { tags } = entry
    const draft = this.#draft
    draft.log = probation
    draft.hasSlack = hasSlack
    draft.isMarker = entry.contentType === lockType
    draft.token = token
    if (entry instanceof EntryView && !isInline && tags === undefined)
      this.#draftValue(entry.valueBuffer, entry.valueAt, entry.valueLength)
    else {
      const typed = isInline ? withInlineType(entry.contentType, entry.value) : entry.value
      this.#draftValue(tags === undefined ? typed : withTags(tags, typed))
    }
    draft.contentType = tags === undefined ? contentType : contentType | tagged
    draft.version = entry.version
    // One of the entry's tags may have been invalidated while the entry was in transit. Such an entry still replaces
    // the key's older version, but expires at once.
    draft.expiresAt = tags !== undefined && this.#isInvalidated(key.cache, tags, entry.version) ? 0 : entry.expiresAt
    return this.#put(key, draft)
  }

  overwriteRanges(location: KeyLocation, entry: Entry, ranges: readonly number[]): boolean {
    const { entryTable, types, roles, tuner, now } = this.#engine
    const { value, version, expiresAt, tags } = entry
    const head = this.#head
    const address = this.#engine.findAt(location, head)
    if (address === 0 || head.log === tombstones || head.version >= version) return false
    // Tags and unusual content types are stored before the value, so they must stay as they are.
    const contentType = types.numberOf(entry.contentType) | (tags === undefined ? 0 : tagged)
    if (contentType !== head.contentType || (contentType & inlineType) === inlineType) return false
    const prefix = tags && this.#engine.prefixAt(address)
    if (tags !== undefined && Buffer.compare(tags, prefix?.tags as Uint8Array) !== 0) return false
    if (expiresAt !== undefined && expiresAt <= now) return false
    const draft = this.#draft
    const isOwn = roles.coordinates(location.token)
    draft.log = replicas
    if (isOwn) this.#inherit(draft)
    draft.token = location.token
    draft.cache = entryTable.fields.cache(address)
    draft.key = rangeOf(location)
    draft.contentType = contentType
    draft.version = version
    draft.expiresAt = expiresAt
    // The stored value begins with the prefix, which no range covers.
    const shift = prefix?.length ?? 0
    this.#draftValue(value, -shift, shift + value.length)
    const shifted = ranges.map((offset) => offset + shift)
    if (!entryTable.overwrite(address, head, draft, shifted)) return false
    this.#engine.shares.noteWrite(entryTable.names.of(draft.cache), now)
    if (isOwn && tuner.isSampled(head.hash)) this.#reportToTuner(head.hash, entryTable.fields.size(address))
    return true
  }

  /** Writes a tombstone if its version is higher than the stored one. It is never refused for lack of memory. */
  writeTombstone(location: KeyLocation, { version, keptUntil }: Tombstone): WriteResult | 'stale' {
    const { entryTable, evictionHistory, floors } = this.#engine
    floors.noteDelete(location.token, version)
    const draft = this.#draft
    const key = rangeOf(location)
    draft.log = tombstones
    draft.hasSlack = false
    draft.isMarker = false
    draft.token = location.token
    this.#draftValue(noBytes)
    draft.contentType = 0
    draft.version = version
    draft.expiresAt = keptUntil
    const written = this.#put(key, draft)
    if (written === 'caches' || written === 'full') {
      // There is no space for the tombstone. Delete the entry anyway, and raise the ring token's version
      // floor, so that replication does not bring back an older copy of the key.
      this.#remove(location)
      floors.dropRecord(location.token, checksumOfKey(location), version, keptUntil)
      return 'created'
    }
    const cache = entryTable.names.find(location.cache)
    if (cache !== undefined && (written === 'created' || written === 'replaced')) {
      evictionHistory.note(entryTable.hashOf(cache, key), 'deleted', entryTable.counters.entries)
    }
    return written
  }

  #draftValue(buffer: Uint8Array, at = 0, length = buffer.length): void {
    const draft = this.#draft
    if (draft.valueBuffer !== buffer) draft.valueBuffer = buffer
    draft.valueAt = at
    draft.valueLength = length
  }

  /** Removes a key's entry without leaving a tombstone. */
  #remove(location: KeyLocation): void {
    const { entryTable, evictionHistory, tuner } = this.#engine
    const address = this.#engine.findAt(location, this.#head)
    const { hash } = this.#head
    if (address === 0 || this.#head.log === tombstones) return
    entryTable.release(address, hash)
    evictionHistory.note(hash, 'deleted', entryTable.counters.entries)
    if (tuner.isSampled(hash)) tuner.remove(hash)
  }

  evict(location: KeyLocation, version: Version): boolean {
    const { entryTable, evictionHistory, evictionThresholds } = this.#engine
    const { counters } = entryTable
    const address = this.#engine.findAt(location, this.#head)
    const { hash } = this.#head
    if (address === 0 || this.#head.log === tombstones || this.#head.version !== version) return false
    // Remember the evicted version, so that replication cannot bring back an older one. The same version is still
    // accepted, because the coordinator that requested this eviction may get the entry back and replicate it again.
    evictionThresholds.note(
      { hash, checksum: entryTable.checksumAt(address) },
      version,
      location.token,
      this.#engine.now,
    )
    entryTable.release(address, hash)
    evictionHistory.note(hash, 'evicted', counters.entries)
    counters.evictions++
    return true
  }

  noteMarker(location: KeyLocation): void {
    const address = this.#engine.findAt(location, this.#head)
    if (address !== 0 && this.#head.valueLength <= markerValueBytesMax)
      this.#engine.entryTable.fields.setMarker(address)
  }

  discard(location: KeyLocation, version: Version): boolean {
    const address = this.#engine.findAt(location, this.#head)
    if (address === 0 || this.#head.version !== version) return false
    this.#engine.entryTable.release(address, this.#head.hash)
    return true
  }

  #put(key: KeyRange, draft: EntryDraft): WriteResult | 'stale' {
    const { entryTable, roles, tuner } = this.#engine
    const isEntry = draft.log !== tombstones
    const { token, valueLength, expiresAt } = draft
    const keyLength = key.to - key.from
    const size = entryTable.sizeOf(
      keyLength,
      valueLength,
      expiresAt === undefined ? 'stays' : 'expires',
      draft.hasSlack,
    )
    const refusal = this.#refusal(keyLength, valueLength, size)
    if (refusal !== undefined) return this.#isStale(key, draft) ? 'stale' : refusal
    const cache = entryTable.names.findOrCreate(key.cache)
    if (cache === undefined) return 'caches'
    if (draft.version <= cache.clearedUpTo) return 'stale'
    const present = this.#engine.findLive(token, key, cache, this.#head)
    const { hash } = this.#head
    if (present !== 0 && this.#head.version >= draft.version) return 'stale'
    if (isEntry && this.#wasOverwritten(cache, key, draft)) return 'stale'
    if (isEntry) this.#engine.shares.noteWrite(cache, this.#engine.now)
    const replaces = present !== 0 && this.#head.log !== tombstones
    draft.cache = cache.id
    draft.hash = hash
    draft.key = key
    draft.frequency = 0
    const renewsMarker = replaces && isEntry && entryTable.fields.isMarker(present)
    draft.isMarker = (draft.isMarker || renewsMarker) && valueLength <= markerValueBytesMax
    const isOwn = roles.coordinates(token)
    if (!isOwn && isEntry) draft.log = replicas
    else if (replaces && isEntry) this.#inherit(draft)
    if (renewsMarker && draft.frequency === 0) {
      draft.frequency = 1
      entryTable.fields.raiseFrequency(present)
    }
    if (expiresAt !== undefined && expiresAt <= this.#engine.now) {
      if (present !== 0) this.#engine.drop(present, 'expired')
      // A very short TTL can end while the write is being replicated. An expiry time of 0 marks an invalidated entry.
      else if (isEntry && expiresAt > 0 && this.#engine.evictionHistory.reasonOf(hash) === undefined)
        this.#engine.evictionHistory.note(hash, 'expired', entryTable.counters.entries)
      if (isEntry)
        this.#engine.expiredVersions.note(
          this.#engine.fingerprintOf(cache, key, hash),
          draft.version,
          token,
          this.#engine.now,
        )
    } else if (present === 0 || !isEntry || !entryTable.overwrite(present, this.#head, draft)) {
      if (present !== 0) entryTable.release(present, hash)
      if (!isEntry) this.#engine.trimTombstones(size, tombstonesDroppedPerDelete)
      const isNew = !replaces && isEntry && isOwn
      const isRecent = present === 0 && this.#engine.evictionHistory.readmit(hash)
      if (!this.#append(draft, size, { isNew, isRecent })) {
        if (!isEntry) return 'full'
        this.#engine.evictUnstored(draft)
      }
    }
    if (isOwn && tuner.isSampled(hash)) this.#reportToTuner(hash, isEntry ? size : 0)
    return replaces ? 'replaced' : 'created'
  }

  /** Returns whether a key has had a newer entry, which has since left the store. */
  #wasOverwritten(cache: CacheState, key: KeyRange, { version }: EntryDraft): boolean {
    const engine = this.#engine
    // Nearly every write is newer than all removed entries, and needs no lookup.
    if (version >= engine.expiredVersions.highest && version >= engine.evictionThresholds.highest) return false
    return version < engine.removedVersion(cache, key, this.#head.hash)
  }

  #isInvalidated(cache: string, tags: Uint8Array, version: Version): boolean {
    const state = this.#engine.entryTable.names.find(cache)
    return state !== undefined && this.#engine.invalidations.coversTags(state, tags, version)
  }

  #isStale(key: KeyRange, { token, version }: EntryDraft): boolean {
    const { entryTable } = this.#engine
    const cache = entryTable.names.find(key.cache)
    if (cache === undefined) return false
    const present = this.#engine.findLive(token, key, cache, this.#head)
    return present !== 0 && this.#head.version >= version
  }

  /** Lets an overwritten key keep its eviction queue and its access count. */
  #inherit(draft: EntryDraft): void {
    const { log, frequency } = this.#head
    draft.log = log === replicas ? main : log
    draft.frequency = frequency
  }

  /**
   * Appends the new entry to its log, evicting others if necessary. Returns false if the entry would need memory that
   * is reserved for other caches.
   */
  #append(draft: EntryDraft, size: number, { isNew, isRecent }: { isNew: boolean; isRecent: boolean }): boolean {
    const { entryTable } = this.#engine
    const skipsProbation =
      isRecent && this.#engine.tuner.settings.maySkip && maySkipProbation(size, entryTable.meanBytes)
    const cache = entryTable.names.of(draft.cache)
    const space = this.#freeMemory(size, draft.log === tombstones ? undefined : cache)
    if (space === 'reserved') return false
    // New entries normally start in the probation queue. An entry skips probation if its cache stays within its
    // reserved memory, because the entry cannot be evicted then.
    if (isNew) draft.log = this.#logFor(skipsProbation || cache.bytes + size <= cache.reservedBytes, space === 'free')
    entryTable.ensureSegments(size)
    entryTable.put(draft)
    return true
  }

  #refusal(keyLength: number, valueLength: number, size: number): 'too-large' | 'full' | undefined {
    const { bytesMax, entryTable } = this.#engine
    if (keyLength > keyBytesMax || valueLength > entryValueBytesMax) return 'too-large'
    if (size + entryTable.index.bytes > bytesMax) return 'too-large'
    while (!this.#mayFit(size)) {
      if (entryTable.droppedTokens.count === 0) return 'full'
      entryTable.releaseDropped(releasesPerWrite.steps, releasesPerWrite.frees)
    }
    return undefined
  }

  /** Returns whether an entry of this size fits beside the index and the tombstones, which cannot be evicted. */
  #mayFit(size: number): boolean {
    const { bytesMax, entryTable } = this.#engine
    return size + entryTable.index.bytes + (entryTable.logs[tombstones]?.bytes ?? 0) <= bytesMax
  }

  /**
   * Returns the eviction queue for a new entry: probation or main (see eviction/settings.ts). While the store is still
   * filling up, new entries go to the main queue until it has reached its target size.
   */
  #logFor(skipsProbation: boolean, hadSpace: boolean): number {
    const { entryTable, tuner, ownBytesMax } = this.#engine
    const { probation: share, maySkip } = tuner.settings
    const mainBytes = entryTable.logs[main]?.bytes ?? 0
    const fills = (maySkip ? hadSpace : !this.#isFull) && mainBytes < ownBytesMax * (1 - share)
    return skipsProbation || share === 0 || fills ? main : probation
  }

  /**
   * Frees memory until `size` more bytes fit. `writer` is the cache of the new entry, and undefined for a tombstone. If
   * every cache is within its reserved memory, only entries of `writer` are evicted.
   */
  #freeMemory(size: number, writer: CacheState | undefined): MemorySource {
    const { entryTable, bytesMax, now, tuner } = this.#engine
    const bytes = entryTable.bytes + size
    if (bytes > bytesMax * tunerStartShare) tuner.startSampling()
    if (bytes < bytesMax * fullUntilShare) this.#isFull = false
    let space: MemorySource = 'free'
    while (entryTable.bytes + size > bytesMax) {
      if (this.#freeDeadEntries()) continue
      // Do not evict anything for an entry that would still not fit afterwards.
      if (space === 'free' && writer !== undefined && size > this.#bytesAvailableTo(writer)) return 'reserved'
      space = 'evicted'
      this.#isFull = true
      if (this.#eviction.evictOne(tuner.settings, now)) continue
      if (writer === undefined || !this.#eviction.evictOne(tuner.settings, now, writer)) return 'reserved'
    }
    return space
  }

  /**
   * Estimates the most bytes that a cache could obtain by evicting entries. Entries protected by other caches' memory
   * reservations cannot be evicted, so their bytes are excluded.
   */
  #bytesAvailableTo(writer: CacheState): number {
    const { entryTable, bytesMax } = this.#engine
    const { index, logs, reservations } = entryTable
    const reserved = reservations.bytesKeptFrom(writer, index.bytes / Math.max(1, index.entries))
    return bytesMax - reserved - (logs[tombstones]?.bytes ?? 0)
  }

  /** Frees some dropped, expired, invalidated or stale entries. Returns false if a short scan finds none. */
  #freeDeadEntries(): boolean {
    const { entryTable, now, invalidations, staleSweep, types } = this.#engine
    const { bytes } = entryTable
    if (entryTable.droppedTokens.count > 0) entryTable.releaseDropped(releasesPerWrite.steps, releasesPerWrite.frees)
    if (entryTable.wheel.isBehind(now)) {
      entryTable.wheel.expire(now, { ...expiryPerWrite }, (address) => this.#engine.drop(address, 'expired'))
    }
    if (types.areMarked) staleSweep.requestSweep()
    for (let steps = 0; steps < scanStepsPerWrite && entryTable.bytes === bytes; steps++) {
      if (invalidations.hasWork(now)) steps += Math.floor(invalidations.step(now) / entriesPerScanStep)
      else if (staleSweep.hasWork(now)) this.#engine.evictStale()
      else break
    }
    return entryTable.bytes < bytes
  }

  /** Replays a write in the simulations that choose the eviction settings. A size of 0 stands for a delete. */
  #reportToTuner(hash: number, size: number): void {
    const { tuner, ownBytesMax } = this.#engine
    if (size === 0) tuner.remove(hash)
    else tuner.write(hash, size, ownBytesMax)
  }
}

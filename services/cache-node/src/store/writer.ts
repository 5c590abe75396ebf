/**
 * Writer puts entries and tombstones in, and frees the room that they need.
 *
 *      too large? ─► same shape: in place
 *            └──► make room (what nobody sees any more, then eviction) ─► a free segment (compaction) ─► append
 */
import type { Version } from '@ringhold/sdk/protocol'
import type { CacheTally } from './cache-names.ts'
import { inlineType, inlineTypeCharsMax, tagged, withInlineType, withTags } from './content-types.ts'
import type { Engine } from './engine.ts'
import { Eviction } from './eviction/eviction.ts'
import { fullUntilShare, maySkipProbation } from './eviction/shares.ts'
import { type KeyRange, rangeOf } from './key-range.ts'
import { type Draft, entryValueBytesMax, main, probation, replicas, tombstones } from './memory/entry.ts'
import { EntryHead } from './memory/entry-head.ts'
import type { Entry, Place, Tombstone, Written } from './store.ts'

/** The longest key that the layout of entries can hold. */
const keyBytesMax = 1_023
/** Expired entries that a write may free before it evicts, and that it may look at for that. */
const expiryOfWrite = { frees: 16, steps: 64 }
/** Looks of a write for what else nobody sees any more, of 512 entries each. */
const looksOfWrite = 8
const entriesPerLook = 512
/** The same for entries of dropped tokens. */
const releasesOfWrite = { frees: 16, steps: 4 }
/** Old tombstones that a delete may drop: enough of the smallest to make room for the largest. */
const tombstonesDroppedPerDelete = 32
/** The tuner is woken when so much of the budget is used: its sample is complete enough by the time that it is full. */
const wakeShare = 0.25
const nothing = new Uint8Array(0)
const nowhere = { bytes: nothing, from: 0, to: 0 }

/** When to write: in any case, or if the version is higher than what is there. */
type When = 'always' | 'above'

/** How a write got its memory. 'reserved' means that it got none, because other caches' shares take too much. */
type Room = 'free' | 'evicted' | 'reserved'

export class Writer {
  readonly #engine: Engine
  readonly #eviction: Eviction
  readonly #draft: Draft = {
    log: probation,
    frequency: 0,
    token: 0,
    cache: 0,
    hash: 0,
    key: nowhere,
    value: nothing,
    contentType: 0,
    version: 0,
    expiresAt: undefined,
  }

  /** Of what lies at the place that is written to. */
  readonly #head = new EntryHead()
  /** Whether it has had to evict and not much has been freed since, see shares.ts. */
  #isFull = false

  constructor(engine: Engine) {
    this.#engine = engine
    this.#eviction = new Eviction(engine)
  }

  write(place: Place, entry: Entry): Written {
    // Above any version: nothing is stale.
    return this.#write(place.token, rangeOf(place), entry, 'always') as Written
  }

  /** supersede is write, if the version is higher than what is there. */
  supersede(token: number, key: KeyRange, entry: Entry): Written | 'stale' {
    return this.#write(token, key, entry, 'above')
  }

  #write(token: number, key: KeyRange, entry: Entry, when: When): Written | 'stale' {
    const contentType = this.#engine.types.numberOf(entry.contentType)
    const isInline = (contentType & inlineType) === inlineType
    if (isInline && entry.contentType.length > inlineTypeCharsMax) return 'too-large'
    const typed = isInline ? withInlineType(entry.contentType, entry.value) : entry.value
    const { tags } = entry
    const draft = this.#draft
    draft.log = probation
    draft.token = token
    draft.value = tags === undefined ? typed : withTags(tags, typed)
    draft.contentType = tags === undefined ? contentType : contentType | tagged
    draft.version = entry.version
    // What was invalidated on its way takes the place of what it has overwritten, and is gone.
    draft.expiresAt = tags !== undefined && this.#isCut(key.cache, tags, entry.version) ? 0 : entry.expiresAt
    return this.#put(key, draft, when)
  }

  /** Writes a tombstone if its version is higher than what is there. It is never refused for lack of room. */
  bury(place: Place, { version, keptUntil }: Tombstone): Written | 'stale' {
    const { holdings, evictionHistory, floors } = this.#engine
    floors.noteDelete(place.token, version)
    const draft = this.#draft
    const key = rangeOf(place)
    draft.log = tombstones
    draft.token = place.token
    draft.value = nothing
    draft.contentType = 0
    draft.version = version
    draft.expiresAt = keptUntil
    const written = this.#put(key, draft, 'above')
    if (written === 'caches' || written === 'full') {
      // The floor takes the place of a tombstone that cannot be stored.
      this.remove(place)
      floors.dropRecord(place.token, version, keptUntil)
      return 'created'
    }
    const cache = holdings.names.find(place.cache)
    if (cache !== undefined && (written === 'created' || written === 'replaced')) {
      evictionHistory.note(holdings.hashOf(cache, key), 'deleted', holdings.ledger.entries)
    }
    return written
  }

  remove(place: Place): boolean {
    const { holdings, evictionHistory, tuner } = this.#engine
    const cache = holdings.names.find(place.cache)
    if (cache === undefined) return false
    const key = rangeOf(place)
    const address = this.#engine.live(place.token, key, cache, this.#head)
    const { hash } = this.#head
    if (address === 0 || this.#head.log === tombstones) return false
    holdings.release(address, hash)
    evictionHistory.note(hash, 'deleted', holdings.ledger.entries)
    if (tuner.isSampled(hash)) tuner.remove(hash)
    return true
  }

  evict(place: Place, version: Version): boolean {
    const { holdings, evictionHistory, welcomeFrom } = this.#engine
    const { ledger } = holdings
    const cache = holdings.names.find(place.cache)
    if (cache === undefined) return false
    const key = rangeOf(place)
    const address = this.#engine.live(place.token, key, cache, this.#head)
    const { hash } = this.#head
    if (address === 0 || this.#head.log === tombstones || this.#head.version !== version) return false
    holdings.release(address, hash)
    evictionHistory.note(hash, 'evicted', ledger.entries)
    // There is room for it: should whoever wanted it gone have it again, it may come back.
    welcomeFrom.note(this.#engine.signOf(cache, key, hash), version, place.token, this.#engine.now)
    ledger.evictions++
    return true
  }

  discard(place: Place, version: Version): boolean {
    const { holdings } = this.#engine
    const cache = holdings.names.find(place.cache)
    if (cache === undefined) return false
    const key = rangeOf(place)
    const address = this.#engine.live(place.token, key, cache, this.#head)
    const { hash } = this.#head
    if (address === 0 || this.#head.version !== version) return false
    holdings.release(address, hash)
    return true
  }

  #put(key: KeyRange, draft: Draft, when: When): Written | 'stale' {
    const { holdings, roles, tuner } = this.#engine
    const isEntry = draft.log !== tombstones
    const { token, value, expiresAt } = draft
    const keyLength = key.to - key.from
    const size = holdings.sizeOf(keyLength, value.length, expiresAt === undefined ? 'stays' : 'expires')
    const refusal = this.#refusal(keyLength, value.length, size)
    if (refusal !== undefined) return when === 'above' && this.#isStale(key, draft) ? 'stale' : refusal
    const cache = holdings.names.claim(key.cache)
    if (cache === undefined) return 'caches'
    if (draft.version <= cache.cut) return 'stale'
    const present = this.#engine.live(token, key, cache, this.#head)
    const { hash } = this.#head
    if (when === 'above' && present !== 0 && this.#head.version >= draft.version) return 'stale'
    const replaces = present !== 0 && this.#head.log !== tombstones
    draft.cache = cache.id
    draft.hash = hash
    draft.key = key
    draft.frequency = 0
    const isOwn = roles.coordinates(token)
    if (!isOwn && isEntry) draft.log = replicas
    else if (replaces && isEntry) this.#inherit(draft)
    if (expiresAt !== undefined && expiresAt <= this.#engine.now) {
      if (present !== 0) this.#engine.drop(present, 'expired')
      if (isEntry)
        this.#engine.expiredVersions.note(this.#engine.signOf(cache, key, hash), draft.version, token, this.#engine.now)
    } else if (present === 0 || !isEntry || !holdings.overwrite(present, this.#head, draft)) {
      if (present !== 0) holdings.release(present, hash)
      if (!isEntry) this.#engine.trimTombstones(size, tombstonesDroppedPerDelete)
      const isNew = !replaces && isEntry && isOwn
      const isRecent = present === 0 && this.#engine.evictionHistory.claim(hash)
      if (!this.#append(draft, size, { isNew, isRecent })) {
        if (!isEntry) return 'full'
        this.#engine.evictUnstored(draft)
      }
    }
    if (isOwn && tuner.isSampled(hash)) this.#tellTuner(hash, isEntry ? size : 0)
    return replaces ? 'replaced' : 'created'
  }

  #isCut(cache: string, tags: Uint8Array, version: Version): boolean {
    const tally = this.#engine.holdings.names.find(cache)
    return tally !== undefined && this.#engine.invalidations.coversTags(tally, tags, version)
  }

  #isStale(key: KeyRange, { token, version }: Draft): boolean {
    const { holdings } = this.#engine
    const cache = holdings.names.find(key.cache)
    if (cache === undefined) return false
    const present = this.#engine.live(token, key, cache, this.#head)
    return present !== 0 && this.#head.version >= version
  }

  /** What replaces an entry has its place in the order of eviction. */
  #inherit(draft: Draft): void {
    const { log, frequency } = this.#head
    draft.log = log === replicas ? main : log
    draft.frequency = frequency
  }

  /** Stores the draft, or returns false if that would take memory that other caches have reserved. */
  #append(draft: Draft, size: number, { isNew, isRecent }: { isNew: boolean; isRecent: boolean }): boolean {
    const { holdings } = this.#engine
    const isWanted = isRecent && this.#engine.tuner.shares.maySkip && maySkipProbation(size, holdings.meanBytes)
    const cache = holdings.names.of(draft.cache)
    const room = this.#makeRoom(size, draft.log === tombstones ? undefined : cache)
    if (room === 'reserved') return false
    // Probation decides which entries to evict first, and an entry within its cache's share is not evicted at all.
    if (isNew) draft.log = this.#logFor(isWanted || cache.bytes + size <= cache.reservedBytes, room === 'free')
    holdings.ensureSegments(size)
    holdings.put(draft)
    return true
  }

  #refusal(keyLength: number, valueLength: number, size: number): 'too-large' | 'full' | undefined {
    const { bytesMax, holdings } = this.#engine
    if (keyLength > keyBytesMax || valueLength > entryValueBytesMax) return 'too-large'
    if (size + holdings.index.bytes > bytesMax) return 'too-large'
    while (!this.#mayFit(size)) {
      if (holdings.leaving.count === 0) return 'full'
      holdings.releaseLeaving(releasesOfWrite.steps, releasesOfWrite.frees)
    }
    return undefined
  }

  /** Whether it fits beside what cannot be evicted. */
  #mayFit(size: number): boolean {
    const { bytesMax, holdings } = this.#engine
    return size + holdings.index.bytes + (holdings.logs[tombstones]?.bytes ?? 0) <= bytesMax
  }

  /** Where a new entry goes: see shares.ts. As long as the store fills, main fills first. */
  #logFor(isWanted: boolean, hadRoom: boolean): number {
    const { holdings, tuner, ownBytesMax } = this.#engine
    const { probation: share, maySkip } = tuner.shares
    const mainBytes = holdings.logs[main]?.bytes ?? 0
    const fills = (maySkip ? hadRoom : !this.#isFull) && mainBytes < ownBytesMax * (1 - share)
    return isWanted || share === 0 || fills ? main : probation
  }

  /**
   * Frees memory until `size` more bytes fit. `writer` is the cache of the new entry, and undefined for a tombstone. If
   * all entries are within their caches' shares, only those of `writer` are evicted.
   */
  #makeRoom(size: number, writer: CacheTally | undefined): Room {
    const { holdings, bytesMax, now, tuner } = this.#engine
    const bytes = holdings.bytes + size
    if (bytes > bytesMax * wakeShare) tuner.wake()
    if (bytes < bytesMax * fullUntilShare) this.#isFull = false
    let room: Room = 'free'
    while (holdings.bytes + size > bytesMax) {
      if (this.#freeUnseen()) continue
      // Nothing is evicted for an entry that would not fit afterwards either.
      if (room === 'free' && writer !== undefined && size > this.#bytesOpenTo(writer)) return 'reserved'
      room = 'evicted'
      this.#isFull = true
      if (this.#eviction.evictOne(tuner.shares, now)) continue
      if (writer === undefined || !this.#eviction.evictOne(tuner.shares, now, writer)) return 'reserved'
    }
    return room
  }

  /** Returns about how many bytes a cache could use if everything that it may evict were evicted. */
  #bytesOpenTo(writer: CacheTally): number {
    const { holdings, bytesMax } = this.#engine
    const { index, logs, reservations } = holdings
    const reserved = reservations.bytesKeptFrom(writer, index.bytes / Math.max(1, index.entries))
    return bytesMax - reserved - (logs[tombstones]?.bytes ?? 0)
  }

  /** Frees some of what nobody gets to see any more; false where a short look found nothing. */
  #freeUnseen(): boolean {
    const { holdings, now, invalidations, staleSweep, types } = this.#engine
    const { bytes } = holdings
    if (holdings.leaving.count > 0) holdings.releaseLeaving(releasesOfWrite.steps, releasesOfWrite.frees)
    if (holdings.wheel.isBehind(now)) {
      holdings.wheel.expire(now, { ...expiryOfWrite }, (address) => this.#engine.drop(address, 'expired'))
    }
    if (types.areMarked) staleSweep.beginLater()
    for (let looks = 0; looks < looksOfWrite && holdings.bytes === bytes; looks++) {
      if (invalidations.hasWork(now)) looks += Math.floor(invalidations.step(now) / entriesPerLook)
      else if (staleSweep.hasWork(now)) this.#engine.evictStale()
      else break
    }
    return holdings.bytes < bytes
  }

  /** Tells the tuner of a write; size 0 stands for a deletion. */
  #tellTuner(hash: number, size: number): void {
    const { tuner, ownBytesMax } = this.#engine
    if (size === 0) tuner.remove(hash)
    else tuner.write(hash, size, ownBytesMax)
  }
}

/**
 * StoreEngine holds the state that a ByteStore's reads, writes and maintenance share. It also has the two operations
 * that all of them need: finding a live entry, and removing an entry while recording why.
 */

import { missingType, type Version } from '@ringhold/sdk/internal/protocol'
import type { CacheState } from './cache-names.ts'
import { ContentTypes, freshOf, inlineType, marked, tagged, tagsHeadBytes } from './content-types.ts'
import { digestChecksumOf, EntryTable, type EntryTableOptions } from './entry-table.ts'
import { EvictionHistory } from './eviction/eviction-history.ts'
import { OwnShare } from './eviction/own-share.ts'
import { isWithinShare } from './eviction/reservations.ts'
import { Shares } from './eviction/shares.ts'
import { Tuner } from './eviction/tuner.ts'
import { ExpiredVersions, type KeyFingerprint, secondMs } from './expired-versions.ts'
import { StoreInvalidations } from './invalidations.ts'
import { type EntryDraft, type EntryHeader, replicas, tombstones } from './memory/entry.ts'
import { Prefetcher } from './prefetcher.ts'
import { StoreRoles } from './roles.ts'
import { StaleSweep } from './stale-sweep.ts'
import { type EvictedEntry, type EvictionBatch, type KeyLocation, type KeyRange, rangeOf } from './store.ts'
import { type DeletionBudgets, deletionBudgetsOf, VersionFloors } from './version-floors.ts'

/**
 * The memory for the eviction history, which remembers why recently removed keys left the store. It is a fraction of
 * the store's memory limit, and is allocated in addition to that limit.
 */
const evictionHistoryShare = 1 / 50
/**
 * The memory for eviction thresholds, the per-key minimum versions that stop replication from restoring evicted entries.
 * It is a fraction of the store's memory limit, and is allocated in addition to that limit.
 */
const evictionThresholdsShare = 1 / 128

/**
 * The metadata that some entries store before their value: tags, and the text of a content type that is not interned.
 */
interface ValuePrefix {
  readonly tags: Uint8Array | undefined
  readonly contentType: string
  readonly length: number
}

export interface StoreEngineOptions extends EntryTableOptions {
  readonly budgets?: Partial<DeletionBudgets> | undefined
}

export class StoreEngine {
  readonly bytesMax: number
  readonly entryTable: EntryTable
  readonly prefetcher: Prefetcher
  readonly types = new ContentTypes()
  readonly evictionHistory: EvictionHistory
  readonly expiredVersions: ExpiredVersions
  /** The eviction threshold of each evicted key: the lowest version that replication may bring back. */
  readonly evictionThresholds: ExpiredVersions
  /** The highest eviction threshold that was displaced from `evictionThresholds` for lack of space. */
  highestForgottenEvictionThreshold = 0
  readonly tuner = new Tuner()
  readonly roles = new StoreRoles()
  readonly shares: Shares
  readonly ownShare: OwnShare
  readonly floors: VersionFloors
  readonly invalidations: StoreInvalidations
  readonly budgets: DeletionBudgets
  readonly staleSweep = new StaleSweep()
  readonly evicted = new EvictionList()
  /** The highest clock reading that the store has been given, so that its time never goes backwards. */
  now: number

  constructor(options: StoreEngineOptions) {
    const { bytesMax, now } = options
    this.bytesMax = bytesMax
    this.now = now
    this.entryTable = new EntryTable(options)
    this.floors = new VersionFloors(bytesMax)
    this.shares = new Shares(this.entryTable, bytesMax)
    this.ownShare = new OwnShare(this.entryTable, bytesMax)
    this.prefetcher = new Prefetcher(this.entryTable)
    this.evictionHistory = new EvictionHistory(bytesMax * evictionHistoryShare)
    this.budgets = { ...deletionBudgetsOf(bytesMax), ...options.budgets }
    const { tagRecordsMax, expiredVersionBytesMax, graceMs } = this.budgets
    this.expiredVersions = new ExpiredVersions(expiredVersionBytesMax, (token, version, notedAt, checksum) => {
      const keptUntil = notedAt + graceMs
      if (keptUntil > this.now)
        this.floors.dropExpiry(token, checksum, version, { notedBy: notedAt + secondMs, keptUntil })
    })
    this.invalidations = new StoreInvalidations({
      entryTable: this.entryTable,
      floors: this.floors,
      tagRecordsMax,
      secret: options.secret[0] ^ options.secret[1],
      sweepTable: (table) => this.freeInvalidated(table),
    })
    this.evictionThresholds = new ExpiredVersions(bytesMax * evictionThresholdsShare, (_token, threshold) => {
      this.highestForgottenEvictionThreshold = Math.max(this.highestForgottenEvictionThreshold, threshold)
    })
  }

  /**
   * The bytes available to the index and to the entries that this node coordinates: the memory limit minus the bytes of
   * the entries that the node holds as a replica.
   */
  get ownBytesMax(): number {
    return this.bytesMax - (this.entryTable.logs[replicas]?.bytes ?? 0)
  }

  observe(now: number): void {
    if (now > this.now) this.now = now
  }

  /**
   * Returns the address of a key's entry or tombstone, and reads its header into `head`. Returns 0 if there is none, in
   * which case only `head.hash` is valid. An expired or invalidated entry is removed and reported as absent.
   */
  findLive(token: number, key: KeyRange, cache: CacheState, head: EntryHeader): number {
    const { prefetcher, entryTable } = this
    const isPrefetched = key.ticket !== -1 && prefetcher.isValid(key.ticket, cache)
    const hash = isPrefetched ? prefetcher.hashOf(key.ticket) : entryTable.hashOf(cache, key)
    head.hash = hash
    const prefetched = isPrefetched ? prefetcher.find(key, cache) : 0
    const address = prefetched === 0 ? entryTable.find(token, hash, cache, key) : prefetched
    if (address === 0) return 0
    entryTable.fields.readHead(address, head)
    const isInvalidated = head.version <= cache.invalidatedUpTo && this.isInvalidated(address)
    if (!isInvalidated && (head.deadline === undefined || head.deadline > this.now)) return address
    this.drop(address, isInvalidated ? 'deleted' : 'expired')
    return 0
  }

  /** Works like `findLive` for a key whose cache may be unknown, in which case `head` stays unchanged. */
  findAt(location: KeyLocation, head: EntryHeader): number {
    const cache = this.entryTable.names.find(location.cache)
    return cache === undefined ? 0 : this.findLive(location.token, rangeOf(location), cache, head)
  }

  /**
   * Removes an entry or tombstone that was evicted, has expired or was invalidated. Remembers why an entry was removed,
   * so that a later miss can report the reason.
   */
  drop(address: number, reason: 'evicted' | 'retired' | 'expired' | 'deleted'): void {
    const { fields, counters } = this.entryTable
    const hash = this.entryTable.hashAt(address)
    if (!fields.isTombstone(address) && fields.isCurrent(address)) {
      if (reason === 'expired') this.#countExpiry(address, hash)
      else if (reason !== 'deleted') this.#countEviction(address, hash)
      // Remember the version of an entry that a tag invalidation removed. An older version of the key on another node
      // may lack that tag, and must not be replicated back.
      else if (fields.contentType(address) >= tagged) this.#noteVersion(address, hash)
      this.evictionHistory.note(hash, reason, counters.entries)
    }
    this.entryTable.release(address, hash)
  }

  /**
   * Returns the version of a key's last entry that has expired or was invalidated or evicted, or 0 if the store remembers
   * none. Look the key up first, because an entry that has expired or was invalidated is recorded only when it is freed.
   */
  removedVersion(cache: CacheState, key: KeyRange, hash: number): Version {
    if (this.expiredVersions.isEmpty && this.evictionThresholds.isEmpty) return 0
    const fingerprint = this.fingerprintOf(cache, key, hash)
    const evicted = (this.evictionThresholds.versionOf(fingerprint) ?? 1) - 1
    return Math.max(this.expiredVersions.versionOf(fingerprint) ?? 0, evicted)
  }

  /** Records an entry that does not fit into memory as if it had been stored and then evicted. */
  evictUnstored({ token, cache: id, key, hash, version }: EntryDraft): void {
    const { counters, names } = this.entryTable
    const cache = names.of(id)
    counters.evictions++
    this.evictionHistory.note(hash, 'retired', counters.entries)
    if (!this.roles.areKnown) return
    this.evictionThresholds.note({ hash, checksum: digestChecksumOf(cache, key) }, version + 1, token, this.now)
    const location = { token, cache: cache.name, key: new Uint8Array(key.bytes.subarray(key.from, key.to)) }
    if (this.evicted.isFull) this.evicted.skip()
    else this.evicted.add({ location, version, role: this.roles.coordinates(token) ? 'coordinator' : 'replica' })
  }

  /**
   * Scans the next few index buckets, and evicts the stale values in them. Stale values are kept past their TTL for
   * stale-while-revalidate (`getOrSet`).
   */
  evictStale(): void {
    const addresses = this.staleSweep.next(this.entryTable.index, this.now, (address) => this.isEvictableStale(address))
    for (const address of addresses) this.drop(address, 'evicted')
  }

  /**
   * Drops up to `max` of the oldest tombstones, until another `bytes` fit into the memory budget for tombstones.
   * Returns the number of dropped tombstones.
   */
  trimTombstones(bytes: number, max: number): number {
    const { fields, logs } = this.entryTable
    const log = logs[tombstones]
    let dropped = 0
    for (; dropped < max && log !== undefined && log.entries > 0; dropped++) {
      if (log.bytes + bytes <= this.budgets.tombstoneBytesMax) break
      const address = log.oldest()
      if (fields.isCurrent(address) && fields.deadline(address) > this.now) {
        const checksum = this.entryTable.checksumAt(address)
        this.floors.dropRecord(fields.token(address), checksum, fields.version(address), fields.deadline(address))
      }
      this.entryTable.release(address, this.entryTable.hashAt(address))
    }
    return dropped
  }

  /** Returns whether an entry or tombstone counts as deleted because its cache or one of its tags was invalidated. */
  isInvalidated(address: number): boolean {
    const { fields, names } = this.entryTable
    const cache = names.of(fields.cache(address))
    const version = fields.version(address)
    if (version > cache.invalidatedUpTo) return false
    if (version <= cache.clearedUpTo) return true
    return fields.contentType(address) >= tagged && this.invalidations.coversTags(cache, this.#tagsAt(address), version)
  }

  /** Returns whether an entry is a stale value or a cached miss, which only `getOrSet` can read. */
  isStale(address: number): boolean {
    const { fields } = this.entryTable
    if ((fields.contentType(address) & marked) === 0) return false
    const expiresAt = fields.expires(address) ? fields.deadline(address) : undefined
    return freshOf({ contentType: this.prefixAt(address).contentType, expiresAt }, this.now) === undefined
  }

  /**
   * Returns whether an entry is a stale value (kept past its TTL) that may be evicted before fresh ones. This node must
   * coordinate the entry, and the entry's cache must not be protected by a memory reservation.
   */
  isEvictableStale(address: number): boolean {
    const { fields, names } = this.entryTable
    const isEvictable = this.roles.coordinates(fields.token(address)) && !isWithinShare(names.of(fields.cache(address)))
    return isEvictable && this.isStale(address) && this.prefixAt(address).contentType !== missingType
  }

  /** Reads an entry's tags and content type, and the number of bytes that they take before its value. */
  prefixAt(address: number): ValuePrefix {
    const { fields } = this.entryTable
    const number = fields.contentType(address)
    const from = fields.headerLength(address) + fields.keyLength(address)
    const read = (at: number, valueLength: number) => {
      const bytes = new Uint8Array(valueLength)
      this.entryTable.readValue(address, { valueAt: from + at, valueLength }, bytes, 0)
      return bytes
    }
    let length = 0
    let tags: Uint8Array | undefined
    if (number >= tagged) {
      const [low = 0, high = 0] = read(0, tagsHeadBytes)
      tags = read(tagsHeadBytes, low | (high << 8))
      length = tagsHeadBytes + tags.length
    }
    if ((number & inlineType) !== inlineType) return { tags, contentType: this.types.of(number), length }
    const [chars = 0] = read(length, 1)
    return { tags, contentType: String.fromCharCode(...read(length + 1, chars)), length: length + 1 + chars }
  }

  /** Returns the ring token, the cache name and a copy of the key of the entry at an address. */
  locationAt(address: number): KeyLocation {
    const { fields, names } = this.entryTable
    const cache = names.of(fields.cache(address)).name
    return { token: fields.token(address), cache, key: this.entryTable.key(address) }
  }

  /** Returns the key's 64-bit fingerprint. */
  fingerprintOf(cache: CacheState, key: KeyRange, hash: number): KeyFingerprint {
    return { hash, checksum: digestChecksumOf(cache, key) }
  }

  /**
   * Returns the encoded tags of a tagged entry. The result may be a view of the store's memory, so it is valid only
   * until the store changes.
   */
  #tagsAt(address: number): Uint8Array {
    const { fields, segments } = this.entryTable
    const skip = fields.headerLength(address) + fields.keyLength(address) + tagsHeadBytes
    const bytesLeft = segments.bytes - segments.offsetOf(address) - skip
    const bytes = segments.bytesOf(address)
    const at = segments.byteIn(address) + skip
    const length = bytesLeft < 0 ? 0 : (bytes[at - 2] as number) | ((bytes[at - 1] as number) << 8)
    // Tags that continue in the next segment have to be copied.
    return length <= bytesLeft ? bytes.subarray(at, at + length) : (this.prefixAt(address).tags as Uint8Array)
  }

  /** Frees the invalidated entries in one table of the index, and returns their number. */
  freeInvalidated(table: number): number {
    const found: number[] = []
    this.entryTable.index.each(table, (_tag, address) => {
      if (this.isInvalidated(address)) found.push(address)
    })
    for (const address of found) this.drop(address, 'deleted')
    return found.length
  }

  #countExpiry(address: number, hash: number): void {
    this.entryTable.counters.expirations++
    if (this.tuner.isSampled(hash)) this.tuner.remove(hash)
    this.#noteVersion(address, hash)
  }

  #noteVersion(address: number, hash: number): void {
    const { fields } = this.entryTable
    const fingerprint = { hash, checksum: this.entryTable.checksumAt(address) }
    this.expiredVersions.note(fingerprint, fields.version(address), fields.token(address), this.now)
  }

  #countEviction(address: number, hash: number): void {
    this.entryTable.counters.evictions++
    if (!this.roles.areKnown) return
    const version = this.entryTable.fields.version(address)
    this.evictionThresholds.note(
      { hash, checksum: this.entryTable.checksumAt(address) },
      version + 1,
      this.entryTable.fields.token(address),
      this.now,
    )
    if (this.evicted.isFull) {
      this.evicted.skip()
      return
    }
    const location = this.locationAt(address)
    const role = this.roles.coordinates(location.token) ? 'coordinator' : 'replica'
    this.evicted.add({ location, version, role })
  }
}

const listedMax = 16_384

/**
 * A bounded list of evicted entries that the replication engine has yet to report to other nodes. When the list is
 * full, further evictions are only counted.
 */
export class EvictionList {
  #evicted: EvictedEntry[] = []
  #unlisted = 0

  /** Whether the list is full, so that further evictions can only be counted. */
  get isFull(): boolean {
    return this.#evicted.length >= listedMax
  }

  add(evicted: EvictedEntry): void {
    this.#evicted.push(evicted)
  }

  skip(): void {
    this.#unlisted++
  }

  take(max: number): EvictionBatch {
    const evicted = this.#evicted.length <= max ? this.#evicted : this.#evicted.slice(0, max)
    const unlisted = this.#unlisted
    this.#evicted = this.#evicted.slice(evicted.length)
    this.#unlisted = 0
    return { evicted, unlisted }
  }
}

/**
 * StoreEngine holds the state that a ByteStore's reads, writes and maintenance share. It also has the two operations
 * that all of them need: finding a live entry, and removing an entry while recording why.
 */

import { missingType } from '@ringhold/sdk/protocol'
import type { CacheTally } from './cache-names.ts'
import { ContentTypes, inlineType, marked, tagged, tagsHeadBytes } from './content-types.ts'
import { type DeletionBudgets, deletionBudgetsOf } from './deletion-budgets.ts'
import { Holdings, type HoldingsOptions, markOf } from './entry-table.ts'
import { EvictionHistory } from './eviction/eviction-history.ts'
import { EvictionList } from './eviction/eviction-list.ts'
import { isWithinShare } from './eviction/reservations.ts'
import { Tuner } from './eviction/tuner.ts'
import { ExpiredVersions, type KeySign } from './expired-versions.ts'
import { freshOf } from './fresh-entry.ts'
import { IndexSweep } from './index-sweep.ts'
import { Invalidations } from './invalidations.ts'
import type { KeyRange } from './key-range.ts'
import { LookAhead } from './look-ahead.ts'
import { type Draft, replicas, tombstones } from './memory/entry.ts'
import type { EntryHead } from './memory/entry-head.ts'
import { Roles } from './roles.ts'
import type { KeyLocation } from './store.ts'
import { VersionFloors } from './version-floors.ts'

/** The memory for the eviction history, as a fraction of the store's memory limit and on top of it. */
const departuresShare = 1 / 50
/** The memory for eviction floors, as a fraction of the store's memory limit and on top of it. */
const evictedVersionsShare = 1 / 128

/** The data that some entries store before their value: tags, and a content type that has no id. */
interface Front {
  readonly tags: Uint8Array | undefined
  readonly contentType: string
  readonly length: number
}

export interface EngineOptions extends HoldingsOptions {
  readonly budgets?: Partial<DeletionBudgets> | undefined
}

export class Engine {
  readonly bytesMax: number
  readonly holdings: Holdings
  readonly ahead: LookAhead
  readonly types = new ContentTypes()
  readonly evictionHistory: EvictionHistory
  readonly expiredVersions: ExpiredVersions
  /** The eviction floor of each evicted key: the lowest version that replication may bring back. */
  readonly welcomeFrom: ExpiredVersions
  readonly tuner = new Tuner()
  readonly roles = new Roles()
  readonly floors = new VersionFloors()
  readonly invalidations: Invalidations
  readonly budgets: DeletionBudgets
  tombstoneBytesMax: number
  readonly staleSweep = new IndexSweep()
  readonly evicted = new EvictionList()
  /** The highest clock reading that the store has been given, so that its time never goes backwards. */
  now: number

  constructor(options: EngineOptions) {
    const { bytesMax, now } = options
    this.bytesMax = bytesMax
    this.now = now
    this.holdings = new Holdings(options)
    this.ahead = new LookAhead(this.holdings)
    this.evictionHistory = new EvictionHistory(bytesMax * departuresShare)
    this.budgets = { ...deletionBudgetsOf(bytesMax), ...options.budgets }
    const { tombstoneBytesMax, tagRecordsMax, expiredVersionBytesMax, graceMs } = this.budgets
    this.tombstoneBytesMax = tombstoneBytesMax
    this.expiredVersions = new ExpiredVersions(expiredVersionBytesMax, (token, version, notedAt) => {
      if (notedAt + graceMs > this.now) this.floors.dropRecord(token, version, notedAt + graceMs)
    })
    this.invalidations = new Invalidations({
      holdings: this.holdings,
      floors: this.floors,
      tagRecordsMax,
      secret: options.secret[0] ^ options.secret[1],
      sweepTable: (table) => this.#freeInvalidated(table),
    })
    this.welcomeFrom = new ExpiredVersions(bytesMax * evictedVersionsShare)
  }

  /** The bytes available to the index and the entries that this node coordinates: the limit minus replica entries. */
  get ownBytesMax(): number {
    return this.bytesMax - (this.holdings.logs[replicas]?.bytes ?? 0)
  }

  observe(now: number): void {
    if (now > this.now) this.now = now
  }

  /**
   * Returns the address of a key's entry or tombstone, and reads its header into `head`. Returns 0 if there is none, in
   * which case only `head.hash` is valid. An expired or invalidated entry is removed and reported as absent.
   */
  live(token: number, key: KeyRange, cache: CacheTally, head: EntryHead): number {
    const { ahead, holdings } = this
    const isAhead = key.ticket !== -1 && ahead.isOf(key.ticket, cache)
    const hash = isAhead ? ahead.hashOf(key.ticket) : holdings.hashOf(cache, key)
    head.hash = hash
    const claimed = isAhead ? ahead.claim(key, cache) : 0
    const address = claimed === 0 ? holdings.find(token, hash, cache, key) : claimed
    if (address === 0) return 0
    holdings.fields.readHead(address, head)
    const isCut = head.version <= cache.lastCut && this.isCut(address)
    if (!isCut && (head.deadline === undefined || head.deadline > this.now)) return address
    this.drop(address, isCut ? 'deleted' : 'expired')
    return 0
  }

  /** Removes an entry or tombstone on the store's own initiative, and records the reason. */
  drop(address: number, departure: 'evicted' | 'retired' | 'expired' | 'deleted'): void {
    const { fields, ledger } = this.holdings
    const hash = this.holdings.hashAt(address)
    if (!fields.isTombstone(address) && fields.isCurrent(address)) {
      if (departure === 'expired') this.#countExpiry(address, hash)
      else if (departure !== 'deleted') this.#countEviction(address, hash)
      // Record the version, because older versions of the key may lack the invalidated tag and must not return.
      else if (fields.contentType(address) >= tagged) this.#noteVersion(address, hash)
      this.evictionHistory.note(hash, departure, ledger.entries)
    }
    this.holdings.release(address, hash)
  }

  /** Records an entry that does not fit into memory as if it had been stored and then evicted. */
  evictUnstored({ token, cache: id, key, hash, version }: Draft): void {
    const { ledger, names } = this.holdings
    const cache = names.of(id)
    ledger.evictions++
    this.evictionHistory.note(hash, 'retired', ledger.entries)
    if (!this.roles.areKnown) return
    this.welcomeFrom.note({ hash, mark: markOf(cache, key) }, version + 1, token, this.now)
    const place = { token, cache: cache.name, key: new Uint8Array(key.bytes.subarray(key.from, key.to)) }
    if (this.evicted.isFull) this.evicted.skip()
    else this.evicted.add({ place, version, role: this.roles.coordinates(token) ? 'coordinator' : 'replica' })
  }

  /** Runs one step of the sweep for stale values, and evicts those that it finds. */
  evictStale(): void {
    const addresses = this.staleSweep.next(this.holdings.index, this.now, (address) => this.isLeftover(address))
    for (const address of addresses) this.drop(address, 'evicted')
  }

  /** Drops up to `max` of the oldest tombstones until `bytes` more fit into their budget; returns how many it dropped. */
  trimTombstones(bytes: number, max: number): number {
    const { fields, logs } = this.holdings
    const log = logs[tombstones]
    let dropped = 0
    for (; dropped < max && log !== undefined && log.entries > 0; dropped++) {
      if (log.bytes + bytes <= this.tombstoneBytesMax) break
      const address = log.oldest()
      if (fields.isCurrent(address) && fields.deadline(address) > this.now) {
        this.floors.dropRecord(fields.token(address), fields.version(address), fields.deadline(address))
      }
      this.holdings.release(address, this.holdings.hashAt(address))
    }
    return dropped
  }

  /** Returns whether an entry or tombstone counts as deleted because its cache or one of its tags was invalidated. */
  isCut(address: number): boolean {
    const { fields, names } = this.holdings
    const cache = names.of(fields.cache(address))
    const version = fields.version(address)
    if (version > cache.lastCut) return false
    if (version <= cache.cut) return true
    return fields.contentType(address) >= tagged && this.invalidations.coversTags(cache, this.#tagsAt(address), version)
  }

  /** Returns whether an entry is a stale value or a cached miss, which only `getOrSet` can read. */
  isStale(address: number): boolean {
    const { fields } = this.holdings
    if ((fields.contentType(address) & marked) === 0) return false
    const expiresAt = fields.expires(address) ? fields.deadline(address) : undefined
    return freshOf({ contentType: this.frontAt(address).contentType, expiresAt }, this.now) === undefined
  }

  /**
   * Returns whether an entry is a stale value that may be evicted first: this node coordinates it, and its cache's
   * memory share does not protect it.
   */
  isLeftover(address: number): boolean {
    const { fields, names } = this.holdings
    const mayGo = this.roles.coordinates(fields.token(address)) && !isWithinShare(names.of(fields.cache(address)))
    return mayGo && this.isStale(address) && this.frontAt(address).contentType !== missingType
  }

  /** Reads an entry's tags and content type, and the number of bytes that they take before its value. */
  frontAt(address: number): Front {
    const { fields } = this.holdings
    const number = fields.contentType(address)
    const from = fields.headerLength(address) + fields.keyLength(address)
    const read = (at: number, valueLength: number) => {
      const bytes = new Uint8Array(valueLength)
      this.holdings.readValue(address, { valueAt: from + at, valueLength }, bytes, 0)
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
  placeAt(address: number): KeyLocation {
    const { fields, names } = this.holdings
    const cache = names.of(fields.cache(address)).name
    return { token: fields.token(address), cache, key: this.holdings.key(address) }
  }

  /** Returns the key's 64-bit fingerprint. */
  signOf(cache: CacheTally, key: KeyRange, hash: number): KeySign {
    return { hash, mark: markOf(cache, key) }
  }

  /** Returns the packed tags of an entry that has some. They are valid until the store changes. */
  #tagsAt(address: number): Uint8Array {
    const { fields, segments } = this.holdings
    const skip = fields.headerLength(address) + fields.keyLength(address) + tagsHeadBytes
    const room = segments.bytes - segments.offsetOf(address) - skip
    const bytes = segments.bytesOf(address)
    const at = segments.byteIn(address) + skip
    const length = room < 0 ? 0 : (bytes[at - 2] as number) | ((bytes[at - 1] as number) << 8)
    // Tags that continue in the next segment have to be copied.
    return length <= room ? bytes.subarray(at, at + length) : (this.frontAt(address).tags as Uint8Array)
  }

  #freeInvalidated(table: number): number {
    const found: number[] = []
    this.holdings.index.each(table, (_tag, address) => {
      if (this.isCut(address)) found.push(address)
    })
    for (const address of found) this.drop(address, 'deleted')
    return found.length
  }

  #countExpiry(address: number, hash: number): void {
    this.holdings.ledger.expirations++
    if (this.tuner.isSampled(hash)) this.tuner.remove(hash)
    this.#noteVersion(address, hash)
  }

  #noteVersion(address: number, hash: number): void {
    const { fields } = this.holdings
    const sign = { hash, mark: this.holdings.markAt(address) }
    this.expiredVersions.note(sign, fields.version(address), fields.token(address), this.now)
  }

  #countEviction(address: number, hash: number): void {
    this.holdings.ledger.evictions++
    if (!this.roles.areKnown) return
    const version = this.holdings.fields.version(address)
    this.welcomeFrom.note(
      { hash, mark: this.holdings.markAt(address) },
      version + 1,
      this.holdings.fields.token(address),
      this.now,
    )
    if (this.evicted.isFull) {
      this.evicted.skip()
      return
    }
    const place = this.placeAt(address)
    const role = this.roles.coordinates(place.token) ? 'coordinator' : 'replica'
    this.evicted.add({ place, version, role })
  }
}

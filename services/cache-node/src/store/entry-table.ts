/**
 * EntryTable owns a store's entries and every structure that refers to them. Entries are added, moved and released only
 * through this class, which keeps all of these structures consistent:
 *
 *                       ┌─ logs ──── segments         the entries' bytes, in order of age
 *       put ─► entry ───┼─ index                      lookup by key
 *              release ─┼─ timing wheel               expiry
 *                 move ─┼─ digests                    anti-entropy repair
 *                       └─ cache names, counters      statistics
 */
import type { ByteRange } from '@ringhold/sdk/ring'
import { CacheNames, type CacheState } from './cache-names.ts'
import { Digests, keyChecksum } from './digests.ts'
import { DroppedTokens } from './dropped-tokens.ts'
import { cacheBitOf, Reservations, reservedBitOf, unreservedBit } from './eviction/reservations.ts'
import { HashIndex, tagOf } from './hash-index.ts'
import { KeyHash } from './key-hash.ts'
import { Compaction } from './memory/compaction.ts'
import {
  type EntryDraft,
  EntryFields,
  type EntryHeader,
  headerBytes,
  main,
  probation,
  replicas,
  tombstones,
} from './memory/entry.ts'
import { Log } from './memory/log.ts'
import { SegmentCopier } from './memory/segment-copier.ts'
import { Segments } from './memory/segments.ts'
import { TimingWheel } from './memory/timing-wheel.ts'
import type { AbsenceReason } from './store.ts'
import { ValueNotes } from './value-notes.ts'

/** The number of segments that a write leaves free for compaction and index growth. */
const spareSegments = 4
/**
 * Spreads compaction over many writes. When fewer than `paceSegments` memory segments are free, a write of n bytes
 * first compacts n × `paceFactor` bytes.
 */
const paceSegments = 8
const paceFactor = 12
const paceBytesMin = 16_384
/** The maximum number of bytes that compaction moves before it checks again whether enough segments are free. */
const compactionSliceBytes = 262_144

export interface EntryTableOptions {
  readonly bytesMax: number
  readonly secret: readonly [number, number]
  readonly now: number
  /** The size of a segment. Default: chosen by `bytesMax`. */
  readonly segmentBytes?: number | undefined
}

export class EntryTable {
  readonly segments: Segments
  readonly fields: EntryFields
  readonly logs: readonly Log[]
  readonly index: HashIndex
  readonly wheel: TimingWheel
  readonly digests = new Digests()
  /**
   * Per-token checksums that cover only the tombstones. Subtracting them from `digests`, which cover entries and
   * tombstones, gives the checksums of the live entries.
   */
  readonly tombstoneDigests = new Digests()
  readonly droppedTokens = new DroppedTokens()
  readonly notes = new ValueNotes()
  readonly names: CacheNames
  readonly reservations: Reservations
  readonly counters = new StoreCounters()
  readonly compaction: Compaction
  /** The number of entries that were added, overwritten or released since the last audit. */
  unauditedChanges = 0
  readonly #copier: SegmentCopier
  readonly #hash: KeyHash

  constructor({ bytesMax, secret, now, segmentBytes }: EntryTableOptions) {
    this.names = new CacheNames()
    this.reservations = new Reservations(this.names)
    this.segments = new Segments(bytesMax, segmentBytes)
    this.fields = new EntryFields(this.segments, this.droppedTokens)
    this.#copier = new SegmentCopier(this.segments)
    const memory = { segments: this.segments, fields: this.fields, copier: this.#copier }
    this.logs = [probation, main, tombstones, replicas].map(
      () => new Log(memory, (segment) => this.compaction.onSegmentFreed(segment)),
    )
    this.compaction = new Compaction(memory, this.logs, (address, log, after) => this.#moveTo(address, log, after))
    this.index = new HashIndex(this.segments, this.fields, bytesMax)
    this.wheel = new TimingWheel(this.fields, now)
    this.#hash = new KeyHash(secret)
  }

  /** Replaces the bytes that are reserved for each cache. It also applies to the entries that are already stored. */
  reserve(reservedByCache: ReadonlyMap<string, number>): void {
    const { names, segments } = this
    const before = names.reserved
    names.reserve(reservedByCache)
    // A cache's bit in the segments' masks changes when it gains or loses its reservation. Add the new bit wherever the
    // old one is set. The cursors correct each mask when they read the segment.
    for (const cache of before)
      if (cache.reservedBytes === 0) segments.copyCacheBit(reservedBitOf(cache), unreservedBit)
    for (const cache of names.reserved)
      if (!before.includes(cache)) segments.copyCacheBit(unreservedBit, reservedBitOf(cache))
    for (const log of this.logs) log.cursor.rewind()
  }

  /** The bytes that count against the store's memory limit. */
  get bytes(): number {
    let bytes = this.index.bytes
    for (const log of this.logs) bytes += log.bytes
    return bytes
  }

  /** The mean size in bytes of the entries that this node coordinates. */
  get meanBytes(): number {
    const [young, old] = [this.logs[probation] as Log, this.logs[main] as Log]
    return (young.bytes + old.bytes) / (young.entries + old.entries)
  }

  hashOf(cache: CacheState, { bytes, from, to }: ByteRange): number {
    return this.#hash.of(cache.id, bytes, from, to - from)
  }

  /** Returns the keyed hash of the key of the entry at an address. */
  hashAt(address: number): number {
    const { fields, segments } = this
    const from = segments.byteIn(address) + fields.headerLength(address)
    return this.#hash.of(fields.cache(address), segments.bytesOf(address), from, fields.keyLength(address))
  }

  /**
   * Returns the checksum of the key of the entry at an address. The checksum represents the key in the digests that
   * anti-entropy repair compares.
   */
  checksumAt(address: number): number {
    const { fields, segments } = this
    const from = segments.byteIn(address) + fields.headerLength(address)
    const cache = this.names.of(fields.cache(address))
    return keyChecksum(cache.checksum, segments.bytesOf(address), from, fields.keyLength(address))
  }

  find(token: number, hash: number, cache: CacheState, key: ByteRange): number {
    return this.index.find(token, tagOf(token, hash), cache.id, key)
  }

  sizeOf(keyLength: number, valueLength: number, expires: 'expires' | 'stays', hasSlack = false): number {
    const header = expires === 'expires' ? headerBytes.expiring : headerBytes.plain
    return this.fields.padded(header + keyLength + valueLength, hasSlack)
  }

  /** Returns whether this many bytes can be written without compaction. */
  hasSpaceFor(bytes: number): boolean {
    return this.segments.available >= this.#segmentsFor(bytes) + paceSegments
  }

  /** Runs compaction to free the segments for a write of this size. The work is spread over many writes. */
  ensureSegments(bytes: number): void {
    let paceBytes = Math.max(paceBytesMin, bytes * paceFactor)
    while (!this.hasSpaceFor(bytes)) {
      const isUrgent = this.segments.available < this.#segmentsFor(bytes)
      const slice = isUrgent ? compactionSliceBytes : Math.min(paceBytes, compactionSliceBytes)
      if (slice <= 0 || !this.compaction.step(slice)) return
      paceBytes -= slice
    }
  }

  /**
   * Whether a memory segment is free, so that `moveToLog` may be called. If not, call `ensureSegments` first, which
   * runs compaction and so changes the addresses of entries.
   */
  get canMoveToLog(): boolean {
    return this.segments.available > 0
  }

  #segmentsFor(bytes: number): number {
    return Math.ceil(bytes / this.segments.bytes) + spareSegments
  }

  /** Adds an entry and returns its address. The key must be absent, and enough segments must be free. */
  put(draft: EntryDraft): number {
    const { fields } = this
    const { bytes: key, from, to } = draft.key
    const header = draft.expiresAt === undefined ? headerBytes.plain : headerBytes.expiring
    const front = header + to - from
    const size = fields.padded(front + draft.valueLength, draft.hasSlack)
    const log = this.logs[draft.log] as Log
    const address = log.append(size, front)
    fields.write(address, draft)
    this.#copier.write(address, header, key, from, to)
    this.#copier.write(address, front, draft.valueBuffer, draft.valueAt, draft.valueAt + draft.valueLength)
    this.index.add(draft.token, tagOf(draft.token, draft.hash), address)
    if (draft.expiresAt !== undefined) this.wheel.add(address)
    const cache = this.names.of(draft.cache)
    const checksum = digestChecksumOf(cache, draft.key)
    this.digests.add(draft.token, checksum, draft.version)
    if (draft.log === tombstones) this.tombstoneDigests.add(draft.token, checksum, draft.version)
    this.#updateCounters(address, cache, 1)
    this.#noteCache(address, cache)
    this.unauditedChanges++
    return address
  }

  /**
   * Overwrites an entry in place with a new version of the same key. Both versions must have the same value length and
   * belong in the same log (eviction queue). Either both or neither must have a TTL. Otherwise this method returns
   * false and changes nothing. If `ranges` lists starts and ends, only those parts of the value are copied, and
   * its length may change within the entry's padding.
   */
  overwrite(address: number, head: EntryHeader, draft: EntryDraft, ranges?: readonly number[]): boolean {
    const { fields } = this
    const hasSameLayout = (head.deadline === undefined) === (draft.expiresAt === undefined) && head.log === draft.log
    if (!hasSameLayout) return false
    const isResized = head.valueLength !== draft.valueLength
    if (isResized && (ranges === undefined || !this.#resize(address, draft))) return false
    const checksum = digestChecksumOf(this.names.of(draft.cache), draft.key)
    this.digests.remove(draft.token, checksum, head.version)
    this.digests.add(draft.token, checksum, draft.version)
    this.unauditedChanges++
    fields.setStamp(address, draft)
    if (draft.expiresAt !== undefined) {
      this.wheel.remove(address)
      fields.setDeadline(address, draft.expiresAt)
      this.wheel.add(address)
    }
    const { valueBuffer, valueAt, valueLength } = draft
    this.notes.forget(head.hash, head.valueLength)
    if (ranges === undefined) this.#copier.write(address, head.valueAt, valueBuffer, valueAt, valueAt + valueLength)
    for (let at = 0; ranges !== undefined && at < ranges.length; at += 2) {
      const [from, to] = [ranges[at] as number, ranges[at + 1] as number]
      this.#copier.write(address, head.valueAt + from, valueBuffer, valueAt + from, valueAt + to)
    }
    return true
  }

  /** Changes the length of an entry's value, unless that would change the entry's size. */
  #resize(address: number, { cache, valueLength }: EntryDraft): boolean {
    const { fields } = this
    if (fields.sizeWith(address, valueLength) !== fields.size(address)) return false
    this.#updateCounters(address, this.names.of(cache), -1)
    fields.setValueLength(address, valueLength)
    this.#updateCounters(address, this.names.of(cache), 1)
    return true
  }

  /** Removes an entry. Its memory becomes reusable when its segment is freed. */
  release(address: number, hash: number): void {
    const { fields } = this
    const token = fields.token(address)
    const cache = this.names.of(fields.cache(address))
    const checksum = this.checksumAt(address)
    if (fields.expires(address)) this.wheel.remove(address)
    this.notes.forget(hash, fields.valueLength(address))
    this.index.remove(token, tagOf(token, hash), address)
    if (fields.isCurrent(address)) {
      this.digests.remove(token, checksum, fields.version(address))
      if (fields.isTombstone(address)) this.tombstoneDigests.remove(token, checksum, fields.version(address))
    } else this.#countAgain(address, token)
    this.#updateCounters(address, cache, -1)
    this.unauditedChanges++
    this.#logOf(address).release(address)
  }

  /** Returns the number of tombstones of a ring token. */
  tombstones(token: number): number {
    return this.tombstoneDigests.countOf(token)
  }

  /** Drops all entries and tombstones of a token, and returns their number. `releaseDropped` frees them later. */
  dropToken(token: number): number {
    const { entries } = this.digests.of(token)
    if (entries === 0) return 0
    while (!this.droppedTokens.drop(token, entries))
      this.#releaseAll(this.droppedTokens.of(token, this.index, this.fields))
    const tombstones = this.tombstones(token)
    this.tombstoneDigests.reset(token)
    this.counters.leave({ entries: entries - tombstones, tombstones })
    this.digests.reset(token)
    return entries
  }

  /** Frees some entries of dropped tokens, and returns their number. Each step scans at most 512 entries. */
  releaseDropped(steps: number, freesMax: number): number {
    let freed = 0
    for (let step = 0; step < steps && freed < freesMax && this.droppedTokens.count > 0; step++) {
      const addresses = this.droppedTokens.next(this.index, this.fields)
      this.#releaseAll(addresses)
      freed += addresses.length
    }
    return freed
  }

  #releaseAll(addresses: readonly number[]): void {
    for (const address of addresses) this.release(address, this.hashAt(address))
  }

  /**
   * Adds an entry of a dropped ring token back to the entry count. Dropping the token and freeing the entry each
   * subtract one, so the entry would otherwise be subtracted twice.
   */
  #countAgain(address: number, token: number): void {
    const isTombstone = this.fields.isTombstone(address)
    this.counters.leave(isTombstone ? { entries: 0, tombstones: -1 } : { entries: -1, tombstones: 0 })
    this.droppedTokens.released(token)
  }

  /** Drops all entries and tombstones at once, and returns their number. */
  clear(): number {
    const dropped = this.index.entries - this.droppedTokens.count
    for (const log of this.logs) log.clear()
    for (const part of [this.index, this.wheel, this.digests, this.names, this.counters, this.droppedTokens])
      part.clear()
    this.tombstoneDigests.clear()
    this.notes.clear()
    return dropped
  }

  /**
   * Moves an entry to the newest end of the log (eviction queue) with the id `number`, which may be its current log.
   */
  moveToLog(address: number, number: number): void {
    const log = this.logs[number] as Log
    const cache = this.names.of(this.fields.cache(address))
    cache.replicas += Number(number === replicas) - Number(this.fields.log(address) === replicas)
    this.#moveTo(address, log, log.head, number)
  }

  /** Returns a copy of an entry's key. */
  key(address: number): Uint8Array {
    const key = new Uint8Array(this.fields.keyLength(address))
    this.readKey(address, key, 0)
    return key
  }

  /** Copies the key of an entry into the array `to`, starting at offset `at`. */
  readKey(address: number, to: Uint8Array, at: number): void {
    this.#copier.read(address, this.fields.headerLength(address), this.fields.keyLength(address), to, at)
  }

  /** Copies the value of an entry into the array `to`, starting at offset `at`. */
  readValue(
    address: number,
    { valueAt, valueLength }: Pick<EntryHeader, 'valueAt' | 'valueLength'>,
    to: Uint8Array,
    at: number,
  ): void {
    this.#copier.read(address, valueAt, valueLength, to, at)
  }

  #logOf(address: number): Log {
    return this.logs[this.fields.log(address)] as Log
  }

  #moveTo(address: number, log: Log, after: number, number = this.fields.log(address)): void {
    const { fields, segments } = this
    const target = log.moveFrom(this.#logOf(address), address, after)
    fields.setLog(target, number)
    this.#noteCache(target, this.names.of(fields.cache(target)))
    if (fields.expires(target)) this.wheel.relocate(address, target)
    const token = fields.token(target)
    const bytes = segments.byteIn(target) + fields.headerLength(target)
    const hash = this.#hash.of(fields.cache(target), segments.bytesOf(target), bytes, fields.keyLength(target))
    this.index.replace(token, tagOf(token, hash), address, target)
  }

  #noteCache(address: number, cache: CacheState): void {
    const { cacheMasks } = this.segments
    const segment = this.segments.segmentOf(address)
    cacheMasks[segment] = (cacheMasks[segment] as number) | cacheBitOf(cache)
  }

  #updateCounters(address: number, cache: CacheState, sign: 1 | -1): void {
    const { fields, counters } = this
    const size = fields.size(address)
    if (fields.isTombstone(address)) {
      cache.tombstones += sign
      counters.tombstone(sign, size)
    } else {
      cache.entries += sign
      if (fields.log(address) === replicas) cache.replicas += sign
      cache.bytes += sign * size
      counters.entry(sign, size, { key: fields.keyLength(address), value: fields.valueLength(address) })
    }
  }
}

/** Returns the checksum that represents a key in the digests that anti-entropy repair compares. */
export function digestChecksumOf(cache: CacheState, { bytes, from, to }: ByteRange): number {
  return keyChecksum(cache.checksum, bytes, from, to - from)
}

/** The store's memory use in bytes, broken down by kind of data. */
export interface BytesByKind {
  values: number
  keys: number
  /** Entry headers and alignment padding. */
  headers: number
  tombstones: number
  index: number
}

/** The number of misses for each reason. */
export type MissCounts = Record<AbsenceReason, number>

/** Running totals of what the store holds, and of its hits, misses, evictions and expirations. */
export class StoreCounters {
  readonly bytes: BytesByKind = { values: 0, keys: 0, headers: 0, tombstones: 0, index: 0 }
  readonly misses: MissCounts = { evicted: 0, expired: 0, deleted: 0, never: 0 }
  entries = 0
  tombstones = 0
  hits = 0
  evictions = 0
  expirations = 0

  /** Counts an entry that is added (`sign` is 1) or removed (`sign` is -1). */
  entry(sign: 1 | -1, size: number, lengths: { readonly key: number; readonly value: number }): void {
    this.entries += sign
    this.bytes.keys += sign * lengths.key
    this.bytes.values += sign * lengths.value
    this.bytes.headers += sign * (size - lengths.key - lengths.value)
  }

  /** Resets the counts of stored data. Event counts, such as hits and evictions, are kept. */
  clear(): void {
    this.entries = 0
    this.tombstones = 0
    Object.assign(this.bytes, { values: 0, keys: 0, headers: 0, tombstones: 0 })
  }

  tombstone(sign: 1 | -1, size: number): void {
    this.tombstones += sign
    this.bytes.tombstones += sign * size
  }

  /**
   * Subtracts the entries and tombstones of a dropped token from the counts. Their bytes are subtracted later, as each
   * one is freed.
   */
  leave({ entries, tombstones }: { readonly entries: number; readonly tombstones: number }): void {
    this.entries -= entries
    this.tombstones -= tombstones
  }
}

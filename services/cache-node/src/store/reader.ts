/** Reader looks up entries and copies them out. Entries can move, so callers never keep a view of the store's memory. */
import { assert, type MissReason, type Version } from '@ringhold/sdk/internal/protocol'
import { absenceOf, freshOf, inlineType } from './content-types.ts'
import type { StoreEngine } from './engine.ts'
import type { ExpiredVersions } from './expired-versions.ts'
import { EntryHeader, frequencyMax, tombstones } from './memory/entry.ts'
import type { AbsenceReason, Change, Entry, KeyLocation, ReadTarget } from './store.ts'
import { EntryView, type KeyRange, KeyView, nowhere, rangeOf } from './store.ts'
import { notedBytesMin, ValueNote } from './value-notes.ts'

/** Values up to this size are returned as views of a shared buffer, which is cheaper than a buffer for each. */
const sharedValueBytesMax = 2_048
const sharedBytes = 65_536

export class StoreReader {
  readonly #engine: StoreEngine
  readonly #onAllocate: ((bytes: number) => void) | undefined
  #shared = new ArrayBuffer(sharedBytes)
  #sharedUsed = 0
  readonly #head = new EntryHeader()
  /** The reason why the last call of `#access` missed. */
  #absence: AbsenceReason = 'never'

  constructor(engine: StoreEngine, onAllocate?: (bytes: number) => void) {
    this.#engine = engine
    this.#onAllocate = onAllocate
  }

  read(location: KeyLocation): Entry | undefined {
    const address = this.#access(location.token, rangeOf(location))
    return address === 0 ? undefined : this.#entryAt(address)
  }

  readInto(token: number, key: KeyRange, readTarget: ReadTarget): 'hit' | AbsenceReason {
    const address = readTarget.isPeek ? this.#peek(token, key) : this.#access(token, key)
    if (address === 0) return this.#absence
    const head = this.#head
    readTarget.version = head.version
    readTarget.expiresAt = head.deadline
    if (head.contentType >= inlineType) return this.#readWithPrefix(address, readTarget)
    const { entryTable, types } = this.#engine
    readTarget.contentType = types.of(head.contentType)
    readTarget.length = head.valueLength
    readTarget.onFound?.()
    const fits = readTarget.at + readTarget.length <= readTarget.target.length
    if (fits) entryTable.readValue(address, head, readTarget.target, readTarget.at)
    return 'hit'
  }

  readRange(location: KeyLocation, from: number, to: number, target: Uint8Array, at: number): void {
    const head = this.#head
    const address = this.#engine.findAt(location, head)
    assert(address !== 0, 'a range is read only from an entry that exists')
    const value = afterPrefix(head, head.contentType < inlineType ? 0 : this.#engine.prefixAt(address).length)
    assert(to <= value.valueLength, 'a range lies within its value')
    this.#engine.entryTable.readValue(address, { valueAt: value.valueAt + from, valueLength: to - from }, target, at)
  }

  noteOf(location: KeyLocation): ValueNote | undefined {
    if (!this.#isNoted(location)) return undefined
    const { notes } = this.#engine.entryTable
    const { hash, version } = this.#head
    const note = notes.get(hash, version) ?? new ValueNote()
    notes.set(hash, version, note)
    return note
  }

  setNote(location: KeyLocation, version: Version, note: ValueNote): void {
    if (this.#isNoted(location) && this.#head.version === version)
      this.#engine.entryTable.notes.set(this.#head.hash, version, note)
  }

  /** Returns whether a key has a value that is large enough for a note, and reads its header into `#head`. */
  #isNoted(location: KeyLocation): boolean {
    return this.#engine.findAt(location, this.#head) !== 0 && this.#head.valueLength >= notedBytesMin
  }

  missReason(location: KeyLocation): MissReason | undefined {
    const { entryTable, evictionHistory } = this.#engine
    const cache = entryTable.names.find(location.cache)
    if (cache === undefined) return undefined
    const key = rangeOf(location)
    const address = this.#engine.findLive(location.token, key, cache, this.#head)
    const { hash } = this.#head
    if (address === 0) return evictionHistory.reasonOf(hash)
    return this.#head.log === tombstones ? 'deleted' : undefined
  }

  version(location: KeyLocation): Version | undefined {
    const address = this.#engine.findAt(location, this.#head)
    return address === 0 ? undefined : this.#head.version
  }

  expiredVersion(location: KeyLocation): Version | undefined {
    return this.#versionIn(this.#engine.expiredVersions, location)
  }

  removedVersion(location: KeyLocation): Version {
    const engine = this.#engine
    const cache = engine.entryTable.names.find(location.cache)
    if (cache === undefined) return 0
    const key = rangeOf(location)
    engine.findLive(location.token, key, cache, this.#head)
    return engine.removedVersion(cache, key, this.#head.hash)
  }

  evictionThreshold(location: KeyLocation): Version | undefined {
    return this.#versionIn(this.#engine.evictionThresholds, location)
  }

  change(location: KeyLocation): Change | undefined {
    const address = this.#engine.findAt(location, this.#head)
    return address === 0 ? undefined : this.#changeAt(address)
  }

  /** Visits the entries and tombstones at these addresses. Most need no copy, and are passed as views. */
  visit(addresses: readonly number[], visit: (location: KeyView, change: Change) => void): void {
    const { entryTable, types } = this.#engine
    const { fields, segments, names } = entryTable
    const head = this.#head
    const location = new KeyView('', nowhere, 0, 0)
    const entry = new EntryView()
    for (const address of addresses) {
      fields.readHead(address, head)
      location.token = fields.token(address)
      location.cache = names.of(fields.cache(address)).name
      location.bytes = segments.bytesOf(address)
      location.to = segments.byteIn(address) + head.valueAt
      location.from = location.to - head.keyLength
      const isSplit = segments.offsetOf(address) + head.valueAt + head.valueLength > segments.bytes
      if (isSplit || head.log === tombstones || head.contentType >= inlineType) {
        visit(location, this.#changeAt(address))
        continue
      }
      entry.valueBuffer = location.bytes
      entry.valueAt = location.to
      entry.valueLength = head.valueLength
      entry.contentType = types.of(head.contentType)
      entry.version = head.version
      entry.expiresAt = head.deadline
      visit(location, entry)
    }
  }

  /** Returns a copy of the entry or tombstone at an address, in the form in which it is replicated. */
  #changeAt(address: number): Change {
    const { fields } = this.#engine.entryTable
    if (fields.isTombstone(address))
      return { type: 'tombstone', version: fields.version(address), keptUntil: fields.deadline(address) }
    const { value, contentType, version, expiresAt, tags } = this.#entryAt(address)
    return { type: 'entry', value, contentType, version, expiresAt, tags }
  }

  #versionIn(expiredVersions: ExpiredVersions, location: KeyLocation): Version | undefined {
    const engine = this.#engine
    if (expiredVersions.isEmpty) return undefined
    const cache = engine.entryTable.names.find(location.cache)
    if (cache === undefined) return undefined
    const key = rangeOf(location)
    return expiredVersions.versionOf(engine.fingerprintOf(cache, key, engine.entryTable.hashOf(cache, key)))
  }

  /**
   * Returns the address of a key's entry, counts the access, and reads its header into `#head`. On a miss, it returns 0
   * and stores the reason in `#absence`.
   */
  #access(token: number, key: KeyRange): number {
    const engine = this.#engine
    const { entryTable, tuner } = engine
    const { fields } = entryTable
    const cache = entryTable.names.find(key.cache)
    if (cache === undefined) return this.#miss('never')
    const address = engine.findLive(token, key, cache, this.#head)
    const { hash } = this.#head
    if (address === 0 || this.#head.log === tombstones) {
      if (tuner.isSampled(hash)) tuner.miss(hash)
      return this.#miss(address === 0 ? (engine.evictionHistory.reasonOf(hash) ?? 'never') : 'deleted')
    }
    if (this.#head.frequency < frequencyMax) fields.raiseFrequency(address)
    entryTable.counters.hits++
    if (tuner.isSampled(hash) && engine.roles.coordinates(token)) {
      tuner.hit(hash, fields.size(address), engine.ownBytesMax)
    }
    return address
  }

  /** Works like `#access`, but counts nothing. */
  #peek(token: number, key: KeyRange): number {
    const engine = this.#engine
    const cache = engine.entryTable.names.find(key.cache)
    this.#absence = 'never'
    if (cache === undefined) return 0
    const address = engine.findLive(token, key, cache, this.#head)
    if (address !== 0 && this.#head.log !== tombstones) return address
    this.#absence = address === 0 ? (engine.evictionHistory.reasonOf(this.#head.hash) ?? 'never') : 'deleted'
    return 0
  }

  #miss(reason: AbsenceReason): 0 {
    this.#absence = reason
    this.#engine.entryTable.counters.misses[reason]++
    return 0
  }

  #entryAt(address: number): Entry {
    const { entryTable, types } = this.#engine
    const head = this.#head
    entryTable.fields.readHead(address, head)
    const { contentType: number, version, deadline: expiresAt } = head
    const prefix = number < inlineType ? undefined : this.#engine.prefixAt(address)
    const value = this.allocate(head.valueLength - (prefix?.length ?? 0))
    entryTable.readValue(address, afterPrefix(head, prefix?.length), value, 0)
    if (prefix === undefined) return { value, contentType: types.of(number), version, expiresAt }
    return { value, contentType: prefix.contentType, version, expiresAt, tags: prefix.tags }
  }

  /**
   * The slow path of `readInto`. It handles entries whose tags or content type are stored before the value, values that
   * may be served stale after their TTL, and cached misses.
   */
  #readWithPrefix(address: number, readTarget: ReadTarget): 'hit' | AbsenceReason {
    const { entryTable, now } = this.#engine
    const { tags, contentType, length } = this.#engine.prefixAt(address)
    const entry = { contentType, expiresAt: this.#head.deadline }
    const seen = readTarget.isWhole ? entry : freshOf(entry, now)
    if (seen === undefined) {
      entryTable.counters.hits--
      this.#miss(absenceOf(entry))
      return this.#absence
    }
    readTarget.contentType = seen.contentType
    readTarget.expiresAt = seen.expiresAt
    const value = afterPrefix(this.#head, length)
    readTarget.length = value.valueLength
    if (readTarget.isWhole) readTarget.tags = tags
    readTarget.onFound?.()
    readTarget.tags = undefined
    const fits = readTarget.at + readTarget.length <= readTarget.target.length
    if (fits) entryTable.readValue(address, value, readTarget.target, readTarget.at)
    return 'hit'
  }

  allocate(length: number): Uint8Array {
    this.#onAllocate?.(length)
    if (length > sharedValueBytesMax) return new Uint8Array(length)
    if (this.#sharedUsed + length > sharedBytes) {
      this.#shared = new ArrayBuffer(sharedBytes)
      this.#sharedUsed = 0
    }
    const bytes = new Uint8Array(this.#shared, this.#sharedUsed, length)
    // Values start at multiples of 8 bytes, so that callers can view them as typed arrays of numbers.
    this.#sharedUsed += (length + 7) & ~7
    return bytes
  }
}

/** Returns the offset and length of an entry's value after skipping a prefix of `length` bytes. */
function afterPrefix({ valueAt, valueLength }: EntryHeader, length = 0): { valueAt: number; valueLength: number } {
  return { valueAt: valueAt + length, valueLength: valueLength - length }
}

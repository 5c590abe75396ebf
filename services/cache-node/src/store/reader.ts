/** Reader looks up entries and copies them out. Entries can move, so callers never get a view of the store's memory. */
import { type MissReason, missingType, type Version } from '@ringhold/sdk/protocol'
import { inlineType } from './content-types.ts'
import type { Engine } from './engine.ts'
import type { ExpiredVersions } from './expired-versions.ts'
import { freshOf } from './fresh-entry.ts'
import { type KeyRange, rangeOf } from './key-range.ts'
import { frequencyMax, tombstones } from './memory/entry.ts'
import { EntryHead } from './memory/entry-head.ts'
import type { AbsenceReason, Change, Entry, KeyLocation, ReadTarget } from './store.ts'

/** Values up to this size are returned as views of a shared buffer, which is cheaper than a buffer for each. */
const sharedValueBytesMax = 2_048
const sharedBytes = 65_536

export class Reader {
  readonly #engine: Engine
  #shared = new ArrayBuffer(sharedBytes)
  #sharedUsed = 0
  readonly #head = new EntryHead()
  /** The reason why the last call of `#access` missed. */
  #absence: AbsenceReason = 'never'

  constructor(engine: Engine) {
    this.#engine = engine
  }

  read(place: KeyLocation): Entry | undefined {
    const address = this.#use(place.token, rangeOf(place))
    return address === 0 ? undefined : this.#entryAt(address)
  }

  readInto(token: number, key: KeyRange, reading: ReadTarget): 'hit' | AbsenceReason {
    const address = this.#use(token, key)
    if (address === 0) return this.#absence
    const head = this.#head
    reading.version = head.version
    reading.expiresAt = head.deadline
    if (head.contentType >= inlineType) return this.#readWhole(address, reading)
    const { holdings, types } = this.#engine
    reading.contentType = types.of(head.contentType)
    reading.length = head.valueLength
    reading.onFound?.()
    const fits = reading.at + reading.length <= reading.target.length
    if (fits) holdings.readValue(address, head, reading.target, reading.at)
    return 'hit'
  }

  missReason(place: KeyLocation): MissReason | undefined {
    const { holdings, evictionHistory } = this.#engine
    const cache = holdings.names.find(place.cache)
    if (cache === undefined) return undefined
    const key = rangeOf(place)
    const address = this.#engine.live(place.token, key, cache, this.#head)
    const { hash } = this.#head
    if (address === 0) return evictionHistory.reasonOf(hash)
    return this.#head.log === tombstones ? 'deleted' : undefined
  }

  version(place: KeyLocation): Version | undefined {
    const address = this.#find(place)
    return address === 0 ? undefined : this.#head.version
  }

  expiredVersion(place: KeyLocation): Version | undefined {
    return this.#versionIn(this.#engine.expiredVersions, place)
  }

  welcomeFrom(place: KeyLocation): Version | undefined {
    return this.#versionIn(this.#engine.welcomeFrom, place)
  }

  change(place: KeyLocation): Change | undefined {
    const address = this.#find(place)
    return address === 0 ? undefined : this.changeAt(address).change
  }

  /** Returns the entry or tombstone at an address, in the form in which it is replicated. */
  changeAt(address: number): { place: KeyLocation; change: Change } {
    const { fields } = this.#engine.holdings
    const place = this.#engine.placeAt(address)
    if (!fields.isTombstone(address)) return { place, change: { type: 'entry', ...this.#entryAt(address) } }
    const change = { type: 'tombstone', version: fields.version(address), keptUntil: fields.deadline(address) } as const
    return { place, change }
  }

  #versionIn(expiredVersions: ExpiredVersions, place: KeyLocation): Version | undefined {
    const engine = this.#engine
    if (expiredVersions.isEmpty) return undefined
    const cache = engine.holdings.names.find(place.cache)
    if (cache === undefined) return undefined
    const key = rangeOf(place)
    return expiredVersions.versionOf(engine.signOf(cache, key, engine.holdings.hashOf(cache, key)))
  }

  /** Returns the address of a key's entry or tombstone, or 0 if there is none. This does not count as an access. */
  #find(place: KeyLocation): number {
    const { holdings } = this.#engine
    const cache = holdings.names.find(place.cache)
    if (cache === undefined) return 0
    const key = rangeOf(place)
    return this.#engine.live(place.token, key, cache, this.#head)
  }

  /**
   * Returns the address of a key's entry, counts the access, and reads its header into `#head`. On a miss, it returns 0
   * and stores the reason in `#absence`.
   */
  #use(token: number, key: KeyRange): number {
    const engine = this.#engine
    const { holdings, tuner } = engine
    const { fields } = holdings
    const cache = holdings.names.find(key.cache)
    if (cache === undefined) return this.#miss('never')
    const address = engine.live(token, key, cache, this.#head)
    const { hash } = this.#head
    if (address === 0 || this.#head.log === tombstones) {
      if (tuner.isSampled(hash)) tuner.miss(hash)
      return this.#miss(address === 0 ? (engine.evictionHistory.reasonOf(hash) ?? 'never') : 'deleted')
    }
    if (this.#head.frequency < frequencyMax) fields.raiseFrequency(address)
    holdings.ledger.hits++
    if (tuner.isSampled(hash) && engine.roles.coordinates(token)) {
      tuner.hit(hash, fields.size(address), engine.ownBytesMax)
    }
    return address
  }

  #miss(reason: AbsenceReason): 0 {
    this.#absence = reason
    this.#engine.holdings.ledger.misses[reason]++
    return 0
  }

  #entryAt(address: number): Entry {
    const { holdings, types } = this.#engine
    const head = this.#head
    holdings.fields.readHead(address, head)
    const { contentType: number, version, deadline: expiresAt } = head
    const front = number < inlineType ? undefined : this.#engine.frontAt(address)
    const value = this.#allocate(head.valueLength - (front?.length ?? 0))
    holdings.readValue(address, behind(head, front?.length), value, 0)
    if (front === undefined) return { value, contentType: types.of(number), version, expiresAt }
    return { value, contentType: front.contentType, version, expiresAt, tags: front.tags }
  }

  /**
   * The slow path of `readInto`, for entries with tags, an inline content type or a stale period, and cached misses.
   */
  #readWhole(address: number, reading: ReadTarget): 'hit' | AbsenceReason {
    const { holdings, now } = this.#engine
    const { tags, contentType, length } = this.#engine.frontAt(address)
    const entry = { contentType, expiresAt: this.#head.deadline }
    const seen = reading.isWhole ? entry : freshOf(entry, now)
    if (seen === undefined) {
      holdings.ledger.hits--
      this.#miss(contentType === missingType ? 'never' : 'expired')
      return this.#absence
    }
    reading.contentType = seen.contentType
    reading.expiresAt = seen.expiresAt
    const value = behind(this.#head, length)
    reading.length = value.valueLength
    if (reading.isWhole) reading.tags = tags
    reading.onFound?.()
    reading.tags = undefined
    const fits = reading.at + reading.length <= reading.target.length
    if (fits) holdings.readValue(address, value, reading.target, reading.at)
    return 'hit'
  }

  #allocate(length: number): Uint8Array {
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
function behind({ valueAt, valueLength }: EntryHead, length = 0): { valueAt: number; valueLength: number } {
  return { valueAt: valueAt + length, valueLength: valueLength - length }
}

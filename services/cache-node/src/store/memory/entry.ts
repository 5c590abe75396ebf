/**
 * The memory layout of an entry: a header of 32-bit words, followed by the key and the value.
 *
 *       0  value length 24 · flags 8          flags: frequency 2 · log 2 · expires 1 · freed 1 · has slack 1 · marker 1
 *       1  generation 8 · token 14 · key length 10      (generation: see dropped-tokens.ts)
 *       2  cache id 16 · content type id 16             (see content-types.ts)
 *       3  version, lower 32 bits
 *       4  version, upper bits
 *       5  deadline, as the two      ┐
 *       6  halves of a double        │ only in entries
 *       7  next entry in its bucket  │ that expire
 *       8  previous entry            ┘ (see timing-wheel.ts)
 *          key bytes, value bytes, up to 3 bytes of padding
 *
 * An entry with slack is padded by up to 1/64 of its size, so that its value can grow and shrink in place.
 * A value may continue at the start of the log's next segment. The header and the key are never split.
 */
import type { ValueRange } from '@ringhold/sdk/internal/protocol'
import type { ByteRange } from '@ringhold/sdk/ring'
import type { DroppedTokens } from '../dropped-tokens.ts'
import type { Segments } from './segments.ts'

/**
 * The ids of the four append-only logs that hold entries: the two S3-FIFO eviction queues (probation and main), the
 * tombstones, and the entries held as a replica.
 */
export const probation = 0
export const main = 1
export const tombstones = 2
export const replicas = 3

const lengthShift = 8
const frequencyMask = 0b11
/** An entry's access counter saturates at this number of reads. */
export const frequencyMax = 3
const logShift = 2
const logMask = 0b1100
const expiresFlag = 0b1_0000
const freedFlag = 0b10_0000
const slackFlag = 0b100_0000
const markerFlag = 0b1000_0000
/** The size of an entry with slack is a multiple of its highest power of two, shifted right by this many bits. */
const slackShift = 6
const keyLengthMask = 0x3ff
const tokenShift = 10
const tokenMask = 0x3fff
const generationShift = 24
const contentTypeMask = 0xffff
const plainHeaderWords = 5
const two32 = 2 ** 32
/**
 * The offsets, in 32-bit words, of an entry's second and third CPU cache line. A lookup reads them early, so that they
 * load in parallel with the header.
 */
const wordsAhead = [16, 32] as const
/** The number of CPU cache lines that an entry of typical size spans. */
export const entryLines = 3
const expiringHeaderWords = 9

/** The maximum value length in bytes that an entry's header can represent. */
export const entryValueBytesMax = 2 ** 24 - 1
/** The header size in bytes of an entry without expiry, and of an entry with expiry. */
export const headerBytes = { plain: 4 * plainHeaderWords, expiring: 4 * expiringHeaderWords } as const

const double = new Float64Array(1)
const halves = new Uint32Array(double.buffer)

/** An entry that is about to be stored and has no address yet. One instance is reused to avoid allocations. */
export interface EntryDraft extends ValueRange {
  log: number
  frequency: number
  token: number
  /** The id of the entry's cache. */
  cache: number
  hash: number
  key: ByteRange
  contentType: number
  version: number
  expiresAt: number | undefined
  hasSlack: boolean
  isMarker: boolean
}

/** Reads and writes the header fields of entries, given their addresses. */
export class EntryFields {
  /** The XOR of the prefetched words. It is stored only so that V8 does not optimize the reads away. */
  ahead = 0
  readonly #segments: Segments
  readonly #droppedTokens: Pick<DroppedTokens, 'generations' | 'count'>

  constructor(segments: Segments, droppedTokens: Pick<DroppedTokens, 'generations' | 'count'>) {
    this.#segments = segments
    this.#droppedTokens = droppedTokens
  }

  write(address: number, draft: EntryDraft): void {
    const words = this.#segments.wordsOf(address)
    const at = this.#segments.wordIn(address)
    const { expiresAt } = draft
    const expires = expiresAt === undefined ? 0 : expiresFlag
    const flags = (draft.hasSlack ? slackFlag : 0) | (draft.isMarker ? markerFlag : 0)
    words[at] = (draft.valueLength << lengthShift) | draft.frequency | (draft.log << logShift) | expires | flags
    const generation = this.#droppedTokens.generations[draft.token] as number
    words[at + 1] = (generation << generationShift) | (draft.token << tokenShift) | (draft.key.to - draft.key.from)
    words[at + 2] = (draft.cache << 16) | draft.contentType
    words[at + 3] = draft.version
    words[at + 4] = draft.version / two32
    if (expiresAt === undefined) return
    putDouble(words, at + 5, expiresAt)
    words[at + 7] = 0
    words[at + 8] = 0
  }

  /** Decodes an entry's whole header into `head`, which is faster than reading its fields one by one. */
  readHead(address: number, head: EntryHeader): void {
    const words = this.#segments.wordsOf(address)
    const at = this.#segments.wordIn(address)
    const first = words[at] as number
    const expires = (first & expiresFlag) !== 0
    head.log = (first & logMask) >>> logShift
    head.frequency = first & frequencyMask
    head.valueLength = first >>> lengthShift
    head.keyLength = (words[at + 1] as number) & keyLengthMask
    head.contentType = (words[at + 2] as number) & contentTypeMask
    head.version = (words[at + 4] as number) * two32 + (words[at + 3] as number)
    head.deadline = expires ? doubleOf(words, at + 5) : undefined
    head.valueAt = (expires ? headerBytes.expiring : headerBytes.plain) + head.keyLength
  }

  valueLength(address: number): number {
    return this.#word(address, 0) >>> lengthShift
  }

  setValueLength(address: number, length: number): void {
    this.#setWord(address, 0, (length << lengthShift) | (this.#word(address, 0) & 0xff))
  }

  log(address: number): number {
    return (this.#word(address, 0) & logMask) >>> logShift
  }

  setLog(address: number, log: number): void {
    this.#setWord(address, 0, (this.#word(address, 0) & ~logMask) | (log << logShift))
  }

  /** Returns how often the entry was read since it was written or last reinserted by eviction, from 0 to 3. */
  frequency(address: number): number {
    return this.#word(address, 0) & frequencyMask
  }

  setFrequency(address: number, frequency: number): void {
    this.#setWord(address, 0, (this.#word(address, 0) & ~frequencyMask) | frequency)
  }

  /** Counts a read of an entry. The counter saturates at 3, so further reads of a hot entry write no memory. */
  raiseFrequency(address: number): void {
    const words = this.#segments.wordsOf(address)
    const at = this.#segments.wordIn(address)
    const first = words[at] as number
    if ((first & frequencyMask) !== frequencyMask) words[at] = first + 1
  }

  /** Returns whether the entry matters by its existence (see eviction/markers.ts). */
  isMarker(address: number): boolean {
    return (this.#word(address, 0) & markerFlag) !== 0
  }

  setMarker(address: number): void {
    this.#setWord(address, 0, this.#word(address, 0) | markerFlag)
  }

  isFreed(address: number): boolean {
    return (this.#word(address, 0) & freedFlag) !== 0
  }

  setFreed(address: number): void {
    this.#setWord(address, 0, this.#word(address, 0) | freedFlag)
  }

  /** Returns false if the entry only waits to be freed, because the store has dropped all data of its ring token. */
  isCurrent(address: number): boolean {
    return this.#isCurrent(this.#word(address, 1))
  }

  expires(address: number): boolean {
    return (this.#word(address, 0) & expiresFlag) !== 0
  }

  isTombstone(address: number): boolean {
    return this.log(address) === tombstones
  }

  keyLength(address: number): number {
    return this.#word(address, 1) & keyLengthMask
  }

  token(address: number): number {
    return (this.#word(address, 1) >>> tokenShift) & tokenMask
  }

  cache(address: number): number {
    return this.#word(address, 2) >>> 16
  }

  contentType(address: number): number {
    return this.#word(address, 2) & contentTypeMask
  }

  version(address: number): number {
    return this.#word(address, 4) * two32 + this.#word(address, 3)
  }

  setStamp(address: number, { version, contentType }: Pick<EntryDraft, 'version' | 'contentType'>): void {
    const words = this.#segments.wordsOf(address)
    const at = this.#segments.wordIn(address)
    words[at + 2] = ((words[at + 2] as number) & ~contentTypeMask) | contentType
    words[at + 3] = version
    words[at + 4] = version / two32
  }

  /** Returns the expiry time of an entry, which must have one. For a tombstone, it is the end of the grace period. */
  deadline(address: number): number {
    return this.#double(address, 5)
  }

  setDeadline(address: number, deadline: number): void {
    putDouble(this.#segments.wordsOf(address), this.#segments.wordIn(address) + 5, deadline)
  }

  next(address: number): number {
    return this.#word(address, 7)
  }

  setNext(address: number, next: number): void {
    this.#setWord(address, 7, next)
  }

  previous(address: number): number {
    return this.#word(address, 8)
  }

  setPrevious(address: number, previous: number): void {
    this.#setWord(address, 8, previous)
  }

  headerLength(address: number): number {
    return this.expires(address) ? headerBytes.expiring : headerBytes.plain
  }

  /** Returns the total size of an entry in bytes, including its header and its padding. */
  size(address: number): number {
    return this.sizeWith(address, this.valueLength(address))
  }

  /** Returns the size that an entry would have with a value of another length. */
  sizeWith(address: number, valueLength: number): number {
    const hasSlack = (this.#word(address, 0) & slackFlag) !== 0
    return this.padded(this.headerLength(address) + this.keyLength(address) + valueLength, hasSlack)
  }

  /** Returns the size of an entry whose header, key and value take this many bytes. */
  padded(bytes: number, hasSlack: boolean): number {
    if (!hasSlack) return this.#segments.aligned(bytes)
    const unit = 1 << Math.max(0, 31 - Math.clz32(bytes) - slackShift)
    return this.#segments.aligned((bytes + unit - 1) & -unit)
  }

  hasKey(address: number, cache: number, { bytes: key, from: keyAt, to }: ByteRange): boolean {
    const words = this.#segments.wordsOf(address)
    const at = this.#segments.wordIn(address)
    const length = to - keyAt
    if (at + wordsAhead[1] < words.length) {
      this.ahead = (words[at + wordsAhead[0]] as number) ^ (words[at + wordsAhead[1]] as number)
    }
    const second = words[at + 1] as number
    if ((second & keyLengthMask) !== length || (words[at + 2] as number) >>> 16 !== cache) return false
    if (!this.#isCurrent(second)) return false
    const header = ((words[at] as number) & expiresFlag) === 0 ? headerBytes.plain : headerBytes.expiring
    const bytes = this.#segments.bytesOf(address)
    const from = at * 4 + header
    for (let index = 0; index < length; index++) if (bytes[from + index] !== key[keyAt + index]) return false
    return true
  }

  keyStartsWith(address: number, prefix: Uint8Array): boolean {
    if (this.keyLength(address) < prefix.length) return false
    const bytes = this.#segments.bytesOf(address)
    const from = this.#segments.byteIn(address) + this.headerLength(address)
    for (let index = 0; index < prefix.length; index++) if (bytes[from + index] !== prefix[index]) return false
    return true
  }

  #isCurrent(second: number): boolean {
    const { count, generations } = this.#droppedTokens
    // Dropping a ring token increments its generation number, so an entry with another generation was dropped. Usually
    // no such entries exist (`count` is 0), and the comparison is skipped.
    return count === 0 || second >>> generationShift === generations[(second >>> tokenShift) & tokenMask]
  }

  #word(address: number, index: number): number {
    return this.#segments.wordsOf(address)[this.#segments.wordIn(address) + index] as number
  }

  #setWord(address: number, index: number, word: number): void {
    this.#segments.wordsOf(address)[this.#segments.wordIn(address) + index] = word
  }

  #double(address: number, index: number): number {
    return doubleOf(this.#segments.wordsOf(address), this.#segments.wordIn(address) + index)
  }
}

function doubleOf(words: Uint32Array, at: number): number {
  halves[0] = words[at] as number
  halves[1] = words[at + 1] as number
  return double[0] as number
}

function putDouble(words: Uint32Array, at: number, value: number): void {
  double[0] = value
  words[at] = halves[0] as number
  words[at + 1] = halves[1] as number
}

/** A decoded copy of an entry's header. One instance is reused for every lookup to avoid allocations. */
export class EntryHeader {
  log = 0
  frequency = 0
  keyLength = 0
  valueLength = 0
  contentType = 0
  version = 0
  /** The entry's expiry time, or undefined if it never expires. For a tombstone, the end of its grace period. */
  deadline: number | undefined = undefined
  /** The keyed hash of the key that was looked up. */
  hash = 0
  /** The offset of the value within the entry, which is the length of the header plus the key. */
  valueAt = 0
}

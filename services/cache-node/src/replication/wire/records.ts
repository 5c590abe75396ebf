/** Encodes and decodes replicated records, which are a key's entry or tombstone. See layout.ts for the format. */
import {
  type ErrorCode,
  FrameReader,
  FrameWriter,
  highestLimits,
  type Limits,
  Names,
  type Outcome,
  RingholdError,
  tagsBytes,
  type Version,
  valueIn,
  writeTags,
} from '@ringhold/sdk/internal/protocol'
import { copyBytes } from '../../store/memory/copy-bytes.ts'
import { type Entry, EntryView, type KeyRange, KeyView, rangeOf, valueLengthOf } from '../../store/store.ts'
import type { IdempotencyKey } from '../dedup/dedup-table.ts'
import { u32At } from '../patch.ts'
import { FieldReader, savedReplyBytes, writeIdempotencyKey, writeSavedReply } from './fields.ts'
import {
  idempotencyKeyBytes,
  messageBytesMax,
  patchBit,
  peerFrames,
  recordFlags,
  recordHeadBytes,
  u53Bytes,
} from './layout.ts'
import type { ReplicatedRecord } from './messages.ts'

/** The fields that a store's change and a replicated record have in common. */
type Content =
  ({ readonly type: 'entry' } & Omit<Entry, 'expiresAt'>) | { readonly type: 'tombstone'; readonly version: Version }

const noBytes = new Uint8Array(0)
/** The offset of the value's length within a record. */
const valueLengthAt = 5

/** The offset of the steps within an encoded patch. */
const stepsAt = u53Bytes + 4

/**
 * The content of a receipt, which is a record that carries only the idempotency key and the reply of a write that a
 * later value includes.
 */
export const receipt = {
  type: 'entry',
  version: 0,
  value: noBytes,
  contentType: 'application/octet-stream',
  ttlMs: 0,
} as const

/** The steps of a patch (../patch.ts), with the version and the checksum of its base. */
export interface SentPatch {
  readonly version: Version
  readonly checksum: number
  readonly steps: Uint8Array
}

export function encodePatch({ version, checksum, steps }: SentPatch): Uint8Array {
  const writer = new FrameWriter(stepsAt + steps.length)
  writer.u53(version)
  writer.u32(checksum)
  writer.raw(steps)
  return writer.buffer
}

export function decodePatch(bytes: Uint8Array): SentPatch | undefined {
  if (bytes.length < stepsAt) return undefined
  const version = u32At(bytes, 0) + u32At(bytes, 4) * 2 ** 32
  return { version, checksum: u32At(bytes, u53Bytes), steps: bytes.subarray(stepsAt) }
}

/** Returns an upper bound on the encoded size of a record. */
export function encodedBytes(key: KeyRange, content: Content, idempotencyKey: IdempotencyKey | undefined): number {
  const head = recordHeadBytes + u53Bytes + idempotencyKeyBytes + key.cache.length + key.to - key.from
  if (content.type === 'tombstone') return head + savedReplyBytes(idempotencyKey)
  return (
    head +
    content.contentType.length +
    valueLengthOf(content) +
    tagsBytes(content.tags) +
    savedReplyBytes(idempotencyKey)
  )
}

/**
 * Appends a record, for which the caller has reserved `encodedBytes`. Returns the offset of the key in the writer's
 * buffer. The value is the last field.
 */
export function writeRecord(
  writer: FrameWriter,
  key: KeyRange,
  content: Content,
  ttlMs: number | undefined,
  idempotencyKey: IdempotencyKey | undefined,
): number {
  const entry = content.type === 'entry' ? content : undefined
  const savedReply = idempotencyKey?.savedReply
  const { cache, bytes, from, to } = key
  writer.u8(
    (entry === undefined ? recordFlags.tombstone : 0) |
      (ttlMs === undefined ? 0 : recordFlags.ttl) |
      (idempotencyKey === undefined ? 0 : recordFlags.idempotencyKey) |
      (savedReply === undefined ? 0 : recordFlags.savedReply) |
      (entry?.tags === undefined ? 0 : recordFlags.tags),
  )
  writer.u8(cache.length)
  writer.u8(entry?.contentType.length ?? 0)
  writer.u16(to - from)
  writer.u32(entry === undefined ? 0 : valueLengthOf(entry))
  writer.u53(content.version)
  // Round the TTL up to whole milliseconds, so that the entry never expires early.
  if (ttlMs !== undefined) writer.u53(Math.max(0, Math.ceil(ttlMs)))
  if (idempotencyKey !== undefined) writeIdempotencyKey(writer, idempotencyKey)
  if (savedReply !== undefined) writeSavedReply(writer, savedReply)
  if (entry?.tags !== undefined) writeTags(writer, entry.tags)
  writer.latin1(cache)
  // Copy the key byte by byte, which is faster than allocating a view to copy from.
  const keyAt = writer.skip(to - from)
  const { buffer } = writer
  for (let at = from; at < to; at++) buffer[keyAt + at - from] = bytes[at] as number
  if (entry !== undefined) {
    writer.latin1(entry.contentType)
    if (entry instanceof EntryView) {
      const { valueBuffer, valueAt, valueLength } = entry
      copyBytes(valueBuffer, valueAt, valueAt + valueLength, buffer, writer.skip(valueLength))
    } else writer.raw(entry.value)
  }
  return keyAt
}

/** Marks the value of the record that starts at an offset as a patch. */
export function markAsPatch({ buffer }: FrameWriter, recordAt: number): void {
  const at = recordAt + valueLengthAt + 3
  buffer[at] = (buffer[at] as number) | (patchBit >>> 24)
}

/** States in the record that starts at an offset whether it follows a missed write. */
export function reportGap({ buffer }: FrameWriter, recordAt: number, isAfterGap: boolean): void {
  buffer[recordAt] = (buffer[recordAt] as number) | recordFlags.reportsGaps | (isAfterGap ? recordFlags.afterGap : 0)
}

/** Marks the record that starts at an offset as part of a fill's stream, which has no gaps. */
export function markAsStreamed({ buffer }: FrameWriter, recordAt: number): void {
  buffer[recordAt] = (buffer[recordAt] as number) | recordFlags.reportsGaps | recordFlags.streamed
}

/** Returns an upper bound on the encoded size of a list of records. */
function recordsBytes(records: readonly ReplicatedRecord[]): number {
  return records.reduce((bytes, record) => bytes + encodedBytes(rangeOf(record), record, record.idempotencyKey), 0)
}

/** Returns the records in the form in which messages carry them. */
export function encodeRecords(records: readonly ReplicatedRecord[], { isAfterGap = false } = {}): Uint8Array {
  const writer = new FrameWriter(recordsBytes(records))
  for (const record of records) {
    const recordAt = writer.length
    writeRecord(writer, rangeOf(record), record, record.ttlMs, record.idempotencyKey)
    if (isAfterGap) reportGap(writer, recordAt, true)
  }
  return writer.bytes
}

/** Estimates the number of encoded records from the size of the first value, without decoding them. */
export function estimateCount(records: Uint8Array): number {
  let valueBytes = 0
  for (let at = 3; at >= 0; at--) valueBytes = valueBytes * 256 + (records[valueLengthAt + at] ?? 0)
  return Math.ceil(records.length / (recordHeadBytes + (valueBytes & ~patchBit)))
}

/** A reusable, mutable record whose key, value and tags point into the receive buffer. */
export class RecordView implements IdempotencyKey {
  readonly location = new KeyView('', noBytes, 0, 0)
  type: ReplicatedRecord['type'] = 'entry'
  version = 0
  ttlMs: number | undefined = undefined
  valueBuffer: Uint8Array = noBytes
  valueAt = 0
  valueLength = 0
  contentType = ''
  tags: Uint8Array | undefined = undefined
  /** Whether the value is an encoded patch. */
  isPatch = false
  /** Whether the receiver may have missed an earlier write, or undefined if the sender does not report that. */
  isAfterGap: boolean | undefined = undefined
  /** Whether the sender is known to count the receiver as a copy of this write. */
  isAwaited = false
  /** Whether the record has an idempotency key. If not, the next three fields are left over from an earlier record. */
  hasIdempotencyKey = false
  client = 0
  sequence = 0
  savedReply: Outcome | undefined = undefined

  /** The value's bytes. Each access may allocate a new subarray. */
  get value(): Uint8Array {
    return valueIn(this)
  }

  /** Returns the record as a plain object, which stays valid for as long as the receive buffer does. */
  toRecord(): ReplicatedRecord {
    const { version, ttlMs, value, contentType, tags, client, sequence, savedReply } = this
    const { cache, key } = this.location
    const bareKey = this.hasIdempotencyKey ? { client, sequence } : undefined
    const idempotencyKey = bareKey && savedReply ? { ...bareKey, savedReply } : bareKey
    if (this.type === 'tombstone')
      return { type: 'tombstone', cache, key, version, ttlMs: ttlMs as number, idempotencyKey }
    return { type: 'entry', cache, key, version, value, contentType, tags, ttlMs, idempotencyKey }
  }
}

/** Decodes and validates encoded records. A malformed record throws a RingholdError with the configured code. */
export class RecordReader {
  readonly #reader: FrameReader
  readonly #fields: FieldReader
  readonly #contentTypes = new Names()
  readonly #limits: Limits

  constructor(limits: Limits, fault: ErrorCode) {
    this.#limits = limits
    this.#reader = new FrameReader({ frameBytesMax: messageBytesMax, fault })
    this.#fields = new FieldReader(this.#reader, limits)
  }

  /** Starts reading the records of a frame. */
  open(records: Uint8Array): void {
    const reader = this.#reader
    reader.feed(records)
    reader.type = peerFrames.apply
    reader.bytes = records
    reader.at = 0
    reader.end = records.length
  }

  /** Decodes the next record into `view`. Returns false if there are no more records. */
  next(view: RecordView): boolean {
    const reader = this.#reader
    const fields = this.#fields
    if (!fields.more) return false
    const flags = reader.u8()
    const cacheChars = reader.u8()
    const contentTypeChars = reader.u8()
    const keyBytes = reader.u16()
    const size = reader.u32()
    const valueBytes = size & ~patchBit
    if (valueBytes > this.#limits.valueBytesMax)
      throw reader.bad(`a value has ${valueBytes} bytes, but the limit is ${this.#limits.valueBytesMax}`)
    view.type = (flags & recordFlags.tombstone) === 0 ? 'entry' : 'tombstone'
    view.isPatch = size !== valueBytes
    view.isAfterGap = (flags & recordFlags.reportsGaps) === 0 ? undefined : (flags & recordFlags.afterGap) !== 0
    view.isAwaited = view.isAfterGap !== undefined && (flags & recordFlags.streamed) === 0
    view.version = fields.number()
    view.ttlMs = (flags & recordFlags.ttl) === 0 ? undefined : fields.number()
    if (view.type === 'tombstone' && view.ttlMs === undefined) throw reader.bad('a tombstone has no TTL')
    view.hasIdempotencyKey = (flags & recordFlags.idempotencyKey) !== 0
    if (view.hasIdempotencyKey) {
      view.client = fields.number()
      view.sequence = reader.u32()
    }
    view.savedReply = (flags & recordFlags.savedReply) === 0 ? undefined : fields.savedReply()
    view.tags = (flags & recordFlags.tags) === 0 ? undefined : reader.view(reader.u16())
    this.#readKey(view.location, cacheChars, keyBytes)
    view.contentType = this.#contentTypes.read(reader, contentTypeChars)
    // The bounds check of the value also covers the key before it, which was read without one.
    reader.valueInto(view, valueBytes)
    return true
  }

  #readKey(location: KeyView, cacheChars: number, keyBytes: number): void {
    const reader = this.#reader
    location.cache = this.#fields.cache(cacheChars)
    this.#fields.checkKeyLength(keyBytes)
    // Skip redundant assignments: storing a new array in a long-lived object triggers V8's write barrier.
    if (location.bytes !== reader.bytes) location.bytes = reader.bytes
    location.from = reader.at
    location.to = reader.at + keyBytes
    location.ticket = -1
    reader.at = location.to
  }
}

const replyReader = new RecordReader(highestLimits, 'RINGHOLD_BAD_REPLY')
const replyView = new RecordView()

/**
 * Visits the records of a peer's reply, each through the same view. Returns false if it had to stop at a malformed record.
 * The request then counts as failed.
 */
export function visitRecords(records: Uint8Array, visit: (record: RecordView) => void): boolean {
  replyReader.open(records)
  try {
    while (replyReader.next(replyView)) visit(replyView)
    return true
  } catch (error) {
    if (error instanceof RingholdError && error.code === 'RINGHOLD_BAD_REPLY') return false
    throw error
  }
}

/** Returns the records of a peer's reply as plain objects, or undefined if one is malformed. */
export function decodeRecords(records: Uint8Array): ReplicatedRecord[] | undefined {
  const all: ReplicatedRecord[] = []
  return visitRecords(records, (view) => all.push(view.toRecord())) ? all : undefined
}

/**
 * Encodes and decodes the fields that several peer messages share: sender headers (envelopes), key versions,
 * invalidations, digests and sets of ring tokens. See layout.ts for the format.
 */
import {
  checkCacheName,
  FrameReader,
  FrameWriter,
  type Limits,
  Names,
  type Outcome,
  RingholdError,
  readAnswer,
  type Version,
  writeOutcome,
} from '@ringhold/sdk/internal/protocol'
import { tokenCount } from '@ringhold/sdk/ring'
import { type DedupEntry, type IdempotencyKey, outcomeTypes } from '../dedup/dedup-table.ts'
import { TokenSet } from '../token-set.ts'
import {
  digestBytes,
  envelopeHeadBytes,
  invalidationBytes,
  invalidationFlags,
  keyVersionHeadBytes,
  messageBytesMax,
  tombstoneBit,
} from './layout.ts'
import type {
  KeyReference,
  KeyVersion,
  PeerEnvelope,
  ReplicatedInvalidation,
  TokenDigest,
  TokenFloor,
} from './messages.ts'

export const tokenSetBytes = tokenCount / 8
/**
 * An upper bound on the encoded size of a reply that is saved to answer a retried write, excluding any value in the
 * reply.
 */
const replyHeadBytesMax = 512
/**
 * A flag bit in the type byte of a deduplication entry. If it is set, the entry is followed by the saved reply that
 * answers retries of the write.
 */
const savedReplyBit = 128

export function envelopeBytes({ from }: PeerEnvelope): number {
  return envelopeHeadBytes + from.length
}

export function writeEnvelope(writer: FrameWriter, { from, incarnation, clock }: PeerEnvelope): void {
  writer.u8(from.length)
  writer.u53(incarnation)
  writer.u53(clock)
  writer.latin1(from)
}

/**
 * Returns an upper bound on the encoded size of a write's saved reply, or 0 if there is none. The reply is saved with
 * the write's idempotency key in order to answer retries.
 */
export function savedReplyBytes(idempotencyKey: IdempotencyKey | undefined): number {
  const savedReply = idempotencyKey?.savedReply
  if (savedReply === undefined) return 0
  return replyHeadBytesMax + (savedReply.type === 'hit' ? savedReply.value.length : 0)
}

export function writeIdempotencyKey(writer: FrameWriter, { client, sequence }: IdempotencyKey): void {
  writer.u53(client)
  writer.u32(sequence)
}

/**
 * A scratch writer for the saved reply that answers retries of a write. It encodes the reply as a client protocol
 * frame, which is then nested in a peer message.
 */
const inner = new FrameWriter()

export function writeSavedReply(writer: FrameWriter, savedReply: Outcome): void {
  writeOutcome(inner, 0, savedReply)
  writer.u32(inner.length)
  writer.raw(inner.bytes)
  inner.clear()
}

export function writeDedupEntries(writer: FrameWriter, dedupEntries: readonly DedupEntry[]): void {
  writer.u32(dedupEntries.length)
  for (const entry of dedupEntries) {
    writeIdempotencyKey(writer, entry)
    writer.u53(entry.version)
    writer.u16(entry.token)
    writer.u8(outcomeTypes.indexOf(entry.type) | (entry.savedReply === undefined ? 0 : savedReplyBit))
    if (entry.savedReply !== undefined) writeSavedReply(writer, entry.savedReply)
  }
}

export function keyVersionBytes({ cache, key }: KeyReference): number {
  return keyVersionHeadBytes + cache.length + key.length
}

export function writeKeyVersion(
  writer: FrameWriter,
  { cache, key }: KeyReference,
  version: Version,
  isTombstone = false,
): void {
  writer.u8(cache.length)
  writer.u16(key.length | (isTombstone ? tombstoneBit : 0))
  writer.u53(version)
  writer.latin1(cache)
  writer.raw(key)
}

export function invalidationsBytes(invalidations: readonly ReplicatedInvalidation[]): number {
  return invalidations.reduce((bytes, { cache }) => bytes + invalidationBytes + cache.length, 0)
}

export function writeInvalidations(writer: FrameWriter, invalidations: readonly ReplicatedInvalidation[]): void {
  for (const { cache, tag, version, ttlMs, isFirstPhase, isDelivered } of invalidations) {
    writer.u8(cache.length)
    writer.latin1(cache)
    writer.u8(
      (tag === undefined ? 0 : invalidationFlags.tag) |
        (isFirstPhase ? invalidationFlags.firstPhase : 0) |
        (isDelivered ? invalidationFlags.delivered : 0),
    )
    writer.u32(tag ?? 0)
    writer.u53(version)
    writer.u53(Math.max(0, Math.ceil(ttlMs)))
  }
}

export function writeDigests(writer: FrameWriter, digests: readonly TokenDigest[]): void {
  for (const { token, entries, low, high } of digests) {
    writer.u16(token)
    writer.u32(entries)
    writer.u32(low)
    writer.u32(high)
  }
}

export function writeFloors(writer: FrameWriter, floors: readonly TokenFloor[]): void {
  writer.u16(floors.length)
  for (const { token, version, dropped, ttlMs } of floors) {
    writer.u16(token)
    writer.u53(version)
    writer.u53(dropped)
    writer.u32(Math.min(ttlMs, 0xffff_ffff))
  }
}

/** Appends a token set as the last field of a frame: as a list if that is shorter than the bitmap. */
export function writeShortTokenSet(writer: FrameWriter, tokens: TokenSet): void {
  if (2 * tokens.size >= tokenSetBytes) writer.raw(tokens.bits)
  else for (const token of tokens) writer.u16(token)
}

export function digestsBytes(digests: readonly TokenDigest[]): number {
  return digests.length * digestBytes
}

const savedReplyReader = new FrameReader({ frameBytesMax: messageBytesMax, fault: 'RINGHOLD_BAD_REPLY' })

function parseSavedReply(frame: Uint8Array): Outcome | RingholdError {
  const reader = savedReplyReader
  try {
    reader.feed(frame)
    return reader.next() ? readAnswer(reader) : reader.bad('the saved reply is truncated')
  } catch (error) {
    return error as RingholdError
  } finally {
    reader.close()
  }
}

/**
 * Decodes the shared fields of peer messages at a frame reader's current position. Keys and values are views into the
 * receive buffer.
 */
export class FieldReader {
  readonly #reader: FrameReader
  readonly #limits: Limits
  readonly #names = new Names()
  readonly #caches = new Names()
  #checkedCache: string | undefined

  constructor(reader: FrameReader, limits: Limits) {
    this.#reader = reader
    this.#limits = limits
  }

  /** Whether the current frame has unread bytes. */
  get more(): boolean {
    return this.#reader.at < this.#reader.end
  }

  envelope(isBusy = false): PeerEnvelope {
    const chars = this.#reader.u8()
    const incarnation = this.number()
    const clock = this.number()
    const from = this.#names.read(this.#reader, chars)
    return isBusy ? { from, incarnation, clock, isBusy } : { from, incarnation, clock }
  }

  number(): number {
    const number = this.#reader.u53()
    if (Number.isNaN(number)) throw this.#reader.bad('an integer exceeds 2^53 - 1')
    return number
  }

  text(): string {
    return this.#names.read(this.#reader, this.#reader.u8())
  }

  dedupEntries(): DedupEntry[] {
    const dedupEntries: DedupEntry[] = []
    for (let left = this.#reader.u32(); left > 0; left--) {
      const { client, sequence } = this.#idempotencyKey()
      const [version, token, number] = [this.number(), this.#reader.u16(), this.#reader.u8()]
      const type = outcomeTypes[number & ~savedReplyBit]
      if (type === undefined || token >= tokenCount)
        throw this.#reader.bad(`a deduplication entry has an invalid type (${number}) or ring token (${token})`)
      const savedReply = number < savedReplyBit ? undefined : this.savedReply()
      dedupEntries.push({ client, sequence, version, token, type, savedReply })
    }
    return dedupEntries
  }

  #idempotencyKey(): IdempotencyKey {
    return { client: this.number(), sequence: this.#reader.u32() }
  }

  savedReply(): Outcome {
    const savedReply = parseSavedReply(this.#reader.view(this.#reader.u32()))
    if (savedReply instanceof RingholdError) throw this.#reader.bad('a saved reply is not a valid outcome')
    if (savedReply.type !== 'hit') return savedReply
    // Copy the bytes, because the deduplication table keeps this reply after the receive buffer has been reused.
    const copy = { ...savedReply, value: new Uint8Array(savedReply.value) }
    return copy.tags === undefined ? copy : { ...copy, tags: new Uint8Array(copy.tags) }
  }

  keyVersion(): KeyVersion {
    const cacheChars = this.#reader.u8()
    const keyBytes = this.#reader.u16()
    const version = this.number()
    const keyVersion = { cache: this.cache(cacheChars), key: this.key(keyBytes & ~tombstoneBit), version }
    return (keyBytes & tombstoneBit) === 0 ? keyVersion : { ...keyVersion, isTombstone: true }
  }

  invalidation(): ReplicatedInvalidation {
    const cache = this.cache()
    const [flags, tag] = [this.#reader.u8(), this.#reader.u32()]
    const invalidation = {
      cache,
      tag: flags & invalidationFlags.tag ? tag : undefined,
      version: this.number(),
      ttlMs: this.number(),
    }
    if (flags & invalidationFlags.firstPhase) return { ...invalidation, isFirstPhase: true }
    return flags & invalidationFlags.delivered ? { ...invalidation, isDelivered: true } : invalidation
  }

  floors(): TokenFloor[] {
    const reader = this.#reader
    return Array.from({ length: reader.u16() }, () => {
      const token = reader.u16()
      if (token >= tokenCount) throw reader.bad(`ring token ${token} is out of range`)
      return { token, version: this.number(), dropped: this.number(), ttlMs: reader.u32() }
    })
  }

  /**
   * Reads ring token digests up to the end of the frame, and attaches to each the item of `floors` with the same token.
   */
  digests(floors: readonly TokenFloor[] = []): TokenDigest[] {
    const floorOf = new Map(floors.map((floor) => [floor.token, floor]))
    const digests: TokenDigest[] = []
    const reader = this.#reader
    while (this.more) {
      const token = reader.u16()
      if (token >= tokenCount) throw reader.bad(`ring token ${token} is out of range`)
      const digest = { token, entries: reader.u32(), low: reader.u32(), high: reader.u32() }
      const floor = floorOf.get(token)
      digests.push(floor === undefined ? digest : { ...digest, floor })
    }
    return digests
  }

  tokenSet(): TokenSet {
    return new TokenSet(new Uint8Array(this.#reader.view(tokenSetBytes)))
  }

  shortTokenSet(): TokenSet {
    const reader = this.#reader
    if (reader.end - reader.at === tokenSetBytes) return this.tokenSet()
    const tokens = new TokenSet()
    while (this.more) {
      const token = reader.u16()
      if (token >= tokenCount) throw reader.bad(`ring token ${token} is out of range`)
      tokens.add(token)
    }
    return tokens
  }

  cache(chars = this.#reader.u8()): string {
    const name = this.#caches.read(this.#reader, chars)
    if (name !== this.#checkedCache) {
      checkCacheName(name)
      this.#checkedCache = name
    }
    return name
  }

  key(bytes = this.#reader.u16()): Uint8Array {
    this.checkKeyLength(bytes)
    return this.#reader.view(bytes)
  }

  checkKeyLength(bytes: number): void {
    if (bytes < 1 || bytes > this.#limits.keyBytesMax)
      throw this.#reader.bad(`a key has ${bytes} bytes, but must have 1 to ${this.#limits.keyBytesMax}`)
  }
}

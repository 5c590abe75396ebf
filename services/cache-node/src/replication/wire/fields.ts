/** The parts that several kinds of message have: who speaks, copies, stamps, digests, sets of tokens. */
import {
  capabilities,
  checkCacheName,
  defaultLimits,
  FrameReader,
  FrameWriter,
  type Limits,
  Names,
  type Outcome,
  RingholdError,
  readAnswer,
  tagsBytes,
  ttlMsMax,
  type Version,
  writeOutcome,
  writeTags,
} from '@ringhold/sdk/protocol'
import { tokenCount } from '@ringhold/sdk/ring'
import { type Identity, type Noted, outcomeTypes } from '../dedup/dedup-table.ts'
import { TokenSet } from '../token-set.ts'
import {
  copyFlags,
  copyHeadBytes,
  cutBytes,
  cutFlags,
  digestBytes,
  envelopeHeadBytes,
  identityBytes,
  keyVersionHeadBytes,
  messageBytesMax,
  tombstoneBit,
  u53Bytes,
} from './layout.ts'
import type { Copy, Cut, Envelope, KeyReference, KeyVersion, TokenDigest, TokenFloor } from './messages.ts'

export const tokenSetBytes = tokenCount / 8
/** An answer without its value. */
const answerHeadBytesMax = 512
/** The bit of the type of an outcome that an answer follows. */
const answered = 128

export function envelopeBytes({ from }: Envelope): number {
  return envelopeHeadBytes + from.length
}

export function writeEnvelope(writer: FrameWriter, { from, incarnation, clock }: Envelope): void {
  writer.u8(from.length)
  writer.u53(incarnation)
  writer.u53(clock)
  writer.latin1(from)
}

/** How much room an answer takes at most. */
export function answerBytes(identity: Identity | undefined): number {
  const answer = identity?.answer
  if (answer === undefined) return 0
  return answerHeadBytesMax + (answer.type === 'hit' ? answer.value.length : 0)
}

export function copyBytes(copy: Copy): number {
  const head = copyHeadBytes + u53Bytes + identityBytes + copy.cache.length + copy.key.length
  const own = copy.type === 'tombstone' ? 0 : copy.contentType.length + copy.value.length + tagsBytes(copy.tags)
  return head + own + answerBytes(copy.identity)
}

/** `knows`: what the other side reads, see capabilities.ts. */
export function writeCopy(writer: FrameWriter, copy: Copy, knows: number): void {
  const { cache, key, version, ttlMs } = copy
  const tags = copy.type === 'tombstone' ? undefined : copy.tags
  const isLarge = copy.type === 'entry' && copy.value.length > defaultLimits.valueBytesMax
  // Who keeps no tags would keep the entry when one of them is invalidated, and who takes no large values would read nothing more.
  // It is as good as deleted there.
  const needed = (tags === undefined ? 0 : capabilities.cuts) | (isLarge ? capabilities.largeValues : 0)
  if ((knows & needed) !== needed) {
    writeCopy(writer, { type: 'tombstone', cache, key, version, ttlMs: ttlMs ?? ttlMsMax }, knows)
    return
  }
  const identity = (knows & capabilities.identity) === 0 ? undefined : copy.identity
  const contentType = copy.type === 'tombstone' ? '' : copy.contentType
  const flags = (copy.type === 'tombstone' ? copyFlags.tombstone : 0) | (ttlMs === undefined ? 0 : copyFlags.ttl)
  const isAnswered = identity?.answer !== undefined
  const more = (isAnswered ? copyFlags.answer : 0) | (tags === undefined ? 0 : copyFlags.tags)
  writer.u8(flags | (identity === undefined ? 0 : copyFlags.identity) | more)
  writer.u8(cache.length)
  writer.u8(contentType.length)
  writer.u16(key.length)
  writer.u32(copy.type === 'tombstone' ? 0 : copy.value.length)
  writer.u53(version)
  // Whole milliseconds, never fewer than there are: an entry may not expire early.
  if (ttlMs !== undefined) writer.u53(Math.max(0, Math.ceil(ttlMs)))
  if (identity !== undefined) writeIdentity(writer, identity)
  if (identity?.answer !== undefined) writeAnswer(writer, identity.answer)
  if (tags !== undefined) writeTags(writer, tags)
  writer.latin1(cache)
  writer.raw(key)
  writer.latin1(contentType)
  if (copy.type === 'entry') writer.raw(copy.value)
}

function writeIdentity(writer: FrameWriter, { client, sequence }: Identity): void {
  writer.u53(client)
  writer.u32(sequence)
}

/** For the frames of answers. */
const inner = new FrameWriter()

function writeAnswer(writer: FrameWriter, answer: Outcome): void {
  writeOutcome(inner, 0, answer)
  writer.u32(inner.length)
  writer.raw(inner.bytes)
  inner.clear()
}

export function writeOutcomes(writer: FrameWriter, outcomes: readonly Noted[]): void {
  writer.u32(outcomes.length)
  for (const noted of outcomes) {
    writeIdentity(writer, noted)
    writer.u53(noted.version)
    writer.u16(noted.token)
    writer.u8(outcomeTypes.indexOf(noted.type) | (noted.answer === undefined ? 0 : answered))
    if (noted.answer !== undefined) writeAnswer(writer, noted.answer)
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

export function cutsBytes(cuts: readonly Cut[]): number {
  return cuts.reduce((bytes, { cache }) => bytes + cutBytes + cache.length, 0)
}

export function writeCuts(writer: FrameWriter, cuts: readonly Cut[]): void {
  for (const { cache, tag, version, ttlMs, isComing, isDelivered } of cuts) {
    writer.u8(cache.length)
    writer.latin1(cache)
    writer.u8(
      (tag === undefined ? 0 : cutFlags.tag) |
        (isComing ? cutFlags.coming : 0) |
        (isDelivered ? cutFlags.delivered : 0),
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

export function digestsBytes(digests: readonly TokenDigest[]): number {
  return digests.length * digestBytes
}

function answerIn(frame: Uint8Array): Outcome | RingholdError {
  const reader = new FrameReader({ frameBytesMax: messageBytesMax, fault: 'RINGHOLD_BAD_REPLY' })
  try {
    reader.feed(frame)
    return reader.next() ? readAnswer(reader) : reader.bad('it is not whole')
  } catch (error) {
    return error as RingholdError
  }
}

/** Fields reads these parts from where a reader stands. Keys and values are views of what was received. */
export class Fields {
  readonly #reader: FrameReader
  readonly #limits: Limits
  readonly #names = new Names()
  readonly #caches = new Names()
  readonly #contentTypes = new Names()
  #checkedCache: string | undefined

  constructor(reader: FrameReader, limits: Limits) {
    this.#reader = reader
    this.#limits = limits
  }

  /** more tells whether the frame goes on. */
  get more(): boolean {
    return this.#reader.at < this.#reader.end
  }

  envelope(): Envelope {
    const chars = this.#reader.u8()
    const incarnation = this.number()
    const clock = this.number()
    return { from: this.#names.read(this.#reader, chars), incarnation, clock }
  }

  number(): number {
    const number = this.#reader.u53()
    if (Number.isNaN(number)) throw this.#reader.bad('a number is out of range')
    return number
  }

  text(): string {
    return this.#names.read(this.#reader, this.#reader.u8())
  }

  copy(): Copy {
    const reader = this.#reader
    const flags = reader.u8()
    const cacheChars = reader.u8()
    const contentTypeChars = reader.u8()
    const keyBytes = reader.u16()
    const valueBytes = reader.u32()
    if (valueBytes > this.#limits.valueBytesMax) throw reader.bad(`a value has ${valueBytes} bytes`)
    const version = this.number()
    const ttlMs = (flags & copyFlags.ttl) === 0 ? undefined : this.number()
    const named = (flags & copyFlags.identity) === 0 ? undefined : this.#identity()
    const identity = (flags & copyFlags.answer) === 0 ? named : { ...(named as Identity), answer: this.#answer() }
    const tags = (flags & copyFlags.tags) === 0 ? undefined : reader.view(reader.u16())
    const cache = this.cache(cacheChars)
    const key = this.key(keyBytes)
    const contentType = this.#contentTypes.read(reader, contentTypeChars)
    const value = reader.view(valueBytes)
    if ((flags & copyFlags.tombstone) === 0)
      return { type: 'entry', cache, key, version, value, contentType, tags, ttlMs, identity }
    if (ttlMs === undefined) throw reader.bad('a tombstone has no end')
    return { type: 'tombstone', cache, key, version, ttlMs, identity }
  }

  outcomes(): Noted[] {
    const outcomes: Noted[] = []
    for (let left = this.#reader.u32(); left > 0; left--) {
      const { client, sequence } = this.#identity()
      const [version, token, number] = [this.number(), this.#reader.u16(), this.#reader.u8()]
      const type = outcomeTypes[number & ~answered]
      if (type === undefined || token >= tokenCount) throw this.#reader.bad('there is no such outcome')
      const answer = number < answered ? undefined : this.#answer()
      outcomes.push({ client, sequence, version, token, type, answer })
    }
    return outcomes
  }

  #identity(): Identity {
    return { client: this.number(), sequence: this.#reader.u32() }
  }

  #answer(): Outcome {
    // A copy: it is kept for longer than what was received.
    const bytes = new Uint8Array(this.#reader.view(this.#reader.u32()))
    const answer = answerIn(bytes)
    if (answer instanceof RingholdError) throw this.#reader.bad('it holds no outcome')
    return answer
  }

  keyVersion(): KeyVersion {
    const cacheChars = this.#reader.u8()
    const keyBytes = this.#reader.u16()
    const version = this.number()
    const keyVersion = { cache: this.cache(cacheChars), key: this.key(keyBytes & ~tombstoneBit), version }
    return (keyBytes & tombstoneBit) === 0 ? keyVersion : { ...keyVersion, isTombstone: true }
  }

  cut(): Cut {
    const cache = this.cache()
    const [flags, tag] = [this.#reader.u8(), this.#reader.u32()]
    const cut = { cache, tag: flags & cutFlags.tag ? tag : undefined, version: this.number(), ttlMs: this.number() }
    if (flags & cutFlags.coming) return { ...cut, isComing: true }
    return flags & cutFlags.delivered ? { ...cut, isDelivered: true } : cut
  }

  floors(): TokenFloor[] {
    const reader = this.#reader
    return Array.from({ length: reader.u16() }, () => {
      const token = reader.u16()
      if (token >= tokenCount) throw reader.bad(`there is no token ${token}`)
      return { token, version: this.number(), dropped: this.number(), ttlMs: reader.u32() }
    })
  }

  /** Reads digests up to the end of the frame, and gives each its floor. */
  digests(floors: readonly TokenFloor[] = []): TokenDigest[] {
    const floorOf = new Map(floors.map((floor) => [floor.token, floor]))
    const digests: TokenDigest[] = []
    const reader = this.#reader
    while (this.more) {
      const token = reader.u16()
      if (token >= tokenCount) throw reader.bad(`there is no token ${token}`)
      const digest = { token, entries: reader.u32(), low: reader.u32(), high: reader.u32() }
      const floor = floorOf.get(token)
      digests.push(floor === undefined ? digest : { ...digest, floor })
    }
    return digests
  }

  tokenSet(): TokenSet {
    return new TokenSet(new Uint8Array(this.#reader.view(tokenSetBytes)))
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
    if (bytes < 1 || bytes > this.#limits.keyBytesMax) throw this.#reader.bad(`a key has ${bytes} bytes`)
    return this.#reader.view(bytes)
  }
}

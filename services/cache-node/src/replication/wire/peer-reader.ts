/**
 * Decodes peer requests and replies from the chunks of a stream, and validates their sizes, numbers and names. Records
 * and borrowed commands point into the chunk and are valid only until `next()`; everything else is copied. The records
 * of an 'apply' request stay encoded, and are validated as the replica applies them.
 *
 * A malformed frame throws a RingholdError with the configured code, after which the reader cannot be used.
 */
import {
  type ErrorCode,
  FrameReader,
  type FrameRoom,
  frameTypes,
  type Limits,
  RingholdError,
  readAnswer,
  type Version,
} from '@ringhold/sdk/internal/protocol'
import { BlockAllocator } from '../block-allocator.ts'
import { NodeCommand } from '../node-command.ts'
import { FieldReader } from './fields.ts'
import { ForwardedReader } from './forwarded.ts'
import { applyResults, frameFlags, messageBytesMax, peerFrames } from './layout.ts'
import type {
  KeyVersion,
  PageEnd,
  PeerEnvelope,
  PeerReply,
  PeerRequest,
  ReplicatedInvalidation,
  TokenFloor,
  TokenKeyCount,
} from './messages.ts'
import { estimateCount } from './records.ts'

export interface PeerReaderOptions {
  readonly limits: Limits
  /** The error code for malformed frames, which depends on whether this side reads requests or replies. */
  readonly fault: ErrorCode
  /** Provides the buffers for messages that span several chunks. Default: each such message allocates its own. */
  readonly room?: FrameRoom
}

/** The request types whose keys are used after the frame has been read, so their bytes must be retained. */
const requestsWithKeys: ReadonlySet<number> = new Set([peerFrames.fetch, peerFrames.evict, peerFrames.scan])
/** The reply types that are fully processed on arrival or copy their own bytes, so the frame need not be retained. */
const transientReplies: ReadonlySet<number> = new Set([peerFrames.applied, peerFrames.records, peerFrames.answers])
/** A forwarded `set` command of at least this many bytes is used directly from the receive buffer, without a copy. */
const borrowedBytesMin = 65_536
/** The offset of the type in a frame's header. */
const typeAt = 8

export class PeerReader extends FrameReader {
  readonly #fields: FieldReader
  /** Reads the client frames that are nested in peer frames. */
  readonly #inner: FrameReader
  readonly #forwarded = new ForwardedReader()
  readonly #memory = new BlockAllocator()
  /**
   * The number of items read from the current chunk of the stream. An item is a replicated record, or a replica's
   * acknowledgement of one record.
   */
  recordsRead = 0

  constructor({ limits, fault, room }: PeerReaderOptions) {
    super({ frameBytesMax: messageBytesMax, fault, ...(room && { room }) })
    this.#inner = new FrameReader({ frameBytesMax: messageBytesMax, fault })
    this.#fields = new FieldReader(this, limits)
  }

  /** Adds a chunk. The previous chunk must be fully consumed, which means that `next()` has returned false. */
  override feed(chunk: Uint8Array): void {
    super.feed(chunk)
    this.recordsRead = 0
  }

  /** Decodes the current frame as a request. */
  request(): { readonly envelope: PeerEnvelope; readonly request: PeerRequest } {
    if (requestsWithKeys.has(this.type)) this.keep()
    const envelope = this.#fields.envelope()
    const request = this.#request(envelope)
    this.done()
    return { envelope, request }
  }

  /** Decodes the current frame as a reply. */
  reply(): { readonly envelope: PeerEnvelope; readonly reply: PeerReply } {
    if (!transientReplies.has(this.type)) this.keep()
    const envelope = this.#fields.envelope(this.#has(frameFlags.busy))
    const missesWrites = this.#has(frameFlags.missesWrites) && this.type !== peerFrames.released
    const reply = this.#reply()
    this.done()
    return { envelope: missesWrites ? { ...envelope, missesWrites } : envelope, reply }
  }

  #request({ clock }: PeerEnvelope): PeerRequest {
    const fields = this.#fields
    switch (this.type) {
      case peerFrames.apply:
        return { type: 'apply', records: this.#records() }
      case peerFrames.command:
        return this.#command(clock)
      case peerFrames.commands:
        return { type: 'commands', client: fields.number(), frames: this.#copyOfRest() }
      case peerFrames.permit:
        return {
          type: 'permit',
          ring: fields.text(),
          incarnation: fields.number(),
          number: fields.number(),
          tokens: fields.shortTokenSet(),
        }
      case peerFrames.claim:
        return { type: 'claim', ring: fields.text(), tokens: fields.tokenSet() }
      case peerFrames.follow:
        return { type: 'follow', number: fields.number(), tokens: fields.shortTokenSet() }
      case peerFrames.announce:
        return { type: 'announce', tokens: fields.tokenSet() }
      case peerFrames.compare: {
        const digests = fields.digests(this.#floors())
        return { type: 'compare', digests, ...(this.#has(frameFlags.unapplied) && { wantsUnapplied: true }) }
      }
      case peerFrames.verify: {
        const digest = { entries: this.u32(), low: this.u32(), high: this.u32() }
        return { type: 'verify', digest, tokens: fields.tokenSet() }
      }
      case peerFrames.list:
        return this.#page('list')
      case peerFrames.pull:
        return this.#page('pull')
      case peerFrames.fetch:
        return { type: 'fetch', references: this.#keyVersions().map(({ cache, key }) => ({ cache, key })) }
      case peerFrames.evict:
        return { type: 'evict', keyVersions: this.#keyVersions() }
      case peerFrames.invalidate: {
        const ring = this.#has(frameFlags.ring) && { ring: fields.text() }
        return { type: 'invalidate', invalidations: this.#invalidations(), ...ring }
      }
      case peerFrames['missed-invalidations']:
        return { type: 'missed-invalidations', from: fields.number(), isWholeLog: fields.number() === 1 }
      case peerFrames.scan:
        return this.#scan()
      default:
        throw this.bad('unknown request type')
    }
  }

  #reply(): PeerReply {
    const fields = this.#fields
    switch (this.type) {
      case peerFrames.applied:
        return this.#applied()
      case peerFrames.answer:
        return this.#answer()
      case peerFrames.answers:
        return { type: 'answers', frames: this.#copyOfRest() }
      case peerFrames.released:
        return this.#released()
      case peerFrames['other-ring']:
        return { type: 'other-ring', ring: fields.text() }
      case peerFrames.compared:
        return this.#compared()
      case peerFrames.keyVersions: {
        const end = this.#pageEnd()
        return { type: 'keyVersions', keyVersions: this.#keyVersions(), ...end }
      }
      case peerFrames.records: {
        const end = this.#pageEnd()
        return { type: 'records', records: this.#records(), ...end }
      }
      case peerFrames.invalidations:
        return { type: 'invalidations', position: fields.number(), invalidations: this.#invalidations() }
      case peerFrames.scanned:
        return this.#scanned()
      case peerFrames.keyCounts:
        return this.#keyCounts()
      case peerFrames.permitted:
        return { type: 'permitted', isAccepted: this.u8() === 1, takenOver: fields.shortTokenSet() }
      case peerFrames.followed:
        return {
          type: 'followed',
          isKnown: this.u8() === 1,
          isEmpty: this.u8() === 1,
          entries: fields.number(),
          tokens: fields.shortTokenSet(),
        }
      case peerFrames.noted:
        return { type: 'noted' }
      default:
        throw this.bad('unknown reply type')
    }
  }

  #copyOfRest(): Uint8Array {
    const copy = this.#memory.allocate(this.end - this.at)
    copy.set(this.rest())
    this.release()
    return copy
  }

  #command(clock: Version): PeerRequest {
    const client = this.#has(frameFlags.idempotencyKey) ? this.#fields.number() : 0
    const guard = this.#has(frameFlags.guard) && { guard: { version: this.#fields.number(), leftMs: this.u32() } }
    // Leave a large `set` in the receive buffer, because replication copies its value anyway.
    const isBorrowed =
      client !== 0 && this.end - this.at >= borrowedBytesMin && this.bytes[this.at + typeAt] === frameTypes.set
    if (!isBorrowed) this.keep()
    const command = this.#forwarded.onlyCommand(this.rest(), client)
    if (command instanceof NodeCommand) command.isBorrowed = isBorrowed
    if (command instanceof NodeCommand && command.sentMs > 0) command.reserved = clock - command.sentMs
    const failover = this.#has(frameFlags.failover) && { failover: true }
    const hedge = this.#has(frameFlags.hedge) && { hedge: true }
    const doubt = command instanceof NodeCommand && command.id > 0 && { inDoubtMs: command.id }
    const orphaned = this.#has(frameFlags.orphaned) && { isOrphaned: true }
    return { type: 'command', command, ...failover, ...hedge, ...guard, ...doubt, ...orphaned }
  }

  #released(): PeerReply {
    const fields = this.#fields
    const floors = this.#floors()
    const missed = this.#has(frameFlags.missedInvalidations) && { invalidationLogEnd: fields.number() }
    const invalidations = this.#has(frameFlags.invalidations) && {
      invalidations: Array.from({ length: this.u16() }, () => fields.invalidation()),
    }
    const held = fields.tokenSet()
    const dedup = this.#has(frameFlags.idempotencyKey) && { dedupEntries: fields.dedupEntries() }
    const coverage = this.#has(frameFlags.coverage) && {
      coveredMs: Array.from({ length: this.u16() }, () => this.u32()),
    }
    return {
      type: 'released',
      held,
      digests: fields.digests(floors),
      ...dedup,
      ...coverage,
      ...invalidations,
      ...missed,
    }
  }

  #answer(): PeerReply {
    const answer = readAnswer(this.#innerFrame())
    return answer instanceof RingholdError ? { type: 'refused', error: answer } : { type: 'outcome', outcome: answer }
  }

  #innerFrame(): FrameReader {
    const inner = this.#inner
    inner.feed(this.rest())
    if (!inner.next() || inner.unread > 0) throw this.bad('expected exactly one complete nested frame')
    return inner
  }

  #applied(): PeerReply {
    const applied = new Array<(typeof applyResults)[number]>(this.end - this.at)
    for (let at = 0; at < applied.length; at++) {
      const number = this.u8()
      const result = applyResults[number]
      if (result === undefined) throw this.bad(`unknown apply result ${number}`)
      applied[at] = result
    }
    this.recordsRead += applied.length
    return { type: 'applied', results: applied }
  }

  #page(type: 'list' | 'pull'): PeerRequest {
    const cursor = this.#cursor()
    const bytesMax = this.u32()
    return { type, tokens: this.#fields.tokenSet(), cursor, bytesMax }
  }

  #compared(): PeerReply {
    const floors = this.#floors()
    const unapplied = this.#has(frameFlags.unapplied) && {
      unapplied: Array.from({ length: this.u16() }, () => this.u16()),
    }
    const count = this.u16()
    const digests = this.#fields.digests(floors)
    if (count > digests.length) throw this.bad(`expected at least ${count} digests, but got ${digests.length}`)
    return { type: 'compared', differing: digests.slice(0, count), known: digests.slice(count), ...unapplied }
  }

  #scan(): PeerRequest {
    const fields = this.#fields
    const ring = fields.text()
    const token = this.u16()
    const keysMax = this.u32()
    const cache = fields.cache()
    const prefix = this.view(this.u16())
    const after = this.view(this.u16())
    const from = { token, after: after.length > 0 ? after : undefined }
    return {
      type: 'scan',
      ring,
      cache,
      prefix,
      from,
      keysMax,
      ...(this.#has(frameFlags.clearing) && { isClearing: true }),
      ...(this.#has(frameFlags.stale) && { includesStale: true }),
      ...(this.#has(frameFlags.counting) && { isCounting: true }),
    }
  }

  #scanned(): PeerReply {
    const to = this.u16()
    const keys: Uint8Array[] = []
    while (this.#fields.more) keys.push(this.#fields.key())
    return { type: 'scanned', keys, to }
  }

  #keyCounts(): PeerReply {
    const to = this.u16()
    const counts: TokenKeyCount[] = []
    while (this.#fields.more) counts.push({ token: this.u16(), count: this.u32() })
    return { type: 'keyCounts', counts, to }
  }

  #records(): Uint8Array {
    const records = this.rest()
    this.recordsRead += estimateCount(records)
    return records
  }

  #keyVersions(): KeyVersion[] {
    const keyVersions: KeyVersion[] = []
    while (this.#fields.more) keyVersions.push(this.#fields.keyVersion())
    return keyVersions
  }

  #invalidations(): ReplicatedInvalidation[] {
    const invalidations: ReplicatedInvalidation[] = []
    while (this.#fields.more) invalidations.push(this.#fields.invalidation())
    return invalidations
  }

  #floors(): TokenFloor[] | undefined {
    return this.#has(frameFlags.floors) ? this.#fields.floors() : undefined
  }

  #pageEnd(): PageEnd {
    const cursor = this.#cursor()
    const floors = this.#floors()
    return floors === undefined ? { cursor } : { cursor, floors }
  }

  #cursor(): number | undefined {
    return this.#has(frameFlags.cursor) ? this.#fields.number() : undefined
  }

  #has(flag: number): boolean {
    return (this.flags & flag) !== 0
  }
}

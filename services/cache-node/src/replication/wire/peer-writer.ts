/** Encodes peer requests and replies into one buffer, so that they can be sent with a single socket write. */
import { FrameWriter, type WriterMemory, writeError, writeOutcome } from '@ringhold/sdk/internal/protocol'
import { halved } from '../dedup/dedup-table.ts'
import { NodeCommand } from '../node-command.ts'
import type { TokenSet } from '../token-set.ts'
import {
  digestsBytes,
  envelopeBytes,
  invalidationsBytes,
  keyVersionBytes,
  savedReplyBytes,
  tokenSetBytes,
  writeDedupEntries,
  writeDigests,
  writeEnvelope,
  writeFloors,
  writeInvalidations,
  writeKeyVersion,
  writeShortTokenSet,
} from './fields.ts'
import { writeForwarded } from './forwarded.ts'
import {
  applyResults,
  dedupEntryBytes,
  digestBytes,
  floorBytes,
  frameFlags,
  keyCountBytes,
  messageBytesMax,
  peerFrames,
  u53Bytes,
} from './layout.ts'
import type { KeyReference, PeerEnvelope, PeerReply, PeerRequest, TokenDigest, TokenFloor } from './messages.ts'

/** The size of a count field. Two bytes are enough for the number of ring tokens. */
const countBytes = 2
const guardBytes = 12

type FrameKind = keyof typeof peerFrames
type Versioned = KeyReference & { readonly version?: number; readonly isTombstone?: boolean }

/** The optional header fields of a peer frame. */
interface Extras {
  readonly cursor?: number | undefined
  readonly flags?: number
  readonly floors?: readonly TokenFloor[] | undefined
}

const none: Extras = {}
const noBytes = new Uint8Array(0)
/** The values to encode for a command without an idempotency key. */
const withoutIdempotencyKey = { client: 0, sequence: 0, leftMs: 0, reserved: 0 }
const noEnvelope: PeerEnvelope = { from: '', incarnation: 0, clock: 0 }

export class PeerWriter extends FrameWriter {
  /** The request id and sender header (envelope) of the message being encoded. */
  #id = 0
  #envelope = noEnvelope
  #envelopeFlags = 0

  /** `memory` provides the buffers for output beyond 16 KiB. Default: the writer allocates its own. */
  constructor(memory?: WriterMemory) {
    super(undefined, memory)
  }

  /** Appends a request. Returns false, and writes nothing, if it would exceed `messageBytesMax`. */
  request(
    id: number,
    { envelope, request }: { readonly envelope: PeerEnvelope; readonly request: PeerRequest },
  ): boolean {
    this.#id = id
    this.#envelope = envelope
    this.#envelopeFlags = 0
    switch (request.type) {
      case 'apply':
        return this.#bytes('apply', request.records)
      case 'command':
        return this.#command(request)
      case 'commands':
        return this.#commands(request)
      case 'permit':
        return this.#permit(request)
      case 'claim':
        return this.#claim(request)
      case 'follow':
        return this.#follow(request)
      case 'announce':
        return this.#announce(request.tokens)
      case 'compare':
        return this.#compare(request)
      case 'verify':
        return this.#verify(request)
      case 'list':
      case 'pull':
        return this.#page(request)
      case 'fetch':
        return this.#keyVersions('fetch', request.references)
      case 'evict':
        return this.#keyVersions('evict', request.keyVersions)
      case 'invalidate':
        return this.#invalidate(request)
      case 'missed-invalidations':
        return this.#missedInvalidations(request)
      case 'scan':
        return this.#scan(request)
    }
  }

  /**
   * Appends the reply to the request with this id. Returns false, and writes nothing, if it would exceed
   * `messageBytesMax`.
   */
  reply(id: number, { envelope, reply }: { readonly envelope: PeerEnvelope; readonly reply: PeerReply }): boolean {
    this.#id = id
    this.#envelope = envelope
    this.#envelopeFlags = envelope.isBusy ? frameFlags.busy : 0
    if (envelope.missesWrites && reply.type !== 'released') this.#envelopeFlags |= frameFlags.missesWrites
    switch (reply.type) {
      case 'applied':
        return this.#applied(reply.results)
      case 'answers':
        return this.#bytes('answers', reply.frames)
      case 'outcome':
      case 'refused':
        return this.#answer(reply)
      case 'released':
        return this.#released(reply)
      case 'other-ring':
        return this.#otherRing(reply.ring)
      case 'compared':
        return this.#compared(reply)
      case 'keyVersions':
        return this.#keyVersions('keyVersions', reply.keyVersions, reply)
      case 'records':
        return this.#bytes('records', reply.records, reply)
      case 'invalidations':
        return this.#invalidations(reply)
      case 'scanned':
        return this.#scanned(reply)
      case 'keyCounts':
        return this.#keyCounts(reply)
      case 'permitted':
        return this.#permitted(reply)
      case 'followed':
        return this.#followed(reply)
      case 'noted':
        return this.#begin('noted', 0) && this.#end()
    }
  }

  #command({
    command,
    failover,
    hedge,
    guard,
    inDoubtMs = 0,
    isOrphaned,
  }: Extract<PeerRequest, { type: 'command' }>): boolean {
    const view = command instanceof NodeCommand ? command : withoutIdempotencyKey
    const { client, sequence, leftMs, reserved } = view
    const sentMs = reserved === 0 ? 0 : Math.min(this.#envelope.clock - reserved, 0xffff_ffff)
    const route =
      (failover ? frameFlags.failover : 0) | (hedge ? frameFlags.hedge : 0) | (isOrphaned ? frameFlags.orphaned : 0)
    const flags = route | (client > 0 ? frameFlags.idempotencyKey : 0) | (guard ? frameFlags.guard : 0)
    const start = this.length
    this.#begin('command', u53Bytes + guardBytes, { flags })
    if (client > 0) this.u53(client)
    if (guard !== undefined) {
      this.u53(guard.version)
      this.u32(guard.leftMs)
    }
    const id = Math.min(inDoubtMs, 0xffff_ffff)
    writeForwarded(this, command, { id, isDirect: false, sequence, sentMs, leftMs, hasValueLimit: true })
    return this.#endAround(start)
  }

  #commands({ client, frames }: Extract<PeerRequest, { type: 'commands' }>): boolean {
    if (!this.#begin('commands', u53Bytes + frames.length)) return false
    this.u53(client)
    this.raw(frames)
    return this.#end()
  }

  /** Appends the reply to a forwarded command: a peer frame that wraps the command's outcome or error. */
  #answer(reply: Extract<PeerReply, { type: 'outcome' | 'refused' }>): boolean {
    const start = this.length
    this.#begin('answer', 0)
    if (reply.type === 'outcome') writeOutcome(this, 0, reply.outcome)
    else writeError(this, 0, reply.error)
    return this.#endAround(start)
  }

  /**
   * Finishes the peer frame that begins at offset `start` and wraps client frames. If it is too large, removes it and
   * returns false.
   */
  #endAround(start: number): boolean {
    const fits = this.length - start <= messageBytesMax
    if (fits) this.end(start)
    else if (start === 0) this.clear()
    else this.length = start
    return fits
  }

  #applied(applied: readonly (typeof applyResults)[number][]): boolean {
    if (!this.#begin('applied', applied.length)) return false
    for (const result of applied) this.u8(applyResults.indexOf(result))
    return this.#end()
  }

  #bytes(kind: FrameKind, bytes: Uint8Array, extras = none): boolean {
    if (!this.#begin(kind, bytes.length, extras)) return false
    this.raw(bytes)
    return this.#end()
  }

  #keyVersions(kind: FrameKind, keyVersions: readonly Versioned[], extras = none): boolean {
    let bytes = 0
    for (const keyVersion of keyVersions) bytes += keyVersionBytes(keyVersion)
    if (!this.#begin(kind, bytes, extras)) return false
    const marksTombstones = kind === 'keyVersions'
    for (const keyVersion of keyVersions) {
      writeKeyVersion(this, keyVersion, keyVersion.version ?? 0, marksTombstones && keyVersion.isTombstone)
    }
    return this.#end()
  }

  #announce(tokens: TokenSet): boolean {
    if (!this.#begin('announce', tokenSetBytes)) return false
    this.raw(tokens.bits)
    return this.#end()
  }

  /**
   * Encodes the reply that hands ring tokens over to a peer. Drops the oldest deduplication entries if the frame would
   * be too long.
   */
  #released(reply: Extract<PeerReply, { type: 'released' }>): boolean {
    const { held, digests, dedupEntries: entries = [], invalidations = [], invalidationLogEnd, coveredMs } = reply
    const coverageBytes = coveredMs === undefined ? 0 : countBytes + 4 * coveredMs.length
    const entriesBytes = entries.reduce(
      (sum, entry) => sum + dedupEntryBytes + savedReplyBytes(entry),
      entries.length > 0 ? 4 : 0,
    )
    const bytes =
      tokenSetBytes + digestsBytes(digests) + entriesBytes + countBytes + invalidationsBytes(invalidations) + u53Bytes
    const flags =
      (entries.length > 0 ? frameFlags.idempotencyKey : 0) | (invalidations.length > 0 ? frameFlags.invalidations : 0)
    const missed = invalidationLogEnd === undefined ? 0 : frameFlags.missedInvalidations
    const coverage = coveredMs === undefined ? 0 : frameFlags.coverage
    if (
      !this.#begin('released', bytes + coverageBytes, { flags: flags | missed | coverage, floors: floorsIn(digests) })
    ) {
      const newer = halved(entries)
      return entries.length > 0 && this.#released({ ...reply, dedupEntries: newer })
    }
    if (invalidationLogEnd !== undefined) this.u53(invalidationLogEnd)
    if (invalidations.length > 0) {
      this.u16(invalidations.length)
      writeInvalidations(this, invalidations)
    }
    this.raw(held.bits)
    if (entries.length > 0) writeDedupEntries(this, entries)
    if (coveredMs !== undefined) {
      this.u16(coveredMs.length)
      for (const ms of coveredMs) this.u32(ms)
    }
    writeDigests(this, digests)
    return this.#end()
  }

  #invalidate({ invalidations, ring }: Extract<PeerRequest, { type: 'invalidate' }>): boolean {
    const hasRing = ring !== undefined
    const bytes = invalidationsBytes(invalidations) + (hasRing ? 1 + ring.length : 0)
    if (!this.#begin('invalidate', bytes, { flags: hasRing ? frameFlags.ring : 0 })) return false
    if (hasRing) this.#text(ring)
    writeInvalidations(this, invalidations)
    return this.#end()
  }

  #missedInvalidations({ from, isWholeLog }: Extract<PeerRequest, { type: 'missed-invalidations' }>): boolean {
    if (!this.#begin('missed-invalidations', 2 * u53Bytes)) return false
    this.u53(from)
    this.u53(Number(isWholeLog))
    return this.#end()
  }

  #invalidations({ invalidations, position }: Extract<PeerReply, { type: 'invalidations' }>): boolean {
    if (!this.#begin('invalidations', u53Bytes + invalidationsBytes(invalidations))) return false
    this.u53(position)
    writeInvalidations(this, invalidations)
    return this.#end()
  }

  #compare({ digests, wantsUnapplied }: Extract<PeerRequest, { type: 'compare' }>): boolean {
    const flags = wantsUnapplied ? frameFlags.unapplied : 0
    if (!this.#begin('compare', digestsBytes(digests), { flags, floors: floorsIn(digests) })) return false
    writeDigests(this, digests)
    return this.#end()
  }

  #verify({ digest, tokens }: Extract<PeerRequest, { type: 'verify' }>): boolean {
    if (!this.#begin('verify', digestBytes + tokenSetBytes)) return false
    this.u32(digest.entries)
    this.u32(digest.low)
    this.u32(digest.high)
    this.raw(tokens.bits)
    return this.#end()
  }

  #compared({ differing, known, unapplied }: Extract<PeerReply, { type: 'compared' }>): boolean {
    const unappliedBytes = unapplied === undefined ? 0 : countBytes + 2 * unapplied.length
    const bytes = unappliedBytes + countBytes + digestsBytes(differing) + digestsBytes(known)
    const flags = unapplied === undefined ? 0 : frameFlags.unapplied
    if (!this.#begin('compared', bytes, { flags, floors: floorsIn([...differing, ...known]) })) return false
    if (unapplied !== undefined) {
      this.u16(unapplied.length)
      for (const token of unapplied) this.u16(token)
    }
    this.u16(differing.length)
    writeDigests(this, differing)
    writeDigests(this, known)
    return this.#end()
  }

  #claim({ ring, tokens }: Extract<PeerRequest, { type: 'claim' }>): boolean {
    if (!this.#begin('claim', 1 + ring.length + tokenSetBytes)) return false
    this.#text(ring)
    this.raw(tokens.bits)
    return this.#end()
  }

  #permit({ ring, incarnation, number, tokens }: Extract<PeerRequest, { type: 'permit' }>): boolean {
    if (!this.#begin('permit', 1 + ring.length + 2 * u53Bytes + tokenSetBytes)) return false
    this.#text(ring)
    this.u53(incarnation)
    this.u53(number)
    writeShortTokenSet(this, tokens)
    return this.#end()
  }

  #permitted({ isAccepted, takenOver }: Extract<PeerReply, { type: 'permitted' }>): boolean {
    if (!this.#begin('permitted', 1 + tokenSetBytes)) return false
    this.u8(Number(isAccepted))
    writeShortTokenSet(this, takenOver)
    return this.#end()
  }

  #follow({ number, tokens }: Extract<PeerRequest, { type: 'follow' }>): boolean {
    if (!this.#begin('follow', u53Bytes + tokenSetBytes)) return false
    this.u53(number)
    writeShortTokenSet(this, tokens)
    return this.#end()
  }

  #followed({ isKnown, isEmpty, entries, tokens }: Extract<PeerReply, { type: 'followed' }>): boolean {
    if (!this.#begin('followed', 2 + u53Bytes + tokenSetBytes)) return false
    this.u8(Number(isKnown))
    this.u8(Number(isEmpty))
    this.u53(entries)
    writeShortTokenSet(this, tokens)
    return this.#end()
  }

  #otherRing(ring: string): boolean {
    if (!this.#begin('other-ring', 1 + ring.length)) return false
    this.#text(ring)
    return this.#end()
  }

  #page({ type, cursor, bytesMax, tokens }: Extract<PeerRequest, { type: 'list' | 'pull' }>): boolean {
    if (!this.#begin(type, 4 + tokenSetBytes, { cursor })) return false
    this.u32(bytesMax)
    this.raw(tokens.bits)
    return this.#end()
  }

  #scan(request: Extract<PeerRequest, { type: 'scan' }>): boolean {
    const { ring, cache, prefix, from, keysMax, isClearing, includesStale, isCounting } = request
    const { token, after = noBytes } = from
    const flags =
      (isClearing ? frameFlags.clearing : 0) |
      (includesStale ? frameFlags.stale : 0) |
      (isCounting ? frameFlags.counting : 0)
    if (!this.#begin('scan', 12 + ring.length + cache.length + prefix.length + after.length, { flags })) return false
    this.#text(ring)
    this.u16(token)
    this.u32(keysMax)
    this.#text(cache)
    this.#key(prefix)
    this.#key(after)
    return this.#end()
  }

  #scanned({ keys, to }: Extract<PeerReply, { type: 'scanned' }>): boolean {
    if (
      !this.#begin(
        'scanned',
        keys.reduce((bytes, key) => bytes + 2 + key.length, 2),
      )
    )
      return false
    this.u16(to)
    for (const key of keys) this.#key(key)
    return this.#end()
  }

  #keyCounts({ counts, to }: Extract<PeerReply, { type: 'keyCounts' }>): boolean {
    if (!this.#begin('keyCounts', 2 + counts.length * keyCountBytes)) return false
    this.u16(to)
    for (const { token, count } of counts) {
      this.u16(token)
      this.u32(count)
    }
    return this.#end()
  }

  #key(key: Uint8Array): void {
    this.u16(key.length)
    this.raw(key)
  }

  #text(text: string): void {
    this.u8(text.length)
    this.latin1(text)
  }

  #begin(kind: FrameKind, bytes: number, { cursor, flags = 0, floors }: Extras = none): boolean {
    const hasFloors = floors !== undefined && floors.length > 0
    const envelope = this.#envelope
    const whole = envelopeBytes(envelope) + u53Bytes + bytes + (hasFloors ? countBytes + floors.length * floorBytes : 0)
    if (whole > messageBytesMax) return false
    const optional = (cursor === undefined ? 0 : frameFlags.cursor) | (hasFloors ? frameFlags.floors : 0)
    this.begin(peerFrames[kind], this.#id, flags | optional | this.#envelopeFlags, whole)
    writeEnvelope(this, envelope)
    if (cursor !== undefined) this.u53(cursor)
    if (hasFloors) writeFloors(this, floors)
    return true
  }

  #end(): true {
    this.end()
    return true
  }
}

function floorsIn(digests: readonly TokenDigest[]): TokenFloor[] {
  return digests.flatMap(({ floor }) => floor ?? [])
}

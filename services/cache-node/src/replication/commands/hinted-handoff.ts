/**
 * Hinted handoff. Records which keys a replica missed while it was unreachable. When the replica responds again, sends
 * it the current contents of those keys, in write order.
 *
 * A hint stores a key rather than a value, so it is small and never outdated. It also carries the write's idempotency
 * key, so that the replica can deduplicate a retry. Hints are limited in size and age; anti-entropy repair covers the
 * ones that are dropped. Once the replica has confirmed a value, the hints for its other missed patches become receipts.
 */
import type { Outcome, Version } from '@ringhold/sdk/internal/protocol'
import type { Change, KeyLocation } from '../../store/store.ts'
import type { Repair } from '../anti-entropy/repair.ts'
import type { ReplicationContext } from '../context.ts'
import type { IdempotencyKey } from '../dedup/dedup-table.ts'
import type { FloorExchange } from '../floor-exchange.ts'
import type { PeerStates } from '../peer-states.ts'
import { keyReferenceText, recordOf } from '../record.ts'
import type { ReplicaProgress } from '../replica-progress.ts'
import type { RetainedAccount } from '../retained-account.ts'
import type { PeerRpc } from '../rpc.ts'
import { TokenSet } from '../token-set.ts'
import type { ReplicatedRecord, RpcResult } from '../wire/messages.ts'
import { encodeRecords, receipt } from '../wire/records.ts'
import type { Write, WriteProgress } from './in-flight-write.ts'

/** The estimated memory of a hint, not counting its key and its saved reply's value. */
const overheadBytes = 64
/**
 * The largest reply to a Redis write or a `take` that is stored with a hint, so that the replica can answer a retry.
 */
export const hintedReplyBytesMax = 1_024
/** The maximum number of hints replayed in one request. */
const batchMax = 256
/**
 * The slowest transfer rate assumed when hints are replayed to a replica. A large batch gets a longer timeout, because
 * resending a batch that is merely slow would add to the load that delays it.
 */
const slowestBytesPerMs = 2_048
const confirmedKeysKept = 1_024

interface Hint {
  readonly location: KeyLocation
  readonly version: Version
  readonly idempotencyKey: IdempotencyKey | undefined
  readonly isPatch: boolean
  readonly progress: WriteProgress
  readonly at: number
  /** The estimated memory of the hint. */
  readonly bytes: number
}

/** A hint that is being replayed, with the version of its record. */
interface SentHint {
  readonly hint: Hint
  readonly version: Version
}

interface HintBacklog {
  hints: Hint[]
  bytes: number
  /** How many hints at the front of the backlog are being replayed. */
  inFlight: number
  /** For the keys with missed patches, the version that the owner has confirmed during this replay. */
  readonly confirmed: Map<string, Version>
}

export interface HintedHandoffOptions {
  readonly context: ReplicationContext
  readonly rpc: PeerRpc
  readonly peers: PeerStates
  readonly progress: ReplicaProgress
  readonly floorExchange: FloorExchange
  readonly retained: RetainedAccount
  readonly repair: Pick<Repair, 'ownerMissed'>
  /** Called whenever an owner has missed a write. */
  readonly onMissed: (owner: string) => void
}

/**
 * Returns the idempotency key to send to a replica with a key's current record (`change`), or undefined if that record
 * no longer reflects the given write. It does if both have the same version. A newer record also counts for an
 * increment, Redis write or `take` with a short saved reply, because that reply carries the write's own version.
 */
export function idempotencyKeyIn(
  change: Change,
  { version, idempotencyKey }: Pick<Hint, 'version' | 'idempotencyKey'>,
): IdempotencyKey | undefined {
  const reply = idempotencyKey?.savedReply
  const hasShortReply =
    reply?.type === 'counted' || (reply?.type === 'hit' && reply.value.length <= hintedReplyBytesMax)
  const isIncluded = change.version === version || (change.version > version && hasShortReply)
  return isIncluded ? idempotencyKey : undefined
}

/**
 * Returns the write's reply to store with its hint for answering retries, or undefined if it is too large. The value is
 * copied, because it may be a view of a larger buffer.
 */
function hintedReplyOf({ savedReply }: Write): Outcome | undefined {
  if (savedReply?.type !== 'hit') return savedReply
  const { value } = savedReply
  return value.length > hintedReplyBytesMax ? undefined : { ...savedReply, value: new Uint8Array(value) }
}

/** Returns whether a write was sent as a patch, and a receipt is enough for a replica to answer its retry. */
function isPatchWithReceipt({ derived, confirmation, sequence, savedReply }: Write): boolean {
  if (confirmation === undefined) return derived?.patched !== undefined
  return sequence === 0 || savedReply?.type === 'hit'
}

/** Returns the receipt for a write that the replica's value includes, or undefined if it has no idempotency key. */
function receiptFor({ location: { cache, key }, idempotencyKey }: Hint): ReplicatedRecord | undefined {
  return idempotencyKey && { ...receipt, cache, key, idempotencyKey }
}

export class HintedHandoff {
  readonly #options: HintedHandoffOptions
  readonly #context: ReplicationContext
  readonly #backlogs = new Map<string, HintBacklog>()
  #size = 0
  #retryAt = 0

  constructor(options: HintedHandoffOptions) {
    this.#options = options
    this.#context = options.context
  }

  get size(): number {
    return this.#size
  }

  /** The ring tokens that have undelivered hints. A hint counts only if its target node still owns the token. */
  get tokens(): TokenSet {
    const tokens = new TokenSet()
    for (const [owner, { hints }] of this.#backlogs) {
      for (const token of TokenSet.of(hints.map(({ location }) => location.token))) {
        if (this.#context.ring.owners(token).includes(owner)) tokens.add(token)
      }
    }
    return tokens
  }

  /** Stores a hint that an owner missed a write. If there is no space for it, the write is left to anti-entropy repair. */
  add(owner: string, write: Write, progress: WriteProgress): void {
    const { token, cache, key } = write.location
    if (write.sequence !== 0) this.#options.peers.get(owner).missed.add(token)
    this.#options.peers.missedWrite(owner)
    const savedReply = hintedReplyOf(write)
    const bytes = key.length + overheadBytes + (savedReply?.type === 'hit' ? savedReply.value.length : 0)
    if (!this.#makeSpace(bytes)) {
      this.leaveToRepair(owner, { token })
      return
    }
    // Copy the key, because it is a view that would keep the whole receive buffer alive.
    const location = { token, cache, key: new Uint8Array(key) }
    const { client, sequence } = write
    const idempotencyKey = sequence === 0 ? undefined : { client, sequence, savedReply }
    const backlog: HintBacklog = this.#backlogs.get(owner) ?? { hints: [], bytes: 0, inFlight: 0, confirmed: new Map() }
    this.#backlogs.set(owner, backlog)
    const { version } = write.change
    const isPatch = isPatchWithReceipt(write)
    backlog.hints.push({ location, version, idempotencyKey, isPatch, progress, at: this.#context.now, bytes })
    backlog.bytes += bytes
    this.#options.retained.add('hints', bytes)
    this.#size++
    this.#options.progress.setHasHints(owner, true)
    this.#options.onMissed(owner)
  }

  /** Schedules anti-entropy repair for a token in which an owner missed a write. */
  leaveToRepair(owner: string, { token }: Pick<KeyLocation, 'token'>): void {
    this.#options.repair.ownerMissed(token, owner)
    this.#options.onMissed(owner)
  }

  /** Sends an owner its next batch of hints, unless a batch is already in flight. */
  replay(owner: string): void {
    const backlog = this.#backlogs.get(owner)
    if (backlog?.inFlight === 0 && !this.#options.peers.isAway(owner)) this.#replayBatch(owner, backlog)
  }

  /** This is separate from `replay`, because V8 would allocate the closure's context after every replicated write. */
  #replayBatch(owner: string, backlog: HintBacklog): void {
    const records: ReplicatedRecord[] = []
    const sent: SentHint[] = []
    let bytes = 0
    while (records.length + 1 < batchMax && bytes < this.#context.settings.pageBytesMax) {
      const hint = backlog.hints[backlog.inFlight]
      if (hint === undefined || this.#isPending(hint)) break
      backlog.inFlight++
      const isConfirmed = hint.isPatch && hint.version <= (backlog.confirmed.get(keyReferenceText(hint.location)) ?? 0)
      const record = isConfirmed ? receiptFor(hint) : this.#recordFor(hint)
      if (record === undefined) continue
      records.push(record)
      sent.push({ hint, version: record.version })
      bytes += record.type === 'entry' ? record.value.length : 0
    }
    if (records.length === 0) {
      this.#delivered(owner, backlog)
      return
    }
    const timeoutMs = this.#context.settings.replicaTimeoutMs + Math.floor(bytes / slowestBytesPerMs)
    const { count: missed } = this.#options.peers.get(owner).missed
    const onResult = (outcome: RpcResult) => this.#replayCompleted(owner, backlog, { sent, missed, outcome })
    // A key's current value may include writes whose hints come later, or were dropped.
    const encoded = encodeRecords(records, { isAfterGap: true })
    for (const record of records) this.#context.freeValueOf(record)
    this.#options.rpc.request(owner, { type: 'apply', records: encoded }, onResult, timeoutMs)
    this.#context.effects.push({ type: 'free', bytes: new Uint8Array(encoded.buffer) })
  }

  /**
   * Returns whether a hint's write is still waiting for another replica, and this node has not stored it yet. Replaying
   * the hint would send the key's previous record.
   */
  #isPending({ location, version, progress }: Hint): boolean {
    const { store, now } = this.#context
    return !progress.hasEnded && (store.version(location, now) ?? 0) < version
  }

  /** Discards all hints. Called when the store is emptied. */
  clear(): void {
    for (const [owner, backlog] of this.#backlogs) this.#take(owner, backlog, 0, backlog.hints.length)
  }

  /** Drops expired hints and periodically retries the owners that still have a backlog. */
  tick(): void {
    const { now, settings } = this.#context
    if (now < this.#retryAt || this.#size === 0) return
    this.#retryAt = now + settings.replicaTimeoutMs
    for (const [owner, backlog] of this.#backlogs) {
      if (backlog.inFlight === 0) this.#expire(owner, backlog)
      this.replay(owner)
    }
  }

  #expire(owner: string, backlog: HintBacklog): void {
    const since = this.#context.now - this.#context.settings.hintMs
    this.#giveUp(owner, backlog, backlog.hints.findLastIndex(({ at }) => at < since) + 1)
  }

  /**
   * Drops the oldest hints of the largest backlog until a new hint fits, and returns whether it does. An owner that is
   * down for long therefore cannot keep the others from getting hints.
   */
  #makeSpace(bytes: number): boolean {
    const { retained } = this.#options
    if (bytes > retained.shareBytes) return false
    while (retained.bytes.hints + bytes > retained.shareBytes) {
      const [owner, backlog] = [...this.#backlogs].reduce((most, next) => (next[1].bytes > most[1].bytes ? next : most))
      if (backlog.inFlight === backlog.hints.length) return false
      // Drop many at once, because each removal moves the rest of the list.
      this.#giveUp(owner, backlog, Math.ceil(backlog.hints.length / 64))
    }
    return true
  }

  /** Leaves the oldest hints that are not being replayed to anti-entropy repair. */
  #giveUp(owner: string, backlog: HintBacklog, count: number): void {
    for (const { location } of this.#take(owner, backlog, backlog.inFlight, count)) this.leaveToRepair(owner, location)
  }

  #replayCompleted(
    owner: string,
    backlog: HintBacklog,
    { sent, missed, outcome }: { sent: readonly SentHint[]; missed: number; outcome: RpcResult },
  ): void {
    if (this.#backlogs.get(owner) !== backlog) return
    if (outcome.type !== 'reply' || outcome.reply.type !== 'applied') {
      // The probe tells the owner that it is missing writes. Those that became hints at once have caused no probe.
      if (outcome.type !== 'reply') this.#options.peers.probe(owner)
      backlog.inFlight = 0
      return
    }
    const { results } = outcome.reply
    for (const [at, { hint, version }] of sent.entries()) {
      if (results[at] !== 'stored') this.leaveToRepair(owner, hint.location)
      else if (version > 0) {
        this.#options.peers.get(owner).missed.reported(hint.location.token, missed)
        if (hint.isPatch) this.#confirm(backlog, hint.location, version)
      }
    }
    this.#delivered(owner, backlog)
  }

  #confirm({ confirmed }: HintBacklog, location: KeyLocation, version: Version): void {
    // The hints of one key are usually close together, so forgetting only costs another copy of a few values.
    if (confirmed.size >= confirmedKeysKept) confirmed.clear()
    confirmed.set(keyReferenceText(location), version)
  }

  #delivered(owner: string, backlog: HintBacklog): void {
    const delivered = backlog.inFlight
    backlog.inFlight = 0
    this.#take(owner, backlog, 0, delivered)
    if (delivered > 0) this.replay(owner)
  }

  /** Removes hints from a backlog and returns them. */
  #take(owner: string, backlog: HintBacklog, from: number, count: number): Hint[] {
    const taken = backlog.hints.splice(from, count)
    const bytes = taken.reduce((sum, hint) => sum + hint.bytes, 0)
    backlog.bytes -= bytes
    this.#options.retained.remove('hints', bytes)
    this.#size -= taken.length
    if (backlog.hints.length > 0) return taken
    this.#backlogs.delete(owner)
    this.#options.progress.setHasHints(owner, false)
    return taken
  }

  #recordFor({ location, version, idempotencyKey }: Hint): ReplicatedRecord | undefined {
    const { store, now } = this.#context
    const change = store.change(location, now)
    // The key was deleted, expired or evicted here after the hint was stored. Send a tombstone, because the replica may
    // still hold an older version.
    if (change === undefined) return this.#options.floorExchange.tombstoneFor(location)
    return recordOf(location, change, now, idempotencyKeyIn(change, { version, idempotencyKey }))
  }
}

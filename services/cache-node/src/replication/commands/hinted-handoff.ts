/**
 * Hinted handoff. Records which keys a replica missed while it was unreachable. When the replica responds again, sends
 * it the current contents of those keys, in write order.
 *
 * A hint stores a key rather than a value, so it is small and never outdated. It also carries the write's idempotency
 * key, so that the replica can deduplicate a retry. Hints are limited in size and age; anti-entropy repair covers the
 * ones that are dropped.
 */
import type { Outcome, Version } from '@ringhold/sdk/protocol'
import type { Change, KeyLocation } from '../../store/store.ts'
import type { Repair } from '../anti-entropy/repair.ts'
import type { ReplicationContext } from '../context.ts'
import type { IdempotencyKey } from '../dedup/dedup-table.ts'
import type { FloorExchange } from '../floor-exchange.ts'
import type { PeerStates } from '../peer-states.ts'
import { recordOf } from '../record.ts'
import type { ReplicaProgress } from '../replica-progress.ts'
import type { PeerRpc } from '../rpc.ts'
import { TokenSet } from '../token-set.ts'
import type { ReplicatedRecord, RpcResult } from '../wire/messages.ts'
import { encodeRecords } from '../wire/records.ts'
import type { Write } from './in-flight-write.ts'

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

interface Hint {
  readonly location: KeyLocation
  readonly version: Version
  readonly idempotencyKey: IdempotencyKey | undefined
  readonly at: number
  /** The estimated memory of the hint. */
  readonly bytes: number
}

interface HintBacklog {
  hints: Hint[]
  bytes: number
  /** How many hints at the front of the backlog are being replayed. */
  inFlight: number
}

export interface HintedHandoffOptions {
  readonly context: ReplicationContext
  readonly rpc: PeerRpc
  readonly peers: PeerStates
  readonly progress: ReplicaProgress
  readonly floorExchange: FloorExchange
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

export class HintedHandoff {
  readonly #context: ReplicationContext
  readonly #rpc: PeerRpc
  readonly #peers: PeerStates
  readonly #progress: ReplicaProgress
  readonly #floorExchange: FloorExchange
  readonly #repair: Pick<Repair, 'ownerMissed'>
  readonly #onMissed: HintedHandoffOptions['onMissed']
  readonly #backlogs = new Map<string, HintBacklog>()
  #size = 0
  #retryAt = 0

  constructor({ context, rpc, peers, progress, floorExchange, repair, onMissed }: HintedHandoffOptions) {
    this.#onMissed = onMissed
    this.#context = context
    this.#rpc = rpc
    this.#peers = peers
    this.#progress = progress
    this.#floorExchange = floorExchange
    this.#repair = repair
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

  /**
   * Stores a hint that an owner missed a write. If the owner's backlog is full, the write is left to anti-entropy
   * repair.
   */
  add(owner: string, write: Write): void {
    const { token, cache, key } = write.location
    const backlog = this.#backlog(owner)
    const savedReply = hintedReplyOf(write)
    const bytes = key.length + overheadBytes + (savedReply?.type === 'hit' ? savedReply.value.length : 0)
    if (backlog.bytes + bytes > this.#context.settings.hintBytesMax) {
      this.leaveToRepair(owner, { token })
      return
    }
    // Copy the key, because it is a view that would keep the whole receive buffer alive.
    const location = { token, cache, key: new Uint8Array(key) }
    const { client, sequence } = write
    const idempotencyKey = sequence === 0 ? undefined : { client, sequence, savedReply }
    backlog.hints.push({ location, version: write.change.version, idempotencyKey, at: this.#context.now, bytes })
    backlog.bytes += bytes
    this.#size++
    this.#progress.setHasHints(owner, true)
    this.#onMissed(owner)
  }

  /** Schedules anti-entropy repair for a token in which an owner missed a write. */
  leaveToRepair(owner: string, { token }: Pick<KeyLocation, 'token'>): void {
    this.#repair.ownerMissed(token, owner)
    this.#onMissed(owner)
  }

  /** Sends an owner its next batch of hints, unless a batch is already in flight. */
  replay(owner: string): void {
    const backlog = this.#backlogs.get(owner)
    if (backlog === undefined || backlog.inFlight > 0 || this.#peers.isAway(owner)) return
    const records: ReplicatedRecord[] = []
    const locations: KeyLocation[] = []
    let bytes = 0
    while (records.length + 1 < batchMax && bytes < this.#context.settings.pageBytesMax) {
      const hint = backlog.hints[backlog.inFlight]
      if (hint === undefined) break
      backlog.inFlight++
      const record = this.#recordFor(hint)
      if (record === undefined) continue
      records.push(record)
      locations.push(hint.location)
      bytes += record.type === 'entry' ? record.value.length : 0
    }
    if (records.length === 0) {
      this.#delivered(owner, backlog)
      return
    }
    const timeoutMs = this.#context.settings.replicaTimeoutMs + Math.floor(bytes / slowestBytesPerMs)
    const onResult = (outcome: RpcResult) => this.#replayCompleted(owner, backlog, { locations, outcome })
    this.#rpc.request(owner, { type: 'apply', records: encodeRecords(records) }, onResult, timeoutMs)
  }

  /** Discards all hints. Called when the store is emptied. */
  clear(): void {
    for (const owner of this.#backlogs.keys()) this.#progress.setHasHints(owner, false)
    this.#backlogs.clear()
    this.#size = 0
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
    let old = 0
    for (let hint = backlog.hints[0]; hint !== undefined && hint.at < since; hint = backlog.hints[++old]) {
      this.leaveToRepair(owner, hint.location)
    }
    this.#drop(owner, backlog, old)
  }

  #replayCompleted(
    owner: string,
    backlog: HintBacklog,
    { locations, outcome }: { locations: KeyLocation[]; outcome: RpcResult },
  ): void {
    if (this.#backlogs.get(owner) !== backlog) return
    if (outcome.type !== 'reply' || outcome.reply.type !== 'applied') {
      backlog.inFlight = 0
      return
    }
    const { results } = outcome.reply
    for (const [at, location] of locations.entries()) if (results[at] !== 'stored') this.leaveToRepair(owner, location)
    this.#delivered(owner, backlog)
  }

  #delivered(owner: string, backlog: HintBacklog): void {
    const delivered = backlog.inFlight
    backlog.inFlight = 0
    this.#drop(owner, backlog, delivered)
    if (delivered > 0) this.replay(owner)
  }

  #drop(owner: string, backlog: HintBacklog, count: number): void {
    for (const { bytes } of backlog.hints.splice(0, count)) backlog.bytes -= bytes
    this.#size -= count
    if (backlog.hints.length > 0) return
    this.#backlogs.delete(owner)
    this.#progress.setHasHints(owner, false)
  }

  #recordFor({ location, version, idempotencyKey }: Hint): ReplicatedRecord | undefined {
    const { store, now } = this.#context
    const change = store.change(location, now)
    // The key was deleted, expired or evicted here after the hint was stored. Send a tombstone, because the replica may
    // still hold an older version.
    if (change === undefined) return this.#floorExchange.tombstoneFor(location)
    return recordOf(location, change, now, idempotencyKeyIn(change, { version, idempotencyKey }))
  }

  #backlog(owner: string): HintBacklog {
    let backlog = this.#backlogs.get(owner)
    if (backlog === undefined) {
      backlog = { hints: [], bytes: 0, inFlight: 0 }
      this.#backlogs.set(owner, backlog)
    }
    return backlog
  }
}

/**
 * The coordinator's side of replication. Each replica has an ordered log, to which writes are appended in their wire
 * format. A flush sends the new part of each log as one request, and the replica applies it in one loop
 * (replica-writes.ts).
 *
 *      command ─► encode ─► log ─► flush ─► replica ─► reply ─► apply locally, from the bytes in the log
 *
 * The log is the only copy of a write's key and value while the write is in flight. Its bytes are never overwritten,
 * and are garbage-collected with the last write that refers to them. A large record is sent on its own, from a pooled
 * buffer.
 *
 * A draft (draft.ts) is sent as a patch. A replica that lacks the patch's base gets the whole value in a second request.
 * The same holds for the query of a retry (confirmation.ts).
 *
 * A replica that does not reply is skipped (see `PeerStates.admitsWrite`), and gets hints for the writes that it
 * misses. The next records of their ring tokens report the gap (dedup/gaps.ts).
 */

import { FrameWriter, keyBatchBytesMax, type WriterMemory } from '@ringhold/sdk/internal/protocol'
import { tokenCount } from '@ringhold/sdk/ring'
import { keysAheadMax } from '../../store/prefetcher.ts'
import { type Change, nowhere, valueLengthOf } from '../../store/store.ts'
import type { ReplicationContext } from '../context.ts'
import { reduced } from '../counts.ts'
import { ObjectPool, type Pooled } from '../object-pool.ts'
import type { Peer, PeerStates } from '../peer-states.ts'
import { ttlMsOf } from '../record.ts'
import type { PeerRpc, RpcCall } from '../rpc.ts'
import { TokenSet } from '../token-set.ts'
import type { PeerRequest, RpcResult } from '../wire/messages.ts'
import { encodedBytes, markAsPatch, receipt, reportGap, writeRecord } from '../wire/records.ts'
import { isOfKeyBatch } from './derive.ts'
import type { Draft } from './draft.ts'
import type { HintedHandoff } from './hinted-handoff.ts'
import type { Write } from './in-flight-write.ts'

/** The maximum number of records in one replication request. */
const batchMax = 1_024
/** Records of at least this size get a pooled buffer, because garbage collection would free their memory too late. */
export const largeRecordBytes = 32_768
/** The size of a new block of a log, unless the unsent records need more. */
const blockBytes = 16_384
/** A larger block is not used for later records, so that an idle log holds little memory. */
const keptBlockBytes = 65_536
/** How many batches are kept for reuse. A healthy replica has one or two in flight. */
const pooledBatches = 64
const none: readonly Replica[] = []
const noRecords: PeerRequest & { type: 'apply' } = { type: 'apply', records: nowhere }

/** An allocator for large records that are waiting for replicas. */
export type RecordMemory = Pick<WriterMemory, 'take' | 'give'>

/** The default RecordMemory, which leaves buffers to the garbage collector. */
export const heapMemory: RecordMemory = { take: (bytes) => new Uint8Array(bytes), give: () => {} }

/** One peer that receives replicated writes. */
export class Replica {
  readonly name: string
  readonly peer: Peer
  /** The newest block of the log. Its records from the offset `#sentBytes` on have not been sent yet. */
  log = new FrameWriter(0)
  /** The batch of the unsent records, or undefined if there are none. */
  batch: Batch | undefined = undefined
  /** The memory of the block, from which views are created faster than with `subarray`. */
  #memory = this.log.buffer.buffer
  #sentBytes = 0

  constructor(name: string, peer: Peer) {
    this.peer = peer
    this.name = name
  }

  get unsentBytes(): number {
    return this.log.length - this.#sentBytes
  }

  /** Makes space for a record. If the block is full, the unsent records move to a new one, so that they stay together. */
  reserve(bytes: number): void {
    if (this.log.length + bytes <= this.log.buffer.length) return
    const unsent = this.#last(this.unsentBytes)
    this.#beginBlock(Math.max(blockBytes, 2 * (unsent.length + bytes)))
    this.log.raw(unsent)
  }

  /** Returns a view of the last bytes of the log. */
  #last(bytes: number): Uint8Array {
    return new Uint8Array(this.#memory, this.log.length - bytes, bytes)
  }

  takeUnsent(): Uint8Array {
    const unsent = this.#last(this.unsentBytes)
    this.#sentBytes = this.log.length
    if (this.log.buffer.length > keptBlockBytes) this.#beginBlock(0)
    return unsent
  }

  #beginBlock(bytes: number): void {
    this.log = new FrameWriter(bytes)
    this.#memory = this.log.buffer.buffer
    this.#sentBytes = 0
  }
}

/** One request to a replica, with the writes that wait for its reply. The object is reused after the reply. */
class Batch implements RpcCall, Pooled {
  isPooled = false
  replica: Replica | undefined = undefined
  /** The first `count` items are the writes, in the order of their records. A receipt has none. */
  readonly writes: (Write | undefined)[] = []
  count = 0
  /** How many writes the replica had missed when the first record was encoded. */
  missed = 0
  /** The pooled buffer of the request, if the batch owns one. */
  buffer: Uint8Array | undefined = undefined
  to = ''
  request = noRecords
  timeoutMs = 0
  sentAt = Number.NaN
  dueAt = Number.NaN
  readonly #completed: (batch: Batch, result: RpcResult) => void

  constructor(completed: (batch: Batch, result: RpcResult) => void) {
    this.#completed = completed
  }

  onResult(result: RpcResult): void {
    this.#completed(this, result)
  }
}

export interface ReplicasOptions {
  readonly context: ReplicationContext
  readonly rpc: PeerRpc
  readonly peers: PeerStates
  readonly hints: HintedHandoff
  readonly memory: RecordMemory
}

export class ReplicaLogs {
  readonly #options: ReplicasOptions
  readonly #context: ReplicationContext
  readonly #largeWriter: FrameWriter
  readonly #replicas = new Map<string, Replica>()
  /**
   * For each token, the index of its replica list in `#lists`, or 0 if not yet computed for this ring. Tokens with the
   * same owners share a list, because 16,384 separate lists would cost every write two CPU cache misses.
   */
  readonly #listOf = new Uint16Array(tokenCount)
  /**
   * The tokens that have no replicas. Every write checks this bitmap, which is small enough to stay in the CPU cache.
   */
  readonly #unreplicated = new TokenSet()
  /** The distinct replica lists. Index 0 is a placeholder that means "not computed yet". */
  readonly #lists: (readonly Replica[])[] = [[]]
  readonly #numbers = new Map<string, number>()
  /** The first `#pendingCount` items are the replicas with unsent records. The array keeps its memory between flushes. */
  readonly #pending: Replica[] = []
  #pendingCount = 0
  readonly #batches = new ObjectPool(() => new Batch(this.#batchCompleted), pooledBatches)
  /** The number of records waiting to be flushed to replicas. */
  buffered = 0
  /** The total bytes of keys and values sent to replicas. */
  bytesSent = 0
  /** The number of requests sent to replicas so far. */
  requests = 0
  /** The size of the requests that replicas have not answered yet. */
  unreplicatedBytes = 0

  constructor(options: ReplicasOptions) {
    this.#options = options
    this.#context = options.context
    const take = (bytes: number) => options.memory.take(bytes)
    this.#largeWriter = new FrameWriter(0, { take, takeOrWait: take, give: (buffer) => options.memory.give(buffer) })
  }

  ringChanged(): void {
    this.#listOf.fill(0)
    this.#unreplicated.clear()
    this.#lists.length = 1
    this.#numbers.clear()
    for (const name of this.#replicas.keys()) if (!this.#context.view.has(name)) this.#replicas.delete(name)
  }

  /** Returns the token's available owners, excluding this node. */
  of(token: number): readonly Replica[] {
    if (this.#unreplicated.has(token)) return none
    if (this.#listOf[token] === 0) this.#listOf[token] = this.#numberOf(token)
    const replicas = this.#lists[this.#listOf[token] as number] as readonly Replica[]
    if (replicas.length === 0) this.#unreplicated.add(token)
    return replicas
  }

  /**
   * Appends a write to the log of each replica, and counts the replica in the write's `pendingReplicas`. A replica that
   * is being skipped as unresponsive gets a hint instead. A write that has already expired is sent too, because it
   * still replaces the key's old value.
   */
  send(write: Write, replicas: readonly Replica[]): void {
    const { location, change, idempotencyKey } = write
    const ttlMs = ttlMsOf(change, this.#context.now)
    const bytes = encodedBytes(location, change, idempotencyKey)
    // A key batch gets a higher threshold, so that a long reply does not move it out of its group commit's request.
    const isLarge = bytes >= largeRecordBytes + (isOfKeyBatch(write.derived) ? keyBatchBytesMax : 0)
    for (const replica of replicas) {
      if (!this.#options.peers.admitsWrite(replica.peer)) {
        this.#hint(replica, write)
        continue
      }
      write.pendingReplicas++
      if (write.draft !== undefined) {
        this.#sendDraft(replica, write, write.draft, 'patch')
        continue
      }
      if (write.confirmation !== undefined) {
        this.#sendEntry(replica, write, write.confirmation.query, true)
        continue
      }
      this.bytesSent += location.to - location.from + (change.type === 'entry' ? valueLengthOf(change) : 0)
      if (isLarge) this.#sendLarge(replica, write, bytes, ttlMs)
      else this.#append(replica, write, bytes, ttlMs)
    }
    reportEnd(write)
  }

  /** Sends the buffered records, as one request per replica. */
  flush(): void {
    if (this.buffered === 0) return
    this.buffered = 0
    for (let at = 0; at < this.#pendingCount; at++) this.#flush(this.#pending[at] as Replica)
    this.#pendingCount = 0
  }

  #numberOf(token: number): number {
    const { ring, self } = this.#context
    const names = ring.owners(token).filter((name) => name !== self && !this.#options.peers.isAway(name))
    const key = JSON.stringify(names)
    const known = this.#numbers.get(key)
    if (known !== undefined) return known
    const number = this.#lists.push(names.map((name) => this.#replicaNamed(name))) - 1
    this.#numbers.set(key, number)
    return number
  }

  #replicaNamed(name: string): Replica {
    let replica = this.#replicas.get(name)
    if (replica === undefined) {
      replica = new Replica(name, this.#options.peers.get(name))
      this.#replicas.set(name, replica)
    }
    return replica
  }

  #append(replica: Replica, write: Write, bytes: number, ttlMs: number | undefined): void {
    const { location, change, idempotencyKey } = write
    replica.reserve(bytes)
    const { log } = replica
    const recordAt = log.length
    location.moveTo(log.buffer, writeRecord(log, location, change, ttlMs, idempotencyKey))
    reportGap(log, recordAt, replica.peer.missed.has(location.token))
    moveValue(write, log)
    this.#addToBatch(replica, write, 0)
  }

  /** Registers the record of a write, and the receipts after it, that were just appended to a replica's log. */
  #addToBatch(replica: Replica, write: Write, receipts: number): void {
    if (replica.batch === undefined) {
      replica.batch = this.#batches.take()
      replica.batch.missed = replica.peer.missed.count
      this.#pending[this.#pendingCount++] = replica
    }
    const { batch } = replica
    batch.writes[batch.count++] = write
    for (let left = receipts; left > 0; left--) batch.writes[batch.count++] = undefined
    this.buffered++
    const isFull = batch.count >= batchMax || replica.unsentBytes >= this.#context.settings.pageBytesMax
    if (isFull) this.#flush(replica)
  }

  #sendLarge(replica: Replica, write: Write, bytes: number, ttlMs: number | undefined): void {
    if (write.largeRecord === undefined) {
      const writer = this.#largeWriter
      writer.reserve(bytes)
      writeRecord(writer, write.location, write.change, ttlMs, write.idempotencyKey)
      // All replicas share this record, so it reports a gap if any of them has one.
      const { token } = write.location
      reportGap(
        writer,
        0,
        this.of(token).some(({ peer }) => peer.missed.has(token)),
      )
      moveValue(write, writer)
      write.largeRecord = writer.handOver()
      // Copy the key, because it may be needed after the record's buffer has returned to the pool.
      write.location.detach()
    }
    this.#sendAlone(replica, write, write.largeRecord.bytes, undefined)
  }

  /** Sends a write in a request of its own. `buffer` returns to the pool when the request ends. */
  #sendAlone(replica: Replica, write: Write, records: Uint8Array, buffer: Uint8Array | undefined): void {
    // Send the earlier writes first, to keep the order.
    this.#flush(replica)
    const batch = this.#batches.take()
    batch.writes[batch.count++] = write
    batch.buffer = buffer
    batch.missed = replica.peer.missed.count
    this.#request(replica, records, batch)
  }

  /** Sends a draft as a patch, or whole if that is necessary or shorter. */
  #sendDraft(replica: Replica, write: Write, draft: Draft, wanted: 'patch' | 'whole'): void {
    const change = write.change as Change & { type: 'entry' }
    const patch = draft.sentPatch as Uint8Array
    const isPatch = wanted === 'patch' && patch.length < change.value.length
    if (!isPatch) draft.restartChecksum()
    this.#sendEntry(replica, write, isPatch ? { ...change, value: patch } : change, isPatch)
  }

  /** Sends a write again to a replica that lacks the base of its patch. Returns false if nothing is left to try. */
  #sendAgain(replica: Replica, write: Write): boolean {
    const { draft, confirmation } = write
    if (draft !== undefined) {
      this.#sendDraft(replica, write, draft, 'whole')
      return true
    }
    const next = confirmation?.next(replica.name, write)
    if (next !== undefined) this.#sendEntry(replica, write, next, next === write.change)
    return next !== undefined
  }

  /** Sends a patch or a whole value for a write, in one request with the receipts of the writes that it includes. */
  #sendEntry(replica: Replica, write: Write, content: Change & { type: 'entry' }, isPatch: boolean): void {
    const { location, idempotencyKey } = write
    const keys = write.included.filter((earlier) => earlier.idempotencyKey !== undefined)
    let bytes = encodedBytes(location, content, idempotencyKey)
    for (const key of keys) bytes += encodedBytes(location, receipt, key)
    this.bytesSent += location.to - location.from + content.value.length
    const isLarge = bytes >= largeRecordBytes
    if (isLarge) this.#largeWriter.reserve(bytes)
    else replica.reserve(bytes)
    const writer = isLarge ? this.#largeWriter : replica.log
    const recordAt = writer.length
    writeRecord(writer, location, content, ttlMsOf(content, this.#context.now), idempotencyKey)
    if (isPatch) markAsPatch(writer, recordAt)
    reportGap(writer, recordAt, replica.peer.missed.has(location.token))
    for (const key of keys) writeRecord(writer, location, receipt, receipt.ttlMs, key)
    if (!isLarge) return void this.#addToBatch(replica, write, keys.length)
    const { bytes: records, buffer } = writer.handOver()
    this.#sendAlone(replica, write, records, buffer)
  }

  #hint({ name }: Replica, write: Write): void {
    const { hints } = this.#options
    write.progress ??= { hasEnded: false }
    for (const earlier of write.included) hints.add(name, earlier, write.progress)
    hints.add(name, write, write.progress)
  }

  #flush(replica: Replica): void {
    const { batch } = replica
    if (batch === undefined) return
    replica.batch = undefined
    this.#request(replica, replica.takeUnsent(), batch)
  }

  #request(replica: Replica, records: Uint8Array, batch: Batch): void {
    this.requests++
    this.unreplicatedBytes += records.length
    batch.replica = replica
    batch.to = replica.name
    batch.request = { type: 'apply', records }
    batch.timeoutMs = this.#context.settings.replicaTimeoutMs
    this.#options.rpc.send(batch)
  }

  readonly #batchCompleted = (batch: Batch, outcome: RpcResult): void => {
    const { writes, count } = batch
    const replica = batch.replica as Replica
    this.unreplicatedBytes = reduced(this.unreplicatedBytes, batch.request.records.length, 'unreplicated bytes')
    this.#context.slowLog.replicaReplied(replica.name, batch.sentAt)
    const results = outcome.type === 'reply' && outcome.reply.type === 'applied' ? outcome.reply.results : undefined
    if (outcome.type !== 'reply') {
      this.#options.peers.writeFailed(replica.peer)
      // The indirect probes tell the replica that it is missing writes.
      this.#options.peers.probe(replica.name)
    }
    if (batch.buffer !== undefined) this.#options.memory.give(batch.buffer)
    batch.buffer = undefined
    for (let at = 0; at < count; at++) {
      if (at % keysAheadMax === 0) this.#prefetch(batch, at)
      const write = writes[at]
      if (write === undefined) continue
      writes[at] = undefined
      if (results?.[at] === 'no-base' && this.#sendAgain(replica, write)) continue
      const isStored = results?.[at] === 'stored'
      if (results === undefined) this.#hint(replica, write)
      else if (!isStored) this.#options.hints.leaveToRepair(replica.name, write.location)
      else replica.peer.missed.reported(write.location.token, batch.missed)
      if (isStored && write.copies < write.copiesMax) write.copies++
      write.pendingReplicas = reduced(write.pendingReplicas, 1, "a write's pending replicas")
      reportEnd(write)
      const largeRecord = write.pendingReplicas === 0 ? write.largeRecord : undefined
      write.onReplicaResult(write, isStored)
      if (largeRecord !== undefined) this.#options.memory.give(largeRecord.buffer)
    }
    batch.replica = undefined
    batch.request = noRecords
    batch.count = 0
    this.#batches.give(batch)
  }

  /** Loads the store's memory for the next few writes into the CPU cache, before they are applied locally. */
  #prefetch({ writes, count }: Batch, from: number): void {
    const { store } = this.#context
    const to = Math.min(count, from + keysAheadMax)
    if (to - from < 2) return
    for (let at = from; at < to; at++) {
      const location = writes[at]?.location
      if (location !== undefined) store.queuePrefetch(location.token, location, true)
    }
    store.prefetch()
  }
}

/** Lets the hints of a write be replayed, if it has any and waits for no further replica. */
function reportEnd(write: Write): void {
  if (write.progress === undefined || write.pendingReplicas > 0) return
  write.progress.hasEnded = true
  write.progress = undefined
}

/**
 * Points the value of a plain `set` at the end of the record that was just encoded, because the client's buffer will be
 * reused. A read-modify-write has a copy of its own.
 */
function moveValue({ change, entry }: Write, { buffer, length }: FrameWriter): void {
  if (change === entry) entry.moveTo(buffer, length - entry.valueLength)
}

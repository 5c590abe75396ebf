/**
 * A broker's relation to one other process. One request is in flight at a time, and the next takes everything that has
 * been queued meanwhile, so messages stay in order and batches grow with the load. A message is never sent again after a
 * failure. This node reports the loss to the peer instead.
 *
 * This node numbers all of its messages in one sequence, so a peer sees holes. Three numbers explain them:
 *
 *       sequence     1      2      3         4         5      6         7
 *       message      sent   lost   sent      skipped   [ in flight ]    queued
 *                           ^                ^                          ^
 *                           lostThrough      skippedThrough             queuedThrough
 *
 *       lostThrough      The peer reports a gap if this is above the last message that it has received.
 *       skippedThrough   The peer had no interest. If this rises, the peer reports a gap to the subscribers that it
 *                        confirmed before this node had their interest.
 *       queuedThrough    A flush on the peer waits until this message has arrived, or is reported as lost.
 *
 * A message stays in the queue until the peer has answered for it. A failure drops the whole queue, and so raises
 * `lostThrough` to `queuedThrough`.
 *
 * Time is counted in ticks, so that a pause of this process does not make its peers look silent.
 */
import { violated } from '@ringhold/sdk/internal/protocol'
import { backlogBytesMax } from '../memory/sizes.ts'
import { defaultReplicationSettings } from '../replication/settings.ts'
import {
  type BrokerResult,
  type ExchangeReply,
  type ExchangeRequest,
  type Item,
  isQuery,
  type Progress,
} from './exchange.ts'
import { PeerInterest } from './interest.ts'
import type { Subscriptions } from './subscriptions.ts'

export const tickMs = 100
/** How long messages and queries wait for a silent peer, and how long subscriptions do. */
const itemWaitTicks = defaultReplicationSettings.replicaTimeoutMs / tickMs
const confirmationWaitTicks = defaultReplicationSettings.requestTimeoutMs / tickMs
/** The interval between heartbeats while this node has subscribers, and between attempts after a failure. */
const heartbeatTicks = 10
/** How long a peer that is not declared dead may be silent before this node's subscribers get a gap. */
export const peerSilenceMsMax = 5_000
/** A request takes items until it has this size. */
const batchBytes = 262_144

/** A call that waits for some of the peers. */
export class Operation {
  /** The sum of the peers' counts. */
  count = 0
  names: Set<string> | undefined
  /** False if a peer that may be running has not answered. */
  isComplete = true
  /** The caller is the first party, and calls `finishPart` when it has given the operation to all peers. */
  #parts = 1
  readonly #done: (operation: Operation) => void

  constructor(done: (operation: Operation) => void) {
    this.#done = done
  }

  addPart(): this {
    if (this.#parts <= 0) violated('a finished operation gets no further part')
    this.#parts++
    return this
  }

  finishPart(isAnswered = true): void {
    if (this.#parts <= 0) violated('each part of an operation finishes once')
    this.isComplete &&= isAnswered
    if (--this.#parts === 0) this.#done(this)
  }
}

interface Queued {
  readonly item: Item
  operation: Operation | undefined
}

/** An operation that waits until the peer has this node's current interest. */
interface Confirmation {
  readonly operation: Operation
  /** Whether it then also waits for the messages that the peer had queued for this node. */
  readonly isFlush: boolean
}

interface InFlight {
  readonly version: number
  readonly lostThrough: number
  readonly isFinal: boolean
  /** How many of the first confirmations, and of the first queued items, the request covers. */
  confirmations: number
  items: number
  /** False if subscriptions were confirmed without the peer after the request was made. */
  coversUnconfirmed: boolean
}

export class RemoteBroker {
  readonly name: string
  /** The peer's interest in this node's messages. */
  readonly interest = new PeerInterest()
  lostThrough: number
  queuedThrough = 0
  skippedThrough = 0
  queuedBytes = 0
  /** Whether the peer has ever answered or sent a request. */
  hasContact = false
  /** Whether the next request should go out even if it has nothing to carry. */
  isDue = false
  readonly #subscriptions: Subscriptions
  #queue: Queued[] = []
  #confirmations: Confirmation[] = []
  #flushes: { readonly operation: Operation; readonly through: number }[] = []
  #inFlight: InFlight | undefined
  /** The version of this node's interest that the peer has confirmed, or 0. */
  #confirmedVersion = 0
  readonly #changedSlots = new Set<number>()
  /**
   * The first confirmation (subscriptions.ts) that was given without this peer. When the peer returns, those subscribers
   * have a gap if it has withheld any message after `#skippedBefore`.
   */
  #unconfirmedFrom = 1
  #skippedBefore = 0
  #reportedLostThrough: number
  #silentTicks = 0
  #idleTicks = 0
  /** The ticks until the next request may be sent. */
  #backoffTicks = 0
  #failure: 'refused' | 'failed' | undefined
  /** Whether the peer has stopped, and has delivered or reported everything. */
  #hasLeft = false
  /** The operation that waits until the peer knows that this node stops. */
  #farewell: Operation | undefined

  /** `sequence` is the number of messages that this node has published without knowing the peer. */
  constructor(name: string, subscriptions: Subscriptions, sequence: number) {
    this.name = name
    this.#subscriptions = subscriptions
    this.lostThrough = sequence
    // A peer that has subscribers asks by itself, so there is no need to contact it about these.
    this.#reportedLostThrough = sequence
  }

  get hasLeft(): boolean {
    return this.#hasLeft
  }

  /** Whether the process may still be running, because it has neither said farewell nor refused a connection. */
  get mayPublish(): boolean {
    return !this.#hasLeft && this.#failure !== 'refused'
  }

  get isDrained(): boolean {
    return this.#queue.length === 0
  }

  /** Whether publishers wait for the peer. */
  get isAwaited(): boolean {
    return this.#failure === undefined && this.#silentTicks < itemWaitTicks
  }

  slotChanged(slot: number): void {
    if (this.#confirmedVersion > 0 || this.#inFlight !== undefined) this.#changedSlots.add(slot)
  }

  enqueue(item: Item, operation: Operation): void {
    const { isAwaited } = this
    if (this.#hasLeft || (!isAwaited && isQuery(item))) return
    if (!isAwaited && this.queuedBytes + itemBytesOf(item) > backlogBytesMax) this.#dropQueue()
    this.#queue.push({ item, operation: isAwaited ? operation.addPart() : undefined })
    this.queuedBytes += itemBytesOf(item)
    if (!isQuery(item)) this.queuedThrough = item.sequence
  }

  /** Makes an operation wait until the peer has this node's interest, unless the peer is known not to answer. */
  confirm(operation: Operation, isFlush: boolean): void {
    if (this.#hasLeft) return
    this.#confirmations.push({ operation: operation.addPart(), isFlush })
    if (this.#failure !== undefined || this.#silentTicks >= confirmationWaitTicks) this.#releaseConfirmations()
  }

  /** Makes an operation wait until the peer has all queued messages, and knows that no more follow. */
  sayFarewell(operation: Operation): void {
    if (this.#hasLeft || (!this.hasContact && this.isDrained)) return
    this.#farewell = operation.addPart()
    this.#backoffTicks = 0
  }

  /** Returns the peer's part of the next request, if one should be sent now. */
  takeRequest(): Omit<ExchangeRequest, 'from' | 'to' | 'origin'> | undefined {
    if (this.#inFlight !== undefined || this.#backoffTicks > 0 || this.#hasLeft || !this.#hasWork()) return undefined
    const items = this.#batch()
    const { slots } = this.#subscriptions
    const base = this.#confirmedVersion
    const changed = [...(base === 0 ? slots.keys() : this.#changedSlots)]
    const [added, removed] = [changed.filter((slot) => slots.has(slot)), changed.filter((slot) => !slots.has(slot))]
    const version = ++this.#subscriptions.slotsVersion
    const { lostThrough, skippedThrough } = this
    const isFinal = this.#farewell !== undefined && this.isDrained
    this.#changedSlots.clear()
    this.isDue = false
    this.#idleTicks = 0
    this.#inFlight = {
      version,
      lostThrough,
      isFinal,
      confirmations: this.#confirmations.length,
      items: items.length,
      coversUnconfirmed: true,
    }
    const lacksInterest = this.interest.version === 0
    return { interest: { base, version, added, removed }, lacksInterest, lostThrough, skippedThrough, isFinal, items }
  }

  /** Handles the result of the request in flight. */
  completed(result: BrokerResult): void {
    const request = this.#inFlight
    this.#inFlight = undefined
    if (request === undefined) violated('a request to a broker completes once')
    else if (typeof result === 'string') this.#failed(result)
    else this.#answered(result, request)
  }

  #answered(result: ExchangeReply, request: InFlight): void {
    this.#failure = undefined
    this.hasContact = true
    this.#reportedLostThrough = request.lostThrough
    this.#finishItems(result, Math.min(request.items, result.counts.length))
    if (request.isFinal) this.#finishFarewell()
    if (result.version === request.version) this.#confirmed(result, request)
    else {
      // The peer has forgotten this node, or does not know it yet.
      if (this.#confirmedVersion === 0) this.#backoffTicks = 1
      this.#confirmedVersion = 0
      this.#unconfirmedFrom = 1
    }
  }

  /** Records that all of the peer's messages up to a sequence number are delivered, or reported as a gap. */
  received(through: number, { isFinal, skippedThrough }: Progress): void {
    const isFinished = (flush: { readonly through: number }): boolean => isFinal || flush.through <= through
    const finished = this.#flushes.filter(isFinished)
    if (finished.length > 0) this.#flushes = this.#flushes.filter((flush) => !isFinished(flush))
    for (const { operation } of finished) operation.finishPart()
    if (!isFinal || this.#hasLeft) return
    this.#hasLeft = true
    this.#reportUnconfirmed(skippedThrough)
    this.#releaseAll()
  }

  tick(): void {
    if (this.#hasLeft) return
    if (this.#backoffTicks > 0) this.#backoffTicks--
    const needsHeartbeat = this.#subscriptions.size > 0 || this.#flushes.length > 0
    if (needsHeartbeat && ++this.#idleTicks >= heartbeatTicks) this.isDue = true
    if (this.#inFlight === undefined && !this.#hasWork()) return
    this.#silentTicks++
    if (this.#silentTicks === itemWaitTicks) this.#releaseItems()
    if (this.#silentTicks >= confirmationWaitTicks) {
      this.#releaseConfirmations()
      this.#finishFarewell()
    }
    if (this.#silentTicks === peerSilenceMsMax / tickMs && this.#failure !== 'refused') this.#subscriptions.reportGap()
  }

  /** Ends the relation, because the peer is no longer a live member. */
  close(): void {
    if (this.mayPublish) this.#subscriptions.reportGap()
    this.#hasLeft = true
    this.#releaseAll()
  }

  /** Checks the queue and its counters. `sequence` is the number of this node's last message. */
  audit(sequence: number): void {
    let [bytes, last] = [0, this.lostThrough]
    for (const { item } of this.#queue) {
      bytes += itemBytesOf(item)
      if (isQuery(item)) continue
      if (item.sequence <= last || item.sequence > this.queuedThrough)
        violated('queued messages are in order, between lostThrough and queuedThrough')
      last = item.sequence
    }
    if (bytes !== this.queuedBytes) violated("a peer's queued bytes match its queue")
    if (Math.max(this.lostThrough, this.skippedThrough, this.queuedThrough) > sequence)
      violated('only published messages are lost, skipped or queued')
    const { items = 0, confirmations = 0 } = this.#inFlight ?? {}
    if (items > this.#queue.length || confirmations > this.#confirmations.length)
      violated('the request in flight covers only items and confirmations that still wait')
    const waiting = this.#queue.length + this.#confirmations.length + this.#flushes.length
    if (this.#hasLeft && (waiting > 0 || this.#farewell !== undefined))
      violated('nothing waits for a peer that has left')
  }

  #hasWork(): boolean {
    if (this.isDue || !this.isDrained || this.#confirmations.length > 0 || this.#farewell !== undefined) return true
    if (this.lostThrough > this.#reportedLostThrough) return true
    if (this.#confirmedVersion > 0 && this.#changedSlots.size > 0) return true
    return this.#subscriptions.size > 0 && (this.#confirmedVersion === 0 || Number.isFinite(this.#unconfirmedFrom))
  }

  #batch(): Item[] {
    const items: Item[] = []
    let bytes = 0
    for (const { item } of this.#queue) {
      items.push(item)
      bytes += itemBytesOf(item)
      if (bytes >= batchBytes || (isQuery(item) && item.name === undefined)) break
    }
    return items
  }

  #finishItems({ counts, names }: ExchangeReply, count: number): void {
    for (const [at, { item, operation }] of this.#queue.splice(0, count).entries()) {
      this.queuedBytes -= itemBytesOf(item)
      if (operation === undefined) continue
      operation.count += counts[at] as number
      if (operation.names !== undefined) for (const name of names) operation.names.add(name)
      operation.finishPart()
    }
  }

  #confirmed({ skippedThrough, queuedThrough }: ExchangeReply, request: InFlight): void {
    this.#confirmedVersion = request.version
    this.#silentTicks = 0
    this.#reportUnconfirmed(skippedThrough)
    if (request.coversUnconfirmed) this.#unconfirmedFrom = Number.POSITIVE_INFINITY
    for (const { operation, isFlush } of this.#confirmations.splice(0, request.confirmations)) {
      if (isFlush) this.#flushes.push({ operation, through: queuedThrough })
      else operation.finishPart()
    }
  }

  #reportUnconfirmed(skippedThrough: number): void {
    const hasSkipped = skippedThrough > this.#skippedBefore
    this.#skippedBefore = skippedThrough
    if (hasSkipped && Number.isFinite(this.#unconfirmedFrom)) this.#subscriptions.reportGap(this.#unconfirmedFrom)
  }

  #failed(failure: 'refused' | 'failed'): void {
    const hasCrashed = failure === 'refused' && this.#failure !== 'refused' && this.hasContact && !this.#hasLeft
    this.#failure = failure
    this.#confirmedVersion = 0
    this.#backoffTicks = heartbeatTicks
    if (hasCrashed) this.#subscriptions.reportGap()
    this.#releaseAll()
  }

  #releaseAll(): void {
    this.#dropQueue()
    this.#releaseConfirmations()
    this.#finishFarewell()
  }

  #dropQueue(): void {
    if (!this.isDrained) this.lostThrough = Math.max(this.lostThrough, this.queuedThrough)
    const dropped = this.#queue
    this.#queue = []
    this.queuedBytes = 0
    if (this.#inFlight !== undefined) this.#inFlight.items = 0
    for (const { operation } of dropped) operation?.finishPart(false)
  }

  /** Lets the publishers go on. Their messages stay queued, so that a short pause of the peer loses nothing. */
  #releaseItems(): void {
    // Detach all operations first, because a released publisher may publish again and so drop the queue.
    const released = this.#queue.map(({ operation }) => operation)
    for (const queued of this.#queue) queued.operation = undefined
    for (const operation of released) operation?.finishPart(false)
  }

  #releaseConfirmations(): void {
    const released = [...this.#confirmations.splice(0), ...this.#flushes.splice(0)]
    if (released.length === 0) return
    if (this.#inFlight !== undefined) Object.assign(this.#inFlight, { confirmations: 0, coversUnconfirmed: false })
    this.#unconfirmedFrom = Math.min(this.#unconfirmedFrom, this.#subscriptions.confirmations + 1)
    for (const { operation } of released) operation.finishPart(!this.mayPublish)
  }

  #finishFarewell(): void {
    const farewell = this.#farewell
    this.#farewell = undefined
    farewell?.finishPart()
  }
}

/** Returns the memory that an item takes in a queue. */
export function itemBytesOf(item: Item): number {
  return 192 + (isQuery(item) ? (item.name?.length ?? 0) : item.channel.length + item.payload.length)
}

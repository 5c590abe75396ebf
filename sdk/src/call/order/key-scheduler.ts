/**
 * Keeps a client's calls on each key in order. It knows all calls in flight (key-order.ts), and gives a key a queue
 * (key-queue.ts) while one of its calls waits or is being retried, or its coordinator has failed. It decides when a
 * call may be sent, and recovery.ts decides where to.
 */
import type { Endpoint } from '../../fleet/fleet.ts'
import { type Command, type Outcome, type RingholdError, unpackTags } from '../../protocol/index.ts'
import { soon } from '../../time/timers.ts'
import { type AttemptFailure, cancel } from '../../transport/attempt.ts'
import { isExcused } from '../blame.ts'
import type { Delivery, DeliveryParts } from '../delivery.ts'
import { type FailedDelete, lateDeletesMax } from '../late/late-deletes.ts'
import { busyKeyError } from './key-capacity.ts'
import {
  batchOf,
  isOverwrite,
  isSlowIfPipelined,
  isWrite,
  KeyOrder,
  keyIdOf,
  mustWait,
  versionOf,
} from './key-order.ts'
import { type Combine, KeyQueue, type KnownRoute, type WaitResult } from './key-queue.ts'

export class KeyScheduler {
  readonly #parts: DeliveryParts
  readonly #newBatch: (members: readonly Delivery[]) => Delivery
  readonly #order = new KeyOrder<Delivery>()
  readonly #queues = new Map<string, KeyQueue<Delivery>>()

  constructor(parts: DeliveryParts, newBatch: (members: readonly Delivery[]) => Delivery) {
    this.#parts = parts
    this.#newBatch = newBatch
  }

  /** Counts a call as in flight on its key. One that began before the first topology has no ring token until later. */
  track(call: Delivery, token = this.#parts.fleet.tokenOf(call.command.key)): void {
    if (call.list < 0 && token >= 0 && !call.settings.skipsQueue) this.#order.add(call, token)
  }

  /** Returns all calls in flight, oldest first. */
  all(): Delivery[] {
    return [...this.#order.all()].reverse().sort((one, other) => one.number - other.number)
  }

  /** Returns whether a new call must wait for earlier calls on its key. */
  holdsBack(call: Delivery): boolean {
    if (this.#queues.size > 0 && !call.settings.skipsQueue && this.#queues.has(keyIdOf(call.command))) return true
    if (call.previous === undefined) return false
    if (mustWait(call)) return true
    return isSlowIfPipelined(call) && this.#needsPeer(call.command) && this.#isRoutable(call.command)
  }

  /** Puts a call into its key's queue, at the place of its number, and resolves when it leaves that. */
  wait(call: Delivery, queue = this.#enter(call)): Promise<WaitResult> {
    call.moveTo('queued')
    return queue.wait(call)
  }

  /** Records a failed attempt. From here on, the client's other calls on the key queue behind this one. */
  failed(call: Delivery, { type, error }: AttemptFailure): void {
    if (call.settings.skipsQueue) return
    const queue = this.#enter(call)
    queue.failed(call)
    queue.lastError = call.lastError
    if (type === 'reply') this.replied(call, error)
    else queue.capacity.failed(this.#parts.runtime.now())
  }

  /** Reports a node's reply to the capacity of the call's key. The call may have ended before the reply arrived. */
  replied(call: Delivery, error: RingholdError | undefined): void {
    const { queue } = call
    if (queue === undefined) return
    const nowMs = this.#parts.runtime.now()
    if (error?.retryable && !wasSentTooLate(call, error)) queue.capacity.failed(nowMs)
    else {
      queue.capacity.answered(call, nowMs)
      shed(queue, nowMs)
    }
  }

  /** Starts to shed the writes of a key, after a call has run out of time in its queue. Returns that call's error. */
  overflowed(call: Delivery, executed: 'no' | 'unknown'): RingholdError {
    const queue = call.queue as KeyQueue<Delivery>
    queue.capacity.shedUpTo(call.settings.timeoutMs)
    shed(queue, this.#parts.runtime.now())
    return busyKeyError('RINGHOLD_TIMEOUT', call, { executed, hasConflicts: queue.hasConflicts })
  }

  /** Forgets a call that has ended, and records what its outcome means for the other writes of its key. */
  ended(call: Delivery, outcome: Outcome | undefined): void {
    const { command, queue } = call
    const { lateDeletes } = this.#parts
    this.#order.remove(call, outcome)
    if (outcome === undefined || !isWrite(command)) return
    if (queue !== undefined) queue.version = versionOf(outcome) ?? 0
    if (call.settings.skipsQueue) {
      // The retry of a failed delete may have undone a later write whose reply was lost.
      const skipped = this.#queues.get(keyIdOf(command))
      if (skipped !== undefined) skipped.version = Math.max(skipped.version, versionOf(outcome) ?? 0)
    } else if (lateDeletes.size > 0 && isOverwrite(command)) lateDeletes.overwritten(command, call.number)
  }

  /** Lets the calls behind an ended one go on. `answeredBy` is the node that sent a result or a permanent error. */
  advance(call: Delivery, answeredBy: Endpoint | undefined): void {
    if (answeredBy !== undefined) this.replied(call, undefined)
    call.queue?.leave(call, answeredBy && this.#routeOf(call, answeredBy))
  }

  /** Makes new calls wait for the calls in flight on their key, which take another path and could be overtaken. */
  pathChanged(): void {
    for (const call of this.#order.all())
      if (call.phase === 'sent' && !this.#queues.has(keyIdOf(call.command))) this.#enter(call)
  }

  /** Returns whether a call must first follow a delete or an invalidation that has failed open. */
  isBehind(call: Delivery): boolean {
    const { lateDeletes } = this.#parts
    if (lateDeletes.size === 0 || call.settings.skipsQueue) return false
    return lateDeletes.precedes(call.command, call.number) || !this.#isReady(call)
  }

  /** Retries what a call must follow, and resolves with whether it may now be sent. */
  async catchUp(call: Delivery): Promise<boolean> {
    const { lateDeletes } = this.#parts
    while (this.isBehind(call) && !call.hasEnded) {
      if (!(await lateDeletes.sendBefore(call.command, call.number))) return false
      const need = this.#needOf(call)
      if (need === undefined || call.hasEnded || (need === 'check' && (await this.#isUncovered(call)))) continue
      if (!(await lateDeletes.invalidations.send(call.command.cache))) return false
    }
    return true
  }

  /** Returns whether a failed delete would overtake an earlier write of its key, or undo a later one that was sent. */
  blocks({ command, number }: FailedDelete): boolean {
    const isInTheWay = (call: Delivery) => isWrite(call.command) && (call.number <= number || call.phase === 'sent')
    return this.#callsOn(command).some(isInTheWay)
  }

  /** Returns whether a call on the key of two failed deletes was started between them, and is unfinished. */
  hasCallBetween({ command, number }: FailedDelete, second: FailedDelete): boolean {
    return this.#callsOn(command).some((call) => call.number > number && call.number <= second.number)
  }

  /**
   * Queues a delete behind each unfinished plain set, up to the call `lastCall`, that has a tag whose invalidation has
   * failed open. The set's next attempt follows the late invalidation, and would otherwise bring the old value back.
   */
  deleteAfterSets(cache: string, tags: readonly string[], lastCall: number): void {
    const { lateDeletes } = this.#parts
    const invalidated = new Set(tags)
    for (const { command, number, overwrittenBy } of [...this.#order.all()]) {
      if (number > lastCall || command.type !== 'set' || command.cache !== cache) continue
      if (command.tags === undefined || !isOverwrite(command) || overwrittenBy !== undefined) continue
      // An invalidation never displaces a waiting delete.
      if (lateDeletes.counts.lateDeletes >= lateDeletesMax) return
      if (unpackTags(command.tags).some((tag) => invalidated.has(tag)))
        lateDeletes.add({ command: { type: 'delete', cache, key: command.key }, number })
    }
  }

  readonly #isReady = (call: Delivery): boolean => this.#parts.lateDeletes.size === 0 || !this.#needOf(call)

  /** Returns what a waiting invalidation requires of a call. A lock's entry has no tags, so a renewal needs nothing. */
  #needOf({ carried, queue, settings }: Delivery): 'invalidation' | 'check' | undefined {
    const needs = carried.map(({ command }) => this.#parts.lateDeletes.invalidations.neededBy(command))
    if (needs.includes('invalidation')) return 'invalidation'
    const unchecked = carried.some(({ number }, at) => needs[at] && number > (queue?.checkedUpTo ?? 0))
    return unchecked && !settings.isUrgent ? 'check' : undefined
  }

  /** Reads a key's entry once for all calls that have begun, and resolves with whether it has no waiting tag. */
  #isUncovered(call: Delivery): Promise<boolean> {
    const { cache, key } = call.command
    const queue = call.queue ?? this.#enter(call)
    const upTo = this.#parts.counters.requests
    queue.check ??= this.#parts
      .runAhead({ type: 'get', cache, key }, call.settings, this.#parts.lateDeletes.invalidations.checkOf(call.command))
      .then((result) => {
        queue.check = undefined
        if (result === true) queue.checkedUpTo = upTo
        return result === true
      })
    return queue.check
  }

  #callsOn(command: Command): Delivery[] {
    return this.#order.callsOn(command, this.#parts.fleet.tokenOf(command.key))
  }

  /** Adds a call to its key's queue. A new queue also gets the key's other calls, which may need a retry too. */
  #enter(call: Delivery): KeyQueue<Delivery> {
    const id = keyIdOf(call.command)
    const known = this.#queues.get(id)
    const queue = known ?? new KeyQueue(() => this.#queues.delete(id), this.#combine, this.#isReady)
    if (known === undefined) {
      this.#queues.set(id, queue)
      queue.version = call.queue?.version ?? 0
    }
    for (const each of known === undefined ? [call, ...this.#order.callsOn(call.command, call.list)] : [call]) {
      if (known === undefined && each.queue !== undefined) queue.capacity = each.queue.capacity
      queue.enter(each)
      each.join(queue)
    }
    return queue
  }

  readonly #combine: Combine<Delivery> = ({ command }, waiting) => {
    const members = batchOf(waiting, this.#needsPeer(command))
    if (members.length === 0) return undefined
    const { queue, number } = members.at(-1) as Delivery
    if (queue === undefined || this.#parts.lateDeletes.precedes(command, number)) return undefined
    if (!this.#isRoutable(command)) return void queue.capacity.batchEnded(0)
    const token = this.#parts.fleet.tokenOf(command.key)
    const call = this.#newBatch(members)
    for (const each of [...members, call]) this.track(each, token)
    call.join(queue)
    call.moveTo('queued')
    const resolve = (result: WaitResult) => result === 'alone' && soon(() => void this.#parts.recovery.send(call))
    return { call, members, resolve }
  }

  /** Returns whether a key's writes pass through a second node: a replica, or one that forwards them. */
  #needsPeer({ key }: Command): boolean {
    const { fleet } = this.#parts
    const ring = fleet.routes?.ring
    const endpoint = fleet.coordinatorOf(key)
    const isDirect = endpoint?.forwards === false && endpoint.breaker.failures === 0
    return ring?.members.length !== 1 && !(ring?.ownersPerToken === 1 && isDirect)
  }

  /** Returns whether a key's calls may form a batch. They do not before the first topology, or during an outage. */
  #isRoutable({ key }: Command): boolean {
    return this.#parts.fleet.coordinatorOf(key) !== undefined
  }

  /** Returns the route on which a call got its response, or undefined if queued calls cannot safely reuse it. */
  #routeOf({ command, routes, isDirect }: Delivery, endpoint: Endpoint): KnownRoute<Delivery> | undefined {
    const { fleet, lateDeletes } = this.#parts
    const isOutdated = routes?.ring !== fleet.routes?.ring || !fleet.isInUse(endpoint)
    if (isOutdated || lateDeletes.precedes(command)) return undefined
    const isDefault = endpoint === fleet.coordinatorOf(command.key)
    return { isDefault, send: (call) => this.#parts.recovery.sendTo(call, endpoint, isDirect) }
  }
}

/** Returns whether a node has refused an attempt because the call had spent nearly all of its time in the client. */
export function wasSentTooLate({ leftMs, settings: { timeoutMs }, queue }: Delivery, { code }: RingholdError): boolean {
  const roundTripMs = queue?.capacity.roundTripMs ?? 0
  return code === 'RINGHOLD_TIMEOUT' && isExcused({ timeoutMs, leftMs, roundTripMs, silentMs: 0 })
}

/** Refuses the waiting writes that exceed their key's capacity. A call that waits for its retry keeps its place. */
function shed(queue: KeyQueue<Delivery>, nowMs: number): void {
  if (!queue.capacity.isSearchDue(queue.length, nowMs)) return
  const waiting = queue.waitingCalls().filter((call) => !call.isCancelled && call.overwrittenBy === undefined)
  for (const call of queue.capacity.excessOf(waiting, nowMs)) {
    // Ending a call runs its callbacks, which can end or release the others.
    if (call.isCancelled || !queue.isWaiting(call) || call.lastError !== undefined || call.isInDoubt) continue
    cancel(call)
    call.end(busyKeyError('RINGHOLD_QUEUE_FULL', call, { executed: 'no', hasConflicts: queue.hasConflicts }))
  }
}

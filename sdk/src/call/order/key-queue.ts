/**
 * The per-key queue, which preserves the order of a client's calls on one key. A key has one while a write waits for
 * writes of another kind (key-order.ts), or while a call is being retried. Later calls wait in the order in which they
 * were started. They leave in runs that can be pipelined, or else as a batch, which counts as one write. If they went
 * one at a time, the queue of a hot key would never drain. After a failure, one write (the leader) first finds a node
 * that responds.
 *
 *       in flight │ waiting
 *       A         │ B  C  D       A ends without a response, so B becomes the leader.
 *       B         │ C  D          B succeeds, so C and D are sent to the same node, in order, on one connection.
 *       C  D      │ x  E  y       x is of another kind, so it waits for both, and the later calls wait behind it.
 *       [x E y]   │               They travel as a batch. When that has ended, so does the queue.
 *
 * A write waits for all earlier reads and writes, and a read only for earlier writes. No call waits for a lease request,
 * which may itself be waiting for a write. The key's capacity (key-capacity.ts) and the client's limit on calls in
 * flight bound a queue.
 */

import type { RingholdError, Version } from '../../protocol/index.ts'
import { KeyCapacity } from './key-capacity.ts'
import { canPipeline, isBatch, isWrite, runLengthOf, type WaitingCall } from './key-order.ts'

/** The fields of a call that are needed to keep calls on the same key in order. */
export interface QueuedCall extends WaitingCall {
  /** The position of this call in the order in which the client started its calls. */
  readonly number: number
}

/** A call in the queue, and the function that ends its wait. */
export interface Waiter<C> {
  readonly call: C
  readonly resolve: (result: WaitResult) => void
}

/** Returns the batch that takes the place of the first waiting calls, or undefined if they cannot use one now. */
export type Combine<C> = (first: C, all: Iterable<C>) => (Waiter<C> & { readonly members: readonly C[] }) | undefined

/** A route to a node that has just responded, which the queued calls can reuse. */
export interface KnownRoute<C> {
  /** Whether a newly started call would be routed to the same node. */
  readonly isDefault: boolean
  send(call: C): void
}

/**
 * How a call's wait in the queue ended. `'alone'`: the call must now choose a node itself. `'sent'`: the queue has sent
 * the call to the node that has just answered an earlier call on the key, or a batch carries it. `'ended'`: the call
 * timed out or was aborted.
 */
export type WaitResult = 'alone' | 'sent' | 'ended'

export class KeyQueue<C extends QueuedCall> {
  /** The error of the latest failed attempt on this key, which explains why the queued calls are waiting. */
  lastError: RingholdError | undefined = undefined
  /** The version of the write in this queue that succeeded last, or 0. */
  version: Version = 0
  /** How fast the key's calls complete. A queue takes it over from the one before, if their calls overlap. */
  capacity = new KeyCapacity()
  /** Whether two of the queue's writes have needed separate round trips. If not, only an outage can explain a backlog. */
  hasConflicts = false
  /** The last call that a check has found free of waiting invalidations, and the check in flight. */
  checkedUpTo = 0
  check: Promise<boolean> | undefined
  #firstWrite: C | undefined
  readonly #readsInFlight = new Set<C>()
  readonly #writesInFlight = new Set<C>()
  /** The writes whose attempt has failed, and which have neither been queued for a retry nor ended yet. */
  readonly #failedWrites = new Set<C>()
  /** The unfinished reads that a new write could overtake, because they have failed or were not ready. */
  readonly #delayedReads = new Set<C>()
  #waiting: Waiter<C>[] = []
  readonly #combine: Combine<C>
  readonly #isReady: (call: C) => boolean
  readonly #onDrained: () => void
  /** The call that left the queue last. If a node answers it, the waiting calls go to that node too. */
  #leader: C | undefined
  /** Whether an attempt has failed since the key's usual node last answered the leader. */
  #needsLeader = false
  #isDrained = false

  /**
   * `onDrained` is called once, when no call has to wait any more and the queue can be discarded. A call for which
   * `isReady` is false has more to wait for, so it leaves alone.
   */
  constructor(onDrained: () => void, combine: Combine<C>, isReady: (call: C) => boolean = () => true) {
    this.#isReady = isReady
    this.#combine = combine
    this.#onDrained = onDrained
  }

  /** The number of waiting calls. */
  get length(): number {
    return this.#waiting.length
  }

  /** Returns the waiting calls, oldest first. */
  waitingCalls(): C[] {
    return this.#waiting.map(({ call }) => call)
  }

  /** Registers a call as in flight. Conflicting calls on the key wait until it ends or is queued for a retry. */
  enter(call: C): void {
    if (call.command.type === 'get') this.#readsInFlight.add(call)
    else if (isWrite(call.command)) {
      this.#writesInFlight.add(call)
      this.#firstWrite ??= call
      this.hasConflicts ||= call !== this.#firstWrite && !canPipeline(this.#firstWrite.command, call.command)
    }
  }

  /** Records that the attempt of a call in flight has failed, so that no later call on the key overtakes it. */
  failed(call: C): void {
    this.#needsLeader = true
    if (isWrite(call.command)) this.#failedWrites.add(call)
    else if (call.command.type === 'get') this.#delayedReads.add(call)
  }

  /** Returns whether a call in flight would overtake an earlier call that is waiting for its retry. */
  holdsBack(call: C): boolean {
    if (this.#isDrained || call.command.type === 'lease') return false
    if (isWrite(call.command) && this.#failedWrites.size > 0) return true
    for (const { number } of this.#failedWrites) if (number < call.number) return true
    const first = isWrite(call.command) ? this.#waiting[0] : this.#waiting.find((other) => isWrite(other.call.command))
    return first !== undefined && first.call.number < call.number
  }

  /** Returns whether a call that has entered this queue is waiting for earlier calls. */
  isWaiting(call: C): boolean {
    return !this.#isDrained && !this.#writesInFlight.has(call) && !this.#readsInFlight.has(call)
  }

  /** Moves a call that was added with `enter()` to the waiting list, and resolves when the call may proceed. */
  wait(call: C): Promise<WaitResult> {
    return new Promise((resolve) => {
      const before = this.#waiting.findLastIndex((other) => other.call.number <= call.number)
      this.#waiting.splice(before + 1, 0, { call, resolve })
      this.#removeInFlight(call)
      this.#advance(undefined)
    })
  }

  /** Removes a call that has ended. `route` is the route on which it got a response, if any. */
  leave(call: C, route: KnownRoute<C> | undefined): void {
    if (this.#isDrained) return
    if (!this.#removeInFlight(call)) {
      const at = this.#waiting.findIndex((other) => other.call === call)
      if (at >= 0) this.#waiting.splice(at, 1)[0]?.resolve('ended')
    }
    this.#delayedReads.delete(call)
    if (call === this.#leader && route?.isDefault) this.#needsLeader = false
    this.#advance(call === this.#leader || (route?.isDefault && !this.#needsLeader) ? route : undefined)
    // Discard the queue once the coordinator responds and only first attempts of reads remain. Waiting for those reads
    // too could take forever, because a hot key always has some in flight.
    if (route?.isDefault && this.#waiting.length + this.#writesInFlight.size + this.#delayedReads.size === 0)
      this.#drain()
  }

  *#calls(): Generator<C> {
    for (const { call } of this.#waiting) {
      if (!this.#isReady(call)) return
      yield call
    }
  }

  #removeInFlight(call: C): boolean {
    this.#failedWrites.delete(call)
    return this.#writesInFlight.delete(call) || this.#readsInFlight.delete(call)
  }

  #advance(route: KnownRoute<C> | undefined): void {
    if (this.#writesInFlight.size > 0) return
    if (this.#readsInFlight.size === 0) this.#combineFirst(route)
    const isRun = this.#waiting[0] === undefined || this.#isReady(this.#waiting[0].call)
    if (route !== undefined && this.#readsInFlight.size === 0 && isRun) this.#sendRun(route)
    else this.#releaseNext(route)
    if (this.#writesInFlight.size + this.#readsInFlight.size === 0) this.#drain()
  }

  /** Replaces the first waiting calls with a batch. Without a route, the reads before the first write go on their own. */
  #combineFirst(route: KnownRoute<C> | undefined): void {
    if (this.#waiting.length < 2 || (route === undefined && this.#waiting[0]?.call.command.type === 'get')) return
    const batch = this.#combine((this.#waiting[0] as Waiter<C>).call, this.#calls())
    if (batch === undefined) return
    let taken = 0
    const others: Waiter<C>[] = []
    for (const waiter of this.#waiting) {
      if (waiter.call !== batch.members[taken]) others.push(waiter)
      else {
        if (taken++ === 0) others.push(batch)
        this.#delayedReads.delete(waiter.call)
        waiter.resolve('sent')
      }
    }
    this.#waiting = others
  }

  #drain(): void {
    if (this.#isDrained) return
    this.#isDrained = true
    this.capacity.stopShedding()
    this.#onDrained()
  }

  /** Releases the reads at the head of the queue, or else the first write once no read is in flight. */
  #releaseNext(route: KnownRoute<C> | undefined): void {
    const firstWrite = this.#waiting.findIndex(({ call }) => isWrite(call.command))
    this.#release(firstWrite < 0 ? this.#waiting.length : firstWrite, route)
    if (this.#readsInFlight.size === 0) this.#release(1, route)
  }

  #release(count: number, known: KnownRoute<C> | undefined): void {
    for (const { call, resolve } of this.#waiting.splice(0, count)) {
      const isReady = this.#isReady(call)
      const route = isReady ? known : undefined
      if (!isReady && call.command.type === 'get') this.#delayedReads.add(call)
      this.enter(call)
      this.#leader = route !== undefined || isWrite(call.command) ? call : undefined
      route?.send(call)
      resolve(route === undefined ? 'alone' : 'sent')
    }
  }

  /** Sends the waiting calls up to the first write that cannot be pipelined with an earlier one of them. */
  #sendRun(route: KnownRoute<C>): void {
    const run = this.#waiting.splice(0, runLengthOf(this.#calls()))
    const isQueueKept = this.#waiting.length > 0 || !route.isDefault || run.some(({ call }) => isBatch(call.command))
    this.#leader = undefined
    for (const { call, resolve } of run) {
      if (isQueueKept) this.enter(call)
      route.send(call)
      resolve('sent')
    }
  }
}

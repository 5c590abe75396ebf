/**
 * A call is the delivery (delivery.ts) of one of the application's commands. It adds the caller's result, the deadline,
 * the signal and a share of the in-flight limit. It allocates only this object and its promise.
 */

import type { CallSettings, WaitsFor } from '../call-options.ts'
import type { Endpoint } from '../fleet/fleet.ts'
import type { Routes } from '../fleet/router.ts'
import type { NearCaches } from '../near-cache/near-caches.ts'
import {
  ackOf,
  type Command,
  type Outcome,
  type OutcomeOf,
  ReceivedHit,
  RingholdError,
  sentBytesOf,
  violated,
} from '../protocol/index.ts'
import { offAbort, onAbort } from '../time/aborts.ts'
import type { Deadlines, Timed } from '../time/deadlines.ts'
import { cancel } from '../transport/attempt.ts'
import type { BusyWait } from '../tuning/busy-wait.ts'
import { isRateLimit } from './blame.ts'
import type { Job } from './bursts/bursts.ts'
import type { CallContexts } from './call-contexts.ts'
import { deadlineOf, never, type TimeoutSettings } from './deadline.ts'
import { Delivery, type DeliveryParts } from './delivery.ts'
import type { Hedge, Hedging } from './hedging.ts'
import type { InFlightLimit } from './in-flight-limit.ts'
import { coveredMiss, hasAnyTag } from './late/late-invalidations.ts'
import type { KeyBatch } from './order/key-batch.ts'
import { isOverwrite, isWrite } from './order/key-order.ts'

/** The parts of the client that a call uses. */
export interface CallParts extends DeliveryParts {
  readonly inFlight: InFlightLimit
  readonly deadlines: Deadlines
  readonly busyWait: BusyWait
  readonly near: NearCaches
  readonly hedging: Hedging
  readonly contexts: CallContexts
  readonly backlog: {
    readonly isEmpty: boolean
    ended(call: Call, isAnswered: boolean): void
    timedOut(call: Call, cause: RingholdError): void
  }
  readonly isDestroyed: boolean
}

/** The functions of a call's owner. They are declared as methods, so that any call is a `Call<Command, unknown>`. */
interface Owner<C extends Command, R> {
  /** Converts the node's outcome to the call's result. If it throws, the call rejects with that error. */
  read(outcome: OutcomeOf<C>, command: C): R
  resolve(value: R, call: Call<C, R>): void
  reject(error: unknown, call: Call<C, R>): void
}

export class Call<C extends Command = Command, R = unknown> extends Delivery<CallParts> implements Timed {
  declare readonly command: C
  /** The size that counts against the in-flight limit. A value's own length drops to 0 if its buffer is transferred. */
  readonly bytes: number
  dueMs = 0
  earlier: Timed | undefined = undefined
  later: Timed | undefined = undefined
  #token = -1
  #leftMs = 0
  #hedge: Hedge | undefined = undefined
  #batch: KeyBatch | undefined = undefined
  /** Whether a key batch has failed to run this call, so that it is sent without one. */
  #avoidsBatches = false
  /** The tags whose invalidation was waiting when this read left the client. */
  #invalidTags: ReadonlySet<string> | undefined = undefined
  #value: R | undefined = undefined
  readonly #read: Owner<C, R>['read']
  readonly #resolve: Owner<C, R>['resolve']
  readonly #reject: Owner<C, R>['reject']
  #job: Job | undefined = undefined
  readonly #continued = this.parts.bursts.continued
  #firstRoutes: Routes | undefined = undefined
  #onAbort: (() => void) | undefined = undefined

  /** Exactly one of `resolve` and `reject` is called when the call ends. */
  constructor(
    parts: CallParts,
    command: C,
    settings: CallSettings,
    read: Owner<C, R>['read'],
    resolve: Owner<C, R>['resolve'],
    reject: Owner<C, R>['reject'],
  ) {
    super(parts, command, settings)
    this.#resolve = resolve
    this.#reject = reject
    this.bytes = sentBytesOf(command)
    this.#read = read
  }

  /** The ring token of the key, or -1 if the call began before the client had a topology. */
  get token(): number {
    return this.#token
  }
  /** The call's result, once it has succeeded. */
  get value(): R | undefined {
    return this.#value
  }
  /** The job in which the call has begun, unless it was the client's only call. */
  get job(): Job | undefined {
    return this.#job
  }
  /** The name of the key's coordinator when the call began, or else now. */
  get firstOwner(): string | undefined {
    return this.#firstRoutes?.ring.owners(this.#token)[0] ?? this.parts.fleet.ownerOf(this.command.key)
  }
  get leftMs(): number {
    return this.#leftMs
  }
  get carried(): Delivery[] {
    return [this]
  }
  get sender(): Delivery {
    return this.#batch ?? this
  }

  get waitsFor(): WaitsFor {
    const { failOpen, waitsFor = failOpen && this.command.type === 'get' ? 'own job' : 'bursts' } = this.settings
    const isOfBurst = waitsFor === 'own job' && this.#continued && this.parts.bursts.isRecent(this.#continued.progress)
    return isOfBurst ? 'bursts' : waitsFor
  }

  /** A read is never urgent for the transport, because it could overtake a write of its key. */
  get isUrgent(): boolean {
    return this.settings.isUrgent === true && this.sequence !== 0
  }

  /** Whether this is the retry of a set or delete with `ack: 'none'`, whose version shows if it was undone. */
  get needsOutcome(): boolean {
    const isRetry = this.lastError !== undefined || this.isInDoubt || this.settings.skipsQueue === true
    return isRetry && isOverwrite(this.command) && ackOf(this.command) === 'none'
  }

  /** A call that is in doubt must keep its own idempotency key. */
  get mayJoinBatch(): boolean {
    if (this.#avoidsBatches || this.settings.isUrgent) return false
    return !this.isInDoubt && this.overwrittenBy === undefined && this.#hedge === undefined
  }

  /** Whether this is a delete whose caller would not see its failure, so that late-deletes.ts retries it. */
  get isRetriedLate(): boolean {
    const { command, settings } = this
    const isSwallowed = !settings.skipsQueue && (settings.failOpen || settings.retriesLate || ackOf(command) === 'none')
    return isSwallowed && command.type === 'delete' && isOverwrite(command) && this.overwrittenBy === undefined
  }

  /** Starts the call, whatever the in-flight limit. `leftMs` is what a wait has left of its timeout. */
  begin(job: Job | undefined, leftMs = this.settings.timeoutMs): void {
    const { inFlight, deadlines } = this.parts
    const { signal } = this.settings
    if (signal?.aborted) return void this.refuse(signal.reason)
    if (!this.#takePlace()) return
    inFlight.enter(this.bytes)
    if (job !== undefined) this.enter(job)
    this.#leftMs = leftMs
    deadlines.add(this, leftMs, this.sentMs)
    if (signal !== undefined) this.#listen(signal)
    this.#sendFirst()
  }

  /** Adds the call to a job. The client's only call begins without one. */
  enter(job: Job): void {
    job.enter(this.bytes)
    this.#job = job
  }

  /** Ends a call that has not begun. */
  refuse(error: unknown): void {
    if (this.#takePlace() && this.become('ended')) this.#rejectWith(error)
  }

  #takePlace(): boolean {
    if (this.phase !== 'new') {
      violated('a call begins once')
      return false
    }
    this.start(++this.parts.counters.requests)
    if (this.sequence !== 0) this.parts.near.wrote(this.command)
    return true
  }

  /** Sends the call straight to its coordinator if nothing is in its way, and otherwise leaves it to recovery. */
  #sendFirst(): void {
    const { fleet, inFlight, busyWait, scheduler, recovery, lateDeletes, hedging } = this.parts
    this.#token = fleet.tokenOf(this.command.key)
    this.#firstRoutes = fleet.routes
    scheduler.track(this, this.#token)
    const endpoint = fleet.coordinatorAt(this.#token)
    if (isWrite(this.command)) hedging.writes.began(this.#token)
    else if (endpoint?.connection.isPinged && hedging.tryFirst(this, endpoint)) return
    if (lateDeletes.size === 0 && !scheduler.holdsBack(this) && endpoint?.breaker.failures === 0) {
      this.send(endpoint)
      if (inFlight.calls === 1) busyWait.begin(this.sentMs)
    } else void recovery.route(this)
  }

  complete(reply: Outcome): void {
    const isCovered =
      this.#invalidTags !== undefined && reply.type === 'hit' && hasAnyTag(reply.tags, this.#invalidTags)
    const outcome = isCovered ? coveredMiss : reply
    if (!this.#release(this.endpoint, outcome)) return
    try {
      this.#value = this.#read((this.needsOutcome ? accepted : outcome) as OutcomeOf<C>, this.command)
    } catch (error) {
      this.parts.counters.failures++
      this.#reject(error, this)
      return
    }
    this.#resolve(this.#value, this)
  }

  end(error: unknown, refusedBy?: Endpoint): void {
    if (this.#release(refusedBy, undefined)) this.#rejectWith(error)
  }

  /** Ends the call because its deadline has passed or the client was destroyed. */
  expire(): void {
    const { isDestroyed, recovery, backlog } = this.parts
    const isImpatient = this.#isImpatient()
    if (!isImpatient) this.#batch?.memberTimedOut()
    const [executed, cause] = [this.cancel(), this.sender.lastError]
    const error = isDestroyed
      ? new RingholdError('RINGHOLD_CLOSED', { executed, cause })
      : recovery.timedOut(this, executed, isImpatient)
    this.end(error)
    if (!backlog.isEmpty && !isImpatient) backlog.timedOut(this, error)
  }

  /** Returns whether a call's time is up only because it does not wait for work that the nodes are still answering. */
  #isImpatient(): boolean {
    const { job, waitsFor } = this
    if (job === undefined || waitsFor === 'bursts') return false
    const hasDefaultTimeout = (!job.burst || waitsFor === 'nothing') && this.parts.bursts.isAheadOf(job)
    return this.graceMs('bursts', { timeoutMs: this.settings.timeoutMs, hasDefaultTimeout }) > 0
  }

  graceMs(waitsFor = this.waitsFor, settings: TimeoutSettings = this.settings): number {
    const { sender, queue, job } = this
    const { fleet, runtime, deadlines } = this.parts
    const nodeMs = (sender.endpoint ?? fleet.coordinatorOf(this.command.key))?.answeredMs ?? never
    const isKeyBusy = queue?.hasConflicts && queue.capacity.isSteady(this, runtime.now())
    const state = isKeyBusy || isRateLimit(sender.lastError ?? queue?.lastError) ? 'throttled' : 'begun'
    return deadlines.graceMs(deadlineOf({ state, settings, waitsFor, job, nodeMs }))
  }

  /** Abandons the attempt of a call that is about to end, and returns whether a node may have executed it. */
  cancel(): 'no' | 'unknown' {
    cancel(this)
    const { id, isInDoubt } = this.sender
    return id !== 0 || isInDoubt ? 'unknown' : 'no'
  }

  slow(): void {
    this.parts.hedging.slow(this, this.#hedge)
  }

  /** Makes a plain read that is about to leave the client ask for the entry's tags, if an invalidation is waiting. */
  watchTags(): void {
    const command: Command = this.command
    if (command.type !== 'get' || command.typed !== undefined) return
    this.#invalidTags ??= this.parts.lateDeletes.invalidations.tagsOf(command.cache)
    if (this.#invalidTags !== undefined) Object.assign(command, { isWhole: true })
  }

  /** Sends the read to a replica too. */
  hedgeWith(hedge: Hedge): void {
    this.#hedge = hedge
    hedge.endpoint.connection.submit(hedge)
  }

  /** Ends a read with a replica's answer, and abandons the attempt at the coordinator. */
  answeredBy(replica: Endpoint, outcome: Outcome): void {
    cancel(this)
    const coordinator = this.parts.fleet.coordinatorAt(this.#token)
    this.servedBy(replica)
    if (coordinator !== undefined) coordinator.connection.readMs = 0
    this.complete(outcome)
  }

  joinBatch(batch: KeyBatch): void {
    this.watchTags()
    if (this.become('batched')) this.#batch = batch
  }

  /** Separates the call from a key batch that is ending. The batch then ends the call, or returns it to the queue. */
  leaveBatch(avoidsBatches: boolean): void {
    this.#batch = undefined
    this.#avoidsBatches = avoidsBatches
  }

  protected updateLeftMs(nowMs: number): void {
    const { deadlines } = this.parts
    // A node refuses a write after the deadline that it was sent with, so one that has waited claims its grace first.
    if (!this.hasEnded && deadlines.leftMsOf(this, nowMs) < this.settings.timeoutMs / 2) deadlines.extend(this)
    const leftMs = nowMs - this.sentMs + deadlines.leftMsOf(this, nowMs)
    // Rounding to microseconds removes the error of the floating-point sums.
    this.#leftMs = Math.round(1_000 * leftMs) / 1_000
  }

  protected submit({ connection }: Endpoint): void {
    this.watchTags()
    connection.submit(this)
  }

  protected override servedBy(endpoint: Endpoint): void {
    const { runtime, inFlight, busyWait } = this.parts
    super.servedBy(endpoint)
    if (this.command.type === 'get') endpoint.connection.readMs = runtime.now() - this.sentMs
    if (inFlight.calls === 1) busyWait.ended(runtime.now() - this.sentMs)
  }

  #rejectWith(error: unknown): void {
    const { command, number } = this
    this.parts.counters.failures++
    if (command.type === 'delete' && this.isRetriedLate && error instanceof RingholdError && error.retryable)
      this.parts.lateDeletes.add({ command, number }, this.parts.contexts.of(this))
    this.#reject(error, this)
  }

  /** Ends the call, and releases everything that it has held. Returns false, and does nothing, if it had ended. */
  #release(answeredBy: Endpoint | undefined, outcome: Outcome | undefined): boolean {
    const wasBatched = this.phase === 'batched'
    if (!this.become('ended')) return false
    const { runtime, deadlines, near, hedging, scheduler } = this.parts
    deadlines.remove(this)
    if (this.#hedge?.isPending) this.#hedge.abandon()
    if (isWrite(this.command)) hedging.writes.ended(this.#token, this.#isOnAllOwners(outcome), runtime.now)
    // Invalidate the near cache again, because a read that overlapped with this write may have cached the old value.
    if (this.sequence !== 0) near.wrote(this.command)
    scheduler.ended(this, outcome)
    if (wasBatched) this.#batch?.memberEnded()
    else if (this.queue !== undefined) scheduler.advance(this, answeredBy)
    this.#leaveLimit(wasBatched && outcome ? this.parts.fleet.coordinatorAt(this.#token) : answeredBy, outcome)
    if (this.#onAbort !== undefined) offAbort(this.settings.signal as AbortSignal, this.#onAbort)
    return true
  }

  #leaveLimit(answeredBy: Endpoint | undefined, outcome: Outcome | undefined): void {
    const { inFlight, deadlines, backlog } = this.parts
    inFlight.leave(this.bytes)
    this.#job?.leave(this.bytes)
    if (answeredBy !== undefined) {
      answeredBy.answeredMs = deadlines.tickedMs
      this.#job?.answered(deadlines.tickedMs, outcome instanceof ReceivedHit ? outcome.end - outcome.at : 0)
      this.parts.bursts.replied(this.#job?.burst ?? this.#continued)
    }
    backlog.ended(this, answeredBy !== undefined)
  }

  /** Returns whether a write that ended with this outcome has left every owner of its key up to date. */
  #isOnAllOwners(outcome: Outcome | undefined): boolean {
    if (outcome === undefined || outcome.type === 'accepted') return false
    const copies = 'copies' in outcome ? outcome.copies : undefined
    // If the reply does not say how many nodes stored the write, the write changed nothing, unless the reply is a hit.
    // A hit comes from `take` or `getAndTouch`, whose change may not have reached all owners.
    if (copies === undefined) return outcome.type !== 'hit'
    return copies >= (this.routes?.ring.ownersPerToken ?? 0)
  }

  #listen(signal: AbortSignal): void {
    this.#onAbort = () => {
      cancel(this)
      this.end(signal.reason)
    }
    onAbort(signal, this.#onAbort)
  }
}

const accepted: Outcome = { type: 'accepted' }

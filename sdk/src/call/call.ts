/**
 * A call tracks one command from the API method that starts it until it has a result, fails or times out.
 *
 *       begin ─► send ─┬─► succeed ─► the caller gets the result          (the common path)
 *                  ▲   └─► fail ─┐
 *                  └── recovery ◄┘    retries until the deadline, an abort, or the client is destroyed
 *
 * The same object serves as the transport's `Attempt` and as the entry in the deadline list, so a call allocates only
 * this object and its promise. A multi-key call is a list of calls.
 *
 * A call begins once, has at most one attempt in flight, and ends once. A step that breaks these rules is reported and
 * ignored instead of thrown, because it runs in a socket's or a timer's callback. The deadline still ends the call.
 */
import type { CallSettings } from '../call-options.ts'
import type { Availability } from '../fleet/availability.ts'
import type { Endpoint, Fleet } from '../fleet/fleet.ts'
import { noAttempts, type RetryHistory, type Routes } from '../fleet/router.ts'
import type { NearCaches } from '../near-cache/near-caches.ts'
import {
  ackOf,
  type Command,
  type Outcome,
  type OutcomeOf,
  RingholdError,
  sentBytesOf,
  violated,
} from '../protocol/index.ts'
import { offAbort, onAbort } from '../time/aborts.ts'
import type { Deadlines, Timed } from '../time/deadlines.ts'
import { type Runtime, Waiters } from '../time/timers.ts'
import { type Attempt, type AttemptFailure, type Carrier, cancel } from '../transport/attempt.ts'
import type { BusyWait } from '../tuning/busy-wait.ts'
import type { Backlog } from './backlog.ts'
import type { BatchCall } from './batch-call.ts'
import type { Hedge, Hedging } from './hedging.ts'
import { isOverwrite, type KeyOrder, type OrderedCall } from './key-order.ts'
import type { KeyQueue } from './key-queue.ts'
import type { LateDeletes } from './late-deletes.ts'
import { type RetryBudget, tokensMax } from './retry-budget.ts'
import { shedCall } from './shed-calls.ts'

/** Cumulative counters since the client was created. */
export interface Counters {
  /** Number of commands started. Each key of a multi-key call counts as one. */
  requests: number
  /** Number of times that a command was retried after a failure. */
  retries: number
  /** Number of times that a command was redirected because another node owned the key (status 421). */
  redirects: number
  timeouts: number
  /** Number of commands that ended with an error. */
  failures: number
  /** Number of reads that were sent to a replica because the coordinator was slow. */
  hedgedReads: number
  /** Number of hedged reads that the replica answered before the coordinator did. */
  hedgeWins: number
}

/** The parts of the client that a call uses. */
export interface CallDependencies {
  readonly runtime: Runtime
  readonly fleet: Fleet
  readonly availability: Availability
  readonly admission: Admission
  readonly deadlines: Deadlines
  readonly busyWait: BusyWait
  readonly budget: RetryBudget
  readonly counters: Counters
  readonly lateDeletes: LateDeletes
  readonly near: NearCaches
  readonly hedging: Hedging
  readonly order: KeyOrder<Call>
  readonly backlog: Backlog
  /** Handles calls whose attempt failed, and calls that cannot be sent straight to the key's coordinator. */
  readonly recovery: {
    /** Number of keys on which a new call may have to queue behind an earlier write. */
    readonly queuedKeys: number
    mustQueue(call: Call): boolean
    mustWait(call: Call): boolean
    route(call: Call): Promise<void>
    recover(call: Call, failure: AttemptFailure): Promise<void>
    requeue(call: Call): Promise<void>
    noteReply(call: Call, error: RingholdError | undefined): void
    leave(call: Call, answeredBy: Endpoint | undefined): void
    deletedLate(command: Command, version: number): void
    timedOut(call: Call, isSent: boolean): RingholdError
  }
  readonly isDestroyed: boolean
}

/**
 * A write that has waited this long gets a new sequence number before it is sent, because nodes refuse a number that is
 * older than their deduplication window. That is safe only if no earlier attempt can have been executed.
 */
const renumberAfterMs = 1_000
/**
 * The last sequence number given to a write. The numbers have 32 bits and skip 0. They only have to increase within
 * each client, so all clients in the process share this counter.
 */
let lastSequence = 0

export class Call<C extends Command = Command, R = unknown> implements Attempt, Timed, OrderedCall {
  readonly command: C
  /**
   * The size of the value as counted against the in-flight limit. It is stored because the length of a typed array
   * drops to 0 if its buffer is transferred during the call.
   */
  readonly bytes: number
  settings: CallSettings = noSettings
  isDirect = true
  id = 0
  isCancelled = false
  carrier: Carrier | undefined = undefined
  dueMs = 0
  earlier: Timed | undefined = undefined
  later: Timed | undefined = undefined
  /** The node that the current attempt was sent to, or undefined between attempts. */
  endpoint: Endpoint | undefined = undefined
  /** The topology and ring by which the current attempt was routed. */
  routes: Routes | undefined = undefined
  sentMs = 0
  /** The ring token of the key, or -1 if the call began before the client had a topology. */
  token = -1
  /** The extra request to a replica, if this is a read whose coordinator was slow (a hedged read). */
  hedge: Hedge | undefined = undefined
  /** The position of this call in the order in which the client started its calls. */
  number = 0
  list = -1
  previous: this | undefined = undefined
  next: this | undefined = undefined
  overwrittenBy: Outcome | undefined = undefined
  /** The sequence number by which nodes deduplicate a retried write. It is 0 for a read. */
  sequence = 0
  /** Retry state: the attempts so far, the last one's error, and when the first that may have run was sent. */
  attempts: RetryHistory = noAttempts
  lastError: RingholdError | undefined = undefined
  inDoubtSinceMs: number | undefined = undefined
  /** The queue that keeps this call in order with other calls on its key, if it has joined one. */
  queue: KeyQueue<Call> | undefined = undefined
  /**
   * Whether this call is the background retry of a failed delete. Such a call bypasses the queue that orders the calls
   * on its key, because the queued calls are waiting for this delete.
   */
  skipsQueue = false
  /** The batch that carries this call, which then has no attempts of its own. */
  batch: BatchCall | undefined = undefined
  /** Whether a batch has failed to run this call, so that it is sent without one. */
  avoidsBatches = false
  /** The call's result, once it has succeeded. */
  value: R | undefined = undefined
  #state: 'new' | 'running' | 'ended' = 'new'
  #startedMs = 0
  #isRepeated = false
  readonly #dependencies: CallDependencies
  readonly #read: (outcome: OutcomeOf<C>, command: C) => R
  #resolve: (value: R, call: Call<C, R>) => void = noop
  #reject: (error: unknown, call: Call<C, R>) => void = noop
  #onAbort: (() => void) | undefined = undefined

  /** `read` converts the node's outcome to the call's result. If it throws, the call rejects with that error. */
  constructor(dependencies: CallDependencies, command: C, read: (outcome: OutcomeOf<C>, command: C) => R) {
    this.command = command
    this.bytes = sentBytesOf(command)
    this.#dependencies = dependencies
    this.#read = read
  }

  get leftMs(): number {
    return Math.max(0, this.settings.timeoutMs - (this.sentMs - this.#startedMs))
  }

  /** A read is never urgent for the transport, because it could overtake a write of its key. */
  get isUrgent(): boolean {
    return this.settings.isUrgent === true && this.sequence !== 0
  }

  get mayHaveRun(): boolean {
    return this.inDoubtSinceMs !== undefined
  }

  /** Whether this is the retry of a set or delete with `ack: 'none'`. `#wasUndone` needs the version in its outcome. */
  get needsOutcome(): boolean {
    const isRetry = this.lastError !== undefined || this.mayHaveRun || this.skipsQueue
    return isRetry && isOverwrite(this.command) && ackOf(this.command) === 'none'
  }

  /** Whether the call may join a batch. One that may have run must keep its own idempotency key. */
  get mayJoinBatch(): boolean {
    if (this.avoidsBatches || this.settings.isUrgent) return false
    return !this.mayHaveRun && this.overwrittenBy === undefined && this.hedge === undefined
  }

  /** The application's calls for which this call makes its attempts. */
  get carried(): Call[] {
    return [this as unknown as Call]
  }

  /**
   * Whether this is a delete whose caller would not see its failure, so that the client retries it in the background. A
   * background retry itself (`skipsQueue`) is still queued, or was dropped to make space for a newer one.
   */
  get isRetriedLate(): boolean {
    const { command, settings } = this
    const isSwallowed = !this.skipsQueue && (settings.failOpen || ackOf(command) === 'none')
    return isSwallowed && command.type === 'delete' && isOverwrite(command) && this.overwrittenBy === undefined
  }

  get #isWrite(): boolean {
    return this.sequence !== 0 && this.command.type !== 'lease'
  }

  /**
   * Starts the call. Exactly one of `resolve` and `reject` is called when it ends. `inBatch` skips the checks that a
   * multi-key call makes itself: that the in-flight limits allow the call, and that earlier commands on its key have
   * started.
   */
  begin(
    settings: CallSettings,
    resolve: (value: R, call: Call<C, R>) => void,
    reject: (error: unknown, call: Call<C, R>) => void,
    inBatch = false,
  ): void {
    if (this.#state !== 'new') {
      reject(violated('a call begins once'), this)
      return
    }
    // The call counts as ended until it is admitted, because it holds nothing that `#leave` could release.
    this.#state = 'ended'
    const { fleet, admission, deadlines, busyWait, recovery, counters, lateDeletes, near, hedging } = this.#dependencies
    const { runtime, order, backlog } = this.#dependencies
    if (backlog.size > 0 && !inBatch && !this.skipsQueue) backlog.startBefore(this.command)
    this.settings = settings
    this.#resolve = resolve
    this.#reject = reject
    this.number = ++counters.requests
    if (this.command.type !== 'get') {
      this.#takeSequence()
      near.wrote(this.command)
    }
    const { signal } = settings
    if (signal?.aborted) {
      this.rejectWith(signal.reason)
      return
    }
    if (!inBatch && !admission.hasCapacityFor(this.bytes) && !settings.isUrgent) {
      this.rejectWith(admission.refusal())
      return
    }
    this.#state = 'running'
    admission.enter(this.bytes)
    this.sentMs = runtime.now()
    this.#startedMs = this.sentMs
    deadlines.add(this, settings.timeoutMs, this.sentMs)
    if (signal !== undefined) this.#listen(signal)
    this.token = fleet.tokenOf(this.command.key)
    if (this.token >= 0 && !this.skipsQueue) order.add(this as unknown as Call, this.token)
    const endpoint = fleet.coordinatorAt(this.token)
    if (this.#isWrite) hedging.writes.began(this.token)
    else if (endpoint?.connection.isPinged && hedging.tryFirst(this as unknown as Call, endpoint)) return
    const isUnblocked =
      lateDeletes.size === 0 &&
      (recovery.queuedKeys === 0 || !recovery.mustQueue(this as unknown as Call)) &&
      (this.previous === undefined || !recovery.mustWait(this as unknown as Call))
    if (endpoint?.breaker.failures === 0 && isUnblocked) {
      this.send(endpoint)
      if (admission.calls === 1) busyWait.begin(this.sentMs)
    } else void recovery.route(this as unknown as Call)
  }

  protected static dependenciesOf(call: Call): CallDependencies {
    return call.#dependencies
  }

  /** Starts a batch, whose members hold the capacity and the deadlines. */
  protected beginUnadmitted(): void {
    this.#state = 'running'
    this.sentMs = this.#startedMs = this.#dependencies.runtime.now()
    this.#takeSequence()
  }

  /** Sends one attempt to the given node. */
  send(endpoint: Endpoint, isDirect = true): void {
    if (this.#state !== 'running' || this.endpoint !== undefined) {
      violated('only a running call without an attempt in flight is sent')
      return
    }
    if (this.sentMs - this.#startedMs >= renumberAfterMs && this.sequence !== 0 && !this.mayHaveRun)
      this.#takeSequence()
    this.endpoint = endpoint
    this.routes = this.#dependencies.fleet.routes
    this.isDirect = isDirect && !endpoint.forwards
    endpoint.requests++
    endpoint.connection.submit(this)
  }

  withdraw(): boolean {
    if (this.queue === undefined || !this.queue.holdsBack(this as unknown as Call)) return false
    this.#requeue()
    return true
  }

  shed(): void {
    const { name, url, connection } = this.endpoint as Endpoint
    shedCall(this, name ?? url, connection.isLagging === true)
  }

  succeed(outcome: Outcome): void {
    if (!this.#expectsResult()) return
    // If this read has overtaken an earlier write to its key that is waiting for a retry, it may have returned the old
    // value. Discard the result; `withdraw()` repeats the read after that write.
    if (this.queue !== undefined && this.command.type === 'get' && !this.isCancelled && this.withdraw()) return
    const { runtime, availability, admission, budget, busyWait } = this.#dependencies
    const { breaker } = this.endpoint as Endpoint
    if (breaker.failures > 0) breaker.succeeded()
    availability.served()
    if (budget.tokens < tokensMax) budget.succeeded()
    if (admission.calls === 1) busyWait.ended(runtime.now() - this.sentMs)
    if (this.mayHaveRun && !this.#isRepeated && this.#wasUndone(outcome)) {
      this.#isRepeated = true
      this.#takeSequence()
      this.#requeue()
    } else this.complete(outcome)
  }

  /**
   * Returns whether this is a set or delete whose lost first attempt was executed before the retry of an earlier one.
   * The node has then only repeated its first reply, so the write needs a new sequence number to take effect again.
   */
  #wasUndone(outcome: Outcome): boolean {
    const version = versionOf(outcome) ?? Number.POSITIVE_INFINITY
    return isOverwrite(this.command) && this.overwrittenBy === undefined && version < (this.queue?.version ?? 0)
  }

  #requeue(): void {
    this.id = 0
    this.carrier = undefined
    void this.#dependencies.recovery.requeue(this as unknown as Call)
  }

  /** Ends the call with an outcome, which it decodes for the caller. */
  complete(outcome: Outcome): void {
    if (!this.#leave(this.endpoint, outcome)) return
    try {
      this.value = this.#read((this.needsOutcome ? accepted : outcome) as OutcomeOf<C>, this.command)
    } catch (error) {
      this.#dependencies.counters.failures++
      this.#reject(error, this)
      return
    }
    this.#resolve(this.value, this)
  }

  /** Ends a read with a replica's answer, and abandons the attempt at the coordinator. */
  answeredBy(replica: Endpoint, outcome: Outcome): void {
    cancel(this)
    this.endpoint = replica
    this.succeed(outcome)
  }

  slow(): void {
    this.#dependencies.hedging.slow(this as unknown as Call)
  }

  fail(failure: AttemptFailure): void {
    if (!this.#expectsResult()) return
    this.id = 0
    this.carrier = undefined
    void this.#dependencies.recovery.recover(this as unknown as Call, failure)
  }

  answeredLate(error: RingholdError | undefined): void {
    this.#dependencies.recovery.noteReply(this as unknown as Call, error)
  }

  /** Ends the call because its deadline has passed or the client was destroyed. */
  expire(): void {
    const { isDestroyed, recovery } = this.#dependencies
    this.batch?.explainTimeout(this as unknown as Call)
    const isSent = cancel(this) || this.mayHaveRun
    const executed = isSent ? 'unknown' : 'no'
    if (isDestroyed) this.end(new RingholdError('RINGHOLD_CLOSED', { executed, cause: this.lastError }))
    else this.end(recovery.timedOut(this as unknown as Call, isSent))
  }

  /** Rejects the call with the given error. */
  end(error: unknown, refusedBy?: Endpoint): void {
    if (this.#leave(refusedBy)) this.rejectWith(error)
  }

  #expectsResult(): boolean {
    if (this.#state === 'running' && this.endpoint !== undefined) return true
    violated('only an attempt in flight has a result')
    return false
  }

  #takeSequence(): void {
    lastSequence = (lastSequence % 0xffff_ffff) + 1
    this.sequence = lastSequence
  }

  protected rejectWith(error: unknown): void {
    const { counters, lateDeletes } = this.#dependencies
    const { command } = this
    counters.failures++
    if (command.type === 'delete' && this.isRetriedLate && isRetryable(error))
      lateDeletes.add({ command, number: this.number })
    this.#reject(error, this)
  }

  /** Marks the call as ended. Returns false, and does nothing, if the call is not running. */
  #leave(answeredBy?: Endpoint, outcome?: Outcome): boolean {
    if (this.#state !== 'running') {
      violated('a call ends once')
      return false
    }
    this.#state = 'ended'
    this.release(answeredBy, outcome)
    return true
  }

  /** Releases everything that the call has held while it was running. */
  protected release(answeredBy: Endpoint | undefined, outcome: Outcome | undefined): void {
    const { runtime, admission, deadlines, near, hedging, order, recovery, lateDeletes } = this.#dependencies
    deadlines.remove(this)
    order.remove(this as unknown as Call, outcome)
    if (this.hedge?.isPending) this.hedge.abandon()
    if (this.#isWrite) hedging.writes.ended(this.token, this.#isOnAllOwners(outcome), runtime.now)
    // Invalidate the near cache again, because a read that overlapped with this write may have cached the old value.
    if (this.sequence !== 0) near.wrote(this.command)
    if (lateDeletes.size > 0 && outcome !== undefined && isOverwrite(this.command) && !this.skipsQueue)
      lateDeletes.overwritten(this.command, this.number)
    if (this.skipsQueue && outcome !== undefined) recovery.deletedLate(this.command, versionOf(outcome) ?? 0)
    if (this.queue !== undefined) {
      if (this.#isWrite && outcome !== undefined) this.queue.version = versionOf(outcome) ?? 0
      if (this.batch === undefined) recovery.leave(this as unknown as Call, answeredBy)
      else this.batch.left(this as unknown as Call)
    }
    admission.leave(this.bytes)
    if (this.#onAbort !== undefined) offAbort(this.settings.signal as AbortSignal, this.#onAbort)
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

function versionOf(outcome: Outcome): number | undefined {
  return 'version' in outcome ? outcome.version : undefined
}

function isRetryable(error: unknown): boolean {
  return error instanceof RingholdError && error.retryable
}

const accepted: Outcome = { type: 'accepted' }
const noSettings: CallSettings = { timeoutMs: 0, signal: undefined, failOpen: false }

function noop(): void {}

/** Calls that are refused within this time share one error, which costs more to create than a call. */
const refusalReuseMs = 10

/** Admission control: limits the number of calls, and the bytes of their values, that a client has in flight. */
export class Admission {
  /** Callers waiting for all in-flight calls to finish. Created on first use. */
  #idle: Waiters | undefined
  #refusal: { readonly error: RingholdError; readonly atMs: number } | undefined
  readonly #runtime: Runtime
  readonly #callsMax: number
  readonly #bytesMax: number
  /** Number of calls in flight. */
  calls = 0
  /** Total size of the values of the calls in flight. */
  bytes = 0

  constructor(runtime: Runtime, callsMax: number, bytesMax: number) {
    this.#runtime = runtime
    this.#callsMax = callsMax
    this.#bytesMax = bytesMax
  }

  /**
   * Returns whether another call with a value of this size can start. A value above the byte limit is allowed if no
   * other values are in flight.
   */
  hasCapacityFor(bytes: number): boolean {
    return this.calls < this.#callsMax && (bytes === 0 || this.bytes === 0 || this.bytes + bytes <= this.#bytesMax)
  }

  /** Returns the error for a call that `hasCapacityFor` does not admit. */
  refusal(): RingholdError {
    const excess = this.calls >= this.#callsMax ? `${this.calls} calls` : `${this.bytes} bytes`
    const detail = `${excess} are already in flight`
    if (this.#refusal?.error.facts.detail !== detail || this.#runtime.now() - this.#refusal.atMs > refusalReuseMs)
      this.#refusal = { error: new RingholdError('RINGHOLD_QUEUE_FULL', { detail }), atMs: this.#runtime.now() }
    return this.#refusal.error
  }

  /** Counts a call as in flight. */
  enter(bytes: number): void {
    this.calls++
    this.bytes += bytes
  }

  /** Resolves when no calls are in flight, or after `ms` milliseconds at the latest. */
  whenIdle(ms: number): Promise<void> {
    this.#idle ??= new Waiters(this.#runtime)
    return this.#idle.wait(ms)
  }

  /** Releases the capacity that `enter()` reserved for a call. */
  leave(bytes: number): void {
    this.bytes -= bytes
    this.calls--
    if (this.calls < 0 || this.bytes < 0 || (this.calls === 0 && this.bytes !== 0)) {
      violated('calls release exactly the capacity that they have reserved')
      this.calls = Math.max(0, this.calls)
      this.bytes = this.calls === 0 ? 0 : Math.max(0, this.bytes)
    }
    if (this.calls === 0) this.#idle?.notify()
  }
}

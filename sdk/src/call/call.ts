/**
 * A call is one command on its way: from the method that begins it until it has its result, or none in time.
 *
 *      begin ─► send ─┬─► succeed ─► the caller has its result            nearly every call
 *                 ▲   └─► fail ─┐
 *                 └── recovery ◄┘    until its time is up, its signal is aborted or the client is destroyed
 *
 * It is also what the transports carry and what the deadlines hold: a call costs this one object and its promise. A multi-key
 * call is a list of them.
 */
import type { CallSettings } from '../call-options.ts'
import type { Fleet, Peer } from '../fleet/fleet.ts'
import { type Attempts, noAttempts, type Routes } from '../fleet/router.ts'
import type { NearCaches } from '../near-cache/near-caches.ts'
import { ackOf, type Command, type Outcome, type OutcomeOf, RingholdError } from '../protocol/index.ts'
import { offAbort, onAbort } from '../time/aborts.ts'
import type { Deadlines, Timed } from '../time/deadlines.ts'
import { now } from '../time/timers.ts'
import { type Attempt, type Carrier, cancel, type Unanswered } from '../transport/attempt.ts'
import type { BusyWait } from '../tuning/busy-wait.ts'
import type { Admission } from './admission.ts'
import type { LateDeletes } from './late-deletes.ts'
import { type RetryBudget, tokensMax } from './retry-budget.ts'

/** Counters of a client since it was made. */
export interface Counters {
  /** Commands that were begun; each key of a multi-key call is one. */
  requests: number
  /** Commands sent again after a failure. */
  retries: number
  /** Commands sent again because another node owned the key (421). */
  redirects: number
  timeouts: number
  /** Commands that ended with an error. */
  failures: number
}

/** Dependencies are what calls need of their client. */
export interface Dependencies {
  readonly fleet: Fleet
  readonly admission: Admission
  readonly deadlines: Deadlines
  readonly busyWait: BusyWait
  readonly budget: RetryBudget
  readonly counters: Counters
  readonly lateDeletes: LateDeletes
  readonly near: NearCaches
  /** Goes on with calls that cannot be sent the usual way, or came back without an outcome. */
  readonly recovery: {
    /** On how many keys a call may have to wait for an earlier write. */
    readonly lines: number
    isBefore(call: Call): boolean
    route(call: Call): Promise<void>
    recover(call: Call, failure: Unanswered): Promise<void>
    timedOut(call: Call, isSent: boolean): RingholdError
  }
  readonly isDestroyed: boolean
}

/**
 * A write that has waited this long, and has certainly not been executed, is sent with a new sequence number. Nodes
 * refuse a number that is older than their deduplication window.
 */
const renumberAfterMs = 1_000
/**
 * Sequence numbers have 32 bits and skip 0. They only have to rise for each client, so all clients share the counter.
 */
let lastSequence = 0

export class Call<C extends Command = Command, R = unknown> implements Attempt, Timed {
  readonly command: C
  /** What its value counts while it is under way: an array whose memory is handed over meanwhile has another length then. */
  readonly bytes: number
  settings: CallSettings = noSettings
  isDirect = true
  id = 0
  isCancelled = false
  carrier: Carrier | undefined = undefined
  dueMs = 0
  earlier: Timed | undefined = undefined
  later: Timed | undefined = undefined
  /** Where it was sent, by which routes, and when; undefined while it is nowhere. */
  peer: Peer | undefined = undefined
  routes: Routes | undefined = undefined
  sentMs = 0
  /** Which of its client's calls it is. */
  number = 0
  /** Of a write: by this number nodes know it again. */
  sequence = 0
  /** What was tried so far, how the last try failed, and whether one may have been executed. */
  attempts: Attempts = noAttempts
  lastError: RingholdError | undefined = undefined
  mayHaveRun = false
  /** Called when it ends, if it has stood in the line of its key; with the node that brought its outcome or refused it for good. */
  onEnd: ((answeredBy: Peer | undefined) => void) | undefined = undefined
  /** Of a late delete, for which those in the line wait. */
  skipsLine = false
  /** The result, once it is there. */
  value: R | undefined = undefined
  #begunMs = 0
  readonly #dependencies: Dependencies
  readonly #read: (outcome: OutcomeOf<C>, command: C) => R
  #resolve: (value: R, call: this) => void = nobody
  #reject: (error: unknown, call: this) => void = nobody
  #onAbort: (() => void) | undefined = undefined

  /** `read` makes the result of an outcome. What it throws is what the call ends with. */
  constructor(dependencies: Dependencies, command: C, read: (outcome: OutcomeOf<C>, command: C) => R) {
    this.command = command
    this.bytes = command.type === 'set' ? command.value.length : 0
    this.#dependencies = dependencies
    this.#read = read
  }

  get leftMs(): number {
    return Math.max(0, this.settings.timeoutMs - (this.sentMs - this.#begunMs))
  }

  /** begin sends the command, and has one of the two called in the end. */
  begin(
    settings: CallSettings,
    resolve: (value: R, call: this) => void,
    reject: (error: unknown, call: this) => void,
  ): void {
    const { fleet, admission, deadlines, busyWait, recovery, counters, lateDeletes, near } = this.#dependencies
    this.settings = settings
    this.#resolve = resolve
    this.#reject = reject
    this.number = ++counters.requests
    if (this.command.type !== 'get') {
      this.#takeSequence()
      near.wrote(this.command.key)
    }
    const { signal } = settings
    if (signal?.aborted) {
      this.#failed(signal.reason)
      return
    }
    try {
      admission.enter(this.bytes)
    } catch (error) {
      this.#failed(error)
      return
    }
    this.sentMs = now()
    this.#begunMs = this.sentMs
    deadlines.add(this, settings.timeoutMs, this.sentMs)
    if (signal !== undefined) this.#listen(signal)
    const peer = fleet.coordinatorOf(this.command.key)
    const isNext = lateDeletes.size === 0 && (recovery.lines === 0 || !recovery.isBefore(this as unknown as Call))
    if (peer?.breaker.failures === 0 && isNext) {
      this.send(peer)
      if (admission.calls === 1) busyWait.begin(this.sentMs)
    } else void recovery.route(this as unknown as Call)
  }

  /** send makes an attempt at a node. */
  send(peer: Peer, isDirect = true): void {
    if (this.sentMs - this.#begunMs >= renumberAfterMs && this.sequence !== 0 && !this.mayHaveRun) this.#takeSequence()
    this.peer = peer
    this.routes = this.#dependencies.fleet.routes
    this.isDirect = isDirect
    peer.requests++
    peer.connection.submit(this)
  }

  succeed(outcome: Outcome): void {
    const { fleet, admission, budget, busyWait, counters } = this.#dependencies
    const { breaker } = this.peer as Peer
    if (breaker.failures > 0) breaker.succeeded()
    if (fleet.availability.isInDoubt) fleet.availability.served()
    if (budget.tokens < tokensMax) budget.succeeded()
    const isLone = admission.calls === 1
    this.#leave(this.peer)
    if (isLone) busyWait.ended(now() - this.sentMs)
    try {
      this.value = this.#read(outcome as OutcomeOf<C>, this.command)
    } catch (error) {
      counters.failures++
      this.#reject(error, this)
      return
    }
    this.#resolve(this.value, this)
  }

  fail(failure: Unanswered): void {
    this.id = 0
    this.carrier = undefined
    void this.#dependencies.recovery.recover(this as unknown as Call, failure)
  }

  /** expire ends the call where it is: its time is up, or the client is destroyed. */
  expire(): void {
    const { isDestroyed, recovery } = this.#dependencies
    const isSent = cancel(this) || this.mayHaveRun
    const executed = isSent ? 'unknown' : 'no'
    if (isDestroyed) this.end(new RingholdError('RINGHOLD_CLOSED', { executed, cause: this.lastError }))
    else this.end(recovery.timedOut(this as unknown as Call, isSent))
  }

  /** end has the call reject. */
  end(error: unknown, refusedBy?: Peer): void {
    this.#leave(refusedBy)
    this.#failed(error)
  }

  #takeSequence(): void {
    lastSequence = (lastSequence % 0xffff_ffff) + 1
    this.sequence = lastSequence
  }

  #failed(error: unknown): void {
    const { counters, lateDeletes } = this.#dependencies
    const { command, settings } = this
    counters.failures++
    const isSwallowed = settings.failOpen || ackOf(command) === 'none'
    if (isSwallowed && command.type === 'delete' && command.condition === undefined && isRetryable(error))
      lateDeletes.add(command)
    this.#reject(error, this)
  }

  #leave(answeredBy?: Peer): void {
    const { admission, deadlines, near } = this.#dependencies
    deadlines.remove(this)
    // What was read meanwhile may be of before.
    if (this.sequence !== 0) near.wrote(this.command.key)
    this.onEnd?.(answeredBy)
    admission.leave(this.bytes)
    if (this.#onAbort !== undefined) offAbort(this.settings.signal as AbortSignal, this.#onAbort)
  }

  #listen(signal: AbortSignal): void {
    this.#onAbort = () => {
      cancel(this)
      this.end(signal.reason)
    }
    onAbort(signal, this.#onAbort)
  }
}

function isRetryable(error: unknown): boolean {
  return error instanceof RingholdError && error.retryable
}

const noSettings: CallSettings = { timeoutMs: 0, signal: undefined, failOpen: false }

function nobody(): void {}

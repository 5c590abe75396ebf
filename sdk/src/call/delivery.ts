/**
 * A delivery takes one command to a node, with one attempt at a time. It is either an application's call (call.ts) or
 * a key batch of such calls (key-batch.ts).
 *
 *       new ─► routing ◄─► sent           A healthy call goes new ─► routing ─► sent ─► ended.
 *               ▲   ▲       ▲
 *               ▼   ▼       │             routing       recovery.ts chooses the next step
 *      backing-off  queued ─┘             backing-off   it waits for a pause, a new ring or the retry budget
 *                     ▲                   queued        it waits for earlier calls on its key (key-scheduler.ts)
 *                     ▼                   batched       a key batch makes the attempts for it
 *                  batched                ended         follows any phase, at a result, the deadline or an abort
 *
 * Only its own methods change its state. Its few public fields are the links of the containers that hold it, so that a
 * call needs no further object. An illegal step is reported and ignored instead of thrown, because it runs in a
 * socket's or a timer's callback. The deadline still ends the call.
 */
import type { CallSettings } from '../call-options.ts'
import type { Availability } from '../fleet/availability.ts'
import type { Endpoint, Fleet } from '../fleet/fleet.ts'
import { executedOf, noAttempts, type RetryHistory, type Routes } from '../fleet/router.ts'
import { type Command, isOtherFleet, type Outcome, type RingholdError, violated } from '../protocol/index.ts'
import type { Runtime } from '../time/timers.ts'
import type { Attempt, AttemptFailure, Carrier } from '../transport/attempt.ts'
import { isRateLimit } from './blame.ts'
import type { Bursts } from './bursts/bursts.ts'
import type { Counters } from './in-flight-limit.ts'
import type { LateDeletes } from './late/late-deletes.ts'
import { isOverwrite, type OrderedCall, versionOf } from './order/key-order.ts'
import type { KeyQueue } from './order/key-queue.ts'
import type { KeyScheduler } from './order/key-scheduler.ts'
import type { Recovery } from './recovery.ts'
import { type RetryBudget, tokensMax } from './retry-budget.ts'
import { shedCall } from './shed-calls.ts'

export type Phase = 'new' | 'routing' | 'backing-off' | 'queued' | 'batched' | 'sent' | 'ended'

/** The parts of the client that deliver commands. */
export interface DeliveryParts {
  readonly runtime: Runtime
  readonly fleet: Fleet
  readonly availability: Availability
  readonly budget: RetryBudget
  readonly bursts: Bursts
  readonly counters: Counters
  readonly lateDeletes: LateDeletes
  readonly scheduler: KeyScheduler
  readonly recovery: Recovery
  runAhead(command: Command, settings: CallSettings, read: (outcome: Outcome) => unknown): Promise<unknown>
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

export abstract class Delivery<Parts extends DeliveryParts = DeliveryParts> implements Attempt, OrderedCall {
  readonly command: Command
  readonly settings: CallSettings
  id = 0
  isCancelled = false
  carrier: Carrier | undefined = undefined
  list = -1
  previous: this | undefined = undefined
  next: this | undefined = undefined
  protected readonly parts: Parts
  #phase: Phase = 'new'
  #number = 0
  #sequence = 0
  #startedMs = 0
  #sentMs = 0
  #endpoint: Endpoint | undefined = undefined
  #routes: Routes | undefined = undefined
  #isDirect = true
  #attempts = noAttempts
  #lastError: RingholdError | undefined = undefined
  #inDoubtSinceMs: number | undefined = undefined
  #queue: KeyQueue<Delivery> | undefined = undefined
  #overwrittenBy: Outcome | undefined = undefined
  #isRepeated = false

  constructor(parts: Parts, command: Command, settings: CallSettings) {
    this.settings = settings
    this.parts = parts
    this.command = command
  }

  abstract readonly mayJoinBatch: boolean
  abstract readonly leftMs: number
  /** The application's calls for which this delivery makes its attempts. */
  abstract readonly carried: readonly Delivery[]
  /** The delivery that makes the attempts for this one: itself, or its key batch. */
  abstract readonly sender: Delivery
  /** Ends the delivery with an outcome. */
  abstract complete(outcome: Outcome): void
  /** Ends the delivery with an error. `refusedBy` is the node that has sent it, if it is permanent. */
  abstract end(error: unknown, refusedBy?: Endpoint): void
  /** Derives `leftMs` from the deadline, which a stall of this process postpones. */
  protected abstract updateLeftMs(nowMs: number): void
  protected abstract submit(endpoint: Endpoint): void

  get phase(): Phase {
    return this.#phase
  }
  get hasEnded(): boolean {
    return this.#phase === 'ended'
  }
  get number(): number {
    return this.#number
  }
  get sequence(): number {
    return this.#sequence
  }
  get sentMs(): number {
    return this.#sentMs
  }
  /** The node of the current attempt, or undefined between attempts. */
  get endpoint(): Endpoint | undefined {
    return this.#endpoint
  }
  /** The topology and ring by which the latest attempt was routed. */
  get routes(): Routes | undefined {
    return this.#routes
  }
  get isDirect(): boolean {
    return this.#isDirect
  }
  get attempts(): RetryHistory {
    return this.#attempts
  }
  get lastError(): RingholdError | undefined {
    return this.#lastError
  }
  get inDoubtSinceMs(): number | undefined {
    return this.#inDoubtSinceMs
  }
  /** Whether an earlier attempt may have been executed. */
  get isInDoubt(): boolean {
    return this.#inDoubtSinceMs !== undefined
  }
  /** The queue that keeps this delivery in order with the others on its key, if it has joined one. */
  get queue(): KeyQueue<Delivery> | undefined {
    return this.#queue
  }
  get overwrittenBy(): Outcome | undefined {
    return this.#overwrittenBy
  }

  /** Sends one attempt. Only the first may leave out the time, if it follows `start` at once. */
  send(endpoint: Endpoint, isDirect = true, nowMs = this.#sentMs): void {
    if (!this.become('sent')) return
    this.#sentMs = nowMs
    if (nowMs !== this.#startedMs) this.updateLeftMs(nowMs)
    if (nowMs - this.#startedMs >= renumberAfterMs && this.#sequence !== 0 && !this.isInDoubt) this.#takeSequence()
    this.#endpoint = endpoint
    this.#routes = this.parts.fleet.routes
    this.#isDirect = isDirect && !endpoint.forwards
    endpoint.requests++
    this.submit(endpoint)
  }

  withdraw(): boolean {
    if (this.#sequence !== 0) this.updateLeftMs(this.parts.runtime.now())
    if (this.#queue === undefined || !this.#queue.holdsBack(this)) return false
    this.#endAttempt()
    void this.parts.recovery.sendInOrder(this)
    return true
  }

  shed(): void {
    const { name, url, connection } = this.#endpoint as Endpoint
    this.parts.bursts.fellBehind(this.settings)
    shedCall(this, name ?? url, connection.isLagging === true)
  }

  succeed(outcome: Outcome): void {
    if (!this.#expectsResult()) return
    // A read that has overtaken the retry of an earlier write may have the old value, so it is repeated after that.
    if (this.#queue !== undefined && this.command.type === 'get' && this.withdraw()) return
    this.servedBy(this.#endpoint as Endpoint)
    if (this.isInDoubt && !this.#isRepeated && this.#wasUndone(outcome)) {
      this.#isRepeated = true
      this.#takeSequence()
      this.#endAttempt()
      void this.parts.recovery.sendInOrder(this)
    } else this.complete(outcome)
  }

  fail(reported: AttemptFailure): void {
    if (!this.#expectsResult()) return
    const { type, error } = reported
    // A node of another fleet has executed nothing, and counts as an address that cannot be reached.
    const isForeign = type === 'reply' && isOtherFleet(error)
    const failure: AttemptFailure = isForeign ? { type: 'refused', error, ring: undefined } : reported
    const endpoint = this.#endpoint as Endpoint
    this.#endAttempt()
    // If a rate limit delayed the retry until the node reported a timeout, the rate limit is the real cause.
    if (error.code !== 'RINGHOLD_TIMEOUT' || !isRateLimit(this.#lastError)) this.#lastError = error
    if (executedOf(failure) === 'unknown') this.mayHaveRun()
    void this.parts.recovery.recover(this, endpoint, failure)
  }

  mayHaveRun(): void {
    this.#inDoubtSinceMs ??= this.#sentMs
  }

  answeredLate(error: RingholdError | undefined): void {
    this.parts.scheduler.replied(this, error)
  }

  /** Enters a phase between attempts, unless the delivery has ended during the wait before. */
  moveTo(phase: 'routing' | 'queued' | 'backing-off', attempts = this.#attempts): void {
    this.#attempts = attempts
    if (phase !== this.#phase && !this.hasEnded) this.become(phase)
  }

  join(queue: KeyQueue<Delivery>): void {
    this.#queue = queue
  }

  overwrite(later: Outcome): void {
    this.#overwrittenBy = later
  }

  /** Takes the time and the route of the latest attempt from the key batch that has made it. */
  followSender(): void {
    this.#sentMs = this.sender.#sentMs
    this.#routes = this.sender.#routes
    this.updateLeftMs(this.parts.runtime.now())
  }

  /** Starts the clock, and gives the delivery its place among the client's calls. */
  protected start(number: number): void {
    this.become('routing')
    this.#number = number
    this.#sentMs = this.#startedMs = this.parts.runtime.now()
    if (this.command.type !== 'get') this.#takeSequence()
  }

  /** Records that a node has sent an outcome. */
  protected servedBy(endpoint: Endpoint): void {
    const { availability, budget } = this.parts
    this.#endpoint = endpoint
    endpoint.served()
    availability.served()
    if (budget.tokens < tokensMax) budget.succeeded()
  }

  /** Changes the phase, and returns whether that was legal. */
  protected become(phase: Phase): boolean {
    const isLegal = mayFollow(this.#phase, phase)
    if (isLegal) this.#phase = phase
    else violated(`no call goes from ${this.#phase} to ${phase}`)
    return isLegal
  }

  /**
   * Returns whether this is a set or delete whose lost first attempt was executed before the retry of an earlier one.
   * The node has then only repeated its first reply, so the write needs a new sequence number to take effect again.
   */
  #wasUndone(outcome: Outcome): boolean {
    const version = versionOf(outcome) ?? Number.POSITIVE_INFINITY
    return isOverwrite(this.command) && this.#overwrittenBy === undefined && version < (this.#queue?.version ?? 0)
  }

  #expectsResult(): boolean {
    if (this.#phase !== 'sent') violated('only an attempt in flight has a result')
    return this.#phase === 'sent'
  }

  #endAttempt(): void {
    this.become('routing')
    this.id = 0
    this.carrier = this.#endpoint = undefined
  }

  #takeSequence(): void {
    lastSequence = (lastSequence % 0xffff_ffff) + 1
    this.#sequence = lastSequence
  }
}

/** Returns whether the diagram above has a step from one phase to another. */
export function mayFollow(from: Phase, to: Phase): boolean {
  if (to === 'ended') return from !== 'ended'
  if (from === 'routing') return to === 'sent' || to === 'queued' || to === 'backing-off'
  if (from === 'queued') return to === 'sent' || to === 'routing' || to === 'batched'
  return from === 'batched' ? to === 'queued' : from !== 'ended' && to === 'routing'
}

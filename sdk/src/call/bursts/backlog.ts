/**
 * The backlog admits a client's commands to its in-flight limit, and holds those that wait: the excess of a burst
 * (bursts.ts), and the later keys of a multi-key call. Each job has its own queue, of which a window is in flight.
 *
 *       submit ─┬─► begin ◄──── there is capacity, or a later command on its key begins
 *               ├─► wait ─┤
 *               └─► refuse ◄─── it is aborted, its explicit timeout passes, or its node is silent
 *
 * A waiting call has not begun, so the rest of the client does not know it, and its default timeout has not started.
 */
import type { CallSettings, WaitsFor } from '../../call-options.ts'
import { RingholdError } from '../../protocol/index.ts'
import { offAbort, onAbort } from '../../time/aborts.ts'
import { Alarm, Deadlines } from '../../time/deadlines.ts'
import { soon } from '../../time/timers.ts'
import { Call, type CallParts } from '../call.ts'
import { deadlineOf, never, type TimeoutSettings } from '../deadline.ts'
import { isWrite } from '../order/key-order.ts'
import type { WholeCalls } from '../whole-calls.ts'
import { type Bursts, burstBytesMin, burstCallsMin, type Job } from './bursts.ts'
import { WaitingWrites } from './waiting-writes.ts'

/** The most calls of bursts that wait, and the bytes of their values. The keys of multi-key calls do not count. */
export const backlogCallsMax = 1_000_000
export const backlogBytesMax = 1_073_741_824
/** The window of a job that has a queue. It is small, so that the client's other calls stay fast. */
export const jobInFlightMax = burstCallsMin
const jobInFlightBytesMax = burstBytesMin

export interface BacklogParts extends CallParts {
  readonly backlog: Backlog
  readonly bursts: Bursts
  readonly wholeCalls: WholeCalls
  readonly settings: { readonly timeoutMs: number }
}

interface Waiting {
  readonly call: Call
  /** The queue that holds the call, or undefined once it has left. */
  queue: Queue | undefined
  /** The call that was waiting on the same key when this one came, and whether it or one before it writes. */
  prior: Waiting | undefined
  readonly followsWrite: boolean
  alarm: Alarm | undefined
  onAbort: (() => void) | undefined
}

/** A job's waiting calls. It lasts until the job's last call has ended. */
interface Queue {
  readonly job: Job
  readonly calls: (Waiting | undefined)[]
  next: number
  length: number
  readonly alarm: Alarm
}

export class Backlog {
  /** The waiting calls that count towards the backlog's limits. */
  calls = 0
  bytes = 0
  readonly #writes = { ofBursts: new WaitingWrites(), ofMultiKeyCalls: new WaitingWrites() }
  /** The latest burst, and the latest one whose writes in flight are listed. */
  #burst: Job | undefined
  #listed: Job | undefined
  /** The client's only call, until the code that has made it returns. */
  #single: Call | undefined
  readonly #forgetSingle = () => (this.#single = undefined)
  readonly #parts: BacklogParts
  /** The backlog's own deadlines, so that waiting calls do not crowd out those that may need a hedge. */
  readonly #deadlines: Deadlines
  readonly #queues = new Map<Job, Queue>()
  /** The last waiting call on each key. Caches share it, because beginning a call early does no harm. */
  readonly #lastByKey = new Map<string, Waiting>()
  /** The queues whose calls have ended since the last refill, or undefined if none is scheduled. */
  #due: Set<Queue> | undefined
  #answeredMs = never
  /** For each silent node, the number of the client's last call when its waiting calls were given up. */
  readonly #givenUpAt = new Map<string | undefined, number>()

  constructor(parts: BacklogParts) {
    this.#parts = parts
    this.#deadlines = new Deadlines(parts.runtime)
  }

  get isEmpty(): boolean {
    return this.#queues.size === 0
  }

  /** Returns the unfinished writes of all bursts. Those in flight are listed on demand, which most bursts never need. */
  unfinishedWrites(): Readonly<Record<'ofBursts' | 'ofMultiKeyCalls', WaitingWrites>> {
    // Unlike the scheduler, the deadlines also know the calls that wait for the first topology.
    if (this.#burst !== this.#listed)
      for (const call of this.#parts.deadlines.all()) if (call instanceof Call && call.job?.burst) this.#list(call)
    this.#listed = this.#burst
    return this.#writes
  }

  /** Begins a single call, lets it wait, or refuses it. */
  submit(call: Call): void {
    const { inFlight, bursts } = this.#parts
    const { bytes, settings } = call
    if (inFlight.calls === 0 && this.isEmpty) {
      this.#single = call
      soon(this.#forgetSingle)
      return void call.begin(undefined)
    }
    const job = this.#count(call)
    if (this.#mayBegin(call, job)) return void this.#begin(call, job)
    const isFixed = inFlight.exceedsExplicit(this.calls + 1, bytes && this.bytes + bytes)
    const isFull = this.calls >= backlogCallsMax || this.bytes + bytes > backlogBytesMax
    if (!isFixed && !isFull && (bursts.isBursting || settings.admission === 'waits'))
      return void this.#wait(call, job, { timeoutMs: this.#parts.settings.timeoutMs, hasDefaultTimeout: true })
    bursts.refused()
    this.#refuse(call, inFlight.refusal(this), this.#lastOn(call))
  }

  /** Begins a key of a multi-key call, or lets it wait. `settings` are those of the whole call. */
  submitKey(call: Call, job: Job, settings: CallSettings): void {
    this.#count(call)
    if (call.settings.signal?.aborted || (fitsWindow(call, job) && this.#mayBegin(call, job))) this.#begin(call, job)
    else this.#wait(call, job, settings)
  }

  /** Records that a call has left the in-flight limit. Its successors begin after the replies that came with it. */
  ended({ job, command }: Call, isAnswered: boolean): void {
    this.#writes.ofBursts.ended(command)
    this.#writes.ofMultiKeyCalls.ended(command)
    if (this.isEmpty) return
    if (isAnswered) this.#answeredMs = this.#deadlines.tickedMs
    this.#refillSoon(job && this.#queues.get(job))
  }

  /** Gives up the waiting calls that would only repeat the timeout of a burst's call: at its node, or at the rate limit. */
  timedOut(call: Call, cause: RingholdError): void {
    const { fleet, counters, deadlines } = this.#parts
    const { job, settings, firstOwner: node } = call
    if (job === undefined || !settings.hasDefaultTimeout || !job.burst) return
    if (cause.code === 'RINGHOLD_QUOTA_EXCEEDED' && job.isBurst && this.#queues.get(job)?.length)
      this.giveUp(job, unsentErrorOf(cause, ''))
    // The error of a busy key names no node.
    if (cause.code !== 'RINGHOLD_TIMEOUT' || cause.facts.node === undefined) return
    const endpoint = node === undefined ? undefined : fleet.node(node)
    const restartMs = endpoint?.forwards === false ? endpoint.answeredMs : never
    if (deadlines.graceMs({ restartMs, timeoutMs: settings.timeoutMs / 2 }) > 0) return
    if (call.number <= (this.#givenUpAt.get(node) ?? 0)) return
    this.#givenUpAt.set(node, counters.requests)
    const error = unsentErrorOf(cause, `${node ?? 'the fleet'} left an earlier one unanswered`)
    const isAffected = ({ command, settings }: Call) =>
      settings.hasDefaultTimeout === true && (node === undefined || fleet.ownerOf(command.key) === node)
    for (const job of this.#queues.keys()) this.giveUp(job, error, isAffected)
  }

  /** Fails a job's waiting calls, or some of them. */
  giveUp(job: Job, error: unknown, isAffected: (call: Call) => boolean = () => true): void {
    for (const waiting of this.#queues.get(job)?.calls ?? [])
      if (waiting?.queue !== undefined && isAffected(waiting.call)) this.#fail(waiting, error)
  }

  destroy(): void {
    for (const job of this.#queues.keys()) this.giveUp(job, new RingholdError('RINGHOLD_CLOSED', { executed: 'no' }))
  }

  /** Adds a call to the job of this event-loop iteration, and so the single call that has just begun that job. */
  #count({ bytes }: Call): Job {
    const { bursts } = this.#parts
    if (this.#single?.hasEnded === false) this.#single.enter(bursts.count(this.#single.bytes))
    this.#single = undefined
    const job = bursts.count(bytes)
    if (job.isBurst) this.#burst = job
    return job
  }

  /** Returns whether a new call may begin now. Beside a burst, small jobs have a second in-flight limit to themselves. */
  #mayBegin(call: Call, job: Job): boolean {
    const { bytes, settings } = call
    const { inFlight, bursts } = this.#parts
    const isFirst = this.isEmpty || !this.#queues.get(job)?.length
    if (isFirst && inFlight.hasCapacityFor(bytes)) return true
    if (settings.isUrgent || settings.admission === 'bypasses' || settings.signal?.aborted) return true
    if (!bursts.isBursting || job.burst) return false
    // A read that does not wait for the burst holds no value and ends in time, so only an explicit limit applies to it.
    return call.waitsFor === 'bursts' ? isFirst && inFlight.hasReserveFor(bytes) : !inFlight.exceedsExplicit(1, 0)
  }

  #writesOf(job: Job | undefined): WaitingWrites {
    return job?.kind === 'multi-key' ? this.#writes.ofMultiKeyCalls : this.#writes.ofBursts
  }

  /** Lists a burst's write in flight. The keys of a small multi-key call count as its single writes. */
  #list({ job, command }: Call): void {
    this.#writesOf(job?.isLarge ? job : undefined).add(command)
  }

  #lastOn({ command }: Call): Waiting | undefined {
    return this.#lastByKey.size === 0 || command.type === 'lease' ? undefined : this.#lastByKey.get(command.key)
  }

  #begin(call: Call, job: Job): void {
    this.#beginBefore(call, this.#lastOn(call))
    call.begin(job)
    if (job.iteration === this.#listed && !call.hasEnded) this.#list(call)
  }

  /** Begins the calls that wait on a call's key, up to `last`, whatever the limits. Reads need no order among them. */
  #beginBefore({ command }: Call, last: Waiting | undefined): void {
    if (last === undefined || !(isWrite(command) || hasWrite(last))) return
    const earlier: Waiting[] = []
    for (let each: Waiting | undefined = last; each !== undefined; each = each.prior) earlier.push(each)
    for (const each of earlier.reverse()) this.#admit(each)
  }

  #admit(waiting: Waiting): void {
    const { call, queue, alarm } = waiting
    if (queue === undefined) return
    if (call.settings.signal?.aborted) return void this.#fail(waiting, call.settings.signal.reason)
    const leftMs = alarm && Math.ceil(this.#deadlines.leftMsOf(alarm, this.#parts.runtime.now()))
    this.#beginBefore(call, this.#remove(waiting))
    call.begin(queue.job, leftMs)
  }

  #fail(waiting: Waiting, error: unknown): void {
    this.#writesOf(waiting.queue?.job).ended(waiting.call.command)
    this.#refuse(waiting.call, error, this.#remove(waiting))
  }

  #refuse(call: Call, error: unknown, prior: Waiting | undefined): void {
    // The background retry of a delete follows only the calls that have begun.
    if (call.isRetriedLate && !this.#parts.isDestroyed) this.#beginBefore(call, prior)
    call.refuse(error)
  }

  #wait(call: Call, job: Job, shared: TimeoutSettings): void {
    const { command, settings, bytes } = call
    const { signal, timeoutMs } = settings
    const queue = this.#queues.get(job) ?? this.#open(job, shared, job.kind === 'multi-key' ? call.waitsFor : 'bursts')
    const prior = this.#lastOn(call)
    const followsWrite = prior !== undefined && hasWrite(prior)
    const waiting: Waiting = { call, queue, prior, followsWrite, alarm: undefined, onAbort: undefined }
    queue.calls.push(waiting)
    queue.length++
    this.#writesOf(job).add(command)
    if (command.type !== 'lease') this.#lastByKey.set(command.key, waiting)
    if (isWrite(command)) this.#parts.near.wrote(command)
    if (signal !== undefined) {
      waiting.onAbort = () => this.#fail(waiting, signal.reason)
      onAbort(signal, waiting.onAbort)
    }
    if (job.kind === 'multi-key') return
    this.calls++
    this.bytes += bytes
    if (settings.hasDefaultTimeout) return
    waiting.alarm = new Alarm(() => {
      this.#parts.counters.timeouts++
      this.#fail(waiting, waitedErrorOf(timeoutMs))
    })
    this.#deadlines.add(waiting.alarm, timeoutMs, this.#parts.runtime.now())
  }

  /** Takes a call out of its queue, and returns the call that still waits before it on its key. */
  #remove(waiting: Waiting): Waiting | undefined {
    const { call, alarm, onAbort } = waiting
    const queue = waiting.queue as Queue
    waiting.queue = undefined
    if (--queue.length === 0) this.#refillSoon(queue)
    if (alarm !== undefined) this.#deadlines.remove(alarm)
    if (onAbort !== undefined) offAbort(call.settings.signal as AbortSignal, onAbort)
    if (queue.job.kind === 'iteration') {
      this.calls--
      this.bytes -= call.bytes
    }
    while (waiting.prior !== undefined && waiting.prior.queue === undefined) waiting.prior = waiting.prior.prior
    if (this.#lastOn(call) === waiting) {
      if (waiting.prior === undefined) this.#lastByKey.delete(call.command.key)
      else this.#lastByKey.set(call.command.key, waiting.prior)
    }
    return waiting.prior
  }

  /**
   * Creates a job's queue, whose calls fail at the deadline of `shared`. Calls with a timeout of their own go on
   * waiting, and so does a multi-key call that has keys in flight, because their timeouts decide.
   */
  #open(job: Job, shared: TimeoutSettings, waitsFor: WaitsFor): Queue {
    const { runtime, wholeCalls, bursts } = this.#parts
    const isAffected = ({ settings }: Call) =>
      job.kind === 'iteration' ? settings.hasDefaultTimeout === true : settings.timeoutMs === shared.timeoutMs
    const deadline = () =>
      deadlineOf({
        state: 'waiting',
        settings: shared,
        waitsFor,
        job,
        anyNodeMs: this.#answeredMs,
        isBehindBurst: bursts.isAheadOf(job),
      })
    const silentMs = deadline().timeoutMs
    const alarm = new Alarm(() => {
      const graceMs = this.#deadlines.graceMs(deadline())
      this.#deadlines.add(alarm, graceMs || silentMs, runtime.now())
      if (graceMs > 0 || (job.kind === 'multi-key' && job.inFlight > 0)) return
      this.giveUp(job, unsentErrorOf(undefined, `it could not be sent for ${silentMs} ms`), isAffected)
    })
    const queue: Queue = { job, calls: [], next: 0, length: 0, alarm }
    this.#deadlines.add(alarm, silentMs, runtime.now())
    this.#queues.set(job, queue)
    wholeCalls.enter()
    return queue
  }

  #refillSoon(queue: Queue | undefined): void {
    if (this.#due === undefined) soon(() => this.#refillAll())
    this.#due ??= new Set()
    if (queue !== undefined) this.#due.add(queue)
  }

  #refillAll(): void {
    const due = this.#due as Set<Queue>
    this.#due = undefined
    for (const queue of due) this.#refill(queue)
    // The oldest queue may use the reserve too. Otherwise the calls that do so could starve it.
    let usesReserve = this.#parts.bursts.isBursting
    for (const queue of this.#queues.values()) {
      if (!usesReserve && !this.#parts.inFlight.hasCapacityFor(0)) break
      this.#refill(queue, usesReserve)
      usesReserve &&= queue.length === 0
    }
  }

  #refill(queue: Queue, usesReserve = false): void {
    const { inFlight } = this.#parts
    const { job, calls } = queue
    for (; queue.next < calls.length; calls[queue.next++] = undefined) {
      const waiting = calls[queue.next] as Waiting
      const { call } = waiting
      if (waiting.queue === undefined) continue
      const hasCapacity = inFlight.hasCapacityFor(call.bytes) || (usesReserve && inFlight.hasReserveFor(call.bytes))
      if (!(hasCapacity || call.settings.admission === 'bypasses') || !fitsWindow(call, job)) return
      this.#admit(waiting)
    }
    if (job.inFlight > 0 || this.#queues.get(job) !== queue) return
    this.#queues.delete(job)
    this.#deadlines.remove(queue.alarm)
    this.#parts.wholeCalls.leave()
    if (this.isEmpty) this.#givenUpAt.clear()
  }
}

function fitsWindow({ bytes }: Call, { inFlight, inFlightBytes }: Job): boolean {
  return inFlight === 0 || (inFlight < jobInFlightMax && inFlightBytes + bytes <= jobInFlightBytesMax)
}

function hasWrite({ call, followsWrite }: Waiting): boolean {
  return followsWrite || isWrite(call.command)
}

/** Returns the error for the waiting calls that are given up. If the cause is the rate limit, they report that. */
export function unsentErrorOf(cause: RingholdError | undefined, reason: string): RingholdError {
  if (cause?.code === 'RINGHOLD_QUOTA_EXCEEDED')
    return new RingholdError(cause.code, { ...cause.facts, executed: 'no' })
  const detail = `the command was given up, because ${reason}`
  return new RingholdError('RINGHOLD_TIMEOUT', { detail, executed: 'no', cause })
}

/** The last result of `waitedErrorOf`. A burst's calls share it, because an error costs more to create than a call. */
let waitedError: RingholdError | undefined

function waitedErrorOf(timeoutMs: number): RingholdError {
  const detail = `the call waited ${timeoutMs} ms for the earlier calls of a burst`
  const advice = 'Leave out `timeoutMs`, because the default one does not count this wait, or use a multi-key call.'
  if (waitedError?.facts.detail === detail) return waitedError
  soon(() => {
    waitedError = undefined
  })
  waitedError = new RingholdError('RINGHOLD_TIMEOUT', { detail, advice, executed: 'no' })
  return waitedError
}

/**
 * Tells a burst from sustained overload. They need opposite answers: waiting completes a burst, but under overload it
 * only adds latency and memory. The calls that start in one event-loop iteration are a job, and a large job is a burst.
 *
 *       calm ──a burst──► bursting ──the unfinished work keeps growing──► overloaded
 *        │ ▲                 │                                             ▲ │
 *        │ └─────────────────┴──── the work has fallen back ───────────────│─┘
 *        └──────── a call is refused, or fails at a node that is behind ───┘
 *
 * Only a bursting client lets calls wait at its in-flight limit, and an overloaded one extends no timeouts.
 */

import type { CallSettings } from '../../call-options.ts'
import type { Deadlines } from '../../time/deadlines.ts'
import { afterMicrotasks, type Runtime } from '../../time/timers.ts'
import { type IterationFacts, type JobFacts, never } from '../deadline.ts'

/** A job is a burst from this many calls or bytes. They are also the units in which unfinished work is measured. */
export const burstCallsMin = 1_000
export const burstBytesMin = 4_194_304
/** The client is overloaded once its unfinished work has reached a new peak in more than this many periods. */
export const growthPeriodsMax = 5
const growthPeriodMs = 200
/** Growth up to this multiple of the first burst does not count, because each of its calls may lead to several more. */
const fanOutMax = 4
/** The most unfinished work that counts as the client's usual load. */
const usualWorkMax = 4
/** How long the client must refuse nothing before an overload ends. */
const recoveryMs = 1_000
/** With less unfinished work, an overload ends at once. A job that is repeated promptly would otherwise prolong it. */
const drainedWork = 0.05

/** When a node last answered a call of a job, as the `tickedMs` of the client's deadlines. */
interface Progress {
  atMs: number
}

/** The right of jobs to restart their timeouts. They lose it when their bursts turn out to be sustained overload. */
interface Grace {
  isWithdrawn: boolean
}

/** The calls that have started in one event-loop iteration, or the keys of one multi-key call among them. */
export class Job implements JobFacts, IterationFacts {
  readonly progress: Progress = { atMs: never }
  isBurst = false
  /** The calls that have started, the bytes of their values, and the bytes that they have read. */
  calls = 0
  bytes = 0
  readBytes = 0
  inFlight = 0
  inFlightBytes = 0
  /** The progress of the bursts behind which this job has started, or undefined if the client was overloaded. */
  readonly #ahead: readonly Progress[] | undefined
  readonly #grace: Grace | undefined
  /** For a multi-key call, the job of its event-loop iteration. */
  readonly #parent: Job | undefined

  constructor(ahead: readonly Progress[] | undefined, parent?: Job, grace?: Grace) {
    this.#grace = grace
    this.#ahead = ahead
    this.#parent = parent
  }

  enter(bytes: number): void {
    this.inFlight++
    this.inFlightBytes += bytes
  }

  leave(bytes: number): void {
    this.inFlight--
    this.inFlightBytes -= bytes
  }

  answered(atMs: number, readBytes = 0): void {
    this.readBytes += readBytes
    this.progress.atMs = atMs
    this.#parent?.answered(atMs, readBytes)
  }

  get kind(): JobFacts['kind'] {
    return this.#parent === undefined ? 'iteration' : 'multi-key'
  }
  /** The job of the event-loop iteration that this job is, or is a part of. */
  get iteration(): Job {
    return this.#parent ?? this
  }
  /** The burst that this job is, or is a part of. */
  get burst(): Job | undefined {
    return this.isBurst ? this : this.#parent?.burst
  }
  get isLarge(): boolean {
    return this.calls >= burstCallsMin || this.bytes >= burstBytesMin
  }
  get isOverload(): boolean {
    return this.#ahead === undefined || this.#grace?.isWithdrawn === true
  }
  get aheadMs(): number {
    return this.#ahead?.reduce((latest, { atMs }) => Math.max(latest, atMs), never) ?? never
  }
}

export interface BurstsOptions {
  readonly runtime: Pick<Runtime, 'now' | 'setImmediate'>
  readonly deadlines: Pick<Deadlines, 'graceMs' | 'tickedMs'>
  /** The client's timeout. A burst is forgotten when it has had no answer for this long. */
  readonly timeoutMs: number
  /** Returns the calls that are in flight or waiting. */
  unfinished(): { readonly calls: number; readonly bytes: number }
}

export class Bursts {
  readonly #options: BurstsOptions
  #state: 'calm' | 'bursting' | 'overloaded' = 'calm'
  /** The job of this event-loop iteration, and the unfinished work before it. */
  #job: Job | undefined
  #workBefore = 0
  /** The recent bursts. Jobs share this array, so it is replaced instead of changed. */
  #ahead: readonly Progress[] = []
  #grace: Grace = { isWithdrawn: false }
  /** Until their callers have run, the burst of the replies that have just arrived, unless one belongs to none. */
  #replied: Job | 'mixed' | undefined
  #usualWork = 0
  #peakWork = 0
  #growthPeriods = 0
  #grewMs = 0
  #refusedMs = Number.NEGATIVE_INFINITY

  constructor(options: BurstsOptions) {
    this.#options = options
  }

  get isBursting(): boolean {
    return this.#state === 'bursting'
  }

  /** The job of this event-loop iteration. */
  get job(): Job {
    return this.#job ?? this.#beginJob()
  }

  /** The burst that a new call continues, because it starts in reaction to that burst's replies. */
  get continued(): Job | undefined {
    return this.#replied instanceof Job && this.isRecent(this.#replied.progress) ? this.#replied : undefined
  }

  /** Records the reply to a call that is part of a burst or continues one, or to any other call. */
  replied(burst: Job | undefined): void {
    if (this.#replied === undefined) {
      if (!this.#ahead.some(this.#wasRecentAtTick)) return
      afterMicrotasks(this.#forgetReplies)
    }
    if (this.#replied !== 'mixed') this.#replied = burst ?? 'mixed'
  }

  /** Returns whether a job has started behind a burst that is still being answered. */
  isAheadOf(job: Job): boolean {
    return this.isRecent({ atMs: job.iteration.aheadMs })
  }

  /** Adds a call to the job of this event-loop iteration, and returns that. */
  count(bytes: number): Job {
    const { job } = this
    job.bytes += bytes
    job.calls++
    if (job.isLarge && !job.isBurst && this.#state !== 'overloaded') this.#beginBurst(job)
    return job
  }

  /** Records that a call was refused because the client has too many. */
  refused(): void {
    if (this.#state === 'calm') this.#usualWork = usualWorkMax
    this.#state = 'overloaded'
    this.#refusedMs = this.#options.runtime.now()
  }

  /**
   * Records that a call was shed or has timed out because its node has fallen behind. Without a burst, that shows
   * overload. Failing many calls blocks the event loop, and the requests that pile up meanwhile must not pass for a burst.
   */
  fellBehind({ hasDefaultTimeout }: CallSettings): void {
    if (!hasDefaultTimeout) return
    // A burst that began on top of much unfinished work was such a pile itself.
    if (this.#state === 'bursting' && this.#usualWork >= 1) this.#endBursts()
    if (this.#state !== 'bursting') this.refused()
  }

  #endBursts(): void {
    this.#state = 'overloaded'
    this.#grace.isWithdrawn = true
    this.#grace = { isWithdrawn: false }
  }

  get #work(): number {
    const { calls, bytes } = this.#options.unfinished()
    return Math.max(calls / burstCallsMin, bytes / burstBytesMin)
  }

  #beginJob(): Job {
    const { runtime } = this.#options
    this.#workBefore = this.#work
    const hasFallen = this.#state !== 'calm' && this.#workBefore < this.#usualWork + 1
    if (hasFallen && (this.#workBefore < drainedWork || runtime.now() - this.#refusedMs >= recoveryMs))
      this.#state = 'calm'
    runtime.setImmediate(this.#endJob)
    this.#job = new Job(this.#state === 'overloaded' ? undefined : this.#ahead, undefined, this.#grace)
    return this.#job
  }

  #beginBurst(job: Job): void {
    job.isBurst = true
    if (this.#state === 'bursting') return
    this.#state = 'bursting'
    this.#usualWork = Math.min(this.#workBefore, usualWorkMax)
    this.#peakWork = this.#growthPeriods = 0
  }

  readonly isRecent = ({ atMs }: Progress) =>
    this.#options.deadlines.graceMs({ restartMs: atMs, timeoutMs: this.#options.timeoutMs }) > 0

  readonly #wasRecentAtTick = ({ atMs }: Progress) => this.#options.deadlines.tickedMs - atMs < this.#options.timeoutMs
  readonly #forgetReplies = () => (this.#replied = undefined)

  readonly #endJob = (): void => {
    const job = this.#job as Job
    if (job.isBurst) {
      // A burst counts as recent from its start, although no answer can have arrived yet.
      job.answered(this.#options.deadlines.tickedMs)
      this.#ahead = [...this.#ahead.filter(this.isRecent), job.progress]
    }
    this.#job = undefined
    if (this.#state !== 'bursting' || this.#work < this.#peakWork + 1) return
    this.#peakWork = this.#growthPeriods === 0 ? fanOutMax * this.#work : this.#work
    const nowMs = this.#options.runtime.now()
    if (this.#growthPeriods > 0 && nowMs - this.#grewMs < growthPeriodMs) return
    this.#grewMs = nowMs
    if (++this.#growthPeriods > growthPeriodsMax) this.#endBursts()
  }
}

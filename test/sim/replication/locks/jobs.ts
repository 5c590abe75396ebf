/**
 * The workload on one lock: contenders call `withLock` with `minCopies: 2` over and over. It checks that:
 *
 *   - A job starts only when the signal of every running job has aborted. The signal of a paused job must be aborted as
 *     soon as its process resumes, and neither call may succeed.
 *   - Each job has a higher fencing number than the one before it.
 *   - A call reports a taken lock only if the fleet has answered it, and never if the lock has only one contender.
 *   - A call rejects only with one of the errors of an outage.
 */
import type { LockContext } from '#sdk/locking/with-lock.js'
import { callTimeoutMs } from '../sim-client.ts'
import { between, oneOf, type Random, streamOf } from '../streams.ts'
import type { World } from '../world.ts'
import type { Contender } from './contender.ts'

const outageCodes = ['RINGHOLD_TIMEOUT', 'RINGHOLD_TOO_FEW_COPIES', 'RINGHOLD_LOCK_LOST']

interface Job {
  readonly contender: Contender
  readonly signal: AbortSignal
  /** Whether the signal has emitted its event. Reading `aborted` would itself abort a job whose timer is late. */
  isAborted: boolean
  /** Whether another job has started while this one was running. */
  isOverlapped: boolean
}

export class Jobs {
  readonly contenders: readonly Contender[]
  readonly running = new Set<Job>()
  /** The number of calls that have returned their job's value. */
  completed = 0
  /** The number of contenders that have not stopped yet. */
  active = 0
  /** If it is set, the next job takes this long, whatever its signal says, and resets it. */
  nextJobMs: number | undefined
  readonly #world: World
  readonly #ttlMs: number
  #fence = 0
  #isOn = true

  constructor(world: World, contenders: readonly Contender[], ttlMs: number) {
    this.#world = world
    this.contenders = contenders
    this.#ttlMs = ttlMs
  }

  start(): void {
    for (const contender of this.contenders) void this.#contend(contender)
  }

  stop(): void {
    this.#isOn = false
  }

  /** Reads the signals of the paused jobs, as they would when they resume before any timer has run. */
  checkPausedJobs(): void {
    for (const { contender, signal, isOverlapped } of this.running) {
      if (!contender.isPaused || !isOverlapped) continue
      this.#world.count('overlap with a paused job')
      if (!signal.aborted) this.#world.oracle.breach(`${contender.name} resumed, and trusts a lock that it has lost`)
    }
  }

  async #contend(contender: Contender): Promise<void> {
    const random = streamOf(this.#world.plan.seed, `jobs of ${contender.name}`)
    this.active++
    while (this.#isOn) {
      await contender.sleep(between(random, [0, 400]))
      await this.#call(contender, random)
    }
    this.active--
  }

  async #call(contender: Contender, random: Random): Promise<void> {
    const world = this.#world
    const breach = (text: string) => world.oracle.breach(`${contender.name} ${text}`)
    const waitMs = oneOf(random, [0, 300, 2 * callTimeoutMs])
    let jobMs = between(random, [0, 100])
    const run = async (lock: LockContext) => {
      const job = this.#started(contender, lock)
      jobMs = this.nextJobMs ?? jobMs
      this.nextJobMs = undefined
      await contender.sleep(jobMs)
      this.running.delete(job)
      return job
    }
    try {
      const result = await contender.withLock(run, { ttlMs: this.#ttlMs, waitMs, minCopies: 2 })
      if (result.acquired) {
        this.completed++
        world.count(jobMs > this.#ttlMs ? 'job longer than the TTL' : 'job')
        if (result.value.isOverlapped || result.value.isAborted) breach('has succeeded although it had lost the lock')
      } else {
        world.count('taken lock')
        if (contender.hasFailed) breach('took a failed command for a taken lock')
        if (this.contenders.length === 1) breach('found the lock taken, although it is the only contender')
      }
    } catch (error) {
      const { code = '', stack } = error as NodeJS.ErrnoException
      world.count(code)
      world.log(`${contender.name} fails with ${code}`)
      if (!outageCodes.includes(code)) breach(`has failed: ${stack}`)
    }
  }

  #started(contender: Contender, { signal, fence }: LockContext): Job {
    const world = this.#world
    const { name } = contender
    world.trace(`${name} starts a job`, fence)
    if (fence <= this.#fence) world.oracle.breach(`${name} has the fencing number ${fence} after ${this.#fence}`)
    this.#fence = fence
    for (const other of this.running) {
      other.isOverlapped = true
      if (other.isAborted) world.count('overlap with an aborted job')
      else if (!other.contender.isPaused)
        world.oracle.breach(`${name} starts a job while ${other.contender.name} trusts its lock`)
    }
    const job = { contender, signal, isAborted: false, isOverlapped: false }
    signal.addEventListener('abort', () => {
      job.isAborted = true
    })
    this.running.add(job)
    return job
  }
}

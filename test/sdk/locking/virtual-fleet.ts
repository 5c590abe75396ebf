/** Runs `withLock` in virtual time, against a model of one key whose commands a test can delay, lose or repeat. */
import { setImmediate as nextTurn } from 'node:timers/promises'
import { WholeCalls } from '#sdk/call/whole-calls.js'
import { Events } from '#sdk/events.js'
import type { LockEngine } from '#sdk/locking/lock-key.js'
import { type Clock, Locks } from '#sdk/locking/locks.js'
import { type LockContext, type LockOptions, type LockResult, withLock } from '#sdk/locking/with-lock.js'
import { type Command, conditionOf, defaultLimits, type Outcome, RingholdError } from '#sdk/protocol/index.js'
import { systemRuntime } from '#sdk/time/timers.js'
import { seed } from '../../seed.ts'
import { seededRandom } from '../../sim/random.ts'

/** What happens to one command. By default it is executed and answered at once. */
export interface Fault {
  /** The command is refused at once, or it times out because its request or its reply is lost. */
  readonly fails?: 'refused' | 'request' | 'reply'
  /** The delays until the command is executed, and from then until it is answered. */
  readonly requestMs?: number
  readonly replyMs?: number
  readonly runsTwice?: boolean
  readonly copies?: number
}

interface Timer {
  readonly dueMs: number
  readonly task: () => void
  readonly keepsAlive: boolean
}

export class VirtualFleet implements Clock {
  /** Chooses the fault of each command. */
  faultOf: (command: Command) => Fault | undefined = () => undefined
  readonly sent: { readonly type: string; readonly atMs: number }[] = []
  readonly timers = new Set<Timer>()
  readonly random = seededRandom(seed)
  #nowMs = 0
  #version = 0
  #entry: { readonly value: string; readonly version: number; readonly expiresMs: number } | undefined

  now(): number {
    return this.#nowMs
  }

  schedule(task: () => void, ms: number, keepsAlive: boolean): () => void {
    const timer = { dueMs: this.#nowMs + Math.max(0, ms), task, keepsAlive }
    this.timers.add(timer)
    return () => this.timers.delete(timer)
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.schedule(resolve, ms, false))
  }

  /** Lets time pass, and runs the timers that become due. */
  async advance(ms: number): Promise<void> {
    const endMs = this.#nowMs + ms
    for (;;) {
      await nextTurn()
      const [next] = [...this.timers].sort((one, other) => one.dueMs - other.dueMs)
      if (next === undefined || next.dueMs > endMs) break
      this.timers.delete(next)
      this.#nowMs = Math.max(this.#nowMs, next.dueMs)
      next.task()
    }
    this.#nowMs = Math.max(this.#nowMs, endMs)
  }

  /** Lets time pass without running any timer, as in a process that is paused. */
  stall(ms: number): void {
    this.#nowMs += ms
  }

  /** The key's value. */
  get holder(): string | undefined {
    return this.#live?.value
  }

  set holder(value: string | undefined) {
    this.#entry = value === undefined ? undefined : { value, version: ++this.#version, expiresMs: Infinity }
  }

  /** Gives the next commands these faults, in order. */
  inject(...faults: (Fault | undefined)[]): void {
    this.faultOf = () => faults.shift()
  }

  send(command: Command, timeoutMs: number, signal: AbortSignal | undefined): Promise<Outcome> {
    signal?.throwIfAborted()
    this.sent.push({ type: command.type, atMs: this.#nowMs })
    const { fails, requestMs = 0, replyMs = 0, runsTwice, copies = 2 } = this.faultOf(command) ?? {}
    if (fails === 'refused') return Promise.reject(new RingholdError('RINGHOLD_NO_NODES'))
    return new Promise((resolve, reject) => {
      const onAbort = () => reject(signal?.reason)
      const end = (settle: () => void) => () => {
        signal?.removeEventListener('abort', onAbort)
        settle()
      }
      const execute = () => {
        if (runsTwice) this.#execute(command, copies)
        const outcome = this.#execute(command, copies)
        const answer = end(() => resolve(outcome))
        if (fails === undefined) this.schedule(answer, replyMs, false)
      }
      const timeOut = end(() => reject(new RingholdError('RINGHOLD_TIMEOUT')))
      signal?.addEventListener('abort', onAbort)
      if (fails !== 'request') this.schedule(execute, requestMs, false)
      if (fails !== undefined) this.schedule(timeOut, timeoutMs, false)
    })
  }

  get #live() {
    return this.#entry !== undefined && this.#entry.expiresMs > this.#nowMs ? this.#entry : undefined
  }

  #execute(command: Command, copies: number): Outcome {
    const entry = this.#live
    const condition = conditionOf(command)
    // Like a node without turns, the model makes waiters poll. sim/sdk/locks.test.ts has the turns.
    if (command.type === 'lease') return { type: 'condition-failed', version: entry?.version }
    if (command.type === 'get') {
      if (entry === undefined) return { type: 'miss' }
      const { value, version } = entry
      return { type: 'hit', value: Buffer.from(value), contentType: 'text/plain', version, ttlMs: undefined }
    }
    const holds = condition?.type === 'version' ? condition.versions.includes(entry?.version ?? 0) : !entry
    if (!holds) return { type: 'condition-failed', version: entry?.version }
    const version = ++this.#version
    if (command.type !== 'set') {
      this.#entry = undefined
      return { type: 'deleted', version, copies }
    }
    this.#entry = { value: String(command.value), version, expiresMs: this.#nowMs + (command.ttlMs ?? Infinity) }
    return { type: entry ? 'replaced' : 'created', version, copies }
  }
}

/** A call of `withLock` whose job runs until `finish` is called, whatever its signal says. */
export interface Run {
  lock?: LockContext
  result?: LockResult<string>
  error?: RingholdError
  finish(): void
}

/** A client with `failOpen` and a default TTL, neither of which may apply to locks. */
export class VirtualClient {
  readonly errors: string[] = []
  readonly locks: Locks
  readonly engine: LockEngine & { isDestroyed: boolean }

  constructor(fleet: VirtualFleet) {
    this.locks = new Locks(fleet)
    this.engine = {
      events: new Events(systemRuntime),
      isDestroyed: false,
      calls: {
        wholeCalls: new WholeCalls(systemRuntime),
        step: async (command, { timeoutMs, signal, failOpen }, decoder) => {
          const outcome = await fleet.send(command, timeoutMs, signal).catch((error) => {
            if (!failOpen) throw error
          })
          return outcome === undefined ? decoder.whenUnreachable : decoder.read(outcome as never, command)
        },
      },
    }
    this.engine.events.on('error', ({ code }) => this.errors.push(code))
  }

  withLock<T>(job: (lock: LockContext) => T | Promise<T>, options: LockOptions = {}): Promise<LockResult<T>> {
    const target = { cache: 'default', limits: defaultLimits, ttlMs: 7, codec: undefined }
    const settings = { timeoutMs: 2_000, signal: undefined, failOpen: true }
    return withLock({ engine: this.engine, locks: this.locks, target, settings }, 'report', job, options)
  }

  start(options: LockOptions = {}): Run {
    const run: Run = { finish: () => {} }
    const job = (lock: LockContext) =>
      new Promise<string>((resolve) => Object.assign(run, { lock, finish: () => resolve('done') }))
    this.withLock(job, options).then(
      (result) => Object.assign(run, { result }),
      (error) => Object.assign(run, { error }),
    )
    return run
  }
}

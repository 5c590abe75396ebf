/** A simulated process that runs the SDK's `withLock`, with a drifting clock and a simulated client as its engine. */

import { WholeCalls } from '#sdk/call/whole-calls.js'
import type { CallSettings } from '#sdk/call-options.js'
import { Events } from '#sdk/events.js'
import { RecentWrites } from '#sdk/fleet/recent-writes.js'
import type { LockEngine } from '#sdk/locking/lock-key.js'
import { type Clock, Locks } from '#sdk/locking/locks.js'
import { type LockContext, type LockOptions, type LockResult, withLock } from '#sdk/locking/with-lock.js'
import { type ByteCommand, type Command, defaultLimits, RingholdError } from '#sdk/protocol/index.js'
import type { ResultDecoder } from '#sdk/result-decoder.js'
import { systemRuntime } from '#sdk/time/timers.js'
import { cacheName, type SimKey } from '../keys.ts'
import type { LocalClock } from '../local-clock.ts'
import { callTimeoutMs, type Ending, type SimClient } from '../sim-client.ts'
import type { Random } from '../streams.ts'
import type { World } from '../world.ts'

export interface ContenderOptions {
  /** Called after each timer and reply, which may have settled promises. */
  readonly onInput: () => void
  /** Supplies the jitter of the polls. */
  readonly random: Random
}

export class Contender implements Clock {
  readonly name: string
  readonly key: SimKey
  readonly random: Random
  /** Whether the latest command has failed. */
  hasFailed = false
  /** The number of timers and commands that are pending. */
  pending = 0
  readonly #world: World
  readonly #client: SimClient
  readonly #clock: LocalClock
  readonly #onInput: () => void
  readonly #writes = new RecentWrites()
  readonly #engine: LockEngine
  readonly #locks = new Locks(this)
  /** The timers and replies that wait while the process is paused. */
  #deferred: (() => void)[] | undefined

  constructor(world: World, client: SimClient, key: SimKey, { onInput, random }: ContenderOptions) {
    this.random = random
    this.name = client.name
    this.key = key
    this.#world = world
    this.#client = client
    this.#clock = world.clockOf(client.name)
    this.#onInput = onInput
    this.#engine = {
      events: new Events(systemRuntime),
      isDestroyed: false,
      calls: {
        wholeCalls: new WholeCalls(systemRuntime),
        step: (command, settings, decoder) => this.#step(command, settings, decoder),
      },
    }
    this.#engine.events.on('error', () => world.count('failed renewal or release'))
  }

  get isPaused(): boolean {
    return this.#deferred !== undefined
  }

  pause(): void {
    this.#deferred = []
  }

  resume(): void {
    for (const task of this.#deferred ?? []) this.#world.schedule.after(0, () => this.#input(task))
    this.#deferred = undefined
  }

  now(): number {
    return this.#clock.now(this.#world.now)
  }

  schedule(task: () => void, ms: number): () => void {
    let isPending = true
    const cancel = () => {
      if (isPending) this.pending--
      isPending = false
    }
    const fire = () => {
      if (!isPending) return
      cancel()
      task()
    }
    this.pending++
    this.#world.schedule.after(this.#clock.trueMs(ms), () => this.#input(fire))
    return cancel
  }

  sleep(ms: number): Promise<void> {
    return this.#locks.sleep(ms)
  }

  /** The client has `failOpen`, which must not apply to locks. */
  withLock<T>(job: (lock: LockContext) => Promise<T>, options: LockOptions): Promise<LockResult<T>> {
    const target = { cache: cacheName, limits: defaultLimits, ttlMs: undefined, codec: undefined }
    const settings = { timeoutMs: callTimeoutMs, signal: undefined, failOpen: true }
    return withLock({ engine: this.#engine, locks: this.#locks, target, settings }, this.key.name, job, options)
  }

  async #step<C extends Command, R>(command: C, settings: CallSettings, decoder: ResultDecoder<C, R>): Promise<R> {
    const ending = await this.#send(command, settings.signal)
    this.hasFailed = ending.type === 'failed'
    if (ending.type !== 'failed') return decoder.read(ending as never, command)
    if (settings.failOpen) return decoder.whenUnreachable as R
    throw new RingholdError('RINGHOLD_TIMEOUT', { executed: ending.executed })
  }

  /** Sends a command. Unlike the SDK, it goes on retrying after an abort, which looks like a delay in the network. */
  #send(command: Command, signal: AbortSignal | undefined): Promise<Ending> {
    signal?.throwIfAborted()
    const { name, bytes, token } = this.key
    const sent = { ...command, key: bytes, ...(command.type === 'set' && { value: Buffer.from(command.value) }) }
    const isWrite = command.type !== 'get' && command.type !== 'lease'
    if (isWrite) this.#writes.began(token)
    this.pending++
    return new Promise((resolve, reject) => {
      const onAbort = () => reject(signal?.reason)
      const end = (ending: Ending) => {
        const copies = 'copies' in ending ? ending.copies : undefined
        const isComplete = ending.type !== 'failed' && (copies === undefined || copies >= this.#world.plan.copies)
        if (isWrite) this.#writes.ended(token, isComplete, () => this.now())
        this.#world.trace(`${this.name} ${command.type} ${JSON.stringify(ending, ['type', 'version', 'copies'])}`, 0)
        this.pending--
        signal?.removeEventListener('abort', onAbort)
        resolve(ending)
      }
      signal?.addEventListener('abort', onAbort)
      const mayHedge = !this.#writes.blocks(token, this.now())
      this.#client.call(name, sent as ByteCommand, (ending) => this.#input(() => end(ending)), mayHedge)
    })
  }

  #input(task: () => void): void {
    if (this.#deferred !== undefined) return void this.#deferred.push(task)
    task()
    this.#onInput()
  }
}

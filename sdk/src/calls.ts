/**
 * Runs a client's calls, and owns the parts for that: the in-flight limit, the order on each key, retries and hedging.
 * A call is what the application starts, and a step is one of its commands.
 *
 *      to do this                                                         call
 *      run a call that has one command                                    run
 *      run a call that has several steps, for which `close` waits         runWhole
 *      run a command of a call in flight                                  step
 *      run such commands on several keys                                  stepAll
 *      run such a command once its value has been validated               stepInOrder
 *      run a command for which queued calls are waiting                   runAhead
 */

import { availableParallelism } from 'node:os'
import { Backlog } from './call/bursts/backlog.ts'
import { Bursts } from './call/bursts/bursts.ts'
import { executeMany } from './call/bursts/multi-key-call.ts'
import { Call, type CallParts } from './call/call.ts'
import { CallContexts } from './call/call-contexts.ts'
import { errorOfCommand } from './call/failed-calls.ts'
import { Hedging } from './call/hedging.ts'
import { InFlightLimit } from './call/in-flight-limit.ts'
import { LateDeletes } from './call/late/late-deletes.ts'
import { DelayedCalls, settingsAfterWait } from './call/order/delayed-calls.ts'
import { KeyBatch } from './call/order/key-batch.ts'
import { KeyScheduler } from './call/order/key-scheduler.ts'
import { Recovery } from './call/recovery.ts'
import { RetryBudget } from './call/retry-budget.ts'
import { TagRequests } from './call/tag-requests.ts'
import { WholeCalls } from './call/whole-calls.ts'
import type { CallSettings } from './call-options.ts'
import type { Events } from './events.ts'
import type { Availability } from './fleet/availability.ts'
import type { Fleet } from './fleet/fleet.ts'
import type { RoutingChoice } from './fleet/routing-choice.ts'
import type { TopologyRefresher } from './fleet/topology-refresher.ts'
import type { NearCaches } from './near-cache/near-caches.ts'
import type { Settings } from './options.ts'
import { type Ack, ackOf, type Command, type Outcome, RingholdError } from './protocol/index.ts'
import type { ResultDecoder } from './result-decoder.ts'
import { currentContext, type EventContext, ofListener } from './time/async-context.ts'
import type { Deadlines } from './time/deadlines.ts'
import type { Runtime } from './time/timers.ts'
import { isTraced, traced, traceFailure } from './tracing/channels.ts'
import { BusyWait } from './tuning/busy-wait.ts'

/** The parts of the client that calls share with the rest of it, and its lifecycle. */
export interface CallsHost {
  readonly runtime: Runtime
  readonly settings: Settings
  readonly events: Events
  readonly fleet: Fleet
  readonly routing: RoutingChoice
  readonly refresher: TopologyRefresher
  readonly availability: Availability
  readonly deadlines: Deadlines
  readonly near: NearCaches
  readonly isDestroyed: boolean
  admit(): void
  beginStep(): void
  whenConnected(): Promise<void>
}

interface FailOpenOptions {
  readonly ack: Ack
  readonly failOpen: boolean
  /** The async context of the `error` event. Default: the current one, which must be that of the call. */
  readonly context?: EventContext | undefined
}

export class Calls implements CallParts {
  readonly runtime: Runtime
  readonly settings: Settings
  readonly events: Events
  readonly fleet: Fleet
  readonly routing: RoutingChoice
  readonly refresher: TopologyRefresher
  readonly availability: Availability
  readonly deadlines: Deadlines
  readonly near: NearCaches
  readonly contexts = new CallContexts()
  readonly inFlight: InFlightLimit
  readonly hedging: Hedging
  readonly scheduler: KeyScheduler = new KeyScheduler(this, (members) => new KeyBatch(this, members as Call[]))
  readonly backlog: Backlog
  readonly bursts: Bursts
  readonly budget = new RetryBudget()
  readonly counters = { requests: 0, retries: 0, redirects: 0, timeouts: 0, failures: 0, hedgedReads: 0, hedgeWins: 0 }
  readonly lateDeletes: LateDeletes
  readonly wholeCalls: WholeCalls
  readonly delayed: DelayedCalls = new DelayedCalls(this)
  readonly recovery: Recovery = new Recovery(this)
  readonly tagRequests: TagRequests = new TagRequests(this)
  readonly busyWait: BusyWait
  /** The number of calls whose failure was suppressed by `failOpen`. */
  failedOpen = 0
  readonly #host: CallsHost

  constructor(host: CallsHost) {
    const { runtime, settings } = host
    const { inFlightMax, inFlightBytesMax, awakeUs } = settings
    this.#host = host
    this.runtime = runtime
    this.settings = settings
    this.events = host.events
    this.fleet = host.fleet
    this.routing = host.routing
    this.refresher = host.refresher
    this.availability = host.availability
    this.deadlines = host.deadlines
    this.near = host.near
    this.wholeCalls = new WholeCalls(runtime)
    this.lateDeletes = new LateDeletes({
      runtime,
      isBlocked: (failed) => this.scheduler.blocks(failed),
      hasCallBetween: (first, second) => this.scheduler.hasCallBetween(first, second),
      send: (command) => this.runAhead(command, this.#lateSettings, () => undefined),
      onChange: (change, context) => this.events.emitIn(context, 'lateDelete', change),
      isPaused: () => this.availability.isOutage,
      invalidate: (cache, tags) =>
        this.near.clearing(cache, this.tagRequests.sendLate(cache, tags, this.#lateSettings), tags),
      sendStep: (step, tags) => this.wholeCalls.within(() => step.send(tags)),
      // The call of `invalidateTag` queues its tags itself.
      onInvalidation: (change) =>
        this.events.emitIn(change.state === 'waiting' ? currentContext : ofListener, 'lateInvalidation', change),
      onLoss: (error) => this.events.report(error, undefined, ofListener),
    })
    this.inFlight = new InFlightLimit(runtime, inFlightMax, inFlightBytesMax, settings.explicitLimits)
    this.backlog = new Backlog(this)
    const { inFlight, backlog, deadlines } = this
    const unfinished = () => ({ calls: inFlight.calls + backlog.calls, bytes: inFlight.bytes + backlog.bytes })
    this.bursts = new Bursts({ runtime, deadlines, timeoutMs: settings.timeoutMs, unfinished })
    this.hedging = new Hedging(this, settings.hedgeAfterMs)
    const awakeMs = availableParallelism() > 1 ? awakeUs / 1_000 : 0
    this.busyWait = new BusyWait({ awakeMs, inFlight: this.inFlight, runtime })
  }

  get isDestroyed(): boolean {
    return this.#host.isDestroyed
  }

  whenConnected(): Promise<void> {
    return this.#host.whenConnected()
  }

  /**
   * Records the start of a call, which moves an idle client to 'connecting'. Throws RINGHOLD_CLOSED if the client is
   * closing or closed.
   */
  begin(): void {
    this.#host.admit()
    this.#host.beginStep()
  }

  /**
   * Executes one command, including retries, and returns its decoded result. Throws RINGHOLD_CLOSED if the client is
   * closing or closed.
   */
  run<C extends Command, R>(command: C, settings: CallSettings, decoder: ResultDecoder<C, R>): Promise<R> {
    this.#host.admit()
    if (this.settings.isUncounted && command.type === 'get') Object.assign(command, { isDuplicate: true })
    return this.step(command, settings, decoder)
  }

  /** Works like `run`, for a command of a call in flight. It also runs while the client is closing. */
  step<C extends Command, R>(command: C, settings: CallSettings, decoder: ResultDecoder<C, R>): Promise<R> {
    this.#host.beginStep()
    if (this.delayed.holdsBack(command)) return this.stepInOrder(command, settings, decoder, undefined)
    return this.#traced(command, settings, decoder)
  }

  /** Runs a command of a call that has begun, after the validation of its value and the delayed calls on its key. */
  stepInOrder<C extends Command, R>(
    command: C,
    settings: CallSettings,
    decoder: ResultDecoder<C, R>,
    validation: Promise<void> | undefined,
  ): Promise<R> {
    const start = (givenUp?: AbortSignal) => this.#traced(command, settingsAfterWait(settings, givenUp), decoder)
    return this.delayed.inOrder([command], settings, start, validation)
  }

  /**
   * Works like `step` for commands on different keys, and returns their results in the same order. It applies
   * `failOpen` to each command, and replaces each remaining failure with the result of `onError`.
   */
  async stepAll<C extends Command, R>(
    commands: readonly C[],
    settings: CallSettings,
    decoder: ResultDecoder<C, R> & { readonly onError: (error: RingholdError) => R },
  ): Promise<R[]> {
    const { read, whenUnreachable, onError } = decoder
    const recover = (error: unknown) => {
      try {
        return this.failOpen(error, whenUnreachable, { ack: 'all', failOpen: settings.failOpen })
      } catch {
        if (!(error instanceof RingholdError)) throw error
        return onError(error)
      }
    }
    if (commands.length === 0) return []
    try {
      if (commands.length === 1) return [await this.step(commands[0] as C, settings, decoder)]
      this.#host.beginStep()
      const execute = () => executeMany(this, commands, { settings, read })
      const { values, failures } = await (isTraced() ? traced(commands, execute) : execute())
      if (failures.size === 0) return values as R[]
      return commands.map(({ key }, at) => (failures.has(key) ? recover(failures.get(key)) : (values[at] as R)))
    } catch (error) {
      const result = recover(error)
      return commands.map(() => result)
    }
  }

  #traced<C extends Command, R>(command: C, settings: CallSettings, decoder: ResultDecoder<C, R>): Promise<R> {
    return isTraced()
      ? traced([command], () => this.#run(command, settings, decoder))
      : this.#run(command, settings, decoder)
  }

  #run<C extends Command, R>(command: C, settings: CallSettings, decoder: ResultDecoder<C, R>): Promise<R> {
    return new Promise((resolve, reject) => {
      const call = new Call(this, command, settings, decoder.read, resolve, (error, failed) => {
        const context = this.contexts.of(failed)
        const isKeyBusy = error instanceof RingholdError && error.facts.keyBusy
        const answer = (isKeyBusy ? decoder.whenKeyBusy : undefined) ?? decoder.whenUnreachable
        const settle = () => {
          try {
            resolve(this.failOpen(error, answer, { ack: ackOf(command), failOpen: settings.failOpen, context }))
            traceFailure(command, error as RingholdError, true)
          } catch (reason) {
            reject(errorOfCommand(reason, command, settings))
          }
        }
        const nextIteration = this.availability.yieldIfDue()
        if (nextIteration === undefined) settle()
        else void nextIteration.then(settle)
      })
      this.contexts.starting(call)
      this.backlog.submit(call)
      this.contexts.started(call)
    })
  }

  /** Runs a call of several steps, for which `close` waits. Rejects with RINGHOLD_CLOSED unless a new call may start. */
  async runWhole<T>(work: () => Promise<T>): Promise<T> {
    this.#host.admit()
    return await this.wholeCalls.run(work)
  }

  /**
   * Suppresses a call's error and returns the fallback `answer`, or rethrows the error. Errors of writes with `ack:
   * 'none'` are suppressed. Retryable errors are suppressed if `failOpen` is set. A suppressed error is emitted as an
   * `error` event.
   */
  failOpen<T>(error: unknown, answer: T, { ack, failOpen, context }: FailOpenOptions): T {
    const isFireAndForget = ack === 'none'
    if (!(error instanceof RingholdError) || (!isFireAndForget && !(failOpen && error.retryable))) throw error
    if (!isFireAndForget) this.failedOpen++
    this.events.report(error, undefined, context)
    return answer
  }

  /** The settings of a late retry. One that starts in a known outage is needed by a call that is not optional. */
  get #lateSettings(): CallSettings {
    const isOptional = !this.availability.isOutage
    return { timeoutMs: this.settings.timeoutMs, signal: undefined, failOpen: true, isOptional }
  }

  /**
   * Runs a command for which queued calls are waiting, so it bypasses their queue and the in-flight limit. Resolves
   * with its result or its error.
   */
  runAhead(command: Command, settings: CallSettings, read: (outcome: Outcome) => unknown): Promise<unknown> {
    const timeoutMs = Math.max(settings.timeoutMs, this.settings.timeoutMs)
    const own = { ...settings, timeoutMs, signal: undefined, skipsQueue: true }
    return new Promise((resolve) => new Call(this, command, own, read, resolve, resolve).begin(undefined))
  }
}

/**
 * Runs a multi-key call such as `getMany` as one job. Each key becomes a separate call, which goes directly to the
 * key's owner and is retried independently. Commands for the same node that start in one event-loop iteration share a
 * socket write. If a job writes a key several times, only the last write is sent, and its result stands for all.
 *
 * Each command's timeout starts when the job starts that command, so a job of any size succeeds while the nodes
 * keep answering. Once a command has timed out, the job gives up on the commands that had to wait for capacity.
 * Otherwise a silent node would delay the call by one timeout for every `multiKeyInFlightMax` keys.
 */
import type { CallSettings, ManyOptions } from '../call-options.ts'
import { type Command, type OutcomeOf, RingholdError, withUnknownOutcome } from '../protocol/index.ts'
import { soon } from '../time/timers.ts'
import { traceFailure } from '../tracing/channels.ts'
import type { WaitingCommand, WaitingJob } from './backlog.ts'
import { Call, type CallParts } from './call.ts'

/** How long a job waits before checking again when other calls have used up the client's in-flight limit. */
const capacityPollMs = 10

/** Maximum number of commands that one job has in flight. */
export const multiKeyInFlightMax = 1_000
/** Maximum total size of the values that one job has in flight, in bytes. */
const multiKeyInFlightBytesMax = 4_194_304

/** The results of a job. `values` has the order of the commands, with undefined for each that failed. */
export interface MultiKeyResult<R> {
  readonly values: (R | undefined)[]
  readonly failures: Map<string, RingholdError>
}

export interface MultiKeyOptions<C extends Command, R> extends ManyOptions {
  readonly settings: CallSettings
  /** Per-command overrides of `settings`. */
  readonly ownSettings?: ReadonlyMap<C, CallSettings> | undefined
  /** The number of keys that are already done, such as near cache hits. `onProgress` includes them. Default: 0. */
  readonly doneBefore?: number | undefined
  readonly read: (outcome: OutcomeOf<C>, command: C) => R
}

/**
 * Executes the commands of a multi-key call and collects the failures by key. Rejects only if the whole call is
 * aborted or the client is closed.
 */
export async function executeMany<C extends Command, R>(
  parts: CallParts,
  commands: readonly C[],
  options: MultiKeyOptions<C, R>,
): Promise<MultiKeyResult<R>> {
  const sent = commands[0]?.type === 'get' ? commands : lastOfEachKey(commands)
  const job = new MultiKeyCall(parts, sent, options)
  await job.run()
  const { values, failures } = job
  const [failure] = failures.values()
  if (failure !== undefined) {
    const failsOpen = options.settings.failOpen && [...failures.values()].every(({ retryable }) => retryable)
    traceFailure(sent[0] as C, failure, failsOpen)
    await parts.availability.yieldIfDue()
  }
  if (sent.length === commands.length) return { values, failures }
  const valueOfKey = new Map(sent.map(({ key }, index) => [key, values[index]]))
  return { values: commands.map(({ key }) => valueOfKey.get(key)), failures }
}

function lastOfEachKey<C extends Command>(commands: readonly C[]): readonly C[] {
  const last = new Map(commands.map((command) => [command.key, command]))
  return last.size === commands.length ? commands : [...last.values()]
}

/** Returns whether a command ran out of time. A rate-limited command is retried, and fails only at its deadline. */
function isPastDeadline(error: unknown): error is RingholdError {
  return (
    error instanceof RingholdError && (error.code === 'RINGHOLD_TIMEOUT' || error.code === 'RINGHOLD_QUOTA_EXCEEDED')
  )
}

class MultiKeyCall<C extends Command, R> implements WaitingJob {
  readonly failures = new Map<string, RingholdError>()
  readonly #calls: readonly Call<C, R>[]
  readonly #parts: CallParts
  readonly #settings: CallSettings
  readonly #options: MultiKeyOptions<C, R>
  /** The index of the next call to start. */
  #next = 0
  /** The number of started calls, including those that were started early to keep a key's commands in order. */
  #started = 0
  #inFlight = 0
  #bytesInFlight = 0
  /** Whether the in-flight limits have made the job wait. */
  #hasWaited = false
  /** The calls in flight that were started after the job first had to wait. */
  readonly #delayedCalls = new Set<Call<C, R>>()
  /** An aborted signal, once the job has timed out. The remaining commands start with it, and so fail at once. */
  #timedOut: AbortSignal | undefined
  #isBeginning = false
  #hasEnded = false
  #resolve: () => void = () => {}
  #reject: (reason: unknown) => void = () => {}
  readonly #succeeded = (_value: R, call: Call<C, R>) => this.#ended(call)
  readonly #failed = (error: unknown, call: Call<C, R>) => {
    if (error instanceof RingholdError && error.code !== 'RINGHOLD_CLOSED') this.failures.set(call.command.key, error)
    else {
      this.#hasEnded = true
      this.#parts.backlog.delete(this)
      this.#reject(error)
    }
    this.#delayedCalls.delete(call)
    if (isPastDeadline(error) && this.#sharesTimeout(call.settings)) this.#timeOut(error)
    this.#ended(call)
  }

  constructor(parts: CallParts, commands: readonly C[], options: MultiKeyOptions<C, R>) {
    this.#parts = parts
    this.#options = options
    this.#settings = options.settings
    this.#calls = commands.map((command) => new Call(parts, command, options.read))
  }

  get values(): (R | undefined)[] {
    return this.#calls.map(({ value }) => value)
  }

  run(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
      if (this.#calls.length === 0 && this.#options.doneBefore) this.#reportProgress()
      void this.#begin()
    })
  }

  /**
   * Starts as many calls as the in-flight limits allow. It runs again whenever one of the job's calls ends, and polls
   * if the job has none in flight.
   */
  async #begin(): Promise<void> {
    if (this.#isBeginning) return
    this.#isBeginning = true
    const { inFlight, backlog } = this.#parts
    while (this.#next < this.#calls.length && !this.#hasEnded) {
      const call = this.#calls[this.#next] as Call<C, R>
      if (call.phase !== 'new') {
        this.#next++
        continue
      }
      const settings = this.#settingsOf(call)
      const isFull =
        this.#inFlight >= multiKeyInFlightMax || this.#bytesInFlight + call.bytes > multiKeyInFlightBytesMax
      // A call with an aborted signal fails at once, so it needs no capacity.
      if (settings.signal?.aborted || ((!isFull || this.#inFlight === 0) && inFlight.hasCapacityFor(call.bytes))) {
        backlog.startBefore(call.command, this)
        this.#next++
        this.#start(call, settings)
        continue
      }
      this.#hasWaited = true
      backlog.add(this)
      if (this.#inFlight > 0) break
      await this.#waitForCapacity(call, settings)
    }
    this.#isBeginning = false
    if (this.#next === this.#calls.length) backlog.delete(this)
    this.#endIfDone()
  }

  unstarted(): WaitingCommand[] {
    return this.#calls.slice(this.#next).map((call) => ({
      command: call.command,
      start: () => {
        if (call.phase === 'new') this.#start(call, this.#settingsOf(call))
      },
    }))
  }

  #start(call: Call<C, R>, settings: CallSettings): void {
    this.#started++
    this.#inFlight++
    this.#bytesInFlight += call.bytes
    if (this.#hasWaited) this.#delayedCalls.add(call)
    call.begin(settings, this.#succeeded, this.#failed, true)
  }

  #settingsOf({ command }: Call<C, R>): CallSettings {
    const settings = this.#options.ownSettings?.get(command) ?? this.#settings
    const hasTimedOut = this.#timedOut !== undefined && this.#sharesTimeout(settings) && !settings.signal?.aborted
    return hasTimedOut ? { ...settings, signal: this.#timedOut } : settings
  }

  /** Returns whether a command uses the job's timeout. An entry of `setMany` can have its own instead. */
  #sharesTimeout({ timeoutMs }: CallSettings): boolean {
    return timeoutMs === this.#settings.timeoutMs
  }

  /**
   * Waits until the client's other calls leave room for this one. The job times out if none of those calls succeeds
   * for as long as its timeout.
   */
  async #waitForCapacity(call: Call<C, R>, { signal }: CallSettings): Promise<void> {
    const { runtime, inFlight, counters } = this.#parts
    const successesNow = () => counters.requests - counters.failures - inFlight.calls
    let successes = successesNow()
    let stuckMs = 0
    while (!inFlight.hasCapacityFor(call.bytes) && !signal?.aborted) {
      const beforeMs = runtime.now()
      await inFlight.whenIdle(capacityPollMs)
      // Cap the time that one poll adds, so that a stall of this process does not use up the job's timeout.
      stuckMs += Math.min(runtime.now() - beforeMs, 5 * capacityPollMs)
      if (successes !== successesNow()) {
        successes = successesNow()
        stuckMs = 0
      } else if (this.#timedOut === undefined && stuckMs >= this.#settings.timeoutMs) {
        this.#timeOut()
        return
      }
    }
  }

  /**
   * Gives up on the rest of the job after a timeout. It fails the unstarted commands, and the commands in flight
   * whose start was delayed by the in-flight limits.
   */
  #timeOut(cause?: RingholdError): void {
    if (this.#timedOut !== undefined || !this.#hasWaited) return
    const isRateLimited = cause?.code === 'RINGHOLD_QUOTA_EXCEEDED'
    const detail = `the multi-key call was given up, because a key got no response within ${this.#settings.timeoutMs} ms`
    const unsent = isRateLimited
      ? new RingholdError(cause.code, { ...cause.facts, executed: 'no' })
      : new RingholdError('RINGHOLD_TIMEOUT', { detail, executed: 'no', cause })
    const sent = withUnknownOutcome(unsent)
    this.#timedOut = AbortSignal.abort(unsent)
    for (const call of this.#delayedCalls) {
      if (this.#sharesTimeout(call.settings)) call.end(call.cancel() === 'unknown' ? sent : unsent)
    }
  }

  #ended(call: Call<C, R>): void {
    if (this.#hasWaited) this.#delayedCalls.delete(call)
    this.#inFlight--
    this.#bytesInFlight -= call.bytes
    this.#reportProgress()
    if (this.#isBeginning) return
    if (this.#next < this.#calls.length && !this.#hasEnded) void this.#begin()
    else this.#endIfDone()
  }

  #reportProgress(): void {
    const { onProgress, doneBefore = 0 } = this.#options
    const total = doneBefore + this.#calls.length
    const done = doneBefore + this.#started - this.#inFlight
    if (onProgress !== undefined && (done % multiKeyInFlightMax === 0 || done === total))
      soon(() => onProgress({ done, total }))
  }

  #endIfDone(): void {
    if (this.#inFlight === 0 && this.#next === this.#calls.length) this.#resolve()
  }
}

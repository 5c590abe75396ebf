/**
 * Runs a multi-key call such as `getMany` as one job. Each key becomes a separate call, which goes directly to the
 * key's owner and is retried independently. Commands for the same node that start in one event-loop iteration share a
 * socket write. If a job writes a key several times, only the last write is sent, and its result stands for all.
 *
 * The keys beyond a window wait in the backlog (backlog.ts). A key's timeout starts when it leaves that, and restarts
 * with the job's replies, so a job of any size succeeds while the nodes keep answering. Once a key has timed out, the
 * job gives up those that had to wait. Otherwise a silent node would cost one timeout for every window.
 */
import type { CallSettings, ManyOptions } from '../../call-options.ts'
import { type Command, type OutcomeOf, RingholdError, withUnknownOutcome } from '../../protocol/index.ts'
import { soon } from '../../time/timers.ts'
import { traceFailure } from '../../tracing/channels.ts'
import { Call } from '../call.ts'
import { isWrite } from '../order/key-order.ts'
import { type BacklogParts, unsentErrorOf } from './backlog.ts'
import { Job } from './bursts.ts'

/** `onProgress` is called after every so many keys. */
const progressKeys = 1_000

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
  parts: BacklogParts,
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

class MultiKeyCall<C extends Command, R> {
  readonly failures = new Map<string, RingholdError>()
  readonly #calls: readonly Call<C, R>[]
  readonly #parts: BacklogParts
  readonly #options: MultiKeyOptions<C, R>
  readonly #job: Job
  /** The index of the first call that had to wait. */
  #waitedFrom: number | undefined
  #ended = 0
  #isRejected = false
  #resolve: () => void = () => {}
  #reject: (reason: unknown) => void = () => {}

  constructor(parts: BacklogParts, commands: readonly C[], options: MultiKeyOptions<C, R>) {
    const { settings, ownSettings, read } = options
    this.#parts = parts
    this.#options = options
    this.#job = new Job(undefined, parts.bursts.job)
    this.#calls = commands.map(
      (command) => new Call(parts, command, ownSettings?.get(command) ?? settings, read, this.#count, this.#failed),
    )
    this.#job.calls = commands.length
    for (const { bytes } of this.#calls) this.#job.bytes += bytes
  }

  get values(): (R | undefined)[] {
    return this.#calls.map(({ value }) => value)
  }

  run(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
      for (let at = 0; at < this.#calls.length && !this.#isRejected; at++) {
        const call = this.#calls[at] as Call<C, R>
        this.#parts.backlog.submitKey(call, this.#job, this.#options.settings)
        if (call.phase === 'new') this.#waitedFrom ??= at
      }
      if (this.#calls.length > 0) return
      if (this.#options.doneBefore) this.#reportProgress()
      resolve()
    })
  }

  readonly #count = (): void => {
    this.#ended++
    this.#reportProgress()
    if (this.#ended === this.#calls.length) this.#resolve()
  }

  readonly #failed = (error: unknown, call: Call<C, R>): void => {
    if (this.#isRejected) return
    if (error instanceof RingholdError && error.code !== 'RINGHOLD_CLOSED') {
      this.failures.set(call.command.key, error)
      if (call.job !== undefined && isPastDeadline(error) && this.#sharesTimeout(call)) this.#timeOut(error)
      this.#count()
      return
    }
    this.#isRejected = true
    this.#reject(error)
    this.#parts.backlog.giveUp(this.#job, error)
  }

  /** Returns whether a command uses the job's timeout. An entry of `setMany` can have its own instead. */
  #sharesTimeout({ settings }: Call): boolean {
    return settings.timeoutMs === this.#options.settings.timeoutMs
  }

  /** Gives up the calls that had to wait. A write in flight keeps its deadline, because a node may run it until then. */
  #timeOut(cause: RingholdError): void {
    if (this.#waitedFrom === undefined) return
    const waited = this.#calls.slice(this.#waitedFrom)
    this.#waitedFrom = undefined
    const reason = `another key of its multi-key call got no response within ${this.#options.settings.timeoutMs} ms`
    const unsent = unsentErrorOf(cause, reason)
    const sent = withUnknownOutcome(unsent)
    this.#parts.backlog.giveUp(this.#job, unsent, (call) => this.#sharesTimeout(call))
    for (const call of waited) {
      const mayRun = isWrite(call.command) && (call.sender.phase === 'sent' || call.sender.isInDoubt)
      if (!call.hasEnded && !mayRun && this.#sharesTimeout(call)) call.end(call.cancel() === 'unknown' ? sent : unsent)
    }
  }

  #reportProgress(): void {
    const { onProgress, doneBefore = 0 } = this.#options
    const total = doneBefore + this.#calls.length
    const done = doneBefore + this.#ended
    if (onProgress !== undefined && (done % progressKeys === 0 || done === total))
      soon(() => onProgress({ done, total }))
  }
}

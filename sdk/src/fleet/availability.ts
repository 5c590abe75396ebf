/**
 * Knows whether the fleet as a whole is there for this client. Calls and topology fetches only report their results.
 *
 *       serving ──a node fails──► failing ◄──a fetch is answered, or reaches no node──► silent
 *                                    │ 2 s, if a node has refused a command               │ 2 s
 *                                not-ready ◄──────────────── the same ─────────────► unreachable
 *
 * A command that a node serves leads back to `serving` from every state. In the upper states calls keep retrying,
 * because a reloading proxy is back in a moment, and failed calls may all have gone to one node. In the lower ones the
 * fleet is away, so that a page with thirty lookups does not wait a minute for a cache that is down.
 *
 * An outage is the state `unreachable`, and before the first topology also `silent`. The topology poll is its probe.
 * If that is overdue, as in a serverless process that was frozen, the knowledge is outdated until the probe has ended.
 */
import { RingholdError } from '../protocol/index.ts'
import type { Runtime } from '../time/timers.ts'

/** The fleet is away if no node serves a command within this many milliseconds of a failure. */
export const awayAfterMs = 2_000
/** A probe that is this much later than planned is overdue. */
const overdueMs = 1_000
/** How long calls may end at once without letting the event loop go on, in milliseconds. */
const sliceMs = 20

type State = 'serving' | 'failing' | 'silent' | 'not-ready' | 'unreachable'

export interface AvailabilityOptions {
  readonly runtime: Pick<Runtime, 'now' | 'setImmediate'>
  /** Fetches the topology, and resolves when the result has been reported. */
  probe(): Promise<void>
  onAway(isAway: boolean): void
}

export class Availability {
  readonly #options: AvailabilityOptions
  #state: State = 'serving'
  #hasTopology = false
  /** When the state `serving` ended, and when a node last reported that it is not ready. */
  #failingSinceMs = 0
  #refusedMs = Number.NEGATIVE_INFINITY
  #fetchError: RingholdError | undefined
  #overdueAtMs = 0
  #iteration: { readonly beganMs: number; readonly ended: Promise<void> } | undefined

  constructor(options: AvailabilityOptions) {
    this.#options = options
  }

  get isAway(): boolean {
    return this.#state === 'not-ready' || this.#state === 'unreachable'
  }

  /** Whether the latest topology fetch has reached no node, and no node has served a command since. */
  get isSilent(): boolean {
    return this.#state === 'silent' || this.#state === 'unreachable'
  }

  get isOutage(): boolean {
    return this.#hasTopology ? this.#state === 'unreachable' : this.isSilent
  }

  /** The error of the latest topology fetch, or undefined if that has succeeded. */
  get fetchError(): RingholdError | undefined {
    return this.#fetchError
  }

  /** Whether the latest fetch has failed, and the next is not overdue. */
  get hasFreshError(): boolean {
    return this.#fetchError !== undefined && this.#options.runtime.now() < this.#overdueAtMs
  }

  /** The error with which a call ends at once, or undefined if there is no outage or the probe is overdue. */
  get outageError(): RingholdError | undefined {
    return this.isOutage && this.hasFreshError ? this.#fetchError : undefined
  }

  /** Waits for the probe if it is overdue, and resolves with the outage's error, or undefined if there is no outage. */
  async confirmOutage(): Promise<RingholdError | undefined> {
    if (this.isOutage && !this.hasFreshError) await this.#options.probe()
    return this.isOutage ? this.#fetchError : undefined
  }

  /** Records that a node executed a command, or rejected it for a reason other than not being ready. */
  served(): void {
    if (this.#state !== 'serving') this.#become('serving')
  }

  /** Records an answer that a node also gives when it is not ready. It counts as service unless one has just refused. */
  answered(): void {
    if (this.#options.runtime.now() - this.#refusedMs >= awayAfterMs) this.served()
    else if (this.isSilent) this.#become(this.isAway ? 'not-ready' : 'failing')
  }

  /** Records that a node refused a command because it is not ready. */
  refused(): void {
    if (this.#state === 'serving') this.#become('failing')
    this.#refusedMs = this.#options.runtime.now()
    this.failed()
  }

  /** Records that a node could not be reached. */
  failed(): void {
    if (this.#state === 'serving') this.#become('failing')
    if (this.#options.runtime.now() - this.#failingSinceMs < awayAfterMs) return
    if (this.isSilent) this.#become('unreachable')
    else if (this.#refusedMs >= this.#failingSinceMs) this.#become('not-ready')
  }

  fetched(): void {
    this.#hasTopology = true
    this.#fetchError = undefined
    this.answered()
  }

  /** Records a failed fetch. It `isAnswered` if a node has shown that it is there. The next is due within `nextMs`. */
  fetchFailed(error: RingholdError, isAnswered: boolean, nextMs: number): void {
    this.#fetchError = error
    this.#overdueAtMs = this.#options.runtime.now() + nextMs + overdueMs
    if (isAnswered) this.answered()
    else {
      this.#become(this.isAway ? 'unreachable' : 'silent')
      this.failed()
    }
  }

  /** Records the start of a probe. If it has started in time, it is not overdue before its timeout. */
  probing(timeoutMs: number): void {
    if (this.hasFreshError)
      this.#overdueAtMs = Math.max(this.#overdueAtMs, this.#options.runtime.now() + timeoutMs + overdueMs)
  }

  /** Rewords a timeout if the latest probe has reached no node, because a longer timeout would not have helped. */
  explain(timeout: RingholdError): RingholdError {
    if (!this.isSilent || this.#fetchError === undefined) return timeout
    const detail = `${timeout.facts.detail}; ${this.#fetchError.facts.detail}`
    const advice = timeout.facts.advice ?? this.#fetchError.advice
    return new RingholdError(timeout.code, { ...timeout.facts, detail, advice })
  }

  /**
   * Returns a promise for the next event-loop iteration if a failed call must wait for it. Otherwise a loop of calls
   * that end at once would block the process, and with it the probe.
   */
  yieldIfDue(): Promise<void> | undefined {
    if (!this.isOutage) return undefined
    const { runtime } = this.#options
    this.#iteration ??= {
      beganMs: runtime.now(),
      ended: new Promise((resolve) =>
        runtime.setImmediate(() => {
          this.#iteration = undefined
          resolve()
        }),
      ),
    }
    return runtime.now() - this.#iteration.beganMs > sliceMs ? this.#iteration.ended : undefined
  }

  #become(state: State): void {
    const wasAway = this.isAway
    if (this.#state === 'serving') this.#failingSinceMs = this.#options.runtime.now()
    this.#state = state
    if (this.isAway !== wasAway) this.#options.onAway(this.isAway)
  }
}

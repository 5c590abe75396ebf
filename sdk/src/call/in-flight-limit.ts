/** Counts a client's calls, and limits those in flight. */
import { RingholdError, violated } from '../protocol/index.ts'
import { type Runtime, Waiters } from '../time/timers.ts'

/** Cumulative counters since the client was created. */
export interface Counters {
  /** Number of commands started. Each key of a multi-key call counts as one. */
  requests: number
  /** Number of times that a command was retried after a failure. */
  retries: number
  /** Number of times that a command was redirected because another node owned the key (status 421). */
  redirects: number
  timeouts: number
  /** Number of commands that ended with an error. */
  failures: number
  /** Number of reads that were sent to a replica because the coordinator was slow. */
  hedgedReads: number
  /** Number of hedged reads that the replica answered before the coordinator did. */
  hedgeWins: number
}

/** Calls that are refused within this time share one error, which costs more to create than a call. */
const refusalReuseMs = 10

/** Limits the number of calls, and the bytes of their values, that a client has in flight. */
export class InFlightLimit {
  /** Callers waiting for all in-flight calls to finish. Created on first use. */
  #idle: Waiters | undefined
  #refusal: { readonly error: RingholdError; readonly atMs: number } | undefined
  readonly #runtime: Runtime
  readonly #callsMax: number
  readonly #bytesMax: number
  /** Number of calls in flight. */
  calls = 0
  /** Total size of the values of the calls in flight. */
  bytes = 0

  constructor(runtime: Runtime, callsMax: number, bytesMax: number) {
    this.#runtime = runtime
    this.#callsMax = callsMax
    this.#bytesMax = bytesMax
  }

  /**
   * Returns whether another call with a value of this size can start. A value above the byte limit is allowed if no
   * other values are in flight.
   */
  hasCapacityFor(bytes: number): boolean {
    return this.calls < this.#callsMax && (bytes === 0 || this.bytes === 0 || this.bytes + bytes <= this.#bytesMax)
  }

  /** Returns the error for a call that `hasCapacityFor` does not admit. */
  refusal(): RingholdError {
    const excess = this.calls >= this.#callsMax ? `${this.calls} calls` : `${this.bytes} bytes`
    const detail = `${excess} are already in flight`
    if (this.#refusal?.error.facts.detail !== detail || this.#runtime.now() - this.#refusal.atMs > refusalReuseMs)
      this.#refusal = { error: new RingholdError('RINGHOLD_QUEUE_FULL', { detail }), atMs: this.#runtime.now() }
    return this.#refusal.error
  }

  /** Counts a call as in flight. */
  enter(bytes: number): void {
    this.calls++
    this.bytes += bytes
  }

  /** Resolves when no calls are in flight, or after `ms` milliseconds at the latest. */
  whenIdle(ms: number): Promise<void> {
    this.#idle ??= new Waiters(this.#runtime)
    return this.#idle.wait(ms)
  }

  /** Releases the capacity that `enter()` reserved for a call. */
  leave(bytes: number): void {
    this.bytes -= bytes
    this.calls--
    if (this.calls < 0 || this.bytes < 0 || (this.calls === 0 && this.bytes !== 0)) {
      violated('calls release exactly the capacity that they have reserved')
      this.calls = Math.max(0, this.calls)
      this.bytes = this.calls === 0 ? 0 : Math.max(0, this.bytes)
    }
    if (this.calls === 0) this.#idle?.notify()
  }
}

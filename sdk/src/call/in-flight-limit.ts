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
  /** Which of the limits the application has set. Those hold during a burst too. */
  readonly #explicit: { readonly calls: boolean; readonly bytes: boolean }
  /** Number of calls in flight. */
  calls = 0
  /** Total size of the values of the calls in flight. */
  bytes = 0

  constructor(runtime: Runtime, callsMax: number, bytesMax: number, explicit = { calls: true, bytes: true }) {
    this.#explicit = explicit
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

  /** Works like `hasCapacityFor` with twice the default limits. The second half is for the calls beside a burst. */
  hasReserveFor(bytes: number): boolean {
    const hasBytes = bytes === 0 || this.bytes + bytes <= 2 * this.#bytesMax
    return this.calls < 2 * this.#callsMax && hasBytes && !this.exceedsExplicit(1, bytes)
  }

  /** Returns whether so many more calls and bytes would exceed a limit that the application has set. */
  exceedsExplicit(calls: number, bytes: number): boolean {
    if (this.#explicit.calls && this.calls + calls > this.#callsMax) return true
    return this.#explicit.bytes && bytes > 0 && this.bytes + bytes > this.#bytesMax
  }

  /** Returns the error for a call that `hasCapacityFor` does not admit. */
  refusal(waiting?: { readonly calls: number; readonly bytes: number }): RingholdError {
    const excess = this.calls >= this.#callsMax ? `${this.calls} calls` : `${this.bytes} bytes`
    const backlog = waiting?.calls ? `, and ${waiting.calls} calls with ${waiting.bytes} bytes are waiting` : ''
    const detail = `${excess} are already in flight${backlog}`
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

/**
 * The client's view of health: a circuit breaker for each node, and the availability of the fleet as a whole. Both are
 * pure state machines that take the current time as an argument.
 */
export const failuresToOpen = 3
export const openMs = 1000

export type BreakerState = 'closed' | 'open' | 'half-open'

/**
 * A circuit breaker for one node. After three consecutive failures, nothing is sent to the node for a second, and then
 * one call may probe it.
 *
 *       closed ──3 failures──▶ open ──1 s──▶ half-open ──▶ closed on success, open again on failure
 *
 * Concurrent attempts that fail count as one failure, because a hundred calls failing from one socket reset or one
 * event-loop stall are a single piece of evidence. Any response from the node counts as a success, even an error.
 */
export class Breaker {
  /** Number of consecutive failures since the last success. */
  failures = 0
  #lastFailureMs = Number.NEGATIVE_INFINITY
  #openUntilMs = 0

  state(now: number): BreakerState {
    if (this.failures < failuresToOpen) return 'closed'
    return now < this.#openUntilMs ? 'open' : 'half-open'
  }

  allows(now: number): boolean {
    return this.failures < failuresToOpen || now >= this.#openUntilMs
  }

  /**
   * Records that an attempt is being sent. If the breaker is half-open, this attempt is the probe, and other calls are
   * blocked again.
   */
  sent(now: number): void {
    if (this.failures >= failuresToOpen) this.#openUntilMs = now + openMs
  }

  succeeded(): void {
    this.failures = 0
  }

  /** Records that an attempt, which started at `startedMs`, got no response. */
  failed(startedMs: number, now: number): void {
    if (startedMs < this.#lastFailureMs) return
    this.#lastFailureMs = now
    this.failures++
    if (this.failures >= failuresToOpen) this.#openUntilMs = now + openMs
  }
}

/** The fleet counts as unavailable if no node serves a command within this many milliseconds of a failure. */
export const doubtMs = 2_000

/**
 * Tracks whether the fleet as a whole is available to this client. A node that reports that it is not ready counts as
 * unreachable.
 *
 *       serving ──a node fails──▶ in doubt ──2 s──▶ away
 *          ▲                         │               │
 *          └───── a node serves ─────┴───────────────┘
 *
 * While the fleet is in doubt, calls keep retrying, because a reloading proxy is back in a moment. Once it is away,
 * calls fail immediately, so that a page with thirty lookups does not wait a minute for a cache that is down.
 * Failed calls alone do not make it away, because they may all have gone to one node. A topology fetch, which tries
 * several nodes, must have failed too, or a node must have reported that it is not ready.
 */
export class Availability {
  /**
   * The time of the first failure since a node last served a command. Undefined if there has been no failure since
   * then.
   */
  #sinceMs: number | undefined
  /** The last time that a node reported that it is not ready. */
  #refusedMs = Number.NEGATIVE_INFINITY
  /** Whether a node has failed and none has served a command since. */
  isInDoubt = false
  isAway = false
  /** Whether the latest topology fetch has reached no node, and no node has served a command since. */
  hasFetchFailed = false
  readonly #onChange: (isAway: boolean) => void

  /** `onChange` is called when the fleet becomes unavailable, and when it recovers. */
  constructor(onChange: (isAway: boolean) => void) {
    this.#onChange = onChange
  }

  /** Whether the fleet is away and silent. Nodes that are only not ready still get calls, which they refuse at once. */
  get isUnreachable(): boolean {
    return this.isAway && this.hasFetchFailed
  }

  /** Records that a node executed a command, or rejected it for a reason other than not being ready. */
  served(): void {
    this.#sinceMs = undefined
    this.isInDoubt = false
    this.hasFetchFailed = false
    if (this.isAway) this.#become(false)
  }

  /**
   * Records a successful topology fetch. Nodes serve the topology even when they are not ready for commands. The fetch
   * therefore marks the fleet as available only if no node has recently refused a command.
   */
  answered(now: number): void {
    this.hasFetchFailed = false
    if (now - this.#refusedMs >= doubtMs) this.served()
  }

  /** Records a topology fetch that has reached no node. */
  unanswered(now: number): void {
    this.hasFetchFailed = true
    this.failed(now)
  }

  /** Records that a node refused a command because it is not ready. */
  refused(now: number): void {
    this.#refusedMs = now
    this.failed(now)
  }

  /** Records that a node could not be reached. */
  failed(now: number): void {
    this.#sinceMs ??= now
    this.isInDoubt = true
    const isConfirmed = this.hasFetchFailed || this.#refusedMs >= this.#sinceMs
    if (!this.isAway && isConfirmed && now - this.#sinceMs >= doubtMs) this.#become(true)
  }

  #become(isAway: boolean): void {
    this.isAway = isAway
    this.#onChange(isAway)
  }
}

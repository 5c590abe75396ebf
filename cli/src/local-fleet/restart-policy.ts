/**
 * Decides when to restart a crashed node, using exponential backoff with a limited number of attempts.
 *
 *      crashes after short runs:   250 ms   500 ms   1 s   2 s   4 s   give up
 *      a crash after a long run:   the backoff starts again at 250 ms
 *
 * A node that rejects its configuration is not restarted, because it would fail the same way every time.
 */

export interface RestartOptions {
  /** Delay before the first restart. It doubles with each further restart. */
  readonly delayMsMin: number
  readonly delayMsMax: number
  /** A node that has run for this long is considered stable, and its restart count is reset. */
  readonly ranWellMs: number
  /** Maximum number of consecutive restarts without a stable run in between. */
  readonly restartsMax: number
}

export const defaultRestartOptions: RestartOptions = {
  delayMsMin: 250,
  delayMsMax: 10_000,
  ranWellMs: 10_000,
  restartsMax: 5,
}

export type RestartDecision =
  { readonly type: 'restart'; readonly delayMs: number } | { readonly type: 'give-up'; readonly reason: string }

/** The exit code of a node whose configuration is invalid. */
const exitBadConfig = 2

export class RestartPolicy {
  readonly #options: RestartOptions
  #startedAt = 0
  #restarts = 0

  constructor(options: RestartOptions = defaultRestartOptions) {
    this.#options = options
  }

  started(now: number): void {
    this.#startedAt = now
  }

  /**
   * Decides whether and when to restart a process that exited at `now`. `exitCode` is undefined if a signal terminated
   * it.
   */
  died(now: number, exitCode: number | undefined): RestartDecision {
    const { delayMsMin, delayMsMax, ranWellMs, restartsMax } = this.#options
    if (exitCode === exitBadConfig) return { type: 'give-up', reason: 'its configuration is invalid' }
    if (now - this.#startedAt >= ranWellMs) this.#restarts = 0
    if (this.#restarts >= restartsMax) {
      return { type: 'give-up', reason: `it crashed ${restartsMax + 1} times in a row shortly after starting` }
    }
    const delayMs = Math.min(delayMsMin * 2 ** this.#restarts, delayMsMax)
    this.#restarts++
    return { type: 'restart', delayMs }
  }
}

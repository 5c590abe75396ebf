/**
 * Handles SIGINT, SIGTERM and SIGHUP. The first signal requests a graceful shutdown, and a second one forces an
 * immediate exit.
 */
import { constants } from 'node:os'

/**
 * Under npm, one Ctrl-C arrives twice: once from the terminal and once forwarded by npm. A second signal therefore
 * counts only if it comes at least this many milliseconds after the first.
 */
const againAfterMs = 400

const signals = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const

export type StopSignal = (typeof signals)[number]

export function isStopSignal(name: unknown): name is StopSignal {
  return signals.includes(name as StopSignal)
}

/**
 * Makes a stop signal end the process while no command handles it, with the exit code that a shell reports for that
 * signal. Process 1 of a container needs this, because the kernel discards the signals for which it has no handler.
 */
export function exitOnUnhandledStopSignals(): void {
  for (const name of signals) {
    process.on(name, () => {
      if (process.listenerCount(name) === 1) process.exit(128 + constants.signals[name])
    })
  }
}

export class StopSignals {
  /** An abort signal that fires when the first stop signal arrives. */
  readonly signal: AbortSignal
  readonly #abort = new AbortController()
  readonly #onAgain: (name: StopSignal) => void
  #firstAt: number | undefined

  constructor(onAgain: (name: StopSignal) => void = () => undefined) {
    this.#onAgain = onAgain
    this.signal = this.#abort.signal
    for (const name of signals) process.on(name, this.#receive)
  }

  /** Resolves when the first stop signal arrives. */
  received(): Promise<void> {
    if (this.signal.aborted) return Promise.resolve()
    return new Promise((resolve) => this.signal.addEventListener('abort', () => resolve(), { once: true }))
  }

  /** Requests a stop, as Ctrl-C would. */
  request(): void {
    this.#receive('SIGINT')
  }

  dispose(): void {
    for (const name of signals) process.off(name, this.#receive)
  }

  readonly #receive = (name: StopSignal): void => {
    const now = performance.now()
    if (this.#firstAt === undefined) {
      this.#firstAt = now
      this.#abort.abort()
    } else if (now - this.#firstAt >= againAfterMs) this.#onAgain(name)
  }
}

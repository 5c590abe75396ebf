/** Runs the reads of a backup or the writes of a restore concurrently, in bounded memory and with retries. */
import { setTimeout as sleep } from 'node:timers/promises'
import { RingholdError } from '@ringhold/sdk/internal/protocol'

/** Maximum number of calls in flight. */
const inFlightMax = 512
/** Maximum total size of the values in flight, in bytes. The last value that is added may exceed it. */
const inFlightBytesMax = 4_194_304
const retryDelayMs = 100

export class Pipeline {
  readonly #retryMs: number
  #calls = 0
  #bytes = 0
  #failure: { readonly error: unknown } | undefined
  #wake: (() => void) | undefined

  /** `retryMs` is how long a call is retried. It should be long enough for the fleet to replace a failed node. */
  constructor(retryMs: number) {
    this.#retryMs = retryMs
  }

  /** Whether the caller must wait for `ready` before it adds a task. */
  get isBlocked(): boolean {
    return this.#calls >= inFlightMax || this.#bytes >= inFlightBytesMax || this.#failure !== undefined
  }

  /** Tracks a task that holds about `bytes` of memory. If it rejects, `ready` and `finish` reject with its error. */
  add(task: Promise<void>, bytes: number): void {
    this.#calls++
    this.#bytes += bytes
    const end = () => {
      this.#calls--
      this.#bytes -= bytes
      // Wait until half of the capacity is free, so that many new calls share one socket write.
      if (this.#failure || (this.#calls <= inFlightMax / 2 && this.#bytes <= inFlightBytesMax / 2)) this.#wake?.()
    }
    task.then(end, (error) => {
      this.#failure ??= { error }
      end()
    })
  }

  /** Resolves when there is capacity for another task. */
  ready(): Promise<void> {
    return this.#until(() => !this.isBlocked)
  }

  /** Resolves when all tasks have succeeded. */
  finish(): Promise<void> {
    return this.#until(() => this.#calls === 0)
  }

  /** Returns the result of a call, and repeats the call while it fails for a temporary reason such as a timeout. */
  retrying<T>(call: () => Promise<T>): Promise<T> {
    return call().catch((error) => this.#retry(call, error))
  }

  async #retry<T>(call: () => Promise<T>, firstError: unknown): Promise<T> {
    const endAt = performance.now() + this.#retryMs
    for (let error = firstError; ;) {
      if (!(error instanceof RingholdError && error.retryable) || this.#failure) throw error
      const delayMs = Math.max(error.facts.retryAfterMs ?? 0, retryDelayMs) * (1 + Math.random())
      if (performance.now() + delayMs > endAt) throw error
      await sleep(delayMs)
      try {
        return await call()
      } catch (next) {
        error = next
      }
    }
  }

  async #until(isDone: () => boolean): Promise<void> {
    while (this.#failure === undefined && !isDone()) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
      this.#wake = undefined
    }
    if (this.#failure) throw this.#failure.error
  }
}

/**
 * Converts a retryable error, such as a timeout, that ended a backup or restore into RINGHOLD_INCOMPLETE. `outcome`
 * starts the message. Other errors are returned unchanged.
 */
export function incomplete(error: unknown, outcome: string): unknown {
  if (!(error instanceof RingholdError) || !error.retryable) return error
  const detail = `${outcome}: ${error.facts.detail ?? error.message.split('. ')[0]} (${error.code})`
  return new RingholdError('RINGHOLD_INCOMPLETE', { detail, cause: error })
}

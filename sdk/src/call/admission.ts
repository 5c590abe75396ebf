import { RingholdError } from '../protocol/index.ts'
import { Waiters } from '../time/timers.ts'

/** Admission control: limits the number of calls, and the bytes of their values, that a client has in flight. */
export class Admission {
  /** Callers waiting for all in-flight calls to finish. Created on first use. */
  #idle: Waiters | undefined
  readonly #callsMax: number
  readonly #bytesMax: number
  /** Number of calls in flight. `bytes` is the total size of their values. */
  calls = 0
  bytes = 0

  constructor(callsMax: number, bytesMax: number) {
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

  /** Counts a call as in flight. Throws `RINGHOLD_QUEUE_FULL` if that would exceed a limit. */
  enter(bytes: number): void {
    if (!this.hasCapacityFor(bytes)) {
      const isFull = this.calls >= this.#callsMax
      throw queueFull(
        isFull ? `${this.calls} calls are already in flight` : `${this.bytes} bytes are already in flight`,
      )
    }
    this.calls++
    this.bytes += bytes
  }

  /** Resolves when no calls are in flight, or after `ms` milliseconds at the latest. */
  whenIdle(ms: number): Promise<void> {
    this.#idle ??= new Waiters()
    return this.#idle.wait(ms)
  }

  /** Releases the capacity that `enter()` reserved for a call. */
  leave(bytes: number): void {
    this.bytes -= bytes
    if (--this.calls === 0) this.#idle?.notify()
  }
}

function queueFull(detail: string): RingholdError {
  return new RingholdError('RINGHOLD_QUEUE_FULL', { detail })
}

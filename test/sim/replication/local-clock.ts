/**
 * The monotonic clock and the wall clock of one simulated host. Both are offset from the simulation's time and drift
 * away from it.
 */
export class LocalClock {
  readonly #startMs: number
  readonly #rate: number
  #wallOffsetMs: number

  /** `rate` is the speed of both clocks relative to the simulation's time; 1 means no drift. */
  constructor({ startMs, rate, wallOffsetMs }: { startMs: number; rate: number; wallOffsetMs: number }) {
    this.#startMs = startMs
    this.#rate = rate
    this.#wallOffsetMs = wallOffsetMs
  }

  /** Converts a simulation time to the reading of this host's monotonic clock. */
  now(trueMs: number): number {
    return this.#startMs + trueMs * this.#rate
  }

  wallMs(trueMs: number): number {
    return this.#wallOffsetMs + trueMs * this.#rate
  }

  /** Converts a duration on this host's clocks to a duration in simulation time. */
  trueMs(ms: number): number {
    return ms / this.#rate
  }

  jump(byMs: number): void {
    this.#wallOffsetMs += byMs
  }
}

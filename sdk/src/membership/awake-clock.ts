/**
 * A clock that excludes the time during which the process's event loop was stalled.
 *
 *    real time     0 ──100──200──────────────────1200──1300──►     ticks are due every 100 ms, with a 200 ms step limit
 *    awake time    0 ──100──200───────────────────400───500──►     a tick that is 900 ms late adds only 200 ms
 *
 * A stalled process cannot read the replies waiting in its sockets. Deadlines on this clock are extended by the length
 * of the stall, so the process does not blame a healthy peer for its own delay.
 */
export class AwakeClock {
  readonly #stepMaxMs: number
  #asleep = 0
  #ticked: number

  /** `stepMaxMs` is the most that the clock can advance between two ticks. */
  constructor(now: number, stepMaxMs: number) {
    this.#ticked = now
    this.#stepMaxMs = stepMaxMs
  }

  /** Converts a real timestamp to this clock's time, which excludes event-loop stalls. Both are in milliseconds. */
  at(now: number): number {
    return Math.min(now - this.#asleep, this.#ticked + this.#stepMaxMs)
  }

  /**
   * Records a tick, and returns how many milliseconds since the previous tick counted as a stall. Returns 0 if the tick
   * was on time.
   */
  tick(now: number): number {
    const awake = this.at(now)
    const late = now - this.#asleep - awake
    this.#asleep = now - awake
    this.#ticked = awake
    return late
  }
}

/**
 * Tracks the highest heartbeat received for the current incarnation of each live member, and when it arrived.
 * Heartbeats merge by taking the maximum, so reordered and duplicated messages do no harm. A stale heartbeat does not
 * prove a failure; it only triggers a probe.
 */
import type { Pulse } from './messages/message.ts'

interface Beat {
  pulse: Pulse
  /** When the heartbeat last advanced, in awake time. */
  at: number
  /** The index of this member's most recent entry in the update log. */
  noted: number
}

/** The weight of a new sample in the moving average of the heartbeat refresh interval. */
const meanWeight = 1 / 256

export class Heartbeats {
  readonly #beats = new Map<string, Beat>()
  /** Heartbeats in the order in which they advanced. Readers skip an entry if the same member has a later one. */
  #log: Beat[] = []
  #meanMs: number

  /** `intervalMs` is the initial estimate of how often a member's heartbeat is refreshed. */
  constructor(intervalMs: number) {
    this.#meanMs = intervalMs
  }

  /** The measured average time between two updates of a member's heartbeat. */
  get refreshMs(): number {
    return this.#meanMs
  }

  /** Resets the heartbeat of a member that is new or has a new incarnation. */
  begin(name: string, incarnation: number, at: number): void {
    this.#beats.set(name, { pulse: [name, incarnation, 0], at, noted: -1 })
  }

  forget(name: string): void {
    this.#beats.delete(name)
  }

  /**
   * Merges a received heartbeat, and returns true if it is higher than the known one. Heartbeats of unknown members and
   * of other incarnations are ignored.
   */
  learn(pulse: Pulse, at: number): boolean {
    const beat = this.#beats.get(pulse[0])
    if (!beat || beat.pulse[1] !== pulse[1] || beat.pulse[2] >= pulse[2]) return false
    if (beat.pulse[2] > 0) this.#meanMs += (at - beat.at - this.#meanMs) * meanWeight
    beat.pulse = pulse
    beat.at = at
    beat.noted = this.#log.length
    this.#log.push(beat)
    if (this.#log.length > 4 * this.#beats.size + 256) this.#compact()
    return true
  }

  /** Returns the awake time at which a member's heartbeat last advanced, or at which the member was added. */
  progressedAt(name: string): number | undefined {
    return this.#beats.get(name)?.at
  }

  /** Yields the heartbeats, most recently updated first. */
  *newest(): Generator<Pulse> {
    for (let index = this.#log.length - 1; index >= 0; index--) {
      const beat = this.#log[index] as Beat
      if (beat.noted === index && this.#beats.get(beat.pulse[0]) === beat) yield beat.pulse
    }
  }

  #compact(): void {
    this.#log = this.#log.filter((beat, index) => beat.noted === index && this.#beats.get(beat.pulse[0]) === beat)
    for (const [index, beat] of this.#log.entries()) beat.noted = index
  }
}

/**
 * Tracks the highest heartbeat received for the current incarnation of each live member, and when it arrived.
 * Heartbeats merge by taking the maximum, so reordered and duplicated messages do no harm. A stale heartbeat does not
 * prove a failure; it only triggers a probe.
 */
import type { Heartbeat } from './messages/message.ts'

interface HeartbeatState {
  heartbeat: Heartbeat
  /** When the heartbeat last advanced, on the clock that excludes pauses of this process. */
  at: number
  /** The index of this member's most recent entry in the update log. */
  logIndex: number
}

/** The weight of a new sample in the moving average of the heartbeat refresh interval. */
const meanWeight = 1 / 256

export class Heartbeats {
  readonly #states = new Map<string, HeartbeatState>()
  /**
   * A log of heartbeat updates, oldest first. Only the latest entry of each member is valid, and iteration skips the
   * others.
   */
  #log: HeartbeatState[] = []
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
    this.#states.set(name, { heartbeat: [name, incarnation, 0], at, logIndex: -1 })
  }

  forget(name: string): void {
    this.#states.delete(name)
  }

  /**
   * Merges a received heartbeat, and returns true if it is higher than the known one. Heartbeats of unknown members and
   * of other incarnations are ignored.
   */
  merge(heartbeat: Heartbeat, at: number): boolean {
    const state = this.#states.get(heartbeat[0])
    if (!state || state.heartbeat[1] !== heartbeat[1] || state.heartbeat[2] >= heartbeat[2]) return false
    if (state.heartbeat[2] > 0) this.#meanMs += (at - state.at - this.#meanMs) * meanWeight
    state.heartbeat = heartbeat
    state.at = at
    state.logIndex = this.#log.length
    this.#log.push(state)
    if (this.#log.length > 4 * this.#states.size + 256) this.#compact()
    return true
  }

  /**
   * Returns when a member's heartbeat last advanced, or else when the member was added. The time is on the clock that
   * excludes pauses of this process.
   */
  progressedAt(name: string): number | undefined {
    return this.#states.get(name)?.at
  }

  /** Returns a member's highest heartbeat, or 0 if none is known. */
  countOf(name: string): number {
    return this.#states.get(name)?.heartbeat[2] ?? 0
  }

  /** Yields the heartbeats, most recently updated first. */
  *newest(): Generator<Heartbeat> {
    for (let index = this.#log.length - 1; index >= 0; index--) {
      const state = this.#log[index] as HeartbeatState
      if (state.logIndex === index && this.#states.get(state.heartbeat[0]) === state) yield state.heartbeat
    }
  }

  #compact(): void {
    this.#log = this.#log.filter(
      (state, index) => state.logIndex === index && this.#states.get(state.heartbeat[0]) === state,
    )
    for (const [index, state] of this.#log.entries()) state.logIndex = index
  }
}

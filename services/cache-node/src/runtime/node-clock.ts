/**
 * The clock that a node uses for TTLs and timeouts. Node's monotonic clock stops while the machine is suspended or
 * paused, so this class detects such gaps by comparing it with two other clocks:
 *
 * - System uptime advances during a suspend and cannot be set. A gap that it shows is added to this clock.
 * - The wall clock also advances while a virtual machine is paused, but it may have been set. A gap that only the wall
 *   clock shows is a suspected pause, which the node must verify with its peers.
 *
 * The comparison happens when the clock is read, not on a timer, so a request that waited in a socket during the pause
 * is never evaluated against the time from before the pause.
 */
import { uptime } from 'node:os'
import { performance } from 'node:perf_hooks'

/** The machine's clocks, each in milliseconds. */
export interface ClockSources {
  readonly monotonicMs: () => number
  readonly wallMs: () => number
  readonly uptimeMs: () => number
}

/** The minimum interval between reads of the wall clock, because one read costs as much as a key lookup. */
const compareEveryMs = 1
/**
 * The smallest clock jump that may indicate a machine pause. Smaller jumps are ignored, because time synchronization
 * causes them too, and peers do not declare a node dead after so short a pause.
 */
const gapMsMin = 1_000

const systemClocks: ClockSources = {
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
  uptimeMs: () => 1_000 * uptime(),
}

export class NodeClock {
  readonly #sources: ClockSources
  #comparedAt: number
  /** The offsets of the wall clock and the system uptime from the monotonic clock. */
  #wallLeadMs: number
  #uptimeLeadMs: number
  #addedMs = 0
  /**
   * How far the wall clock has jumped ahead of the other clocks, either because the machine was paused or because the
   * clock was set. It is not included in `now()`.
   */
  suspectedPauseMs = 0

  constructor(sources: ClockSources = systemClocks) {
    this.#sources = sources
    this.#comparedAt = sources.monotonicMs()
    this.#wallLeadMs = sources.wallMs() - this.#comparedAt
    this.#uptimeLeadMs = sources.uptimeMs() - this.#comparedAt
  }

  now(): number {
    return this.at(this.#sources.monotonicMs())
  }

  /**
   * Like `now`, but compares the clocks even within `compareEveryMs` of the last comparison. Membership needs that,
   * because a death that it recorded at the time from before a pause would seem to have lasted through the pause.
   */
  checkedNow(): number {
    const monotonicMs = this.#sources.monotonicMs()
    this.#detectPause(monotonicMs)
    return monotonicMs + this.#addedMs
  }

  /** Returns the node's time for a fresh reading of the monotonic clock, by adding the time spent suspended. */
  at(monotonicMs: number): number {
    if (monotonicMs - this.#comparedAt >= compareEveryMs) this.#detectPause(monotonicMs)
    return monotonicMs + this.#addedMs
  }

  /**
   * Returns how long the machine may have been paused, judging by the wall clock, and resets that amount to 0. The
   * caller must confirm the pause with peers, because the wall clock may merely have been set.
   */
  takeSuspectedPause(): number {
    const ms = this.suspectedPauseMs
    this.suspectedPauseMs = 0
    return ms
  }

  /** Advances the clock by `ms`, after peers have confirmed that this machine was paused. */
  skip(ms: number): void {
    this.#addedMs += ms
  }

  #detectPause(monotonicMs: number): void {
    const { monotonicMs: monotonic, wallMs, uptimeMs } = this.#sources
    this.#comparedAt = monotonicMs
    let leadMs = wallMs() - monotonicMs
    // The process may have been paused between the two clock reads, so read both again.
    if (Math.abs(leadMs - this.#wallLeadMs) >= gapMsMin) leadMs = wallMs() - monotonic()
    const gapMs = leadMs - this.#wallLeadMs
    this.#wallLeadMs = leadMs
    if (Math.abs(gapMs) < gapMsMin) return
    const uptimeLeadMs = uptimeMs() - monotonic()
    const sleptMs = uptimeLeadMs - this.#uptimeLeadMs
    const isSleep = sleptMs >= gapMsMin
    if (isSleep) {
      this.#uptimeLeadMs = uptimeLeadMs
      this.#addedMs += sleptMs
    }
    const suspectedPauseMs = gapMs - (isSleep ? sleptMs : 0)
    if (suspectedPauseMs >= gapMsMin) this.suspectedPauseMs += suspectedPauseMs
  }
}

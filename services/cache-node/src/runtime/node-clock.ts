/**
 * The clock by which a node tells how old things are. The monotonic clock of Node.js stands still while the machine does;
 * two others show that:
 *
 *      time since the machine started   goes on while it sleeps, and nobody sets it        what it gained is added
 *      wall clock                       goes on, also where a virtual machine was paused,  what it gained beyond that is a
 *                                       but may have been set                              doubt: only peers can tell
 *
 * It looks at them when it is asked, so that nothing that waited in a socket is judged by the time before the sleep.
 */
import { uptime } from 'node:os'

/** ClockSources are the clocks of a machine, in milliseconds. */
export interface ClockSources {
  readonly monotonicMs: () => number
  readonly wallMs: () => number
  readonly uptimeMs: () => number
}

/** The wall clock is read once in so long, since that costs as much as a look-up. */
const lookEveryMs = 1
/** Less is no gap: clocks are corrected in small steps, and nobody misses a node so soon. */
const gapMsMin = 1_000

const clocksOfMachine: ClockSources = {
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
  uptimeMs: () => 1_000 * uptime(),
}

export class NodeClock {
  readonly #sources: ClockSources
  #lookedAt: number
  /** By how much the other clocks are ahead of the monotonic one. */
  #wallLeadMs: number
  #uptimeLeadMs: number
  #addedMs = 0
  /** For how long the machine may have stood still besides what is in now(). */
  doubtMs = 0

  constructor(sources: ClockSources = clocksOfMachine) {
    this.#sources = sources
    this.#lookedAt = sources.monotonicMs()
    this.#wallLeadMs = sources.wallMs() - this.#lookedAt
    this.#uptimeLeadMs = sources.uptimeMs() - this.#lookedAt
  }

  now(): number {
    return this.at(this.#sources.monotonicMs())
  }

  /** at turns a time just read from the monotonic clock into one of this clock. */
  at(monotonicMs: number): number {
    if (monotonicMs - this.#lookedAt >= lookEveryMs) this.#look(monotonicMs)
    return monotonicMs + this.#addedMs
  }

  /** takeDoubt returns doubtMs, and ends the doubt: whoever takes it asks the peers. */
  takeDoubt(): number {
    const ms = this.doubtMs
    this.doubtMs = 0
    return ms
  }

  /** skip adds time in which the machine stood still for certain. */
  skip(ms: number): void {
    this.#addedMs += ms
  }

  #look(monotonicMs: number): void {
    const { monotonicMs: monotonic, wallMs, uptimeMs } = this.#sources
    this.#lookedAt = monotonicMs
    let leadMs = wallMs() - monotonicMs
    // The process itself may have been stopped between the two clocks.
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
    const doubtMs = gapMs - (isSleep ? sleptMs : 0)
    if (doubtMs >= gapMsMin) this.doubtMs += doubtMs
  }
}

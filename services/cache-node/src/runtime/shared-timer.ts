/**
 * A single timer for all of a node's periodic tasks. Waking up accounts for most of an idle node's CPU time, so the
 * tasks run together on shared ticks:
 *
 *      ticks          │     │     │     │     │     │        every 100 ms
 *      gossip         ●     ●     ●     ●     ●     ●
 *      buffer pools   ●                             ●        every 500 ms
 */

import { Histogram } from '../observability/histogram.ts'

/** The interval between ticks, in milliseconds. */
export const beatMs = 100

/** A tick that is `behindMs` late marks the event loop as lagging for the next `behindForMs`. */
const behindMs = 100
const behindForMs = 5_000

/** Histogram bucket bounds for event-loop delay, in seconds. */
const delayBounds = [0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 5]

interface Part {
  readonly everyBeats: number
  readonly play: () => void
}

export class SharedTimer {
  /** Event-loop delay, measured as how late each tick fires. */
  readonly delays = new Histogram(delayBounds)
  readonly #parts = new Set<Part>()
  #beats = 0
  #timer: NodeJS.Timeout | undefined
  #beatAt = 0
  #lateAt = Number.NEGATIVE_INFINITY

  /**
   * Whether the event loop is lagging or was recently, so that incoming data may have waited in sockets for a long
   * time.
   */
  get isBehind(): boolean {
    // Sockets may be read before the overdue tick fires, so also check whether a tick is overdue right now.
    const isLate = this.#timer !== undefined && performance.now() - this.#beatAt >= beatMs + behindMs
    return isLate || this.#beatAt - this.#lateAt < behindForMs
  }

  /**
   * Calls `run` every `ms` milliseconds, rounded to whole ticks (at least one), and returns a function that cancels it.
   * Tasks with the same interval share their ticks, so the first call may come early. The timer keeps the process alive
   * until all tasks are cancelled.
   */
  every(ms: number, play: () => void): () => void {
    const part = { everyBeats: Math.max(1, Math.round(ms / beatMs)), play }
    this.#parts.add(part)
    if (this.#timer === undefined) {
      this.#beatAt = performance.now()
      this.#timer = setInterval(() => this.#beat(), beatMs)
    }
    return () => {
      this.#parts.delete(part)
      if (this.#parts.size > 0) return
      clearInterval(this.#timer)
      this.#timer = undefined
    }
  }

  #beat(): void {
    this.#beats++
    const now = performance.now()
    const delayMs = Math.max(0, now - this.#beatAt - beatMs)
    this.delays.add(delayMs)
    this.#beatAt = now
    if (delayMs >= behindMs) this.#lateAt = now
    for (const { everyBeats, play } of this.#parts) if (this.#beats % everyBeats === 0) play()
  }
}

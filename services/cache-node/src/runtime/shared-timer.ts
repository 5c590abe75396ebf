/**
 * A single timer for all of a node's periodic tasks. Waking up accounts for most of an idle node's CPU time, so the
 * tasks run together on shared ticks:
 *
 *      ticks          │     │     │     │     │     │        every 100 ms
 *      gossip         ●     ●     ●     ●     ●     ●
 *      statistics     ●                             ●        every 500 ms
 */

import { Histogram } from '../observability/histogram.ts'

/** The interval between ticks, in milliseconds. */
export const tickMs = 100

/** If a timer tick is `behindMs` late, the event loop counts as lagging for the next `behindForMs`. */
const behindMs = 100
const behindForMs = 5_000

/** Histogram bucket bounds for event-loop delay, in seconds. */
const delayBounds = [0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 5]

interface PeriodicTask {
  readonly everyTicks: number
  readonly run: () => void
}

export class SharedTimer {
  /** Event-loop delay, measured as how late each tick fires. */
  readonly delays = new Histogram(delayBounds)
  readonly #tasks = new Set<PeriodicTask>()
  #ticks = 0
  #timer: NodeJS.Timeout | undefined
  #tickAt = 0
  #lateAt = Number.NEGATIVE_INFINITY

  /**
   * Whether the event loop is lagging or was recently, so that incoming data may have waited in sockets for a long
   * time.
   */
  get isBehind(): boolean {
    // Sockets may be read before the overdue tick fires, so also check whether a tick is overdue right now.
    const isLate = this.#timer !== undefined && performance.now() - this.#tickAt >= tickMs + behindMs
    return isLate || this.#tickAt - this.#lateAt < behindForMs
  }

  /**
   * Calls `run` every `ms` milliseconds, rounded to whole ticks (at least one), and returns a function that cancels it.
   * Tasks with the same interval share their ticks, so the first call may come early. The timer keeps the process alive
   * until all tasks are cancelled.
   */
  every(ms: number, run: () => void): () => void {
    const task: PeriodicTask = { everyTicks: Math.max(1, Math.round(ms / tickMs)), run }
    this.#tasks.add(task)
    if (this.#timer === undefined) {
      this.#tickAt = performance.now()
      this.#timer = setInterval(() => this.#tick(), tickMs)
    }
    return () => {
      this.#tasks.delete(task)
      if (this.#tasks.size > 0) return
      clearInterval(this.#timer)
      this.#timer = undefined
    }
  }

  #tick(): void {
    this.#ticks++
    const now = performance.now()
    const delayMs = Math.max(0, now - this.#tickAt - tickMs)
    this.delays.add(delayMs)
    this.#tickAt = now
    if (delayMs >= behindMs) this.#lateAt = now
    for (const { everyTicks, run } of this.#tasks) if (this.#ticks % everyTicks === 0) run()
  }
}

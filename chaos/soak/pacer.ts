/** Runs activities at fixed rates with bounded concurrency, and counts what they complete. */
import { until } from '#support/until.js'

export interface Activity {
  /** Activities with the same name are counted together. */
  readonly name: string
  readonly perSecond: number
  /** The units (keys, tags or calls) that one run covers. Default: 1. */
  readonly batch?: number
  /** Runs in flight at most. Default: 4. */
  readonly concurrency?: number
  readonly run: (batch: number) => Promise<unknown>
}

const tickMs = 20
/** An activity that falls behind catches up on this much, and drops the rest. Its achieved rate shows the loss. */
const backlogMaxMs = 10_000
/** It catches up at no more than this multiple of its rate, so that a stall is not followed by an overload. */
const catchUpFactor = 1.5

export class Pacer {
  /** Completed units by activity name. */
  readonly completed = new Map<string, number>()
  readonly #timer: NodeJS.Timeout
  #inFlight = 0

  /** Starts the activities at once. Their `run` must not reject. */
  constructor(activities: readonly Activity[]) {
    const steps = activities.filter(({ perSecond }) => perSecond > 0).map((activity) => this.#stepOf(activity))
    let lastMs = performance.now()
    this.#timer = setInterval(() => {
      const elapsedMs = performance.now() - lastMs
      lastMs += elapsedMs
      for (const step of steps) step(elapsedMs)
    }, tickMs)
  }

  /** Starts no more runs, and resolves when those in flight have ended. */
  async stop(): Promise<void> {
    clearInterval(this.#timer)
    await until(() => this.#inFlight === 0, 'the calls in flight have ended')
  }

  #stepOf({ name, perSecond, batch = 1, concurrency = 4, run }: Activity): (elapsedMs: number) => void {
    const intervalMs = (1000 * batch) / perSecond
    let [backlogMs, allowanceMs, running] = [0, 0, 0]
    const launch = (): void => {
      while (Math.min(backlogMs, allowanceMs) >= intervalMs && running < concurrency) {
        backlogMs -= intervalMs
        allowanceMs -= intervalMs
        running++
        this.#inFlight++
        void run(batch).then(() => {
          running--
          this.#inFlight--
          this.completed.set(name, (this.completed.get(name) ?? 0) + batch)
        })
      }
    }
    this.completed.set(name, 0)
    return (elapsedMs) => {
      backlogMs = Math.min(backlogMs + elapsedMs, backlogMaxMs + intervalMs)
      allowanceMs = Math.min(allowanceMs + elapsedMs * catchUpFactor, (concurrency + 1) * intervalMs + tickMs)
      launch()
    }
  }
}

/** Runs activities at fixed rates with bounded concurrency, and counts what they complete. */
import { until } from '#support/until.ts'

export interface Activity {
  /** Activities with the same name are counted together. */
  readonly name: string
  readonly perSecond: number
  /** Number of keys, tags or calls that one call of `run` handles. Default: 1. */
  readonly batch?: number
  /** Maximum number of concurrent calls of `run`. Default: 4. */
  readonly concurrency?: number
  readonly run: (batch: number) => Promise<unknown>
}

const tickMs = 20
/**
 * Maximum backlog of an activity that falls behind its schedule. Work beyond this limit is dropped, which lowers the
 * activity's reported rate.
 */
const backlogMaxMs = 10_000
/**
 * An activity that is behind schedule runs at no more than this multiple of its target rate. The limit prevents an
 * overload after a stall.
 */
const catchUpFactor = 1.5

export class Pacer {
  /** Number of keys, tags or calls completed so far, by activity name. */
  readonly completed = new Map<string, number>()
  /** While this is set, no calls begin, and no backlog builds up. */
  isPaused = false
  readonly #timer: NodeJS.Timeout
  #inFlight = 0

  /** Starts all activities immediately. An activity's `run` function must not reject. */
  constructor(activities: readonly Activity[]) {
    const steps = activities.filter(({ perSecond }) => perSecond > 0).map((activity) => this.#stepOf(activity))
    let lastMs = performance.now()
    this.#timer = setInterval(() => {
      const elapsedMs = performance.now() - lastMs
      lastMs += elapsedMs
      if (!this.isPaused) for (const step of steps) step(elapsedMs)
    }, tickMs)
  }

  /** Stops all activities, and resolves when their calls in flight have completed. */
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

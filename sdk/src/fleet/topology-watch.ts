/**
 * Keeping the topology up to date. Three things start a fetch; there is never more than one under way, nor two within
 * a tenth of a second, so that thousands of clients do not turn a change of the ring into a storm.
 *
 *      refresh        a node answered 421, or could not be reached      as soon as the interval allows
 *      noteRing       a reply carries the checksum of another ring      after 0.5 to 1 s: by then the nodes agree
 *      check          nothing happened                                  every 5 s ± 20 %, mostly answered 304; every second while
 *                                                                       nobody answers
 *
 * Asked are the node that gave rise to it, the last source, some other nodes, and the seeds, for ever.
 */

import type { RingholdError } from '../protocol/index.ts'
import { Alarm, type Deadlines } from '../time/deadlines.ts'
import { clearTimeout, now, setTimeout, Waiters } from '../time/timers.ts'
import { loadHttp } from '../transport/http-pool.ts'
import type { Fleet } from './fleet.ts'
import type { Routes } from './router.ts'
import { type Fetched, fetchTopology, type Source } from './topology-fetch.ts'

export const refreshIntervalMs = 100
const refreshJitterMs = 50
/** How often a fleet that does not answer is asked whether it is back. */
const probeMs = 1000
const soonMs = 500
const soonJitterMs = 500
const checkJitter = 0.2
/** nodesAsked is how many nodes besides the seeds a fetch may ask. */
const nodesAsked = 5

export interface TopologyWatchOptions {
  readonly fleet: Fleet
  readonly deadlines: Deadlines
  readonly seeds: readonly string[]
  readonly timeoutMs: number
  readonly checkIntervalMs: number
  /** Called when the ring is another one than before; `before` is undefined the first time. */
  onRing(routes: Routes, before: Routes | undefined): void
  /** Called once when fetches begin to fail, and for unusable addresses. */
  onError(error: RingholdError): void
}

export class TopologyWatch {
  /** Who waits for the end of a fetch, successful or not. */
  readonly refreshed = new Waiters()
  /** Who waits for another ring. */
  readonly changed = new Waiters()
  readonly #options: TopologyWatchOptions
  #flight: Promise<void> | undefined
  #preferred: string | undefined
  #source: Source | undefined
  #lastEndMs = Number.NEGATIVE_INFINITY
  #lastError: RingholdError | undefined
  #isStopped = false
  #abort: AbortController | undefined
  #checkTimer: NodeJS.Timeout | undefined
  #soonTimer: NodeJS.Timeout | undefined
  #endWait: (() => void) | undefined
  #refreshes = 0
  #failures = 0

  constructor(options: TopologyWatchOptions) {
    this.#options = options
  }

  /** lastError is why the last fetch failed; undefined when it did not. */
  get lastError(): RingholdError | undefined {
    return this.#lastError
  }

  /** isDown tells whether the last fetch failed within the last second: whoever needs the topology is not to wait for the next. */
  get isDown(): boolean {
    return this.#lastError !== undefined && now() < this.#lastEndMs + probeMs
  }

  get counts(): { readonly refreshes: number; readonly refreshFailures: number } {
    return { refreshes: this.#refreshes, refreshFailures: this.#failures }
  }

  /** refresh fetches the topology, from a given address first. Resolves after the fetch, also when it failed. */
  refresh(url?: string): Promise<void> {
    if (this.#isStopped) return Promise.resolve()
    this.#preferred = url ?? this.#preferred
    this.#flight ??= this.#fetch().finally(() => {
      this.#flight = undefined
      this.refreshed.notify()
    })
    return this.#flight
  }

  /** noteRing takes the news that a node has a ring, which may be the one that was fetched meanwhile. */
  noteRing(ring: string, url: string): void {
    const { routes } = this.#options.fleet
    if (ring === '' || routes === undefined || ring === routes.ring.checksum) return
    if (this.#isStopped || this.#flight || this.#soonTimer) return
    this.#soonTimer = setTimeout(() => this.refresh(url), soonMs + Math.random() * soonJitterMs).unref()
  }

  /** stop ends all fetching. */
  stop(): void {
    this.#isStopped = true
    clearTimeout(this.#checkTimer)
    clearTimeout(this.#soonTimer)
    this.#endWait?.()
    this.#abort?.abort()
  }

  async #fetch(): Promise<void> {
    clearTimeout(this.#soonTimer)
    this.#soonTimer = undefined
    await this.#keepInterval()
    // That does not count against the time for the answer.
    await loadHttp()
    if (this.#isStopped) return
    const { fleet, deadlines, timeoutMs, onRing } = this.#options
    const before = fleet.routes
    const abort = new AbortController()
    const alarm = new Alarm(() => abort.abort())
    deadlines.add(alarm, timeoutMs, now())
    this.#abort = abort
    this.#refreshes++
    try {
      this.#succeeded(await fetchTopology(this.#addresses(), { fleet, abort, timeoutMs, source: this.#source }))
    } catch (error) {
      this.#failed(error as RingholdError)
    } finally {
      deadlines.remove(alarm)
    }
    this.#lastEndMs = now()
    this.#scheduleCheck()
    const { routes } = fleet
    if (routes && routes.ring !== before?.ring) {
      onRing(routes, before)
      this.changed.notify()
    }
  }

  #succeeded({ source, problems }: Fetched): void {
    this.#source = source
    this.#lastError = undefined
    this.#options.fleet.availability.answered(now())
    for (const problem of problems) this.#options.onError(problem)
  }

  #failed(error: RingholdError): void {
    if (this.#isStopped) return
    this.#failures++
    this.#options.fleet.availability.failed(now())
    if (!this.#lastError) this.#options.onError(error)
    this.#lastError = error
  }

  #addresses(): string[] {
    const { fleet, seeds } = this.#options
    const nodes = shuffled([...fleet.urls.values()]).slice(0, nodesAsked)
    const first = [this.#preferred, this.#source?.url].filter((url) => url !== undefined)
    this.#preferred = undefined
    return [...new Set([...first, ...nodes, ...shuffled(seeds)])]
  }

  async #keepInterval(): Promise<void> {
    const intervalMs = this.#options.fleet.availability.isAway ? probeMs : refreshIntervalMs
    const waitMs = this.#lastEndMs + intervalMs + Math.random() * refreshJitterMs - now()
    if (waitMs <= 0) return
    await new Promise<void>((resolve) => {
      const timer = setTimeout(resolve, waitMs)
      this.#endWait = () => {
        clearTimeout(timer)
        resolve()
      }
    })
  }

  #scheduleCheck(): void {
    clearTimeout(this.#checkTimer)
    if (this.#isStopped) return
    const spread = 1 + checkJitter * (2 * Math.random() - 1)
    const { checkIntervalMs } = this.#options
    const intervalMs = this.#lastError === undefined ? checkIntervalMs : Math.min(probeMs, checkIntervalMs)
    this.#checkTimer = setTimeout(() => this.refresh(), intervalMs * spread).unref()
  }
}

function shuffled<T>(items: readonly T[]): T[] {
  const result = [...items]
  for (let index = result.length - 1; index > 0; index--) {
    const other = Math.floor(Math.random() * (index + 1))
    const item = result[index] as T
    result[index] = result[other] as T
    result[other] = item
  }
  return result
}

/**
 * Keeps the client's topology up to date. At most one fetch is in flight, and fetches are at least 100 ms apart, so
 * that a ring change does not cause a thundering herd among thousands of clients. Three events start a fetch:
 *
 *       refresh     a node responded with 421 or was unreachable    as soon as the minimum interval allows
 *       noteRing    a response carried a different ring checksum    after 0.5 to 1 s, when the nodes have converged
 *       check       the periodic poll, mostly answered with 304     every 5 s ± 20 %; every second while it fails
 *
 * A fetch tries the node that triggered it, the source of the last topology, a few other members, and finally the
 * seeds.
 */

import type { RingholdError } from '../protocol/index.ts'
import { Alarm, type Deadlines } from '../time/deadlines.ts'
import { clearTimeout, now, setTimeout, Waiters } from '../time/timers.ts'
import { loadHttp } from '../transport/http-pool.ts'
import type { Fleet } from './fleet.ts'
import type { Routes } from './router.ts'
import { type FetchedTopology, fetchTopology, type TopologySource } from './topology-fetch.ts'

export const refreshIntervalMs = 100
const refreshJitterMs = 50
/** Interval between topology fetches while the fleet is unreachable. */
const probeMs = 1000
const soonMs = 500
const soonJitterMs = 500
const checkJitter = 0.2
/** Number of randomly chosen members that a fetch may try in addition to the seeds. */
const membersTriedMax = 5

export interface TopologyWatchOptions {
  readonly fleet: Fleet
  readonly deadlines: Deadlines
  readonly seeds: readonly string[]
  readonly timeoutMs: number
  readonly checkIntervalMs: number
  /** Called when the ring has changed. `before` is undefined for the first topology. */
  onRing(routes: Routes, before: Routes | undefined): void
  /** Called for the first of a series of failed fetches, and for each member that has no usable address. */
  onError(error: RingholdError): void
}

export class TopologyWatch {
  /** Notified when a fetch ends, whether or not it succeeded. */
  readonly refreshed = new Waiters()
  /** Notified when the ring changes. */
  readonly changed = new Waiters()
  readonly #options: TopologyWatchOptions
  #flight: Promise<void> | undefined
  #preferred: string | undefined
  #source: TopologySource | undefined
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

  /** The error of the last fetch, or undefined if it succeeded. */
  get lastError(): RingholdError | undefined {
    return this.#lastError
  }

  /**
   * Whether the last fetch failed less than a second ago. Calls that need a topology then fail immediately instead of
   * waiting for the next fetch.
   */
  get isDown(): boolean {
    return this.#lastError !== undefined && now() < this.#lastEndMs + probeMs
  }

  get counts(): { readonly refreshes: number; readonly refreshFailures: number } {
    return { refreshes: this.#refreshes, refreshFailures: this.#failures }
  }

  /** Fetches the topology, trying `url` first if it is given. Resolves when the fetch ends, even if it failed. */
  refresh(url?: string): Promise<void> {
    if (this.#isStopped) return Promise.resolve()
    this.#preferred = url ?? this.#preferred
    this.#flight ??= this.#fetch().finally(() => {
      this.#flight = undefined
      this.refreshed.notify()
    })
    return this.#flight
  }

  /** Schedules a fetch if a node reports a ring checksum that differs from the client's. */
  noteRing(ring: string, url: string): void {
    const { routes } = this.#options.fleet
    if (ring === '' || routes === undefined || ring === routes.ring.checksum) return
    if (this.#isStopped || this.#flight || this.#soonTimer) return
    this.#soonTimer = setTimeout(() => this.refresh(url), soonMs + Math.random() * soonJitterMs).unref()
  }

  /** Aborts the current fetch and stops all future ones. */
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
    // Load the HTTP library first, so that its import time does not count against the timeout.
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

  #succeeded({ source, problems }: FetchedTopology): void {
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
    const nodes = shuffled([...fleet.urls.values()]).slice(0, membersTriedMax)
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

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

import { addressAdviceOf, RingholdError } from '../protocol/index.ts'
import { onAbort } from '../time/aborts.ts'
import { Alarm, type Deadlines } from '../time/deadlines.ts'
import { clearTimeout, now, setTimeout, Waiters } from '../time/timers.ts'
import { loadHttp } from '../transport/http.ts'
import type { Fleet } from './fleet.ts'
import type { Routes } from './router.ts'

export const refreshIntervalMs = 100
const refreshJitterMs = 50
/** Interval between topology fetches while the fleet is unreachable. */
const probeMs = 1000
const soonMs = 500
const soonJitterMs = 500
const checkJitter = 0.2
/** Number of randomly chosen members that a fetch may try in addition to the seeds. */
const membersTriedMax = 5

export interface TopologyRefresherOptions {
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

export class TopologyRefresher {
  /** Notified when a fetch ends, whether or not it succeeded. */
  readonly refreshed = new Waiters()
  /** Notified when the ring changes. */
  readonly changed = new Waiters()
  readonly #options: TopologyRefresherOptions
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

  constructor(options: TopologyRefresherOptions) {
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

  /** Resolves when the fetch that is in flight or scheduled by `noteRing` has ended, or at once if there is none. */
  async afterPendingFetch(): Promise<void> {
    if (this.#flight || this.#soonTimer) await this.refreshed.wait()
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

export function shuffled<T>(items: readonly T[]): T[] {
  const result = [...items]
  for (let index = result.length - 1; index > 0; index--) {
    const other = Math.floor(Math.random() * (index + 1))
    const item = result[index] as T
    result[index] = result[other] as T
    result[other] = item
  }
  return result
}

/** Maximum time to wait for one address before also requesting the topology from the next. */
const hedgeMsMax = 100

/** The address that the latest topology came from, and the ETag that it returned. */
export interface TopologySource {
  readonly url: string
  readonly etag: string | undefined
}

export interface FetchOptions {
  readonly fleet: Fleet
  /** Aborts the fetch. The fetch also uses it to cancel its remaining requests once it has a topology. */
  readonly abort: AbortController
  readonly timeoutMs: number
  /**
   * The source of the current topology. A request to that address is conditional, so an unchanged topology is not sent
   * again.
   */
  readonly source: TopologySource | undefined
}

/** The result of a topology fetch: its source, and an error for each member that has no usable address. */
export interface FetchedTopology {
  readonly source: TopologySource
  readonly problems: readonly RingholdError[]
}

/**
 * Fetches the topology with hedged requests and makes the fleet adopt it. The addresses are tried in order. The next
 * one is tried as soon as one fails, or after a share of the timeout, so that all get a chance. The first acceptable
 * topology wins, and the other requests are aborted.
 *
 * Rejects with `RINGHOLD_UNAUTHORIZED` if a node refused the access token, and otherwise with `RINGHOLD_NO_NODES` and
 * the failure of each address.
 */
export async function fetchTopology(urls: readonly string[], options: FetchOptions): Promise<FetchedTopology> {
  const { abort, timeoutMs } = options
  const { signal } = abort
  const hedgeMs = Math.min(hedgeMsMax, timeoutMs / (urls.length + 1))
  const progress = new Waiters()
  onAbort(signal, () => progress.notify())
  const reasons = new Map<string, string>()
  let fetched: FetchedTopology | undefined
  let refusal: RingholdError | undefined
  let advice: string | undefined
  const tryAddress = async (url: string) => {
    const result = await fetchFrom(url, options)
    if (typeof result === 'string') reasons.set(url, result)
    else if (result instanceof RingholdError) {
      if (result.code === 'RINGHOLD_UNAUTHORIZED') refusal = result
      advice ??= addressAdviceOf(result, url)
      reasons.set(url, result.facts.detail ?? result.code)
    } else fetched ??= result
    progress.notify()
  }
  for (const url of urls) {
    if (fetched || signal.aborted) break
    void tryAddress(url)
    await progress.wait(hedgeMs)
  }
  while (!fetched && !signal.aborted && reasons.size < urls.length) await progress.wait()
  abort.abort()
  if (fetched) return fetched
  if (refusal !== undefined) throw refusal
  const reports = urls.map((url) => `${url} (${reasons.get(url) ?? `no response within ${timeoutMs} ms`})`)
  throw new RingholdError('RINGHOLD_NO_NODES', { detail: `no node could be reached: ${reports.join(', ')}`, advice })
}

/**
 * Requests the topology from one address, and returns the result or the reason for the failure. A topology that arrives
 * after the fetch has ended is ignored.
 */
async function fetchFrom(
  url: string,
  { abort: { signal }, fleet, source, timeoutMs }: FetchOptions,
): Promise<FetchedTopology | RingholdError | string> {
  const { connection, breaker } = fleet.endpoint(url)
  const etag = source?.url === url ? source.etag : undefined
  const answer = await connection.topology(etag, signal)
  if (answer.type === 'aborted') return `no response within ${timeoutMs} ms`
  if (answer.type !== 'topology') {
    const { error } = answer
    // Every client port serves the topology. A missing route therefore means that the URL points to the node's peer
    // port.
    if (error.code === 'RINGHOLD_ROUTE_NOT_FOUND' && error.facts.node !== undefined)
      return `this is the peer port of ${error.facts.node}; use its client port, 7001 by default`
    return error
  }
  if (signal.aborted) return 'responded too late'
  breaker.succeeded()
  if (answer.reply === undefined) {
    return etag === undefined
      ? 'responded with 304 to an unconditional request'
      : { source: { url, etag }, problems: [] }
  }
  try {
    return { source: { url, etag: answer.reply.etag }, problems: fleet.adopt(answer.reply.topology) }
  } catch (error) {
    if (error instanceof RingholdError) return error.facts.detail ?? error.code
    throw error
  }
}

/**
 * Decides what a new call does while the client knows that no node can be reached: it ends at once, and the topology
 * poll is the only probe. If that probe is overdue, as in a serverless process that was frozen, the client's knowledge
 * is outdated, and the call waits for the probe instead.
 */
import { RingholdError } from '../protocol/index.ts'
import type { Runtime } from '../time/timers.ts'
import type { Fleet } from './fleet.ts'
import type { TopologyRefresher } from './topology-refresher.ts'

/** How long calls may end at once without letting the event loop go on, in milliseconds. */
const sliceMs = 20

export interface OutageOptions {
  readonly runtime: Runtime
  readonly fleet: Fleet
  readonly refresher: TopologyRefresher
}

export class Outage {
  readonly #options: OutageOptions
  #iteration: { readonly beganMs: number; readonly ended: Promise<void> } | undefined

  constructor(options: OutageOptions) {
    this.#options = options
  }

  /** Whether the fleet is away and silent, or has not answered this client at all. */
  get isKnown(): boolean {
    const { routes, availability } = this.#options.fleet
    return routes === undefined ? availability.hasFetchFailed : availability.isUnreachable
  }

  /** The error with which a call ends at once, or undefined if there is no outage or the probe is overdue. */
  get error(): RingholdError | undefined {
    const { refresher } = this.#options
    return this.isKnown && refresher.isDown ? refresher.lastError : undefined
  }

  /** Waits for the probe if it is overdue, and resolves with the outage's error, or undefined if there is no outage. */
  async confirmed(): Promise<RingholdError | undefined> {
    if (this.isKnown && this.error === undefined) await this.#options.refresher.refresh()
    return this.isKnown ? this.#options.refresher.lastError : undefined
  }

  /** Rewords a timeout if the latest probe has reached no node, because a longer timeout would not have helped. */
  explain(timeout: RingholdError): RingholdError {
    const { fleet, refresher } = this.#options
    const { lastError } = refresher
    if (!fleet.availability.hasFetchFailed || lastError === undefined) return timeout
    const detail = `${timeout.facts.detail}; ${lastError.facts.detail}`
    return new RingholdError(timeout.code, {
      ...timeout.facts,
      detail,
      advice: timeout.facts.advice ?? lastError.advice,
    })
  }

  /**
   * Returns a promise for the next event-loop iteration if a failed call must wait for it. Otherwise a loop of calls
   * that end at once would block the process, and with it the probe.
   */
  yieldIfDue(): Promise<void> | undefined {
    if (!this.isKnown) return undefined
    const { runtime } = this.#options
    this.#iteration ??= {
      beganMs: runtime.now(),
      ended: new Promise((resolve) =>
        runtime.setImmediate(() => {
          this.#iteration = undefined
          resolve()
        }),
      ),
    }
    return runtime.now() - this.#iteration.beganMs > sliceMs ? this.#iteration.ended : undefined
  }
}

/**
 * The wait of a call that could return a stale value, for the reply to the lease request of its reload. Only a call
 * that has not ended may start its loader (start-loads.ts), so without this wait the key would never be reloaded.
 */
import type { FeatureEngine } from '../engine.ts'
import type { GetCommand } from '../protocol/index.ts'
import { untilAborted } from '../time/aborts.ts'
import type { Timer } from '../time/timers.ts'
import { Deferred } from './singleflight.ts'

/** The call waits for this many round trips, or for `reloadWaitMs` if that is longer. */
export const reloadRoundTripsMax = 3
export const reloadWaitMs = 50
/** The wait is counted in steps, and an event-loop iteration is at most one step, however long it takes. */
const stepMs = 10

export class ReloadWait {
  /** Starts the loader for the keys whose leases have arrived, while other replies are still missing. */
  startGranted: (() => void) | undefined
  readonly #engine: FeatureEngine
  readonly #keys: readonly { readonly command: GetCommand }[]
  readonly #timeoutMs: number
  readonly #ended = new Deferred<void>()
  readonly #timer: Timer
  #waitedMs = 0

  constructor(engine: FeatureEngine, keys: readonly { readonly command: GetCommand }[], timeoutMs: number) {
    this.#engine = engine
    this.#keys = keys
    this.#timeoutMs = timeoutMs
    this.#timer = engine.runtime.setInterval(() => this.#step(), stepMs)
  }

  /** Counts the time again after a reply, because a large batch sends its requests one window after another. */
  restart(): void {
    this.#waitedMs = 0
  }

  end(): void {
    this.#engine.runtime.clearInterval(this.#timer)
    this.#ended.resolve()
  }

  /** Resolves when the call may return. An abort only ends the wait, because the call has its values. */
  async finish(signal: AbortSignal | undefined): Promise<void> {
    await untilAborted(this.#ended.promise, signal).catch(() => {})
    this.startGranted?.()
  }

  #step(): void {
    this.#waitedMs += stepMs
    const nextMs = this.#waitedMs + stepMs
    const hasTime = nextMs <= this.#timeoutMs && (nextMs <= reloadWaitMs || this.#isWithinRoundTrips(nextMs))
    // Sockets are read before the check phase, so a reply that has arrived still counts.
    if (!hasTime) this.#engine.runtime.setImmediate(() => this.#waitedMs > 0 && this.end())
  }

  #isWithinRoundTrips(ms: number): boolean {
    return this.#keys.some(({ command }) => ms <= reloadRoundTripsMax * this.#roundTripMsOf(command))
  }

  /** Returns the time that a command takes at present. It includes queues and forwarding, unless the node is silent. */
  #roundTripMsOf({ key }: GetCommand): number {
    const connection = this.#engine.fleet.coordinatorOf(key)?.connection
    return Math.max(connection?.readMs ?? 0, connection?.stream?.roundTripMs ?? 0)
  }
}

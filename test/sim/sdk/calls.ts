/** Makes the calls of one round, and knows what the round's faults leave of the guarantees. */
import type { Cache } from '#sdk/cache.js'
import { RingholdError } from '#sdk/protocol/index.js'
import type { Application } from './application.ts'
import { type Ended, timed } from './open-load.ts'
import type { SdkFault } from './plan.ts'
import type { SdkWorld } from './sdk-world.ts'

/** A call may end this long after its timeout, because deadlines are checked every 10 ms on a drifting clock. */
const overtimeMs = 50
/** A client must have found its way around a silent node within this time. */
const failoverMs = 2_500

export class Calls {
  readonly world: SdkWorld
  /** Whether the round has no faults. */
  readonly isHealthy: boolean
  /** Whether each key keeps one coordinator and its entry, so that the order of calls and their counts must be exact. */
  readonly hasOneCoordinator: boolean
  /** When the faults have begun. */
  faultAt = Number.POSITIVE_INFINITY
  /** For how long after that calls may begin that fail, or undefined if none may. */
  readonly #outageMs: number | undefined

  constructor(world: SdkWorld, faults: readonly SdkFault[]) {
    this.world = world
    this.isHealthy = faults.length === 0
    this.hasOneCoordinator = faults.every(keepsOneCoordinator)
    this.#outageMs = outageMsOf(faults)
  }

  async make<T>(application: Application, what: string, call: (cache: Cache) => Promise<T>): Promise<Ended<T>> {
    const { world } = this
    const ended = await timed(world.time, () => call(application.cache))
    const { value, error, startedMs, tookMs } = ended
    const mayFail = startedMs + tookMs > this.faultAt && startedMs < this.faultAt + (this.#outageMs ?? -Infinity)
    const text = `${what} by ${application.name}`
    world.trace(`${text} ${error?.code ?? value}`, 0)
    world.count(error === undefined ? 'result' : `error with executed ${error.executed}`)
    if (error !== undefined && !(mayFail && error instanceof RingholdError && error.retryable))
      world.oracle.breach(`a call has failed: ${text} after ${Math.round(tookMs)} ms: ${error.message}`)
    if (tookMs > application.engine.settings.timeoutMs + overtimeMs)
      world.oracle.breach(`a call has outlasted its timeout: ${text} took ${Math.round(tookMs)} ms`)
    return ended
  }
}

function keepsOneCoordinator({ type }: SdkFault): boolean {
  return !['split', 'bridge', 'flap', 'lose', 'slow', 'reset'].includes(type)
}

function outageMsOf(faults: readonly SdkFault[]): number | undefined {
  const hidden = ['crash', 'leave', 'join', 'roll', 'replay-gossip', 'jump-clock']
  if (faults.length < 2 && faults.every(({ type }) => hidden.includes(type))) return undefined
  const silent = faults.map((fault) => (fault.type === 'cut-client' || fault.type === 'cut-replies' ? fault.node : 0))
  return silent.every((node) => node > 0 && node === silent[0]) ? failoverMs : Number.POSITIVE_INFINITY
}

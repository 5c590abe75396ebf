/** The state that all caches of one client share: the engine, and the features that stand on it. */
import { channel } from 'node:diagnostics_channel'
import { LimiterPeriods } from './collections/limiter-periods.ts'
import { LocalLimits } from './collections/local-limits.ts'
import type { Engine, EngineStats, Feature } from './engine.ts'
import { Loads } from './loading/singleflight.ts'
import { Locks, lockClockOf } from './locking/locks.ts'
import { type TimeAdvance, timeAdvanceChannel } from './protocol/index.ts'
import { PubSub, type PubSubStats } from './pubsub/pubsub.ts'
import { untilDeadline } from './time/aborts.ts'
import { UpdateQueues } from './updating/update-queues.ts'

/** The current state of a client, and its counters since it was created. */
export interface ClientStats extends EngineStats {
  readonly pubsub: PubSubStats
}

export interface ClientState {
  readonly engine: Engine
  readonly loads: Loads
  readonly updates: UpdateQueues
  readonly pubsub: PubSub
  readonly locks: Locks
  readonly localLimits: LocalLimits
  readonly limiterPeriods: LimiterPeriods
}

export function clientStateOf(engine: Engine): ClientState {
  const pubsub = engine.attach(new PubSub(engine))
  const locks = engine.attach(new Locks(lockClockOf(engine.runtime)))
  const localLimits = new LocalLimits(engine.runtime, engine.limits)
  const state = {
    engine,
    pubsub,
    locks,
    localLimits,
    limiterPeriods: new LimiterPeriods(() => localLimits.now()),
    loads: new Loads(engine.runtime),
    updates: new UpdateQueues(engine.runtime),
  }
  engine.attach(timeFollowerOf(state))
  return state
}

const advances = channel(timeAdvanceChannel)

/** How long `advance` waits for background reloads. A test may be holding a loader back on purpose. */
const reloadWait = { timeoutMs: 1_000, executed: 'no', detail: 'a background reload is still running' } as const

/** Returns the feature with which a connected client follows `advance` of its test fleet. */
function timeFollowerOf({ engine, locks, loads, localLimits }: ClientState): Feature {
  let isSubscribed = false
  const follow = (message: unknown) => {
    const advance = message as TimeAdvance
    if (!advance.fleetIds.includes(engine.fleet.identity?.id ?? '')) return
    if (advance.phase === 'drain') {
      const results = loads.backgroundResults()
      if (results.length > 0) advance.reloads.push(untilDeadline(engine, Promise.all(results), reloadWait))
      return
    }
    if (advance.phase === 'before') return void advance.lockHolders.push(...locks.running.keys())
    engine.near.emptyAll()
    loads.ageFailures(advance.ms)
    localLimits.advance(advance.ms)
  }
  return {
    ringChanged() {
      if (!isSubscribed) advances.subscribe(follow)
      isSubscribed = true
    },
    close: () => void advances.unsubscribe(follow),
  }
}

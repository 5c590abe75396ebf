/** The state that all caches of one client share: the engine, and the features that stand on it. */
import type { Engine, EngineStats } from './engine.ts'
import { Loads } from './loading/singleflight.ts'
import { Locks, lockClockOf } from './locking/locks.ts'
import { PubSub, type PubSubStats } from './pubsub/pubsub.ts'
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
}

export function clientStateOf(engine: Engine): ClientState {
  const pubsub = engine.attach(new PubSub(engine))
  const locks = engine.attach(new Locks(lockClockOf(engine.runtime)))
  return { engine, pubsub, locks, loads: new Loads(engine.runtime), updates: new UpdateQueues(engine.runtime) }
}

/**
 * The counter workload: clients increment counters while faults occur. A counter must never exceed the number of
 * increments requested, because a retried command executes only once. It must not fall below the number of acknowledged
 * increments, unless the plan has a fault that can lose writes.
 */
import { cacheName } from '../keys.ts'
import type { Fault } from '../plan.ts'
import type { Ending } from '../sim-client.ts'
import type { SimNode } from '../sim-node.ts'
import { replicationSettings } from '../sim-settings.ts'
import { integerBetween, oneOf, type Random, streamOf } from '../streams.ts'
import type { World } from '../world.ts'

const names = ['count-1', 'count-2', 'count-3', 'count-4']
/** The average number of operations of the main get/set/delete workload per counter increment. */
const operationsPerIncrement = 5
/** The most increments of one counter that are sent within a round trip, so that they are committed in groups. */
const burstMax = 4
/** The kinds of fault that never lose an acknowledged write. */
const gentle: ReadonlySet<Fault['type']> = new Set(['leave', 'join', 'reset', 'old-ring', 'replay-gossip'])

interface Count {
  /** The number of increments requested, excluding those that the client knows were not executed. */
  asked: number
  acknowledged: number
}

export class Counting {
  readonly #world: World
  readonly #random: Random
  readonly #counts = new Map<string, Count>(names.map((name) => [name, { asked: 0, acknowledged: 0 }]))
  #isOn = false

  constructor(world: World) {
    this.#world = world
    this.#random = streamOf(world.plan.seed, 'counting')
  }

  start(): void {
    this.#isOn = true
    const { schedule, plan } = this.#world
    const next = () => {
      if (!this.#isOn) return
      const name = oneOf(this.#random, names)
      const burst = plan.hasRedisClient || plan.hasOneAddress ? integerBetween(this.#random, [1, burstMax]) : 1
      this.#one(name, burst)
      for (let at = 1; at < burst; at++) schedule.after(this.#random() * plan.latencyMs[1], () => this.#one(name, 1))
      schedule.after(2 * this.#random() * burst * operationsPerIncrement * plan.gapMs, next)
    }
    next()
  }

  stop(): void {
    this.#isOn = false
  }

  /**
   * Called when a node announces that it has left, and again when its process ends. If no node remained to take over
   * the data, a counter held only by this node may restart from zero. This method resets the acknowledged count of such
   * counters. Acknowledgements that are still in flight do not count toward the restarted counter.
   */
  ended(node: SimNode): void {
    if (!node.isLeaving || node.ring.members.length > 0) return
    for (const [name, { asked }] of this.#counts) {
      const version = versionAt(node, name)
      const others = this.#world.running.filter((other) => other !== node && other.isParticipating)
      if (version === 0 || others.some((other) => versionAt(other, name) >= version)) continue
      this.#counts.set(name, { asked, acknowledged: 0 })
    }
  }

  /** Reads every counter and compares it with the numbers of requested and acknowledged increments. */
  check(): void {
    const { plan, oracle, clients, running, seedNames } = this.#world
    // A client may never find a fleet whose seed nodes have all left for good.
    const isReachable = running.some(({ name }) => seedNames.includes(name))
    const isGentle = this.#hasStayedStrict || plan.faults.every(({ type }) => gentle.has(type))
    // The final reads of all keys can exceed a small limit on waiting commands, if they go through one node. They have
    // ended when this read times out, so a second one must succeed.
    const mayBeShed = plan.hasOneAddress === true && (replicationSettings(plan).waitingMax as number) < plan.keys
    const read = (name: string, count: Count, mayRepeat: boolean): void => {
      const { asked, acknowledged } = count
      clients[0]?.call(name, { type: 'get', cache: cacheName, key: Buffer.from(name) }, (ending) => {
        if (ending.type === 'failed') {
          if (!isReachable || !isGentle || acknowledged === 0) return
          return mayRepeat ? read(name, count, false) : oracle.breach(`${name} could not be read at the end`)
        }
        const value = ending.type === 'hit' ? Number(Buffer.from(ending.value)) : 0
        if (value > asked) oracle.breach(`${name} is ${value} after ${asked} increments`)
        if (isGentle && value < acknowledged)
          oracle.breach(`${name} is ${value}, but ${acknowledged} increments were acknowledged`)
      })
    }
    for (const [name, count] of this.#counts) read(name, count, mayBeShed)
  }

  /** Whether the strict checks have stayed on through the plan's network fault. */
  get #hasStayedStrict(): boolean {
    const { networkFault, oracle } = this.#world
    return networkFault !== undefined && oracle.isStrict && oracle.healedAt < 0
  }

  /** Increments every counter through one node. */
  incrementAllAt(node: string): void {
    for (const name of names) this.#one(name, 1, this.#world.named(node))
  }

  #one(name: string, by: number, at?: SimNode): void {
    const count = this.#counts.get(name) as Count
    count.asked += by
    const command = { type: 'increment', cache: cacheName, key: Buffer.from(name), by: BigInt(by) } as const
    const end = (ending: Ending): void => {
      if (ending.type === 'counted') count.acknowledged += by
      else if (ending.type === 'failed' && ending.executed === 'no') (this.#counts.get(name) as Count).asked -= by
    }
    const client = oneOf(this.#random, this.#world.clients)
    if (at === undefined) client.call(name, command, end)
    else client.callAt(at, name, command, end)
  }
}

/** Returns the version of a counter in a node's store, or 0 if the node does not hold it. */
function versionAt({ store, ring, localNow }: SimNode, name: string): number {
  const key = Buffer.from(name)
  return store.version({ token: ring.tokenOfBytes(key), cache: cacheName, key }, localNow) ?? 0
}

/**
 * Runs a plan with three real clients: one with a near cache, one without, and one with forwarded routing. Each round
 * goes through these phases:
 *
 *       calls ─► faults and calls ─► calls ─► converge ─► last reads ─► compare with the models
 */
import { nameOf } from '../replication/chaos.ts'
import { between, integerBetween, oneOf, type Random, type Range, streamOf } from '../replication/streams.ts'
import type { Application, ApplicationOptions } from './application.ts'
import { Calls } from './calls.ts'
import { LoadedKey } from './loaded-key.ts'
import { OwnedKey, type StepName } from './owned-key.ts'
import type { SdkFault, SdkPlan } from './plan.ts'
import { type SdkWorld, simulate } from './sdk-world.ts'
import { counterKinds, SharedCounter } from './shared-counter.ts'

const keysPerClient = 2
const burstMax = 12
const healthyMs = 1_500
/** How long a client may need to notice that its faults have ended. */
const settleMs = 2_000

/** The mixes of a burst: writes that are pipelined with each other, and all kinds together. */
const mixes: readonly (readonly (StepName | 'get')[])[] = [
  ['set', 'set', 'set', 'delete', 'get'],
  ['increment', 'increment', 'get'],
  ['set', 'set ifAbsent', 'increment', 'getAndTouch', 'take', 'delete', 'delete failOpen', 'get', 'get'],
]

/** All clients get the options in `checks`, which come from `checking`. */
export function runPlan(plan: SdkPlan, checks?: ApplicationOptions): Promise<SdkWorld> {
  return simulate(plan, async (world) => {
    const options = [{ nearCache: {} }, { streams: plan.streams }, { routing: 'forwarded' as const }]
    for (const each of options) await world.time.until(world.connect({ ...each, ...checks }))
    for (const [number, faults] of plan.rounds.entries())
      if (world.oracle.breaches.length === 0) await world.time.until(new Round(world, number, faults, plan).run())
    for (const { engine } of world.applications) {
      const { retries, redirects, hedgeWins, failedOpen, nearCache } = engine.stats()
      const counts = { retries, redirects, hedgeWins, failedOpen, nearHits: nearCache.hits }
      for (const [what, count] of Object.entries(counts)) if (count > 0) world.count(what, count)
    }
  })
}

class Round {
  readonly #world: SdkWorld
  readonly #faults: readonly SdkFault[]
  readonly #random: Random
  readonly #calls: Calls
  readonly #keys: OwnedKey[]
  readonly #counters: SharedCounter[]
  readonly #loaded: LoadedKey[]
  readonly #unfinished: Promise<unknown>[] = []
  #isLoaded = true

  constructor(world: SdkWorld, number: number, faults: readonly SdkFault[], { hasLoads }: SdkPlan) {
    const calls = new Calls(world, faults)
    const owners = world.applications.flatMap((application) => Array<Application>(keysPerClient).fill(application))
    this.#world = world
    this.#faults = faults
    this.#random = streamOf(world.plan.seed, `round ${number}`)
    this.#calls = calls
    this.#keys = owners.map((owner, at) => new OwnedKey(calls, owner, 1 + number * owners.length + at))
    this.#loaded = hasLoads ? [new LoadedKey(calls, `loaded-${number}`, this.#random)] : []
    this.#counters = Object.entries(counterKinds).map(
      ([name, kind]) => new SharedCounter(calls, `${name}-${number}`, kind),
    )
  }

  async run(): Promise<void> {
    const world = this.#world
    const { applications, oracle, time } = world
    const progressOf = ({ engine, replacedConnections }: Application) =>
      `${engine.stats().failedOpen} calls that failed open and ${replacedConnections} replaced connections`
    const before = applications.map(progressOf)
    const loads = Promise.all(this.#startLoads())
    await (this.#calls.isHealthy ? time.sleep(healthyMs) : this.#strike())
    this.#isLoaded = false
    await loads
    await Promise.all(this.#unfinished)
    await world.converge()
    if (!this.#calls.isHealthy) await time.sleep(settleMs)
    await Promise.all(this.#keys.flatMap((key) => applications.map((reader) => key.read(reader))))
    const violations = this.#keys.map((key) => key.findViolation())
    if (this.#calls.hasOneCoordinator)
      for (const counter of this.#counters) violations.push(await counter.findViolation(applications[1] as Application))
    for (const [at, application] of applications.entries()) {
      const after = progressOf(application)
      if (this.#calls.isHealthy && after !== before[at])
        violations.push(`in a healthy fleet, ${application.name} has gone from ${before[at]} to ${after}`)
    }
    for (const violation of violations) if (violation !== undefined) oracle.breach(violation)
  }

  #startLoads(): Promise<void>[] {
    const random = this.#random
    const writers = this.#keys.map((key) => this.#repeat([0, 200], () => this.#burst(key)))
    const others = this.#world.applications.flatMap((application) => [
      // These reads do not wait for each other, so they go on while one node is silent.
      this.#repeat([0, 50], async () => this.#unfinished.push(oneOf(random, this.#keys).read(application))),
      ...this.#loaded.map((key) => this.#repeat([0, 200], () => key.use(application))),
      ...this.#counters.map((counter) =>
        this.#repeat([100, 500], () => {
          const length = integerBetween(random, [1, counter.kind.burstMax])
          return Promise.all(Array.from({ length }, () => counter.add(application)))
        }),
      ),
    ])
    return [...writers, ...others]
  }

  async #repeat(pauseMs: Range, step: () => Promise<unknown>): Promise<void> {
    while (this.#isLoaded) {
      await step()
      await this.#world.time.sleep(between(this.#random, pauseMs))
    }
  }

  /** Starts several calls on a key without awaiting them, some in one event-loop iteration and some a little later. */
  async #burst(key: OwnedKey): Promise<void> {
    const random = this.#random
    const mix = oneOf(random, mixes)
    const calls: Promise<void>[] = []
    for (let left = integerBetween(random, [1, burstMax]); left > 0; left--) {
      const name = oneOf(random, mix)
      calls.push(name === 'get' ? key.read(key.owner) : key.write(name))
      if (random() < 0.4) await this.#world.time.sleep(between(random, [0, 2 * this.#world.plan.latencyMs[1]]))
    }
    await Promise.all(calls)
  }

  async #strike(): Promise<void> {
    const world = this.#world
    await world.time.sleep(between(this.#random, [300, 600]))
    world.isChaos = true
    this.#calls.faultAt = world.now
    await Promise.all(this.#faults.map((fault) => this.#inject(fault)))
    await world.waitFor(() =>
      world.running.some(({ isLeaving }) => isLeaving) ? 'a node is still leaving' : undefined,
    )
    world.isChaos = false
    world.chaos.end()
    await world.time.sleep(healthyMs)
  }

  /** Starts a fault, and resolves when it is over. */
  async #inject(fault: SdkFault): Promise<void> {
    const world = this.#world
    const { time, network, counts } = world
    if (fault.type === 'reset-clients') {
      world.clientResets = fault.share
      await time.sleep(fault.ms)
      world.clientResets = 0
    } else if (fault.type === 'cut-replies') {
      const link = [nameOf(fault.node), `client-${fault.client}`] as const
      network.cut(...link)
      await time.sleep(fault.ms)
      network.heal(...link)
    } else if (fault.type === 'old-ring') {
      const application = world.applications[fault.client - 1] as Application
      application.ignoresTopology = true
      await time.sleep(fault.ms)
      application.ignoresTopology = false
    } else if (fault.type === 'roll') {
      const rolls = counts.get('finished roll')
      world.chaos.inject(fault)
      await world.waitFor(() => (counts.get('finished roll') === rolls ? 'a rolling restart goes on' : undefined))
    } else {
      world.chaos.inject(fault)
      await time.sleep('ms' in fault ? fault.ms : fault.type === 'flap' ? 2 * fault.times * fault.periodMs : 0)
    }
  }
}

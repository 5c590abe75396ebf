/**
 * Runs `withLock` against a simulated fleet, through every kind of fault in a random order. A fault strikes an owner of
 * the locks' ring token or a contender, and the next one waits until the fleet has converged and both locks work again.
 * jobs.ts checks the results. At the end, every call must finish and leave no timer behind.
 *
 * The SDK uses promises, so unlike ../run.ts, this run lets them settle after each event that reaches a contender.
 */
import { setImmediate as nextTurn } from 'node:timers/promises'
import { type RingholdError, selfChecks } from '@ringhold/sdk/internal/protocol'
import { findDivergence } from '../convergence.ts'
import { keysOf, type SimKey } from '../keys.ts'
import type { Plan } from '../plan.ts'
import { between, integerBetween, oneOf, type Random, type Range, streamOf } from '../streams.ts'
import { World } from '../world.ts'
import { Contender } from './contender.ts'
import { Jobs } from './jobs.ts'

const nodeFaults = ['crash', 'unplug', 'leave', 'freeze'] as const
const contenderFaults = ['pause', 'lost requests', 'lost replies'] as const
type NodeFault = (typeof nodeFaults)[number]
type ContenderFault = (typeof contenderFaults)[number]

const rivals = 4
/** Fault durations: too short to be noticed, long enough for a failover, and long enough to be declared dead. */
const durationsMs: readonly Range[] = [
  [20, 400],
  [400, 3_000],
  [3_000, 9_000],
]
const patienceMs = 60_000
const pollMs = 100

function planOf(seed: number): Plan {
  const random = streamOf(seed, 'plan')
  const nodes = oneOf(random, [2, 3, 3, 3, 4])
  return {
    seed,
    nodes,
    seedsKnown: nodes,
    copies: nodes > 2 ? oneOf(random, [2, 2, 2, 3]) : 2,
    keys: 1,
    // One client is the only contender for its lock. The last one stays idle, because it does not read as the SDK does.
    clients: rivals + 2,
    gapMs: 0,
    latencyMs: oneOf<Range>(random, [
      [0.2, 1],
      [0.5, 3],
      [2, 20],
    ]),
    ordered: random() < 0.5,
    duplicates: random() < 0.3 ? 0.05 : 0,
    expiring: 0,
    tombstoneGraceMs: 180_000,
    hasOneAddress: random() < 0.3,
    ...(random() < 0.8 && { hedgeAfterMs: oneOf(random, [1, 10, 50]) }),
    // Small claims and pages make a run several times slower.
    settings: { claimTokensMax: 4_096, pageBytesMax: 262_144 },
    chaosMs: 0,
    faults: [],
  }
}

/** Runs the plan of a seed, and returns its world, which has the violations, the counts and the trace hash. */
export async function runLocks(seed: number, options: { keepsLines?: boolean } = {}): Promise<World> {
  const world = new World(planOf(seed), options)
  const onFailure = ({ stack, message }: RingholdError) => world.oracle.breach(stack ?? message)
  selfChecks.listeners.add(onFailure)
  try {
    await new LockRun(world).run()
  } finally {
    selfChecks.listeners.delete(onFailure)
  }
  return world
}

class LockRun {
  readonly #world: World
  readonly #random: Random
  readonly #ttlMs: number
  readonly #token: number
  /** The lock that several contenders share, and the lock that has only one. */
  readonly #locks: readonly [Jobs, Jobs]
  #hasInput = false

  constructor(world: World) {
    this.#world = world
    this.#random = streamOf(world.plan.seed, 'faults')
    this.#ttlMs = oneOf(this.#random, [1_000, 2_000, 4_000])
    // The world checks the coordinators of its first key's ring token, so the locks use other keys of that token.
    const { token } = world.keys[0] as SimKey
    const [, shared, own] = keysOf(Number.POSITIVE_INFINITY).filter((key) => key.token === token)
    const onInput = () => {
      this.#hasInput = true
    }
    const options = { onInput, random: streamOf(world.plan.seed, 'jitter') }
    const jobsOn = (key: SimKey | undefined, from: number, to: number) => {
      const contenders = world.clients.slice(from, to).map((each) => new Contender(world, each, key as SimKey, options))
      return new Jobs(world, contenders, this.#ttlMs)
    }
    this.#token = token
    this.#locks = [jobsOn(shared, 0, rivals), jobsOn(own, rivals, rivals + 1)]
  }

  async run(): Promise<void> {
    const world = this.#world
    const locks = this.#locks
    for (const name of world.seedNames) world.start(name)
    await this.#converge()
    world.isChaos = true
    for (const jobs of locks) jobs.start()
    const faults = [
      ...nodeFaults.map((type) => () => this.#failNode(type)),
      ...contenderFaults.map((type) => () => this.#failContenders(type)),
    ]
    while (faults.length > 0 && !this.#isBroken) {
      await this.#wait(between(this.#random, [100, 500]))
      const [fault] = faults.splice(integerBetween(this.#random, [0, faults.length - 1]), 1)
      await fault?.()
      await this.#converge()
      const before = locks.map(({ completed }) => completed)
      await this.#until('a lock stays unavailable', () => locks.every((jobs, at) => jobs.completed !== before[at]))
    }
    for (const jobs of locks) jobs.stop()
    await this.#until('a call does not end', () => locks.every(({ active }) => active === 0))
    const contenders = locks.flatMap(({ contenders }) => contenders)
    await this.#until('timers or commands go on', () => contenders.every(({ pending }) => pending === 0))
  }

  /** Strikes either during jobs that need renewals, or while the locks change hands often. */
  async #failNode(type: NodeFault): Promise<void> {
    const world = this.#world
    const ms = between(this.#random, oneOf(this.#random, durationsMs))
    if (this.#random() < 0.4) await this.#startLongJobs(this.#locks, 2 * this.#ttlMs)
    const owners = world.running[0]?.ring.owners(this.#token) ?? []
    const name = this.#random() < 0.5 ? (owners[0] as string) : oneOf(this.#random, owners)
    const node = world.named(name)
    world.chaos.inject({ type, at: 0, node: world.seedNames.indexOf(name) + 1, ms })
    await this.#wait(ms)
    if (type === 'leave') await this.#until(`${name} does not leave`, () => node?.isRunning === false)
    world.chaos.end()
  }

  /** Strikes the holder of the shared lock for longer than its TTL, and the only contender of the other lock too. */
  async #failContenders(type: ContenderFault): Promise<void> {
    const world = this.#world
    const [shared, own] = this.#locks
    const ms = this.#ttlMs + between(this.#random, [1_000, 3_000])
    await this.#startLongJobs([shared], ms + this.#ttlMs)
    const victims = [...[...shared.running].map(({ contender }) => contender), ...own.contenders]
    world.log(`${type} of ${victims.map(({ name }) => name)} for ${ms} ms`)
    if (type === 'pause') {
      for (const victim of victims) victim.pause()
      await this.#wait(ms)
      shared.checkPausedJobs()
      for (const victim of victims) victim.resume()
      return
    }
    const links = victims.flatMap(({ name }) =>
      world.seedNames.map((node): [string, string] => (type === 'lost requests' ? [name, node] : [node, name])),
    )
    for (const link of links) world.network.cut(...link)
    await this.#wait(ms)
    for (const link of links) world.network.heal(...link)
  }

  /** Starts a job of `ms` on each lock, and returns at a random point between two renewals. */
  async #startLongJobs(locks: readonly Jobs[], ms: number): Promise<void> {
    for (const jobs of locks) jobs.nextJobMs = ms
    await this.#until('no job starts', () => locks.every(({ nextJobMs }) => nextJobMs === undefined))
    await this.#wait(between(this.#random, [0, this.#ttlMs / 2]))
  }

  get #isBroken(): boolean {
    return this.#world.oracle.breaches.length > 0
  }

  #converge(): Promise<void> {
    return this.#until('the fleet does not converge', () => findDivergence(this.#world) === undefined)
  }

  /** Lets time pass until a condition holds, and reports `failure` as a violation if that takes too long. */
  async #until(failure: string, holds: () => boolean): Promise<void> {
    const { now, oracle } = this.#world
    do {
      await this.#wait(pollMs)
      if (this.#world.now > now + patienceMs) oracle.breach(failure)
    } while (!this.#isBroken && !holds())
  }

  async #wait(ms: number): Promise<void> {
    const { schedule, now } = this.#world
    do {
      this.#hasInput = false
      await nextTurn()
    } while (!this.#isBroken && schedule.runUntil(now + ms, () => this.#hasInput))
  }
}

/** The context of a running scenario. It owns the fleets and clients, and collects checks and measurements. */
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { selfChecks } from '@ringhold/sdk/internal/protocol'
import { patienceMs, until } from '#support/until.ts'
import { CpuLimit } from './cpu-limit.ts'
import { CpuSampler } from './cpu-sampler.ts'
import { type FailureGroup, failuresOf } from './failures.ts'
import { Fleet, type FleetOptions } from './fleet.ts'
import { Network } from './network.ts'
import { OpenLoad, type OpenLoadOptions } from './open-load.ts'
import { Client, type Operation } from './operation.ts'
import { perSecond, type Second } from './per-second.ts'
import { checkRegisters, countViolations, type Violation } from './register-checker.ts'
import { checkSet, type Verdict } from './set-checker.ts'
import { Random } from './soak/random.ts'

export interface StageOptions {
  readonly isLong: boolean
  /** The seed of the loads' random choices. */
  readonly seed: number
  readonly log: (text: string) => void
}

/** The result of checking one guarantee, with the observed values. */
export interface Check {
  readonly promise: string
  readonly isKept: boolean
  readonly seen: unknown
}

/** Client timeout in short runs. It is long so that calls do not fail merely because other tests share the CPU. */
const shortRunTimeoutMs = 8_000
const fillConcurrency = 100
const readConcurrency = 1_000
/** Maximum number of distinct node warnings in the report. */
const warningsMax = 40

export class Stage {
  readonly isLong: boolean
  readonly checks: Check[] = []
  readonly figures: Record<string, unknown> = {}
  seconds: Second[] = []
  failures: FailureGroup[] = []
  readonly #log: (text: string) => void
  readonly #seeds: Random
  readonly #fleets: Fleet[] = []
  readonly #cleanups: (() => Promise<unknown>)[] = []
  readonly #cores = new CpuSampler(() => this.#fleets.flatMap((fleet) => fleet.pids))
  readonly #failuresBefore = selfChecks.failures
  readonly #delay = monitorEventLoopDelay({ resolution: 10 })

  constructor({ isLong, seed, log }: StageOptions) {
    this.#seeds = new Random(seed)
    this.isLong = isLong
    this.#log = log
    this.#delay.enable()
  }

  log(text: string): void {
    this.#log(text)
  }

  /** Records and logs whether a guarantee held. */
  check(promise: string, isKept: boolean, seen: unknown): void {
    this.checks.push({ promise, isKept, seen })
    this.#log(`${isKept ? 'PASS' : 'FAIL'}  ${promise}: ${JSON.stringify(seen)}`)
  }

  /** Records a figure that depends on the machine, such as a rate or a duration. It cannot fail a run. */
  record(name: string, value: unknown): void {
    this.figures[name] = value
  }

  /** Returns a new generator, so that the choices of one load do not depend on the timing of another. */
  random(): Random {
    return new Random(this.#seeds.below(2 ** 31))
  }

  async fleet(options: FleetOptions): Promise<Fleet> {
    const fleet = await Fleet.start(options)
    this.#fleets.push(fleet)
    this.#cleanups.push(() => this.#endFleet(fleet))
    return fleet
  }

  /** The fleet's clients and loads were created after it, and so have ended before this call. */
  async #endFleet(fleet: Fleet): Promise<void> {
    const leaks = await fleet.leaks()
    if (leaks.length > 0) this.check('nothing stays borrowed when the clients have gone', false, leaks)
    await fleet.end()
  }

  async network(hosts: number): Promise<Network> {
    const network = await Network.create(hosts)
    this.#cleanups.push(() => network.remove())
    return network
  }

  /** Connects a client. Long runs need an otherwise idle machine and use the SDK's default timeout. */
  async client(nodes: readonly string[], options: Parameters<typeof Client.connect>[1] = {}): Promise<Client> {
    const client = await Client.connect(nodes, { ...(!this.isLong && { timeoutMs: shortRunTimeoutMs }), ...options })
    this.#cleanups.push(() => client.close())
    return client
  }

  /** Limits the combined CPU use of a fleet's nodes to a fraction of one core. */
  limit(fleet: Fleet, share: number): CpuLimit {
    const limit = new CpuLimit(fleet.running, share)
    this.#cleanups.push(() => limit.lift())
    return limit
  }

  load(options: OpenLoadOptions): OpenLoad {
    const load = new OpenLoad(options, this.random())
    this.#cleanups.push(() => load.stop())
    load.start()
    return load
  }

  /** Writes each key once. */
  async fill(client: Client, keys: readonly string[], writer = 'fill'): Promise<Operation[]> {
    return inBatches(keys, fillConcurrency, (key) => client.set(key, `${key} ${writer}`))
  }

  /** Reads each key once. */
  async readAll(client: Client, keys: readonly string[]): Promise<Operation[]> {
    return inBatches(keys, readConcurrency, (key) => client.get(key))
  }

  /** Reads every key with a new client and checks for lost, resurrected and phantom values. */
  async checkFinalState(fleet: Fleet, keys: readonly string[], history: readonly Operation[]): Promise<Verdict> {
    const reader = await this.client(fleet.urls, { timeoutMs: patienceMs })
    const verdict = checkSet(history, await this.readAll(reader, keys))
    const counts = Object.fromEntries(Object.entries(verdict).map(([what, found]) => [what, found.length]))
    const examples = Object.values(verdict).flat().slice(0, 3)
    const isClean = Object.values(counts).every((count) => count === 0)
    this.check(`no lost, resurrected or phantom values (${keys.length} keys)`, isClean, { ...counts, examples })
    return verdict
  }

  /** Checks that every key behaved like a linearizable register, and records the per-second summaries. */
  checkHistory(operations: readonly Operation[], allowed: readonly Violation['offence'][] = []): Violation[] {
    const violations = checkRegisters(operations)
    this.seconds = perSecond(operations, violations, (from, to) => this.#cores.othersBetween(from, to))
    this.failures = failuresOf(operations)
    const counts = countViolations(violations)
    const isClean = violations.every(({ offence }) => allowed.includes(offence))
    const examples = violations.filter(({ offence }) => !allowed.includes(offence)).slice(0, 2)
    this.check(`every key behaves like a linearizable register (${operations.length} operations)`, isClean, {
      ...counts,
      examples,
    })
    return violations
  }

  /** Checks that the nodes together hold exactly the configured number of copies of each key, within a time. */
  async checkCopies(fleet: Fleet, keys: number, withinMs = 0): Promise<void> {
    let seen: unknown
    const count = async (): Promise<boolean> => {
      const { isExact, ...counts } = await this.#countCopies(fleet, keys)
      seen = counts
      return isExact
    }
    const isKept = await until(count, 'the copies are exact', { withinMs, everyMs: 250 }).catch(() => false)
    this.check('each key is stored on exactly its coordinator and replicas, with no strays', isKept, seen)
  }

  async #countCopies(fleet: Fleet, keys: number): Promise<{ isExact: boolean } & Record<string, unknown>> {
    const reports = await fleet.reports()
    const sum = (of: (copies: (typeof reports)[number]['copies']) => number) =>
      reports.reduce((total, { copies }) => total + of(copies), 0)
    const coordinated = sum(({ entries }) => entries.coordinated)
    const replicas = sum(({ entries }) => entries.replicas)
    const strays = sum(({ entries }) => entries.strays)
    const wanted = keys * (Math.min(fleet.copies, reports.length) - 1)
    const isExact = coordinated === keys && replicas === wanted && strays === 0
    const perNode = Object.fromEntries(reports.map(({ node, entries }) => [node, entries]))
    return { isExact, coordinated, replicas, strays, perNode }
  }

  /** Checks that no node exited unexpectedly. */
  checkProcesses(): void {
    const exits = this.#fleets.flatMap((fleet) => fleet.unexpectedExits)
    if (exits.length > 0) this.check('no node exits unexpectedly', false, exits)
  }

  /** Releases the scenario's resources in reverse order of creation. Also runs after a failure. */
  async end(): Promise<void> {
    const warnings = Object.entries(Object.assign({}, ...this.#fleets.map((fleet) => fleet.warnings)))
    if (warnings.length > 0) this.record('warnings', Object.fromEntries(warnings.slice(0, warningsMax)))
    for (const end of this.#cleanups.reverse()) await end()
    const failures = selfChecks.failures - this.#failuresBefore
    if (failures > 0) this.check('no assertion fails in a node or a client', false, { failures })
    this.#delay.disable()
    this.#cores.stop()
    this.record('othersCores', this.#cores.othersMean)
    // Report the harness's own event-loop delay, because measurements are unreliable if the harness was short of CPU.
    this.record('harnessDelayP99Ms', Math.round(this.#delay.percentile(99) / 1e6))
  }
}

async function inBatches<T, R>(items: readonly T[], size: number, run: (item: T) => Promise<R>): Promise<R[]> {
  const results: R[] = []
  for (let at = 0; at < items.length; at += size) {
    results.push(...(await Promise.all(items.slice(at, at + size).map(run))))
  }
  return results
}

/**
 * A simulated operator, who follows docs/operations.md on a fleet with real entries. The operator sees only what a
 * deployment shows: whether a process has exited, whether it is ready, and the warnings in its statistics.
 */
import type { ByteCommand } from '@ringhold/sdk/internal/protocol'
import { cacheName as cache, contentType, keysOf, type SimKey } from '../keys.ts'
import { type Deployment, type SimNode, urlOf } from '../sim-node.ts'
import { between, type Random, streamOf } from '../streams.ts'
import { World } from '../world.ts'

/** A rollout stops at a node that is not ready after this long. */
const readyMsMax = 70_000
const pollMs = 100
const callMs = 5_000
/** The first key belongs to the oracle, which would not know the operator's values. */
const keys = keysOf(61).slice(1)

/** A world whose platform may publish a node's address only while the node is ready. */
class Platform extends World {
  readonly publishedWhenReady = new Set<string>()

  override at(url: string): SimNode | undefined {
    const node = super.at(url)
    return node && this.publishedWhenReady.has(node.name) && !node.core.isReplicated ? undefined : node
  }
}

export class Operator {
  readonly world: Platform
  readonly breaches: string[] = []
  /** What the operator has done, for a failure message. */
  readonly steps: string[] = []
  /** The names of the machines in the seed list that the next nodes get. */
  seeds: readonly string[] = []
  readonly #random: Random
  readonly #kept = new Set<SimKey>()
  #machines = 0

  constructor(seed: number) {
    this.#random = streamOf(seed, 'operator')
    this.world = new Platform({
      ...{ seed, nodes: 0, seedsKnown: 0, copies: 2, keys: 1, clients: 0, gapMs: 10, latencyMs: [1, 3], faults: [] },
      ...{ ordered: true, duplicates: 0, expiring: 0, tombstoneGraceMs: 600_000, chaosMs: 0 },
      settings: { compareIntervalMs: 10_000, waitingMax: 4_096, claimTokensMax: 4_096 },
    })
    // Otherwise the world would restart the last node by itself.
    this.world.isChaos = true
  }

  get names(): string[] {
    return this.world.running.map(({ name }) => name)
  }

  pick<const T>(choices: readonly T[]): T {
    return choices[Math.floor(this.#random() * choices.length)] as T
  }

  /** Returns the name of a new machine. Names differ in their last character, as `SimNode` requires. */
  newName(): string {
    return `node-${(++this.#machines).toString(36)}`
  }

  require(holds: boolean, rule: string): void {
    if (!holds) this.breaches.push(rule)
  }

  wait(ms: number): void {
    this.world.schedule.runUntil(this.world.now + ms)
  }

  /** Waits for a condition, and returns whether it came true in time. */
  until(holds: () => boolean, ms = readyMsMax): boolean {
    for (let left = ms; left > 0 && !holds(); left -= pollMs) this.wait(pollMs)
    return holds()
  }

  start(name: string, deployment: Deployment = {}): void {
    this.steps.push(`start ${name} ${JSON.stringify(deployment)}`)
    this.world.start(name, { seeds: this.seeds.map(urlOf), joinTimeoutMs: 15_000, ...deployment })
  }

  /** Sends SIGTERM, and waits for the process to exit. */
  stop(name: string): void {
    this.steps.push(`stop ${name}`)
    const node = this.world.named(name) as SimNode
    node.leave()
    this.require(
      this.until(() => !node.isRunning),
      `${name} exits`,
    )
    this.wait(between(this.#random, [50, 2_000]))
  }

  becomesReady(name: string): boolean {
    const node = this.world.named(name) as SimNode
    return this.until(() => node.core.readiness(node.localNow) === 'yes' && node.core.isReplicated)
  }

  /** Restarts the nodes one at a time until one does not become ready, and returns those that it has restarted. */
  rollOut(
    deploymentOf: (name: string) => Deployment = () => ({}),
    names = this.pick([this.names, this.names.toReversed()]),
  ): string[] {
    for (const [at, name] of names.entries()) {
      this.stop(name)
      this.start(name, deploymentOf(name))
      if (!this.becomesReady(name)) return names.slice(0, at + 1)
    }
    return names
  }

  /** Waits until the nodes form one ring on which all entries have their copies, as `ringhold wait` does. */
  awaitHealth(names = this.names): void {
    const isHealthy = (name: string): boolean => {
      const { ring, core, engine } = this.world.named(name) as SimNode
      if (`${ring.members.map((member) => member.name)}` !== `${names.toSorted()}` || !core.isReplicated) return false
      const { status } = engine
      return status.tokens.claiming + status.syncingTokens === 0 && status.underReplicatedTokens === 0
    }
    this.require(
      this.until(() => names.every(isHealthy), 2 * readyMsMax),
      'the fleet becomes healthy',
    )
  }

  storeEntries(): void {
    this.require(
      this.#call('set', keys).every((ending) => ending === 'created'),
      'the entries are stored',
    )
    for (const key of keys) this.#kept.add(key)
  }

  /** Deletes a fifth of the remaining entries. */
  deleteSome(through?: string): void {
    const some = [...this.#kept].filter((_, at) => at % 5 === 0)
    this.require(
      this.#call('delete', some, through).every((ending) => ending === 'deleted'),
      'entries can be deleted',
    )
    for (const key of some) this.#kept.delete(key)
  }

  /** Reads every key through one node. */
  checkEntries(through?: string): void {
    const endings = this.#call('get', keys, through)
    const hasAny = (ending: string, isKept: boolean) =>
      keys.some((key, at) => endings[at] === ending && this.#kept.has(key) === isKept)
    this.require(!endings.includes('error'), 'every key is readable')
    this.require(!hasAny('miss', true), 'no entry is lost')
    this.require(!hasAny('hit', false), 'no deleted entry returns')
  }

  /** Sends one command for each key as a plain HTTP client, and returns the types of the outcomes. */
  #call(type: 'set' | 'get' | 'delete', some: readonly SimKey[], through = this.pick(this.names)): string[] {
    const endings = some.map(() => 'error')
    let open = some.length
    for (const [at, { bytes }] of some.entries()) {
      const command = { type, cache, key: bytes, ...(type === 'set' && { value: bytes, contentType }) } as ByteCommand
      this.world
        .named(through)
        ?.command({ command, client: 0, sequence: 0, until: this.world.now + callMs }, 'plain', (answer) => {
          open--
          if (answer.type === 'outcome') endings[at] = answer.outcome.type
        })
    }
    this.until(() => open === 0, callMs)
    return endings
  }
}

/** A simulated fleet (../replication/world.ts) whose nodes have client ports, and the real clients that use them. */
import { type RingholdError, selfChecks } from '@ringhold/sdk/internal/protocol'
import { defaultReplicationSettings } from '#node/replication/settings.js'
import { findDivergence } from '../replication/convergence.ts'
import type { Plan } from '../replication/plan.ts'
import type { SimNode } from '../replication/sim-node.ts'
import { World } from '../replication/world.ts'
import { Application, type ApplicationOptions, type ApplicationWorld } from './application.ts'
import { ClientPort } from './client-port.ts'
import { VirtualTime } from './virtual-time.ts'

export type FleetPlan = Pick<Plan, 'seed' | 'nodes' | 'copies' | 'latencyMs'>

const pollMs = 200
const patienceMs = 60_000

/**
 * Starts a fleet, runs a scenario once the fleet has converged, and then destroys the clients. The scenario lets time
 * pass with `world.time.until`. The returned world has the violations, the counts and the trace hash.
 */
export async function simulate(plan: FleetPlan, scenario: (world: SdkWorld) => Promise<void>): Promise<SdkWorld> {
  const world = new SdkWorld(plan)
  const onFailure = ({ stack, message }: RingholdError) => world.oracle.breach(stack ?? message)
  selfChecks.poisons = true
  selfChecks.listeners.add(onFailure)
  try {
    for (const name of world.seedNames) world.start(name)
    await world.time.until(world.converge())
    await scenario(world)
    await world.time.until(world.end())
  } catch (error) {
    world.oracle.breach(`thrown: ${error instanceof Error ? error.stack : error}`)
    for (const { engine } of world.applications) void engine.destroy()
  } finally {
    selfChecks.listeners.delete(onFailure)
  }
  return world
}

export class SdkWorld extends World implements ApplicationWorld {
  readonly time = new VirtualTime(this.schedule)
  readonly applications: Application[] = []
  clientResets = 0
  readonly #ports = new WeakMap<SimNode, ClientPort>()

  /** The nodes have the limits of production, so that a healthy fleet has no reason to refuse a call. */
  constructor(plan: FleetPlan) {
    const { pageBytesMax, waitingMax, retainedBytesMax, compareIntervalMs, hedgeAfterMs } = defaultReplicationSettings
    super({
      ...plan,
      seedsKnown: plan.nodes,
      keys: 1,
      clients: 0,
      gapMs: 0,
      ordered: true,
      duplicates: 0,
      expiring: 0,
      tombstoneGraceMs: 180_000,
      hedgeAfterMs,
      // Small claims make a run several times slower.
      settings: { claimTokensMax: 4_096, pageBytesMax, waitingMax, retainedBytesMax, compareIntervalMs },
      chaosMs: 0,
      faults: [],
    })
  }

  portOf(node: SimNode): ClientPort {
    const port = this.#ports.get(node) ?? new ClientPort(this, node)
    this.#ports.set(node, port)
    return port
  }

  /** Starts a process with a client, and resolves when that has its topology. */
  async connect(options: ApplicationOptions = {}): Promise<Application> {
    const application = new Application(this, `client-${this.applications.length + 1}`, options)
    this.applications.push(application)
    await application.engine.connect()
    return application
  }

  override viewChanged(node: SimNode): void {
    super.viewChanged(node)
    this.#ports.get(node)?.viewChanged()
  }

  override departed(node: SimNode): void {
    super.departed(node)
    this.portOf(node).close()
  }

  converge(): Promise<void> {
    return this.waitFor(() => findDivergence(this))
  }

  /** Waits until `obstacle` returns undefined, and throws its text if that takes too long. */
  async waitFor(obstacle: () => string | undefined): Promise<void> {
    const giveUpAt = this.now + patienceMs
    for (let text = obstacle(); text !== undefined; text = obstacle()) {
      if (this.now > giveUpAt) throw new Error(`after ${patienceMs} ms, ${text}`)
      await this.time.sleep(pollMs)
    }
  }

  /** Destroys the clients, and checks that no node keeps anything for them. */
  async end(): Promise<void> {
    await Promise.all(this.applications.map(({ engine }) => engine.destroy()))
    await this.waitFor(() => {
      const node = this.running.find(({ borrowed }) => borrowed.length > 0)
      return node && `${node.name} still has ${node.borrowed.join(', ')}`
    })
  }
}

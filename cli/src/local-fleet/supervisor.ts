/**
 * The supervisor manages all node processes of a local fleet and chooses their seeds. It knows nothing about the ring
 * or membership: commands query the nodes over HTTP to find out whether the fleet has noticed a change.
 */
import { groupingCachesIn } from '@ringhold/cache-node/internal/settings'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { type NodePlan, type PortRange, planNext, resolveName } from './node-plan.ts'
import { envOf, type NodeSettings, plainVariablesOf, type SettingsChange, schemeOf } from './node-process.ts'
import { noFreePort, refusalOf, withFreeRespPort } from './port-check.ts'
import { checkGrouping, checkSettings, groupingConflict } from './settings-check.ts'
import type { SignalHold } from './signal-hold.ts'
import type { NodeRecord } from './state-folder.ts'
import { type Change, type KillSignal, type NodeEvent, SupervisedNode } from './supervised-node.ts'

/** Maximum number of port pairs to try when adding a node. */
const portTriesMax = 100

export interface SupervisorOptions {
  readonly entry: string
  readonly settings: NodeSettings
  readonly range: PortRange
  /**
   * If set, a node that receives a stop signal such as SIGTERM from another program defers its shutdown until this
   * object allows it.
   */
  readonly hold?: SignalHold | undefined
  readonly logPathOf: (node: string) => string
  readonly onEvent: (event: NodeEvent) => void
  /** Called whenever a node's phase or process changes. */
  readonly onChange: (nodes: NodeRecord[]) => void
}

export class Supervisor {
  readonly #options: SupervisorOptions
  readonly #nodes = new Map<string, SupervisedNode>()
  /** The settings with which nodes start from now on. */
  #settings: NodeSettings
  /** The settings of single nodes, by node name. They take precedence over those of the fleet. */
  readonly #ownSettings = new Map<string, SettingsChange>()
  /** The settings before the latest `configure`. */
  #previous: { readonly settings: NodeSettings; readonly own: ReadonlyMap<string, SettingsChange> } | undefined
  /** The caches with `groupByHashTag` when the first of the live processes started. Others can join only with the same. */
  #grouping: readonly string[] | undefined
  #isClosed = false

  constructor(options: SupervisorOptions) {
    this.#options = options
    this.#settings = options.settings
  }

  get nodes(): NodeRecord[] {
    return [...this.#nodes.values()].map(({ record }) => record)
  }

  /** The fleet-wide variables with which nodes start, without credentials. */
  get variables(): NodeJS.ProcessEnv {
    return plainVariablesOf(this.#envWith({}))
  }

  get #plans(): NodePlan[] {
    return [...this.#nodes.values()].map(({ plan }) => plan)
  }

  get #runningNames(): string[] {
    return this.nodes.filter(({ phase }) => phase === 'running').map(({ name }) => name)
  }

  /** Whether a new process would have other nodes to join. */
  get #hasMembers(): boolean {
    return this.nodes.some(({ pid, phase }) => pid !== undefined && phase !== 'stopped')
  }

  /** Starts the planned nodes, each with all the others as its seeds. */
  startAll(plans: readonly NodePlan[]): void {
    const nodes = plans.map((plan) => this.#supervise(plan))
    for (const node of nodes) node.run()
  }

  /** Starts an additional node on the next free pair of ports. */
  async add(name: string | undefined, settings?: SettingsChange): Promise<Change> {
    await this.#checkStart(settings)
    const refusals = new Set<string>()
    for (let skip = 0; skip < portTriesMax; skip++) {
      const next = planNext(this.#plans, this.#options.range, name === undefined ? { skip } : { name, skip })
      const refusal = (await refusalOf(next.port)) ?? (await refusalOf(next.peerPort))
      if (refusal !== undefined) {
        refusals.add(refusal)
        continue
      }
      const plan = await withFreeRespPort(next, this.#plans)
      // A concurrent request may have added a node with the same name while the ports were being checked.
      if (this.#nodes.has(plan.name)) continue
      if (settings) this.#ownSettings.set(plan.name, settings)
      const node = this.#supervise(plan)
      node.run()
      return { node: node.record, changed: true }
    }
    throw noFreePort(`no free ports for a new node among ${portTriesMax} consecutive port pairs`, refusals)
  }

  /** Restarts a node that is down, or resumes one that is frozen. `settings` apply only to a new process. */
  async start(name: string, settings?: SettingsChange): Promise<Change> {
    const node = this.#nodeOf(name)
    if (node.phase !== 'running' && node.phase !== 'frozen') {
      await this.#checkStart(settings)
      if (settings) this.#ownSettings.set(node.plan.name, settings)
    }
    return node.start()
  }

  /** Rejects with RINGHOLD_BAD_OPTION if a node with these settings could not start, or could not join the others. */
  async check(settings: SettingsChange): Promise<void> {
    await checkSettings(this.#options.entry, this.#envWith(settings))
    // The fleet may have been stopped during the check, and must not get another process.
    if (this.#isClosed) throw new RingholdError('RINGHOLD_NO_LOCAL_FLEET', { detail: 'the local fleet is stopping' })
    this.#checkGrouping(settings)
  }

  /** Checks the settings, and gives them to every node at its next start. */
  async configure(settings: SettingsChange): Promise<void> {
    await this.check(settings)
    this.#previous = { settings: this.#settings, own: new Map(this.#ownSettings) }
    this.#settings = { ...this.#settings, ...settings }
    for (const [name, own] of this.#ownSettings) this.#ownSettings.set(name, { ...own, ...settings })
  }

  /** Undoes the latest `configure`. */
  revert(): void {
    if (this.#previous === undefined) return
    this.#settings = this.#previous.settings
    for (const [name, own] of this.#previous.own) if (this.#nodes.has(name)) this.#ownSettings.set(name, own)
    this.#previous = undefined
  }

  /** Stops the node with this name, if there is one, and forgets it. */
  async remove(name: string): Promise<void> {
    await this.#nodes.get(name)?.close()
    this.#nodes.delete(name)
    this.#ownSettings.delete(name)
    this.#options.onChange(this.nodes)
  }

  /** Sends a signal to a node, which then stays down. */
  async kill(name: string, signal: KillSignal): Promise<Change> {
    return this.#nodeOf(name).kill(signal)
  }

  /** Stops all nodes gracefully, and kills those that do not exit in time. */
  async close(): Promise<void> {
    this.#isClosed = true
    await Promise.all([...this.#nodes.values()].map((node) => node.close()))
  }

  /** Kills all nodes immediately. */
  killAll(): void {
    for (const node of this.#nodes.values()) node.killForGood()
  }

  /**
   * Checks the start of one process. Unchanged settings are not validated, because that takes a process of its own, and
   * the node reports them just as well. The caches file may have been edited, though.
   */
  async #checkStart(settings: SettingsChange | undefined): Promise<void> {
    if (settings) await this.check(settings)
    else this.#checkGrouping({})
  }

  #checkGrouping(settings: SettingsChange): void {
    if (this.#grouping && this.#hasMembers) checkGrouping(this.#grouping, this.#envWith(settings))
  }

  #envWith(settings: SettingsChange): NodeJS.ProcessEnv {
    return envOf({ name: 'check', port: 0, peerPort: 0 }, [], { ...this.#settings, ...settings })
  }

  #supervise(plan: NodePlan): SupervisedNode {
    const { entry, settings, logPathOf, onEvent, onChange, hold } = this.#options
    const node = new SupervisedNode({
      plan,
      scheme: schemeOf(settings.env),
      entry,
      log: logPathOf(plan.name),
      env: (current) =>
        envOf(current, this.#seedsOf(current), { ...this.#settings, ...this.#ownSettings.get(plan.name) }),
      onSpawn: (env) => {
        if (!this.#hasMembers) this.#grouping = groupingCachesIn(env)
      },
      conflictOf: (env) => (this.#grouping && this.#hasMembers ? groupingConflict(this.#grouping, env) : undefined),
      withFreeRespPort: (current) => withFreeRespPort(current, this.#plans),
      onEvent,
      onChange: () => onChange(this.nodes),
      onHeldSignal: hold && ((release) => hold.add(plan.name, this.#runningNames, release)),
    })
    this.#nodes.set(plan.name, node)
    return node
  }

  /**
   * Returns the other running nodes as seeds. Stopped nodes are excluded, because a node whose seeds are all down would
   * keep waiting for them.
   */
  #seedsOf(plan: NodePlan): NodePlan[] {
    return [...this.#nodes.values()]
      .filter((other) => other.plan.name !== plan.name && other.phase === 'running')
      .map((other) => other.plan)
  }

  #nodeOf(text: string): SupervisedNode {
    return this.#nodes.get(resolveName([...this.#nodes.keys()], text)) as SupervisedNode
  }
}

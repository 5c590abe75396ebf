/**
 * Manages the lifecycle of a local fleet: its supervisor, control socket and state directory.
 *
 *      open      checks the state directory and the ports, and that no other supervisor is running; starts the console
 *      start     opens the control socket, spawns the nodes, and waits until they agree on the ring
 *      close     stops the nodes gracefully, and removes the socket and fleet.json
 *
 * Always call `close` in a `finally` block, or processes and files may be left behind.
 */
import { rmSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { RingholdError, type Topology } from '@ringhold/sdk/internal/protocol'
import { ConsoleServer } from '../console/console-server.ts'
import { errorCodeOf } from '../exit-code.ts'
import { waitForConvergence, waitForReadiness, waitUntil } from '../fleet/convergence.ts'
import { tlsFilesOf } from '../fleet/tls.ts'
import { askForConsole, isSupervised } from './control-client.ts'
import { ControlServer } from './control-server.ts'
import { checkToken } from './fleet-security.ts'
import { clientUrlOf, type NodePlan, type PortRange, planFleet, portsOf } from './node-plan.ts'
import { type NodeSettings, nodeEntry, nodeFailure, schemeOf } from './node-process.ts'
import { checkPorts, withFreeRespPorts } from './port-check.ts'
import type { SignalHold } from './signal-hold.ts'
import { isAlive, makeFolder, type NodeRecord, type StateFolder } from './state-folder.ts'
import type { NodeEvent } from './supervised-node.ts'
import { Supervisor } from './supervisor.ts'

/** How long a new supervisor waits for the nodes of a killed supervisor to exit by themselves. */
const orphansEndWithinMs = 8_000

export interface LocalFleetOptions {
  readonly nodes: number
  readonly range: PortRange
  readonly settings: NodeSettings
  /** Directory for the node logs. If undefined, the logs go into the state directory. */
  readonly logDir: string | undefined
  /** First port to try for the web console. If undefined, the console is disabled. */
  readonly consolePort: number | undefined
  /**
   * If set, a node that receives a stop signal such as SIGTERM from another program defers its shutdown until this
   * object allows it.
   */
  readonly hold?: SignalHold | undefined
  readonly onEvent: (event: NodeEvent) => void
  readonly warn: (text: string) => void
}

export class LocalFleet {
  /** The web console. Undefined if it is disabled or no port was free. */
  readonly console: ConsoleServer | undefined
  readonly #folder: StateFolder
  readonly #plans: readonly NodePlan[]
  readonly #supervisor: Supervisor
  readonly #control: ControlServer
  readonly #logDir: string
  /** The access token for the nodes. Undefined if they need none. */
  readonly #token: string | undefined
  readonly #failure = new AbortController()

  private constructor(folder: StateFolder, plans: readonly NodePlan[], options: LocalFleetOptions & Opened) {
    this.#folder = folder
    this.#plans = plans
    this.console = options.console
    const { fleet, env } = options.settings
    this.#token = env.RINGHOLD_TOKENS ? env.RINGHOLD_TOKEN : undefined
    this.#logDir = options.logDir === undefined ? folder.logDir : resolve(options.logDir)
    this.#supervisor = new Supervisor({
      entry: nodeEntry(),
      settings: { ...options.settings, consoleUrl: options.console?.url },
      range: options.range,
      hold: options.hold,
      logPathOf: (node) => this.logPath(node),
      onEvent: (event) => {
        if (event.event === 'failed') this.#failure.abort()
        options.onEvent(event)
      },
      onChange: (nodes) => folder.write({ supervisor: process.pid, fleet, nodes, tls: tlsFilesOf(env) }),
    })
    this.#control = new ControlServer(this.#supervisor)
  }

  /** Runs all checks that are possible before spawning a node, and starts the web console. */
  static async open(folder: StateFolder, options: LocalFleetOptions): Promise<LocalFleet> {
    checkToken(options.settings.env)
    folder.create()
    if (await isSupervised(folder)) {
      const pid = folder.readStale()?.supervisor
      throw new RingholdError('RINGHOLD_FLEET_RUNNING', {
        detail: `a local fleet is already running in ${folder.path}${pid === undefined ? '' : ` (pid ${pid})`}`,
      })
    }
    await orphansEnd(folder)
    folder.clear()
    const plans = await withFreeRespPorts(planFleet(options.nodes, options.range))
    await checkPorts(plans)
    return new LocalFleet(folder, plans, { ...options, console: await openConsole(folder, plans, options) })
  }

  get nodes(): NodeRecord[] {
    return this.#supervisor.nodes
  }

  logPath(node: string): string {
    return join(this.#logDir, `${node}.log`)
  }

  /**
   * Starts the nodes and returns their topologies once they agree, or undefined if `signal` aborts first. Rejects with
   * RINGHOLD_NODE_FAILED if a node keeps crashing, and with RINGHOLD_RING_UNSETTLED on timeout.
   */
  async start(options: { deadlineMs: number; signal: AbortSignal }): Promise<Topology[] | undefined> {
    makeFolder(this.#logDir, 'log directory', '--log-dir')
    for (const { name } of this.#plans) rmSync(this.logPath(name), { force: true })
    await this.#control.listen(this.#folder.socketPath)
    if (this.#token !== undefined) this.#folder.writeToken(this.#token)
    this.#supervisor.startAll(this.#plans)
    const signal = AbortSignal.any([options.signal, this.#failure.signal])
    const views = await waitForConvergence(this.nodes, { deadlineMs: options.deadlineMs, token: this.#token, signal })
    if (views || options.signal.aborted) return views
    const failed = this.nodes.find(({ phase }) => phase === 'failed')
    if (failed) throw nodeFailure(failed)
    throw new RingholdError('RINGHOLD_RING_UNSETTLED', {
      detail: `the nodes did not agree on the ring within ${options.deadlineMs / 1000} s; their logs are in ${this.#logDir}`,
    })
  }

  /** Waits until the running nodes pass their readiness probe. Returns false on timeout or abort. */
  waitForReadiness(options: { deadlineMs: number; signal: AbortSignal }): Promise<boolean> {
    const runningNow = () => this.nodes.filter(({ phase }) => phase === 'running' || phase === 'waiting')
    return waitForReadiness(runningNow, { ...options, token: this.#token })
  }

  /** Stops all nodes and removes the control socket and fleet.json. */
  async close(): Promise<void> {
    this.console?.close()
    this.#control.close()
    await this.#supervisor.close()
    this.#folder.clear()
  }

  /** Kills all nodes immediately, so that `close` does not have to wait for them. */
  killAll(): void {
    this.#supervisor.killAll()
  }
}

interface Opened {
  readonly console: ConsoleServer | undefined
}

/**
 * Starts the web console. It starts before the nodes, because they are configured with its URL. If no port is free, the
 * fleet runs without a console.
 */
async function openConsole(folder: StateFolder, plans: readonly NodePlan[], options: LocalFleetOptions) {
  const { consolePort: port, settings } = options
  if (port === undefined) return undefined
  try {
    return await ConsoleServer.open({
      port,
      reserved: plans.flatMap(portsOf),
      seeds: () =>
        folder.read()?.nodes.map(({ url }) => url) ?? plans.map((plan) => clientUrlOf(plan, schemeOf(settings.env))),
      token: settings.env.RINGHOLD_TOKEN || undefined,
      askSupervisor: (request) => askForConsole(folder, request),
    })
  } catch (error) {
    if (errorCodeOf(error) !== 'RINGHOLD_PORT_IN_USE' && errorCodeOf(error) !== 'RINGHOLD_BAD_CONFIG') throw error
    options.warn(`${(error as RingholdError).facts.detail}; choose another with --console-port`)
    return undefined
  }
}

/** Waits for the nodes of a previously killed supervisor to exit, because they still hold their ports for a moment. */
async function orphansEnd(folder: StateFolder): Promise<void> {
  const pids = folder.readStale()?.nodes.flatMap(({ pid }) => pid ?? []) ?? []
  await waitUntil(async () => pids.every((pid) => !isAlive(pid)) || undefined, { deadlineMs: orphansEndWithinMs })
}

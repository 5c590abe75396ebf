/**
 * Supervises one node process of a local fleet.
 *
 *        run, start                          kill
 *      ────────────► running ─────────────────────────► stopped ──── start ───► running
 *                     │    ▲                              (SIGSTOP: frozen)
 *               crash │    └── after a delay ──┐
 *                     └──────► waiting ────────┘
 *                                 └── too many crashes ──► failed ──── start ───► running
 *
 * A node that the user stopped stays down. A node that crashed is restarted according to the restart policy. A node
 * that exits because another program has taken its RESP port is started again at once with a free one.
 */
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { clientUrlOf, type NodePlan, peerUrlOf, type Scheme } from './node-plan.ts'
import {
  type Exit,
  endsWithinMs,
  foundPortInUse,
  lastLines,
  NodeProcess,
  type NodeProcessOptions,
  stalledLeaveMs,
} from './node-process.ts'
import { type RestartDecision, RestartPolicy } from './restart-policy.ts'
import type { NodeRecord, Phase } from './state-folder.ts'

/** Number of log lines included in the event for a failed node. */
const logLinesShown = 5

/** The signals that `ringhold kill` accepts. */
export const killSignals = ['SIGKILL', 'SIGTERM', 'SIGINT', 'SIGQUIT', 'SIGABRT', 'SIGSTOP'] as const
export type KillSignal = (typeof killSignals)[number]
/** The signals that have an equivalent on Windows, which cannot pause a process or deliver a signal to it. */
const windowsSignals: readonly KillSignal[] = ['SIGKILL', 'SIGTERM', 'SIGINT']

/** An event that the user did not request: a node crashed, was restarted, or failed permanently. */
export type NodeEvent =
  | { readonly event: 'died'; readonly node: string; readonly exit: Exit; readonly restartInMs: number }
  | { readonly event: 'restarted'; readonly node: string; readonly pid: number | undefined }
  | {
      readonly event: 'failed'
      readonly node: string
      readonly exit: Exit
      readonly reason: string
      readonly log: string[]
    }

/** The result of a start, add or kill request: the node's current state, and whether the request changed it. */
export interface Change {
  readonly node: NodeRecord
  readonly changed: boolean
}

export interface SupervisedNodeOptions extends Pick<NodeProcessOptions, 'onHeldSignal'> {
  readonly plan: NodePlan
  readonly scheme: Scheme
  readonly entry: string
  readonly log: string
  /** Returns the node's environment. Called on every start, because the seeds depend on which nodes are running. */
  readonly env: (plan: NodePlan) => NodeJS.ProcessEnv
  /** Called with the environment of each new process, just before it starts. */
  readonly onSpawn: (env: NodeJS.ProcessEnv) => void
  /** Returns why the caches file keeps a process with this environment from joining the running nodes, if it does. */
  readonly conflictOf: (env: NodeJS.ProcessEnv) => string | undefined
  /** Returns the node's port assignment, with its Redis (RESP) port replaced by a free one if necessary. */
  readonly withFreeRespPort: (plan: NodePlan) => Promise<NodePlan>
  readonly onEvent: (event: NodeEvent) => void
  /** Called whenever the node's phase or process changes. */
  readonly onChange: () => void
}

export class SupervisedNode {
  readonly #options: SupervisedNodeOptions
  #plan: NodePlan
  #phase: Phase = 'running'
  #policy = new RestartPolicy()
  #process: NodeProcess | undefined
  #restart: NodeJS.Timeout | undefined
  #isClosing = false

  constructor(options: SupervisedNodeOptions) {
    this.#plan = options.plan
    this.#options = options
  }

  get plan(): NodePlan {
    return this.#plan
  }

  get phase(): Phase {
    return this.#phase
  }

  get record(): NodeRecord {
    const { plan } = this
    const { scheme } = this.#options
    const pid = this.#process?.pid
    const urls = { url: clientUrlOf(plan, scheme), peerUrl: peerUrlOf(plan, scheme) }
    const resp = plan.respPort !== undefined && { respPort: plan.respPort }
    return {
      name: plan.name,
      ...urls,
      ...resp,
      log: this.#options.log,
      phase: this.#phase,
      ...(pid !== undefined && { pid }),
    }
  }

  /** Spawns the node's process, for the first start or for a restart. */
  run(): void {
    const { entry, log, onSpawn, onChange, onHeldSignal } = this.#options
    const env = this.#options.env(this.#plan)
    onSpawn(env)
    const process = new NodeProcess({ entry, env, logPath: log, onHeldSignal })
    this.#phase = 'running'
    this.#process = process
    this.#policy.started(performance.now())
    void process.exited.then((exit) => this.#onExit(exit))
    onChange()
  }

  /** Restarts the node if it is down, or resumes it if it is frozen. */
  async start(): Promise<Change> {
    // Wait for a node that is still shutting down, because it holds its ports until it exits.
    if (this.#phase === 'stopped' && this.#process) await this.#ended(this.#process)
    if (this.#phase === 'running') return { node: this.record, changed: false }
    if (this.#phase === 'frozen') {
      this.#process?.signal('SIGCONT')
      this.#phase = 'running'
      this.#options.onChange()
    } else {
      clearTimeout(this.#restart)
      this.#policy = new RestartPolicy()
      this.run()
    }
    return { node: this.record, changed: true }
  }

  /**
   * Sends a signal to the node and waits for it to exit, except for SIGSTOP. The node is not restarted automatically.
   * Rejects with RINGHOLD_BAD_OPTION if the system does not have the signal.
   */
  async kill(signal: KillSignal): Promise<Change> {
    checkSignal(signal)
    clearTimeout(this.#restart)
    const process = this.#process
    const changed = this.#phase !== 'stopped'
    this.#phase = process && signal === 'SIGSTOP' ? 'frozen' : 'stopped'
    process?.signal(signal)
    this.#options.onChange()
    if (process && signal !== 'SIGSTOP') await this.#ended(process)
    return { node: this.record, changed }
  }

  /** Stops the node with SIGTERM, and falls back to SIGKILL if it does not exit in time. */
  async close(): Promise<void> {
    this.#isClosing = true
    clearTimeout(this.#restart)
    const process = this.#process
    if (!process) return
    process.signal('SIGTERM')
    if (this.#phase === 'frozen') process.signal('SIGCONT')
    const exit = await withDeadline(process.exited, endsWithinMs(this.#options.env(this.#plan), stalledLeaveMs))
    if (exit === undefined) process.signal('SIGKILL')
    await process.exited
  }

  /** Kills the node with SIGKILL and prevents any automatic restart. */
  killForGood(): void {
    this.#isClosing = true
    clearTimeout(this.#restart)
    this.#process?.signal('SIGKILL')
  }

  #onExit(exit: Exit): void {
    this.#process = undefined
    if (this.#isClosing) return
    if (this.#phase === 'frozen') this.#phase = 'stopped'
    const { respPort } = this.#plan
    const lostRespPort = exit.code === 1 && respPort !== undefined && foundPortInUse(this.#options.log, respPort)
    if (this.#phase === 'running' && lostRespPort) void this.#runWithFreeRespPort()
    else if (this.#phase === 'running') this.#onDeath(exit)
    this.#options.onChange()
  }

  async #runWithFreeRespPort(): Promise<void> {
    // Port 0 forces a new RESP port even if the old one is free again. Otherwise the old "port in use" line in the
    // node's log could be mistaken for a new failure.
    const plan = await this.#options.withFreeRespPort({ ...this.#plan, respPort: 0 })
    if (this.#isClosing || this.#phase !== 'running' || this.#process) return
    this.#plan = plan
    this.run()
  }

  #onDeath(exit: Exit): void {
    const { onEvent, log } = this.#options
    const node = this.plan.name
    const decision = this.#decide(exit)
    if (decision.type === 'give-up') {
      this.#phase = 'failed'
      onEvent({ event: 'failed', node, exit, reason: decision.reason, log: lastLines(log, logLinesShown) })
      return
    }
    this.#phase = 'waiting'
    onEvent({ event: 'died', node, exit, restartInMs: decision.delayMs })
    this.#restart = setTimeout(() => {
      this.run()
      onEvent({ event: 'restarted', node, pid: this.#process?.pid })
    }, decision.delayMs)
  }

  /** A node that the others have refused exits with code 1, and would do so after every restart. */
  #decide({ code }: Exit): RestartDecision {
    const { env, conflictOf } = this.#options
    const conflict = code === 1 ? conflictOf(env(this.#plan)) : undefined
    if (conflict === undefined) return this.#policy.died(performance.now(), code)
    const advice = `undo that change in the caches file, and run \`ringhold start ${this.#plan.name}\``
    return { type: 'give-up', reason: `${conflict}; ${advice}` }
  }

  async #ended(process: NodeProcess): Promise<void> {
    const withinMs = endsWithinMs(this.#options.env(this.#plan), process.isFrozen ? stalledLeaveMs : undefined)
    if ((await withDeadline(process.exited, withinMs)) !== undefined) return
    throw new RingholdError('RINGHOLD_TIMEOUT', {
      detail: `${this.plan.name} is still running ${withinMs / 1000} s after the signal`,
      advice: `To terminate it with SIGKILL, run: ringhold kill ${this.plan.name}`,
    })
  }
}

function checkSignal(signal: KillSignal): void {
  if (process.platform !== 'win32' || windowsSignals.includes(signal)) return
  throw new RingholdError('RINGHOLD_BAD_OPTION', {
    detail: `Windows cannot ${signal === 'SIGSTOP' ? 'pause' : 'end'} a process with ${signal}`,
    advice: `Use one of ${windowsSignals.join(', ')}, or run the fleet in WSL.`,
  })
}

/**
 * Returns the promise's value, or undefined if it does not resolve within `deadlineMs`. The promise must not reject.
 */
async function withDeadline<T extends object>(promise: Promise<T>, deadlineMs: number): Promise<T | undefined> {
  let timer: NodeJS.Timeout | undefined
  const deadline = new Promise<undefined>((resolve) => {
    timer = setTimeout(resolve, deadlineMs, undefined)
  })
  try {
    return await Promise.race([promise, deadline])
  } finally {
    clearTimeout(timer)
  }
}

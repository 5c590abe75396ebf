/** Spawns one node process of a local fleet, and manages its environment and log file. */
import { type ChildProcess, spawn } from 'node:child_process'
import { closeSync, fstatSync, openSync, readFileSync, renameSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { allocatorEnv, booleanOf, isAuto, leaveMsMax } from '@ringhold/cache-node/internal/settings'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { home } from '../home.ts'
import { localHost, type NodePlan, peerUrlOf, type Scheme } from './node-plan.ts'
import type { NodeRecord } from './state-folder.ts'
import { isStopSignal, type StopSignal } from './stop-signals.ts'

/** A log larger than this is rotated to `.1` when its node restarts, so that repeated restarts cannot fill the disk. */
const logBytesMax = 10 * 1024 * 1024

/** The fleet-wide RINGHOLD_* variables, which every node inherits from the environment of `ringhold up`. */
export const sharedVariables = [
  'RINGHOLD_COPIES',
  'RINGHOLD_MEMORY',
  'RINGHOLD_CACHES',
  'RINGHOLD_SCRIPTS',
  'RINGHOLD_TLS_CERT',
  'RINGHOLD_TLS_KEY',
  'RINGHOLD_TLS_CA',
  'RINGHOLD_TLS_MUTUAL',
  'RINGHOLD_TLS_OPTIONAL',
  'RINGHOLD_SECRET',
  'RINGHOLD_SECRET_FILE',
  'RINGHOLD_INSECURE',
  'RINGHOLD_TOKENS',
  'RINGHOLD_ALLOWED_HOSTS',
  'RINGHOLD_CONNECTIONS_PER_ADDRESS',
  'RINGHOLD_CONSOLE_URL',
  'RINGHOLD_LOG_LEVEL',
  'RINGHOLD_JOIN_TIMEOUT_MS',
  'RINGHOLD_LEAVE_TIMEOUT_MS',
  'RINGHOLD_LEAVE_WAIT_MS',
  'RINGHOLD_HEDGE_AFTER_MS',
  'RINGHOLD_SLOW_MS',
]

/** The time for a handover that cannot make progress, because the node is frozen or the whole fleet stops. */
export const stalledLeaveMs = 10_000
/** The extra time that a node gets to exit after it has left the fleet. */
const closesWithinMs = 10_000

const guard = new URL('dist/local-fleet/parent-guard.js', home).href

/** The settings that can differ from the environment of `ringhold up`. */
export interface SettingsChange {
  /** The value for RINGHOLD_MEMORY. If undefined, the node uses the inherited value or its default. */
  readonly memory?: string | undefined
  /** The value for RINGHOLD_CACHES. If undefined, the node uses the inherited value. */
  readonly caches?: string | undefined
  /** The value for RINGHOLD_WEIGHT. */
  readonly weight?: string | undefined
}

export interface NodeSettings extends SettingsChange {
  readonly fleet: string
  /** The web console's URL, to which a node redirects browsers. */
  readonly consoleUrl?: string | undefined
  readonly env: NodeJS.ProcessEnv
}

/** How a process exited: with an exit code, or because of a signal. */
export interface Exit {
  readonly code: number | undefined
  readonly signal: NodeJS.Signals | undefined
}

export interface NodeProcessOptions {
  readonly entry: string
  readonly env: NodeJS.ProcessEnv
  readonly logPath: string
  /**
   * If set, the node defers the stop signals (such as SIGTERM) that other programs send it, and this function is called
   * for the first one. Calling `release` makes the node act on that signal.
   */
  readonly onHeldSignal?: ((release: () => void) => void) | undefined
}

export class NodeProcess {
  readonly exited: Promise<Exit>
  /** Whether the process has been sent SIGSTOP, and no SIGCONT since. */
  isFrozen = false
  readonly #child: ChildProcess
  /** Whether the node still defers stop signals, such as SIGTERM, instead of shutting down. */
  #isHolding: boolean

  /** Spawns the node process. If spawning fails, `exited` resolves with exit code 1. */
  constructor(options: NodeProcessOptions) {
    const { onHeldSignal } = options
    this.#isHolding = onHeldSignal !== undefined
    const log = openLog(options.logPath)
    // Give the node its own process group, so that Ctrl-C reaches only the supervisor, which then stops the nodes
    // gracefully.
    this.#child = spawn(process.execPath, ['--import', this.#isHolding ? guard : `${guard}?no-hold`, options.entry], {
      env: { ...allocatorEnv, ...options.env },
      stdio: ['pipe', log, log, 'ipc'],
      detached: true,
      windowsHide: true,
    })
    closeSync(log)
    this.#child.stdin?.on('error', () => undefined)
    this.#child.once('message', (signal: StopSignal) =>
      onHeldSignal?.(() => {
        if (this.#isHolding) this.signal(signal)
      }),
    )
    this.exited = new Promise((resolve) => {
      this.#child.once('exit', (code, signal) => resolve({ code: code ?? undefined, signal: signal ?? undefined }))
      this.#child.once('error', () => resolve({ code: 1, signal: undefined }))
    })
  }

  get pid(): number | undefined {
    return this.#child.pid
  }

  /** Sends a signal that the node acts on at once. A stop signal goes over the IPC channel; see parent-guard.ts. */
  signal(signal: NodeJS.Signals): void {
    if (signal === 'SIGSTOP' || signal === 'SIGCONT') this.isFrozen = signal === 'SIGSTOP'
    if (isStopSignal(signal) && this.#child.connected) {
      this.#isHolding = false
      // Ignore a failure to send, which only means that the process has already ended.
      this.#child.send(signal, () => undefined)
    } else this.#child.kill(signal)
  }
}

/** Returns the path of the node's entry point, as exported by the @ringhold/cache-node package. */
export function nodeEntry(): string {
  return fileURLToPath(import.meta.resolve('@ringhold/cache-node/main'))
}

/**
 * Returns the environment that configures a node. Of the parent's RINGHOLD_* variables, only the fleet-wide ones are
 * inherited.
 */
export function envOf(plan: NodePlan, seeds: readonly NodePlan[], settings: NodeSettings): NodeJS.ProcessEnv {
  if (isAuto(settings.memory ?? settings.env.RINGHOLD_MEMORY))
    throw new RingholdError('RINGHOLD_BAD_CONFIG', {
      detail: 'RINGHOLD_MEMORY=auto would give each local node all of the memory; use a size, such as 256MiB',
    })
  const inherited = Object.entries(settings.env).filter(
    ([name]) => !name.startsWith('RINGHOLD_') || sharedVariables.includes(name),
  )
  return {
    ...Object.fromEntries(inherited),
    RINGHOLD_NAME: plan.name,
    RINGHOLD_MACHINE: 'localhost',
    RINGHOLD_FLEET: settings.fleet,
    RINGHOLD_HOST: localHost,
    RINGHOLD_PORT: String(plan.port),
    RINGHOLD_PEER_PORT: String(plan.peerPort),
    ...(plan.respPort !== undefined && { RINGHOLD_RESP_PORT: String(plan.respPort) }),
    RINGHOLD_SEEDS: seeds.map((seed) => peerUrlOf(seed, schemeOf(settings.env))).join(','),
    // No other node is running, so this one need not wait for members that list it.
    ...(seeds.length === 0 && { RINGHOLD_JOIN_TIMEOUT_MS: '0' }),
    ...(settings.memory !== undefined && { RINGHOLD_MEMORY: settings.memory }),
    ...(settings.caches !== undefined && { RINGHOLD_CACHES: settings.caches }),
    ...(settings.weight !== undefined && { RINGHOLD_WEIGHT: settings.weight }),
    ...(settings.consoleUrl !== undefined && { RINGHOLD_CONSOLE_URL: settings.consoleUrl }),
  }
}

/** Returns the fleet-wide variables that are set, except the secret and the TLS files, which the CLI also uses itself. */
export function plainVariablesOf(env: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  const names = sharedVariables.filter((name) => env[name] && !/^RINGHOLD_(SECRET|TLS_(CA|CERT|KEY))$/.test(name))
  return Object.fromEntries(names.map((name) => [name, env[name]]))
}

/** Returns the scheme of the URLs that nodes with this environment advertise. */
export function schemeOf({ RINGHOLD_TLS_CERT: cert, RINGHOLD_TLS_OPTIONAL: isOptional }: NodeJS.ProcessEnv): Scheme {
  return cert && !booleanOf(isOptional) ? 'https' : 'http'
}

/** Returns how long a node with this environment may take to exit after SIGTERM, in milliseconds. */
export function endsWithinMs(env: NodeJS.ProcessEnv, defaultLeaveMs = leaveMsMax): number {
  return leaveMsOf(env, defaultLeaveMs) + closesWithinMs
}

/** Returns how long a stopping node with this environment may take to hand over its entries, in milliseconds. */
export function leaveMsOf(
  { RINGHOLD_LEAVE_TIMEOUT_MS: leaveMs }: NodeJS.ProcessEnv,
  defaultLeaveMs = leaveMsMax,
): number {
  const chosen = Number.parseInt(leaveMs ?? '', 10)
  return Number.isNaN(chosen) ? defaultLeaveMs : chosen
}

/** Returns the last `count` lines of a log file, or an empty array if the file cannot be read. */
export function lastLines(logPath: string, count: number): string[] {
  try {
    return readFileSync(logPath, 'utf8').trimEnd().split('\n').slice(-count)
  } catch {
    return []
  }
}

function openLog(path: string): number {
  const log = openSync(path, 'a', 0o600)
  if (fstatSync(log).size <= logBytesMax) return log
  closeSync(log)
  try {
    renameSync(path, `${path}.1`)
  } catch {
    // Windows refuses this while a viewer has the log open. The node appends to it, and its next start tries again.
  }
  return openSync(path, 'a', 0o600)
}

/** Number of trailing log lines to search for a node's error message, which may be followed by stack traces. */
const linesSearched = 50

/** Returns whether the last error in a node's log says that the port was in use. */
export function foundPortInUse(log: string, port: number): boolean {
  const error = lastLines(log, linesSearched).findLast((line) => line.startsWith('ringhold: '))
  return new RegExp(`^ringhold: RINGHOLD_PORT_IN_USE: .*\\bport ${port}\\b`).test(error ?? '')
}

/** Returns the error for a node that keeps crashing. It quotes the node's own error message, which says what to fix. */
export function nodeFailure({ name, log }: Pick<NodeRecord, 'name' | 'log'>): RingholdError {
  const lines = lastLines(log, linesSearched)
  const said = lines.findLast((line) => line.startsWith('ringhold: ')) ?? lines.at(-1) ?? 'nothing'
  return new RingholdError('RINGHOLD_NODE_FAILED', {
    detail: `${name} failed to stay running. Its log ${log} ends with: ${said.replace(/\.$/, '')}`,
  })
}

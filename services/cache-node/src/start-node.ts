/** Creates and starts nodes, and formats what a node process prints: its log, its errors and its help text. */
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import { type Logger, pino } from 'pino'
import { configWithin, type NodeConfig, variables } from './config/config.ts'
import { checkNodeVersion } from './config/node-version.ts'
import type { MembershipSettings } from './membership/settings.ts'
import { CacheNode } from './node.ts'
import { logOutput } from './runtime/log-output.ts'

export interface StartNodeOptions {
  /** Called when the node can no longer be a member of its fleet. By default the error is only logged. */
  readonly onFatal?: (error: RingholdError) => void
  readonly membershipSettings?: Partial<MembershipSettings>
}

/** Creates a node's logger, which writes JSON lines to stdout. */
export function newLogger({ name, logLevel }: NodeConfig): Logger {
  return pino({ level: logLevel, base: { node: name } }, logOutput)
}

/** Creates a node without starting it. Settings that `config` omits or leaves undefined take their defaults. */
export function newNode(config: Partial<NodeConfig>, options: StartNodeOptions = {}): CacheNode {
  const given = Object.entries(config).filter(([, value]) => value !== undefined)
  // The default memory need not fit into the container if `config` replaces it.
  const defaults = configWithin({}, config.memoryBytesMax === undefined ? undefined : Number.POSITIVE_INFINITY)
  const { leaveWaitMs = defaults.leaveTimeoutMs } = config
  // A timeout that the caller has chosen is a fixed limit, also if it overrides a result of `configOf`.
  const { leaveTimeoutMs = leaveWaitMs, extendsLeave = config.leaveTimeoutMs === undefined } = config
  const withDefaults: NodeConfig = {
    ...defaults,
    ...Object.fromEntries(given),
    leaveTimeoutMs,
    extendsLeave: extendsLeave && leaveTimeoutMs === leaveWaitMs,
  }
  const logger = newLogger(withDefaults)
  const logFatal = (error: RingholdError): void => logger.fatal({ code: error.code }, error.message)
  return new CacheNode({ ...options, onFatal: options.onFatal ?? logFatal, config: withDefaults, logger })
}

/** Starts a node in this process, and resolves when it has joined its fleet. Rejects like `CacheNode.start`. */
export async function startNode(config: Partial<NodeConfig>, options: StartNodeOptions = {}): Promise<CacheNode> {
  checkNodeVersion()
  const node = newNode(config, options)
  try {
    await node.start()
    return node
  } catch (error) {
    await node.cut()
    throw error
  }
}

/** Formats an error as a single line with its code and message. An unexpected error also includes its stack. */
export function oneLine(error: unknown): string {
  const text =
    error instanceof RingholdError
      ? `${error.code}: ${error.message}`
      : `RINGHOLD_INTERNAL: ${error instanceof Error ? (error.stack ?? error.message) : String(error)}`
  return `ringhold: ${text.replace(/\s*\n\s*/g, ' ')}`
}

/** Returns the `--help` text, which lists the node's environment variables and their defaults. */
export function helpText(): string {
  const entries = Object.entries(variables.properties) as [string, { description?: string; default?: unknown }][]
  const width = Math.max(...entries.map(([name]) => name.length))
  const lines = entries.map(([name, { description, default: value }]) => {
    // A default in the description overrides that of the schema, which may only be a placeholder.
    const addsDefault = value !== undefined && !description?.includes('(default: ')
    const suffix = addsDefault ? ` (default: ${value === '' ? 'empty' : value})` : ''
    return `  ${name.padEnd(width)}  ${description}${suffix}`
  })
  return `Usage: ringhold-node [--help] [--check]\n   or: node main.js [--help] [--check]\n\nStarts one node of a Ringhold fleet, configured by environment variables:\n\n${lines.join('\n')}\n\nWith --check, it only validates the variables and their files, and exits with code 0 if they are valid.\n`
}

import { RingholdError } from '@ringhold/sdk/protocol'
import { type Logger, pino } from 'pino'
import { configOf, type NodeConfig } from './config/config.ts'
import type { MembershipSettings } from './membership/settings.ts'
import { CacheNode } from './node.ts'

export interface StartNodeOptions {
  /** Called when the node cannot stay a member of its fleet. Default: it is only logged. */
  readonly onFatal?: (error: RingholdError) => void
  readonly membershipSettings?: Partial<MembershipSettings>
}

/** All nodes of a process write to it. Not waiting for each line: whoever reads them may be slow. */
const output = pino.destination({ sync: false })
let isBroken = false
output.on('error', () => {
  isBroken = true
  // At its exit the process would try again for ever to write what is left.
  output.flushSync = () => {}
})

/** newLogger makes the log of a node: lines of JSON on stdout. */
export function newLogger({ name, logLevel }: NodeConfig): Logger {
  return pino({ level: logLevel, base: { node: name } }, output)
}

/** endLog resolves when all lines are written, or cannot be. Nothing may be logged any more. */
export function endLog(): Promise<void> {
  return new Promise((resolve) => {
    if (isBroken) return resolve()
    output.once('close', resolve).once('error', () => resolve())
    output.end()
  })
}

/** newNode makes a node that is not started yet; what `config` leaves out has its default. */
export function newNode(config: Partial<NodeConfig>, options: StartNodeOptions = {}): CacheNode {
  const whole = { ...configOf({}), ...config }
  const logger = newLogger(whole)
  const logFatal = (error: RingholdError): void => logger.fatal({ code: error.code }, error.message)
  return new CacheNode({ onFatal: logFatal, ...options, config: whole, logger })
}

/** startNode starts a node in this process and resolves when it is a member of its fleet; see CacheNode.start for errors. */
export async function startNode(config: Partial<NodeConfig>, options: StartNodeOptions = {}): Promise<CacheNode> {
  const node = newNode(config, options)
  try {
    await node.start()
    return node
  } catch (error) {
    await node.cut()
    throw error
  }
}

/** oneLine says an error in one line: its code, what is wrong, what to do. */
export function oneLine(error: unknown): string {
  const text =
    error instanceof RingholdError
      ? `${error.code}: ${error.message}`
      : `RINGHOLD_INTERNAL: ${error instanceof Error ? (error.stack ?? error.message) : String(error)}`
  return `ringhold: ${text.replace(/\s*\n\s*/g, ' ')}`
}

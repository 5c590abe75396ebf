/**
 * Counts the commands and scripts that a node refuses although Redis would run them. Many libraries swallow such
 * errors, so these counts may be the only sign that a rate limiter or a cache does nothing.
 *
 * A refusal is recognized by its error reply, because that is all that the client's node learns from a coordinator.
 */
import type { FastifyBaseLogger } from 'fastify'
import { probeNames, unsupportedNames } from './commands/unsupported.ts'
import type { CommandError } from './wire/errors.ts'

/** The client that gets an error reply. */
export interface RefusedClient {
  readonly name: string | undefined
  readonly address: string | undefined
}

const unknownCommand = /^ERR unknown command '([^']*)'/
const unknownSubcommand = /^ERR unknown subcommand '([^']*)'\. Try (\w+) HELP/
/** StackExchange.Redis subscribes to this channel whenever it connects, and works without it. */
const probeChannel = "'__Booksleeve_MasterChanged'"
const innerCommand = /^ERR (?:Unknown Redis command called|This Redis command is not allowed) from script: '([^']*)'/
const scriptRefusals: readonly (readonly [name: string, reply: RegExp])[] = [
  ['script:keys', /^ERR a script may access only one key/],
  ['script:limit', /^ERR (?:Script exceeded |Script of \d+ bytes exceeds |the script has \d+ keys)/],
  ['script:off', /^ERR (?:scripts are turned off|Scripts need WebAssembly|This node cannot load its Lua runtime)/],
]

export class Refusals {
  readonly #logger: Pick<FastifyBaseLogger, 'warn'>
  readonly #counts = new Map<string, number>()

  constructor(logger: Pick<FastifyBaseLogger, 'warn'>) {
    this.#logger = logger
  }

  /** The number of refusals since the start, by name. */
  get counts(): Record<string, number> {
    return Object.fromEntries(this.#counts)
  }

  /** Counts an error reply if it is a refusal, and logs the first of each name. Arguments are never logged. */
  record({ message }: CommandError, { name, address }: RefusedClient): void {
    const command = commandNameOf(message) ?? scriptNameOf(message)
    if (command === undefined) return
    const count = this.#counts.get(command) ?? 0
    this.#counts.set(command, count + 1)
    if (count > 0) return
    this.#logger.warn(
      { command, client: name, address },
      'refused a Redis command that is not supported; the client may hide this error, and repeats are only counted',
    )
  }
}

/** Returns the name under which an unknown command counts. The names are a fixed set, whatever clients send. */
function commandNameOf(message: string): string | undefined {
  const subcommand = unknownSubcommand.exec(message)
  const name = (subcommand ? `${subcommand[2]}|${subcommand[1]}` : unknownCommand.exec(message)?.[1])?.toLowerCase()
  if (name === undefined || probeNames.has(name) || message.includes(probeChannel)) return undefined
  return unsupportedNames.has(name) ? name : 'other'
}

/** Returns the name under which a refused script counts, which is that of the missing command if it called one. */
function scriptNameOf(message: string): string | undefined {
  const name = innerCommand.exec(message)?.[1]?.toLowerCase()
  if (name !== undefined) return unsupportedNames.has(name) ? name : 'script:command'
  return scriptRefusals.find(([, reply]) => reply.test(message))?.[0]
}

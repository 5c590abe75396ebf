/** The table of all commands, and `COMMAND`, which describes it. */
import { CommandError, HttpRequestError, wrongArity } from '../wire/errors.ts'
import { type Reply, status } from '../wire/reply.ts'
import type { Request } from '../wire/request.ts'
import type { Command } from './command.ts'
import { connectionCommands } from './connection.ts'
import { counterCommands } from './counters.ts'
import { databaseCommands } from './databases.ts'
import { hashCommands } from './hashes.ts'
import { keyCommands } from './keys.ts'
import { memoryCommand } from './memory.ts'
import { pubsubCommands } from './pubsub.ts'
import { scriptCommands } from './scripts.ts'
import { serverCommands } from './server.ts'
import { setAlgebraCommands } from './set-algebra.ts'
import { setCommands } from './sets.ts'
import { sortedSetCommands } from './sorted-sets.ts'
import { stringCommands } from './strings.ts'
import { withSubcommands } from './subcommands.ts'
import { topologyError } from './topology-errors.ts'
import { transactionCommands } from './transactions.ts'
import { refusalOfCommand } from './unsupported.ts'

/** The most characters of arguments that the "unknown command" error quotes. */
const quotedChars = 128

const commandCommand: Command = withSubcommands(
  { name: 'command', summary: 'Describes the supported commands.', run: () => commands.map(infoOf) },
  [
    { name: 'count', arity: 2, summary: 'Counts the commands.', run: () => commands.length },
    { name: 'list', arity: 2, summary: 'Lists the names of the commands.', run: () => [...byName.keys()] },
    {
      name: 'info',
      arity: -2,
      summary: 'Returns the arity, flags and key positions of commands.',
      run: ({ request }) => namedIn(request).map((command) => (command === undefined ? null : infoOf(command))),
    },
    {
      name: 'docs',
      arity: -2,
      summary: 'Returns the descriptions of commands.',
      run: ({ request }) => docsOf(namedIn(request).filter((command) => command !== undefined)),
    },
  ],
)

/** The commands by the name of their section in Redis' documentation. */
const sections: Readonly<Record<string, readonly Command[]>> = {
  string: [...stringCommands, ...counterCommands],
  hash: hashCommands,
  set: [...setCommands, ...setAlgebraCommands],
  'sorted-set': sortedSetCommands,
  generic: [...keyCommands, ...databaseCommands],
  transactions: transactionCommands,
  scripting: scriptCommands,
  pubsub: pubsubCommands,
  connection: connectionCommands,
  server: [...serverCommands, memoryCommand, commandCommand],
}

export const commands: readonly Command[] = Object.values(sections).flat()

const byName = new Map(commands.flatMap((each) => [each, ...(each.subcommands ?? [])]).map((each) => [each.name, each]))
/** The commands by the hash of their name, so that a lookup does not have to decode the name into a string. */
const byHash = new Map(commands.map((each) => [hashOf(Buffer.from(each.name), 0, each.name.length), each]))
const longestName = Math.max(...commands.map(({ name }) => name.length))

/**
 * Returns the command or subcommand that a request names, or throws Redis' error for an unknown one. Throws an
 * HttpRequestError for `POST` and `Host:`, which show that the client is sending HTTP.
 */
export function commandOf(request: Request): Command {
  const from = request.from(0)
  const command = byHash.get(hashOf(request.bytes, from, Math.min(request.to(0), from + longestName)))
  if (command === undefined || !request.is(0, command.name)) throw unknownCommand(request)
  if (command.subcommands === undefined || request.count === 1) return command
  const name = `${command.name}|${request.text(1).toLowerCase()}`
  const subcommand = byName.get(name)
  if (subcommand !== undefined) return subcommand
  throw new CommandError(
    `ERR unknown subcommand '${request.text(1)}'. Try ${command.name.toUpperCase()} HELP.`,
    refusalOfCommand(name),
  )
}

/** Throws Redis' error if a request has the wrong number of arguments for its command. */
export function checkArity({ name, arity }: Command, { count }: Request): void {
  if (arity > 0 ? count !== arity : count < -arity) throw wrongArity(name)
}

/** Returns a hash that ignores the case of letters. */
function hashOf(bytes: Uint8Array, from: number, to: number): number {
  let hash = 0
  for (let at = from; at < to; at++) hash = (Math.imul(hash, 31) + ((bytes[at] as number) | 0x20)) & 0x3fff_ffff
  return hash
}

function unknownCommand(request: Request): Error {
  if (request.is(0, 'post') || request.is(0, 'host:')) return new HttpRequestError()
  // Newer versions of `redis-cli --memkeys` and `--bigkeys` send `READONLY`, and continue only after this exact error.
  if (request.is(0, 'readonly')) return new CommandError('ERR This instance has cluster support disabled')
  let quoted = ''
  for (let index = 1; index < request.count && quoted.length < quotedChars; index++)
    quoted += `'${request.text(index, quotedChars - quoted.length)}' `
  const message = `ERR unknown command '${request.text(0)}', with args beginning with: ${quoted}`
  if (request.is(0, 'cluster') || request.is(0, 'sentinel')) return topologyError(request, message)
  return new CommandError(message, refusalOfCommand(request.text(0)))
}

/** Looks up the commands listed after `COMMAND INFO` or `COMMAND DOCS`. Returns all commands if none is listed. */
function namedIn(request: Request): readonly (Command | undefined)[] {
  if (request.count === 2) return commands
  if (request.count - 2 > byName.size) throw new CommandError(`ERR at most ${byName.size} commands can be named`)
  return Array.from({ length: request.count - 2 }, (_, at) => byName.get(request.text(at + 2).toLowerCase()))
}

function infoOf({ name, arity, access, keys, isOpen, pubsub, script, subcommands = [] }: Command): Reply {
  const isRead = script?.isReadOnly ?? (access === 'get' || access === 'keys' || access === 'count')
  const flags =
    access === undefined ? (isOpen ? ['no_auth'] : pubsub ? ['pubsub'] : []) : [isRead ? 'readonly' : 'write']
  const lastKey = keys === 'first' ? 1 : Math.max(-1, arity - 1)
  const positions = keys === undefined ? [0, 0, 0] : [1, lastKey, keys === 'pairs' ? 2 : 1]
  const none = new Set<Reply>()
  return [name, arity, new Set(flags.map(status)), ...positions, none, none, none, subcommands.map(infoOf)]
}

function docsOf(listed: readonly Command[]): Reply {
  return new Map(
    listed.map(({ name, summary, subcommands }) => {
      const [parent] = name.split('|')
      const group = Object.keys(sections).find((each) => sections[each]?.some((command) => command.name === parent))
      const docs = new Map<string, Reply>(Object.entries({ summary, group: group as string }))
      return [name, subcommands === undefined ? docs : docs.set('subcommands', docsOf(subcommands))]
    }),
  )
}

/** The table of the commands that an operation can have, and the lookup of a command by its name. */
import type { Command } from './command.ts'
import { evalCommands } from './scripts/eval-commands.ts'
import { counterCommands } from './types/counters.ts'
import { hashCommands } from './types/hashes.ts'
import { keyCommands } from './types/keys.ts'
import { setAlgebraCommands } from './types/set-algebra.ts'
import { setCommands } from './types/sets.ts'
import { sortedSetCommands } from './types/sorted-sets.ts'
import { stringCommands } from './types/strings.ts'
import { queueAdvice, queueNames, refusalOfCommand } from './types/unsupported.ts'
import { CommandError, wrongArity } from './wire/errors.ts'
import type { Request } from './wire/request.ts'

/** The most characters of arguments that the "unknown command" error quotes. */
const quotedChars = 128

/** The commands on data, by the type that they work on. Those of `key` work on any type. */
export const dataCommands = {
  string: [...stringCommands, ...counterCommands],
  hash: hashCommands,
  set: [...setCommands, ...setAlgebraCommands],
  sortedSet: sortedSetCommands,
  key: keyCommands,
}

/** Finds commands by the hash of their name, so that a lookup does not have to decode the name into a string. */
export class CommandIndex<Listed extends Command> {
  readonly #byHash: ReadonlyMap<number, Listed>
  readonly #longestName: number

  constructor(commands: readonly Listed[]) {
    this.#byHash = new Map(commands.map((each) => [hashOf(Buffer.from(each.name), 0, each.name.length), each]))
    this.#longestName = Math.max(...commands.map(({ name }) => name.length))
  }

  /** Returns the command that a request names, or undefined if there is none. */
  find(request: Request): Listed | undefined {
    const from = request.from(0)
    const command = this.#byHash.get(hashOf(request.bytes, from, Math.min(request.to(0), from + this.#longestName)))
    return command !== undefined && request.is(0, command.name) ? command : undefined
  }
}

const index = new CommandIndex([...Object.values(dataCommands).flat(), ...evalCommands])

/** Returns the command on data or the script call that a request names, or throws Redis' error for any other. */
export function dataCommandOf(request: Request): Command {
  const command = index.find(request)
  if (command === undefined) throw unknownCommand(request)
  return command
}

export function unknownCommand(request: Request): CommandError {
  let quoted = ''
  for (let at = 1; at < request.count && quoted.length < quotedChars; at++)
    quoted += `'${request.text(at, quotedChars - quoted.length)}' `
  const name = request.text(0)
  const advice = queueNames.has(name.toLowerCase()) ? `- ${queueAdvice}` : ''
  const message = `ERR unknown command '${name}', with args beginning with: ${quoted}${advice}`
  return new CommandError(message, refusalOfCommand(name))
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

import { type Reply, status } from '../../operations/wire/reply.ts'
import type { RedisCommand } from './command.ts'

/**
 * Returns a command that has the given subcommands and a `HELP` that lists them. `run` is what the command does without
 * a subcommand. By default, it requires one.
 */
export function withSubcommands(
  { name, summary, run }: Pick<RedisCommand, 'name' | 'summary' | 'run'>,
  subcommands: readonly RedisCommand[],
): RedisCommand {
  const help = {
    name: 'help',
    arity: 2,
    summary: 'Lists the subcommands.',
    run: (): Reply => all.map((each) => status(`${each.name.replace('|', ' ').toUpperCase()}: ${each.summary}`)),
  }
  const all: RedisCommand[] = [...subcommands, help].map((each) => ({ ...each, name: `${name}|${each.name}` }))
  return { name, arity: run === undefined ? -2 : -1, summary, subcommands: all, run: run ?? help.run }
}

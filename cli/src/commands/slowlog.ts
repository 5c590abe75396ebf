/** `ringhold slowlog` lists the fleet's recent slow commands. */
import type { Command } from 'commander'
import { examples, integerInRange } from '../arguments.ts'
import type { Context, Shell } from '../context.ts'
import { coverageOf } from '../diagnosis/missing-nodes.ts'
import {
  gatherSlowCommands,
  type SlowCommand,
  type SlowLogQuery,
  senderText,
  slowLogNotes,
  waitText,
} from '../diagnosis/slow-commands.ts'
import { bytesText, latencyText } from '../output/format.ts'
import type { Report } from '../output/report.ts'
import { tableOf } from '../output/table.ts'

export function addSlowlog(program: Command, shell: Shell): void {
  program
    .command('slowlog')
    .summary('list recent slow commands and what they waited for')
    .description(
      'Lists the commands of all nodes and interfaces that took at least RINGHOLD_SLOW_MS, newest first. Values are never recorded. An access token sees the caches that it may read, and needs the admin permission to identify clients. Exits with code 4 if a node is left out.',
    )
    .option('--limit <count>', 'maximum number of commands, up to 1000', integerInRange(1, 1_000), 20)
    .option('--cache <name>', 'list only the commands on this cache')
    .addHelpText('before', examples('ringhold slowlog', 'ringhold slowlog --cache sessions --limit 100 --json'))
    .action((query: SlowLogQuery, command: Command) =>
      shell.run(command, (context) => listSlowCommands(context, query)),
    )
}

const columns = [
  { title: 'TIME' },
  { title: 'NODE' },
  { title: 'TOOK', align: 'right' },
  { title: 'WAITED FOR' },
  { title: 'COMMAND' },
  { title: 'CACHE' },
  { title: 'KEY' },
  { title: 'SIZE', align: 'right' },
  { title: 'CLIENT' },
] as const

async function listSlowCommands({ seeds, requestOptions }: Context, query: SlowLogQuery): Promise<Report> {
  const log = await gatherSlowCommands(seeds, requestOptions, query)
  const { commands, thresholdMs, missing } = log
  const none = `No slow commands were found${thresholdMs > 0 ? ` (${thresholdMs} ms or more)` : ''}.`
  return {
    document: log,
    text: commands.length === 0 ? none : tableOf(columns, commands.map(cellsOf)),
    ...coverageOf(missing, slowLogNotes(log)),
  }
}

function cellsOf(slow: SlowCommand): string[] {
  const { time, node, durationMs, command, error, cache, key = '-', bytes } = slow
  const name = error === undefined ? command : `${command} (${error})`
  return [
    time.replace(/\.\d+/, ''),
    node,
    latencyText(durationMs),
    waitText(slow),
    name,
    cache,
    key,
    bytesText(bytes),
    senderText(slow),
  ]
}

/** `ringhold keys` and `ringhold count` list and count the keys in a cache. */
import { checkCacheName } from '@ringhold/sdk/protocol'
import type { Command } from 'commander'
import { examples } from '../arguments.ts'
import type { Context, Shell } from '../context.ts'
import { withCache } from '../fleet/with-cache.ts'
import { jsonLine, type Report } from '../output/report.ts'
import { printable, writeTo } from '../output/terminal.ts'

/** The keys that a command applies to: a whole cache, or only its keys with a prefix. */
export interface Selection {
  readonly cache: string
  readonly prefix?: string
}

export function addKeys(program: Command, shell: Shell): void {
  program
    .command('keys')
    .summary('list the keys in a cache')
    .description(
      'Lists the keys in a cache, one per line, in no particular order. A key that contains quotes or control characters is printed as a JSON string.',
    )
    .option('--cache <name>', 'cache name', 'default')
    .option('--prefix <text>', 'list only keys that start with this prefix')
    .addHelpText('before', examples('ringhold keys', 'ringhold keys --cache sessions --prefix user: | wc -l'))
    .action((options: Selection, command: Command) => shell.run(command, (context) => listKeys(context, options)))
}

export function addCount(program: Command, shell: Shell): void {
  program
    .command('count')
    .summary('count the keys in a cache')
    .description('Counts the keys in a cache. Each key counts once, regardless of the replication factor.')
    .option('--cache <name>', 'cache name', 'default')
    .option('--prefix <text>', 'count only keys that start with this prefix')
    .addHelpText('before', examples('ringhold count', 'ringhold count --cache sessions --prefix user:'))
    .action((options: Selection, command: Command) => shell.run(command, (context) => countKeys(context, options)))
}

/** Streams a cache's keys to stdout, one per line. With `--json`, each line is a JSON object. */
export async function listKeys(context: Context, { cache, prefix }: Selection): Promise<Report> {
  checkCacheName(cache)
  const { stdout } = context.terminal
  await withCache(context, cache, async (target) => {
    for await (const key of target.keys({ prefix })) {
      await writeTo(stdout, context.format === 'json' ? jsonLine({ key }) : `${printable(key)}\n`)
    }
  })
  return {}
}

export async function countKeys(context: Context, { cache, prefix }: Selection): Promise<Report> {
  checkCacheName(cache)
  const count = await withCache(context, cache, (target) =>
    target.count({ prefix, timeoutMs: context.explicitTimeoutMs }),
  )
  return { document: { cache, prefix, count }, text: String(count) }
}

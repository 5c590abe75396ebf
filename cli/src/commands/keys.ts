/** `ringhold keys` and `ringhold count`: what is in a cache. */
import { checkCacheName } from '@ringhold/sdk/protocol'
import type { Command } from 'commander'
import type { Context, Shell } from '../context.ts'
import { withCache } from '../fleet/with-cache.ts'
import { examples } from '../output/examples.ts'
import { printable } from '../output/printable.ts'
import { jsonLine, type Report } from '../output/report.ts'
import { writeTo } from '../output/write.ts'

/** Selection is a cache, or those of its keys that have a prefix. */
export interface Selection {
  readonly cache: string
  readonly prefix?: string
}

export function addKeys(program: Command, shell: Shell): void {
  program
    .command('keys')
    .summary('list the keys of a cache')
    .description(
      'Writes the keys of a cache, one on a line, in no order. One with quotes or control characters comes as JSON.',
    )
    .option('--cache <name>', 'the cache', 'default')
    .option('--prefix <text>', 'only keys that begin with it')
    .addHelpText('before', examples('ringhold keys', 'ringhold keys --cache sessions --prefix user: | wc -l'))
    .action((options: Selection, command: Command) => shell.run(command, (context) => listKeys(context, options)))
}

export function addCount(program: Command, shell: Shell): void {
  program
    .command('count')
    .summary('count the keys of a cache')
    .description('Counts the keys of a cache, each once, however many copies it has.')
    .option('--cache <name>', 'the cache', 'default')
    .option('--prefix <text>', 'only keys that begin with it')
    .addHelpText('before', examples('ringhold count', 'ringhold count --cache sessions --prefix user:'))
    .action((options: Selection, command: Command) => shell.run(command, (context) => countKeys(context, options)))
}

/** listKeys writes keys as they come; with --json a line for each. */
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
  const count = await withCache(context, cache, (target) => target.count({ prefix, timeoutMs: context.givenTimeoutMs }))
  return { document: { cache, prefix, count }, text: String(count) }
}

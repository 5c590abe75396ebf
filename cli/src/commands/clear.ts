/** `ringhold clear` deletes all keys in a cache, or all keys with a prefix. */
import { checkCacheName } from '@ringhold/sdk/protocol'
import type { Command } from 'commander'
import { examples } from '../arguments.ts'
import type { Context, Shell } from '../context.ts'
import { withCache } from '../fleet/with-cache.ts'
import type { Report } from '../output/report.ts'
import type { Selection } from './keys.ts'

export function addClear(program: Command, shell: Shell): void {
  program
    .command('clear')
    .summary('delete all keys in a cache')
    .description('Deletes all keys in a cache, or only those that start with --prefix.')
    .option('--cache <name>', 'cache name', 'default')
    .option('--prefix <text>', 'delete only keys that start with this prefix')
    .addHelpText('before', examples('ringhold clear --cache pages', 'ringhold clear --prefix user:42:'))
    .action((options: Selection, command: Command) => shell.run(command, (context) => clearCache(context, options)))
}

export async function clearCache(context: Context, { cache, ...selection }: Selection): Promise<Report> {
  checkCacheName(cache)
  await withCache(context, cache, (target) => target.clear({ ...selection, timeoutMs: context.explicitTimeoutMs }))
  const { prefix } = selection
  const what = prefix === undefined ? 'all keys' : `all keys with the prefix ${JSON.stringify(prefix)}`
  return { document: { cache, prefix, cleared: true }, note: `deleted ${what} in cache "${cache}"` }
}

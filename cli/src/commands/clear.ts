/** `ringhold clear`: deletes everything in a cache, or what has a prefix. */
import { checkCacheName } from '@ringhold/sdk/protocol'
import type { Command } from 'commander'
import type { Context, Shell } from '../context.ts'
import { withCache } from '../fleet/with-cache.ts'
import { examples } from '../output/examples.ts'
import type { Report } from '../output/report.ts'
import type { Selection } from './keys.ts'

export function addClear(program: Command, shell: Shell): void {
  program
    .command('clear')
    .summary('delete everything in a cache')
    .description('Deletes everything in a cache, or the keys with a prefix.')
    .option('--cache <name>', 'the cache', 'default')
    .option('--prefix <text>', 'only keys that begin with it')
    .addHelpText('before', examples('ringhold clear --cache pages', 'ringhold clear --prefix user:42:'))
    .action((options: Selection, command: Command) => shell.run(command, (context) => clearCache(context, options)))
}

export async function clearCache(context: Context, { cache, ...selection }: Selection): Promise<Report> {
  checkCacheName(cache)
  await withCache(context, cache, (target) => target.clear({ ...selection, timeoutMs: context.givenTimeoutMs }))
  const { prefix } = selection
  const what = prefix === undefined ? 'everything' : `all keys with the prefix ${JSON.stringify(prefix)}`
  return { document: { cache, prefix, cleared: true }, note: `deleted: ${what} in ${cache}` }
}

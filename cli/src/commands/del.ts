/** `ringhold del` deletes a key. */
import { checkCacheName, checkKey } from '@ringhold/sdk/protocol'
import type { Command } from 'commander'
import { examples } from '../arguments.ts'
import type { Context, Shell } from '../context.ts'
import { withCache } from '../fleet/with-cache.ts'
import type { Report } from '../output/report.ts'
import { notFoundReport } from '../output/report.ts'

export function addDel(program: Command, shell: Shell): void {
  program
    .command('del')
    .summary('delete a key')
    .description('Deletes a key. Exits with code 3 if the key does not exist.')
    .argument('<key>')
    .option('--cache <name>', 'cache name', 'default')
    .addHelpText('before', examples('ringhold del user:42', 'ringhold del 6e1c --cache sessions'))
    .action((key: string, options: { cache: string }, command: Command) =>
      shell.run(command, (context) => deleteKey(context, key, options.cache)),
    )
}

export async function deleteKey(context: Context, key: string, cache: string): Promise<Report> {
  checkKey(key)
  checkCacheName(cache)
  const deleted = await withCache(context, cache, (target) => target.delete(key))
  const document = { cache, key, deleted }
  if (deleted) return { document, note: `deleted ${JSON.stringify(key)} from cache "${cache}"` }
  return notFoundReport(document)
}

/** `ringhold del` deletes keys. */
import { checkCacheName, checkKey, RingholdError } from '@ringhold/sdk/internal/protocol'
import type { Command } from 'commander'
import { examples } from '../arguments.ts'
import type { Context, Shell } from '../context.ts'
import { exitCodes } from '../exit-code.ts'
import { withCache } from '../fleet/with-cache.ts'
import { countText, plural } from '../output/format.ts'
import { errorLine, notFoundReport, type Report } from '../output/report.ts'

/** The reply to a delete does not tell these entries from an absent key. */
const staleNote = 'Any stale value or cached miss of getOrSet was deleted.'

export function addDel(program: Command, shell: Shell): void {
  program
    .command('del')
    .summary('delete keys')
    .description(
      'Deletes one or more keys. Exits with code 3 if none of them exists. The stale values and cached misses of getOrSet are deleted too, but do not count as existing.',
    )
    .argument('<key>')
    .argument('[keys...]', 'further keys to delete')
    .option('--cache <name>', 'cache name', 'default')
    .addHelpText('before', examples('ringhold del user:42', 'ringhold del 6e1c 90af --cache sessions'))
    .action((key: string, more: string[], options: { cache: string }, command: Command) =>
      shell.run(command, (context) => deleteKeys(context, [key, ...more], options.cache)),
    )
}

/** Deletes keys. It validates all of them first, so that an invalid command line deletes nothing. */
export async function deleteKeys(context: Context, given: readonly string[], cache: string): Promise<Report> {
  for (const key of given) checkKey(key)
  checkCacheName(cache)
  if (given.length === 1) return deleteKey(context, given[0] as string, cache)
  const keys = [...new Set(given)]
  const count = await withCache(context, cache, (target) => target.deleteMany(keys))
  const document = { cache, keys, deleted: count > 0, count }
  const total = plural(keys.length, 'key')
  if (count > 0) return { document, note: `deleted ${countText(count)} of ${total} from cache "${cache}"` }
  const absent = new RingholdError('RINGHOLD_KEY_NOT_FOUND', {
    detail: `none of the keys was found in cache "${cache}"`,
  })
  return { document, note: `${errorLine(absent).trimEnd()} ${staleNote}`, exitCode: exitCodes.keyNotFound }
}

async function deleteKey(context: Context, key: string, cache: string): Promise<Report> {
  const deleted = await withCache(context, cache, (target) => target.delete(key))
  const document = { cache, key, deleted }
  if (deleted) return { document, note: `deleted ${JSON.stringify(key)} from cache "${cache}"` }
  const report = notFoundReport(document)
  return { ...report, note: `${report.note} ${staleNote}` }
}

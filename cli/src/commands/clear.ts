/** `ringhold clear` deletes all keys in a cache, or all keys with a prefix. */
import type { KeysOptions } from '@ringhold/sdk'
import { checkCacheName, RingholdError } from '@ringhold/sdk/internal/protocol'
import type { Command } from 'commander'
import { examples } from '../arguments.ts'
import type { Context, Shell } from '../context.ts'
import { groupPrefix } from '../fleet/key-type.ts'
import { withCache } from '../fleet/with-cache.ts'
import { keptStartOf, unmatchedPrefixWarning } from '../key-pattern.ts'
import type { Report } from '../output/report.ts'
import type { Selection } from './keys.ts'

/** The timeout of the check for an empty cache, which delays the clear. */
const emptyCheckMs = 5_000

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
  const { prefix } = selection
  const timeoutMs = context.explicitTimeoutMs
  const warning = unmatchedPrefixWarning(prefix)
  const { wasEmpty, isUnmatched, keptGroups } = await withCache(context, cache, async (target) => {
    // A listing only words the note, so its failure must not make the clear look failed.
    const hasKeys = (start: string | undefined, options?: KeysOptions) =>
      target
        .keys({ prefix: start, timeoutMs, ...options })
        .next()
        .then(
          ({ done }) => !done,
          () => undefined,
        )
    const wasEmpty =
      (await hasKeys(undefined, {
        includeStale: true,
        timeoutMs: Math.min(timeoutMs ?? emptyCheckMs, emptyCheckMs),
      })) === false
    const isUnmatched = warning !== undefined && (await hasKeys(prefix, { includeStale: true })) === false
    if (isUnmatched && prefix?.endsWith('*'))
      throw new RingholdError('RINGHOLD_BAD_OPTION', {
        detail: `no key starts with ${JSON.stringify(prefix)}`,
        advice: '--prefix is literal text, not a pattern, so leave out the "*".',
      })
    await target.clear({ ...selection, timeoutMs })
    return { wasEmpty, isUnmatched, keptGroups: prefix !== undefined && (await hasKeys(groupPrefix)) }
  })
  if (isUnmatched) context.warn(warning)
  if (prefix !== undefined && keptStartOf(prefix) !== prefix)
    context.warn(
      'keys of over 512 bytes were compared only with the first 447 bytes of the prefix, because no more of them is stored',
    )
  const what = prefix === undefined ? 'all keys' : `all keys with the prefix ${JSON.stringify(prefix)}`
  const exception = keptGroups
    ? ', except Redis keys that are grouped by hash tag; delete those with SCAN and DEL on the Redis port'
    : ''
  const hint = wasEmpty ? ', which was empty or never existed; `ringhold caches` lists the caches' : ''
  return {
    document: { cache, prefix, cleared: true, ...(keptGroups && { keptGroups }) },
    note:
      wasEmpty || isUnmatched
        ? `deleted no keys in cache "${cache}"${hint}`
        : `deleted ${what} in cache "${cache}"${exception}`,
  }
}

/** `ringhold clear` deletes all keys in a cache, or all keys with a prefix. */
import type { Cache, KeysOptions } from '@ringhold/sdk'
import { checkCacheName, RingholdError } from '@ringhold/sdk/internal/protocol'
import type { Command } from 'commander'
import { examples } from '../arguments.ts'
import type { Context, Shell } from '../context.ts'
import { groupPrefix } from '../fleet/key-type.ts'
import { withCache } from '../fleet/with-cache.ts'
import { keptStartOf, reachesHash, skippedText, unmatchedPrefixWarning } from '../key-pattern.ts'
import type { Report } from '../output/report.ts'
import { matchingKeys, type Selection } from './keys.ts'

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
  const { wasEmpty, isUnmatched, skipped, keptGroups } = await withCache(context, cache, async (target) => {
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
    const isUnmatched =
      warning !== undefined && (await hasKeys(prefix && keptStartOf(prefix), { includeStale: true })) === false
    if (isUnmatched && prefix?.endsWith('*'))
      throw new RingholdError('RINGHOLD_BAD_OPTION', {
        detail: `no key starts with ${JSON.stringify(prefix)}`,
        advice: '--prefix is literal text, not a pattern, so leave out the "*".',
      })
    let skipped = 0
    if (prefix !== undefined && reachesHash(prefix)) skipped = await deleteByName(target, prefix)
    else await target.clear({ ...selection, timeoutMs })
    return { wasEmpty, isUnmatched, skipped, keptGroups: prefix !== undefined && (await hasKeys(groupPrefix)) }
  })
  if (isUnmatched) context.warn(warning)
  if (skipped > 0) context.warn(`${skippedText(skipped)}; use a shorter prefix, or a whole key as the prefix`)
  const all = skipped > 0 ? 'the other keys' : 'all keys'
  const what = prefix === undefined ? all : `${all} with the prefix ${JSON.stringify(prefix)}`
  const exception = keptGroups
    ? ', except Redis keys that are grouped by hash tag; delete those with SCAN and DEL on the Redis port'
    : ''
  const hint = wasEmpty ? ', which was empty or never existed; `ringhold caches` lists the caches' : ''
  return {
    document: { cache, prefix, cleared: true, ...(skipped > 0 && { skipped }), ...(keptGroups && { keptGroups }) },
    note:
      wasEmpty || isUnmatched
        ? `deleted no keys in cache "${cache}"${hint}`
        : `deleted ${what} in cache "${cache}"${exception}`,
  }
}

/**
 * Deletes the keys that certainly start with a prefix, and returns the number of shortened keys that it cannot judge.
 * The SDK's `clear` rejects a prefix above 447 bytes, and would compare a shorter one with the hash.
 */
async function deleteByName(target: Cache, prefix: string): Promise<number> {
  // The prefix may be a whole long key, which the listing cannot recognize.
  await target.delete(prefix)
  let skipped = 0
  const keys: string[] = []
  for await (const key of matchingKeys(target, { prefix, stale: true }, { onUnknown: () => skipped++ })) keys.push(key)
  await target.deleteMany(keys)
  return skipped
}

/** `ringhold dump` exports one cache as JSON Lines, which `ringhold restore` reads from stdin. */
import { checkCacheName } from '@ringhold/sdk/internal/protocol'
import type { Command } from 'commander'
import { examples } from '../arguments.ts'
import { failureOf, readFleet } from '../backup/read-fleet.ts'
import type { Context, Shell } from '../context.ts'
import { lineOf } from '../fleet/entry-document.ts'
import {
  KeyPattern,
  keptStartOf,
  patternOfPrefix,
  reachesHash,
  skippedText,
  unmatchedPrefixWarning,
} from '../key-pattern.ts'
import { BatchedOutput } from '../output/batched-output.ts'
import { plural } from '../output/format.ts'
import type { Report } from '../output/report.ts'
import { progressBar } from '../output/terminal.ts'
import type { Selection } from './keys.ts'

export function addDump(program: Command, shell: Shell): void {
  program
    .command('dump')
    .summary('export one cache to stdout as JSON Lines')
    .description(
      'Writes every entry of one cache to stdout, one JSON object per line. `ringhold restore < FILE` loads it again. To save all caches, use `ringhold backup`.',
    )
    .option('--cache <name>', 'cache name', 'default')
    .option('--prefix <text>', 'export only keys that start with this prefix')
    .addHelpText('before', examples('ringhold dump > cache.jsonl', 'ringhold dump --cache sessions --prefix user:'))
    .action((options: Selection, command: Command) =>
      shell.run(command, (context) => dump(context, options, command.getOptionValueSource('cache') === 'cli')),
    )
}

/**
 * Writes a cache's entries to stdout. Entries that are deleted or expire during the dump are skipped. Rejects with
 * RINGHOLD_INCOMPLETE if the output may lack any other entry.
 */
async function dump(context: Context, { cache, prefix }: Selection, isCacheNamed: boolean): Promise<Report> {
  checkCacheName(cache)
  let bar: ReturnType<typeof progressBar>
  let entries = 0
  const pattern = prefix !== undefined && reachesHash(prefix) ? new KeyPattern(patternOfPrefix(prefix)) : undefined
  // A key is listed again if the fleet changes during the dump.
  const skipped = new Set<string>()
  const output = new BatchedOutput(context.terminal.stdout)
  try {
    const warnings = await readFleet({
      access: context,
      caches: [cache],
      prefix: prefix && keptStartOf(prefix),
      includesStale: false,
      retryMs: context.convergenceTimeoutMs,
      onStart: (start) => {
        bar = progressBar(context, start.entries)
      },
      read: async (target, key) => {
        const verdict = pattern?.judge(key) ?? 'match'
        if (verdict === 'unknown') skipped.add(key)
        if (verdict !== 'match') return undefined
        const askedAt = Date.now()
        const entry = await target.getBytes(key)
        return entry && { ...entry, askedAt }
      },
      onEntry: (_cache, key, entry) => {
        entries++
        bar?.increment()
        return output.add(`${lineOf(key, entry, entry.askedAt)}\n`)
      },
    }).finally(() => output.flush())
    if (skipped.size > 0) context.warn(skippedText(skipped.size))
    else if (entries === 0) context.warn(unmatchedPrefixWarning(prefix))
    const hint = isCacheNamed ? '' : '; other caches are not included, but `ringhold backup FILE` saves all of them'
    const summary = `dumped ${plural(entries, 'entry', 'entries')} from cache "${cache}"${hint}`
    return { note: [...warnings.map((warning) => `warning: ${warning}`), summary].join('\n') }
  } catch (error) {
    throw failureOf(error, { hasStarted: entries > 0, outcome: 'the dump is incomplete' })
  } finally {
    bar?.stop()
  }
}

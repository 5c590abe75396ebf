/** `ringhold ttl` prints a key's remaining TTL. */
import { checkCacheName, checkKey } from '@ringhold/sdk/internal/protocol'
import type { Command } from 'commander'
import { examples } from '../arguments.ts'
import type { Context, Shell } from '../context.ts'
import { warnIfStale } from '../fleet/stale-entries.ts'
import { withCache } from '../fleet/with-cache.ts'
import { durationText } from '../output/format.ts'
import { notFoundReport, type Report } from '../output/report.ts'

export function addTtl(program: Command, shell: Shell): void {
  program
    .command('ttl')
    .summary("print a key's remaining TTL")
    .description(
      'Prints the time until a key expires, such as 4m30s, or "none" if it never expires. --json gives the time in milliseconds. Exits with code 3 if the key does not exist.',
    )
    .argument('<key>')
    .option('--cache <name>', 'cache name', 'default')
    .addHelpText('before', examples('ringhold ttl user:42', 'ringhold ttl 6e1c --cache sessions --json | jq .ttlMs'))
    .action((key: string, options: { cache: string }, command: Command) =>
      shell.run(command, (context) => readTtl(context, key, options.cache)),
    )
}

async function readTtl(context: Context, key: string, cache: string): Promise<Report> {
  checkKey(key)
  checkCacheName(cache)
  const entry = await withCache(context, cache, (target) => target.getBytes(key))
  const document = { cache, key, found: entry !== undefined, ttlMs: entry?.ttlMs }
  if (entry === undefined) {
    await warnIfStale(context, cache, key)
    return notFoundReport(document)
  }
  const { ttlMs } = entry
  if (ttlMs === undefined) return { document, text: 'none' }
  return { document, text: durationText(ttlMs < 1_000 ? Math.ceil(ttlMs) : Math.round(ttlMs / 1_000) * 1_000) }
}

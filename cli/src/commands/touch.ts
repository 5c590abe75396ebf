/** `ringhold touch` changes a key's TTL. */
import { checkCacheName, checkKey, checkTtlMs, RingholdError, ttlMsMax } from '@ringhold/sdk/internal/protocol'
import { type Command, Option } from 'commander'
import { DurationOption, examples } from '../arguments.ts'
import type { Context, Shell } from '../context.ts'
import { warnIfStale } from '../fleet/stale-entries.ts'
import { withCache } from '../fleet/with-cache.ts'
import type { Report } from '../output/report.ts'
import { notFoundReport } from '../output/report.ts'

interface TouchOptions {
  readonly cache: string
  readonly ttlMs?: number
  readonly defaultTtl?: boolean
}

export function addTouch(program: Command, shell: Shell): void {
  program
    .command('touch')
    .summary("change a key's TTL")
    .description(
      'Sets a new TTL on a key, counted from now. It needs --ttl, --ttl-ms or --default-ttl. Exits with code 3 if the key does not exist.',
    )
    .argument('<key>')
    .option('--cache <name>', 'cache name', 'default')
    .option('--ttl-ms <ms>', 'TTL in milliseconds', Number)
    .addOption(new DurationOption('ttl', { maxMs: ttlMsMax }))
    .addOption(
      new Option('--default-ttl', "apply the cache's default TTL, or remove the expiry if there is none").conflicts([
        'ttl',
        'ttlMs',
      ]),
    )
    .addHelpText('before', examples('ringhold touch session:6e1c --ttl 60s'))
    .action((key: string, options: TouchOptions, command: Command) =>
      shell.run(command, (context) => touch(context, { key, ...options })),
    )
}

export async function touch(context: Context, request: TouchOptions & { key: string }): Promise<Report> {
  const { key, cache, ttlMs, defaultTtl } = request
  checkKey(key)
  checkCacheName(cache)
  if (ttlMs !== undefined) checkTtlMs(ttlMs, Date.now)
  else if (!defaultTtl) {
    throw new RingholdError('RINGHOLD_BAD_OPTION', {
      detail: 'the new TTL is missing',
      advice: "Add --ttl, or --default-ttl to apply the cache's default TTL or else remove the expiry.",
    })
  }
  const touched = await withCache(context, cache, (target) => target.touch(key, { ttlMs: ttlMs ?? null }))
  const document = { cache, key, touched, ttlMs }
  if (!touched) {
    await warnIfStale(context, cache, key)
    return notFoundReport(document)
  }
  return {
    document,
    note: `${JSON.stringify(key)} ${ttlMs === undefined ? "now has the cache's default TTL, or no expiry" : `expires in ${ttlMs} ms`}`,
  }
}

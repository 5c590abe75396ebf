/** `ringhold touch` changes a key's TTL. */
import { checkCacheName, checkKey, checkTtlMs } from '@ringhold/sdk/protocol'
import type { Command } from 'commander'
import type { Context, Shell } from '../context.ts'
import { withCache } from '../fleet/with-cache.ts'
import { absentReport } from '../output/absent.ts'
import { examples } from '../output/examples.ts'
import type { Report } from '../output/report.ts'

interface TouchOptions {
  readonly cache: string
  readonly ttlMs?: number
}

export function addTouch(program: Command, shell: Shell): void {
  program
    .command('touch')
    .summary("change a key's TTL")
    .description(
      "Sets a new TTL on a key, counted from now. Without --ttl-ms, it applies the cache's default TTL, or removes the expiry if there is none. Exits with code 3 if the key does not exist.",
    )
    .argument('<key>')
    .option('--cache <name>', 'cache name', 'default')
    .option('--ttl-ms <ms>', "TTL in milliseconds (default: the cache's default TTL, or no expiry)", Number)
    .addHelpText('before', examples('ringhold touch session:6e1c --ttl-ms 60000'))
    .action((key: string, options: TouchOptions, command: Command) =>
      shell.run(command, (context) => touch(context, { key, ...options })),
    )
}

export async function touch(context: Context, wish: TouchOptions & { key: string }): Promise<Report> {
  const { key, cache, ttlMs } = wish
  checkKey(key)
  checkCacheName(cache)
  if (ttlMs !== undefined) checkTtlMs(ttlMs)
  const touched = await withCache(context, cache, (target) => target.touch(key, { ttlMs }))
  const document = { cache, key, touched, ttlMs }
  if (!touched) return absentReport(document)
  return {
    document,
    note: `${JSON.stringify(key)} ${ttlMs === undefined ? "now has the cache's default TTL, or no expiry" : `expires in ${ttlMs} ms`}`,
  }
}

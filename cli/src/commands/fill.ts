/** `ringhold fill` writes test entries through the SDK, as an application would. */
import { checkCacheName, checkKey, checkTtlMs, highestLimits, ttlMsMax } from '@ringhold/sdk/internal/protocol'
import type { Command } from 'commander'
import { DurationOption, examples, integerInRange } from '../arguments.ts'
import type { Context, Shell } from '../context.ts'
import { exitCodes } from '../exit-code.ts'
import { type FillPlan, fill, keyOf } from '../fleet/fill-run.ts'
import { withCache } from '../fleet/with-cache.ts'
import { countText, plural, secondsText } from '../output/format.ts'
import type { Report } from '../output/report.ts'
import { progressBar } from '../output/terminal.ts'

interface FillOptions extends Omit<FillPlan, 'entries'> {
  readonly cache: string
  readonly ttlMs?: number
}

const entriesMax = 100_000_000
const concurrencyMax = 10_000

export function addFill(program: Command, shell: Shell): void {
  program
    .command('fill')
    .summary('write test entries')
    .description(
      'Writes the keys <prefix>1 to <prefix>N through the SDK. The keys and values are the same on every run. Counts failed writes, and exits with code 1 if there were any.',
    )
    .argument('<count>', 'number of entries', integerInRange(1, entriesMax))
    .option('--cache <name>', 'cache name', 'default')
    .option('--value-bytes <count>', 'size of each value in bytes', integerInRange(0, highestLimits.valueBytesMax), 100)
    .option('--prefix <text>', 'key prefix', 'key:')
    .option('--concurrency <count>', 'number of concurrent writes', integerInRange(1, concurrencyMax), 64)
    .option('--ttl-ms <ms>', "TTL in milliseconds (default: the cache's default TTL, or no expiry)", Number)
    .addOption(new DurationOption('ttl', { maxMs: ttlMsMax }))
    .addHelpText(
      'before',
      examples('ringhold fill 5000', 'ringhold fill 100000 --cache load --value-bytes 1000 --ttl 60s'),
    )
    .action((entries: number, options: FillOptions, command: Command) =>
      shell.run(command, (context) => fillFleet(context, { entries, ...options })),
    )
}

/** Writes the planned entries and reports the throughput and the failures. */
export async function fillFleet(context: Context, plan: FillPlan & FillOptions): Promise<Report> {
  const { cache, ttlMs, entries } = plan
  checkCacheName(cache)
  checkKey(keyOf(plan, entries))
  if (ttlMs !== undefined) checkTtlMs(ttlMs, Date.now)
  const options = ttlMs === undefined ? {} : { ttlMs }
  const bar = progressBar(context, entries)
  const startedAt = performance.now()
  const result = await withCache(context, cache, (target) =>
    fill(plan, {
      set: (key, value) => target.set(key, value, options),
      onProgress: (done) => bar?.update(done),
    }),
  ).finally(() => bar?.stop())
  const ms = Math.max(1, Math.round(performance.now() - startedAt))
  const perSecond = Math.round((entries * 1000) / ms)
  return {
    document: { cache, entries, ...result, ms, perSecond },
    text: `${plural(result.stored, 'entry', 'entries')} stored in cache "${cache}" in ${secondsText(ms)} (${countText(perSecond)} ops/s), ${countText(result.failed)} failed`,
    ...(result.failed > 0 && { note: failuresText(result.failures), exitCode: exitCodes.failure }),
  }
}

function failuresText(failures: Readonly<Record<string, number>>): string {
  return Object.entries(failures)
    .map(([code, count]) => `${code}: ${countText(count)}`)
    .join('\n')
}

/** `ringhold incr` increments a counter. */
import { checkCacheName, checkKey, checkTtlMs, ttlMsMax } from '@ringhold/sdk/internal/protocol'
import { Argument, type Command, InvalidArgumentError } from 'commander'
import { DurationOption, examples } from '../arguments.ts'
import type { Context, Shell } from '../context.ts'
import { withCache } from '../fleet/with-cache.ts'
import type { Report } from '../output/report.ts'

interface IncrOptions {
  readonly cache: string
  readonly ttlMs?: number
}

export function addIncr(program: Command, shell: Shell): void {
  program
    .command('incr')
    .summary('increment a counter')
    .description('Atomically adds to an integer value and prints the result. A missing key counts as 0.')
    .argument('<key>')
    .addArgument(
      new Argument('[by]', 'amount to add; put -- before a negative number').argParser(integer).default(1n, '1'),
    )
    .option('--cache <name>', 'cache name', 'default')
    .option(
      '--ttl-ms <ms>',
      "TTL in milliseconds if the counter is created (default: the cache's default TTL, or no expiry)",
      Number,
    )
    .addOption(new DurationOption('ttl', { maxMs: ttlMsMax }))
    .addHelpText('before', examples('ringhold incr visits', 'ringhold incr --ttl 60s -- stock:17 -3'))
    .action((key: string, by: bigint, options: IncrOptions, command: Command) =>
      shell.run(command, (context) => increment(context, { key, by, ...options })),
    )
}

export async function increment(context: Context, request: IncrOptions & { key: string; by: bigint }): Promise<Report> {
  const { key, by, cache, ttlMs } = request
  checkKey(key)
  checkCacheName(cache)
  if (ttlMs !== undefined) checkTtlMs(ttlMs, Date.now)
  const count = await withCache(context, cache, (target) => target.increment(key, by, { ttlMs }))
  return { document: { cache, key, ...count }, text: String(count.value) }
}

function integer(text: string): bigint {
  if (/^[+-]?\d{1,19}$/.test(text)) return BigInt(text.replace('+', ''))
  throw new InvalidArgumentError('Expected an integer.')
}

/** `ringhold incr`: adds to a number. */
import { checkCacheName, checkKey, checkTtlMs } from '@ringhold/sdk/protocol'
import { Argument, type Command, InvalidArgumentError } from 'commander'
import type { Context, Shell } from '../context.ts'
import { withCache } from '../fleet/with-cache.ts'
import { examples } from '../output/examples.ts'
import type { Report } from '../output/report.ts'

interface IncrOptions {
  readonly cache: string
  readonly ttlMs?: number
}

export function addIncr(program: Command, shell: Shell): void {
  program
    .command('incr')
    .summary('add to a number')
    .description('Adds to a whole number, 0 where there is none, and prints what it has become.')
    .argument('<key>')
    .addArgument(
      new Argument('[by]', 'the amount to add; put -- before a negative one').argParser(integer).default(1n, '1'),
    )
    .option('--cache <name>', 'the cache', 'default')
    .option('--ttl-ms <ms>', 'milliseconds to live, for a number that is created (default: for ever)', Number)
    .addHelpText('before', examples('ringhold incr visits', 'ringhold incr --ttl-ms 60000 -- stock:17 -3'))
    .action((key: string, by: bigint, options: IncrOptions, command: Command) =>
      shell.run(command, (context) => increment(context, { key, by, ...options })),
    )
}

/** increment adds to one number at its owner. */
export async function increment(context: Context, wish: IncrOptions & { key: string; by: bigint }): Promise<Report> {
  const { key, by, cache, ttlMs } = wish
  checkKey(key)
  checkCacheName(cache)
  if (ttlMs !== undefined) checkTtlMs(ttlMs)
  const count = await withCache(context, cache, (target) => target.increment(key, by, { ttlMs }))
  return { document: { cache, key, ...count }, text: String(count.value) }
}

function integer(text: string): bigint {
  if (/^[+-]?\d{1,19}$/.test(text)) return BigInt(text.replace('+', ''))
  throw new InvalidArgumentError('It takes a whole number.')
}

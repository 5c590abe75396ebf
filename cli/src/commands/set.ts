/** `ringhold set` stores a value, either an argument as text or stdin as bytes. */
import { checkCacheName, checkKey, checkTtlMs, highestLimits, ttlMsMax } from '@ringhold/sdk/internal/protocol'
import type { Command } from 'commander'
import { DurationOption, examples, repeated, tagListWarning } from '../arguments.ts'
import type { Context, Shell } from '../context.ts'
import { withCache } from '../fleet/with-cache.ts'
import type { Report } from '../output/report.ts'
import { contentOfArgument, contentTypeHelp } from '../stdin.ts'

interface SetOptions {
  readonly cache: string
  readonly ttlMs?: number
  readonly contentType?: string
  readonly tag?: readonly string[]
}

/** Limits the memory used for reading stdin. The nodes enforce the actual limit on value size. */
const stdinBytesMax = highestLimits.valueBytesMax

export function addSet(program: Command, shell: Shell): void {
  program
    .command('set')
    .summary('store a value')
    .description('Stores a value under a key. Pass - as the value to read raw bytes from stdin.')
    .argument('<key>')
    .argument('<value>', 'text to store, or - to read from stdin')
    .option('--cache <name>', 'cache name', 'default')
    .option('--ttl-ms <ms>', "TTL in milliseconds (default: the cache's default TTL, or no expiry)", Number)
    .addOption(new DurationOption('ttl', { maxMs: ttlMsMax }))
    .option('--content-type <type>', contentTypeHelp)
    .option('--tag <tag>', 'tag for `ringhold invalidate`; repeat the option for several tags', repeated)
    .addHelpText(
      'before',
      examples(
        'ringhold set greeting Hello',
        'ringhold set page:home - --tag product:1 --tag home < home.html',
        `ringhold set user:42 '{"name":"Ada"}' --content-type application/json --ttl 60s`,
        'ringhold set logo - --cache images --content-type image/png < logo.png',
      ),
    )
    .action((key: string, value: string, options: SetOptions, command: Command) =>
      shell.run(command, (context) => setValue(context, { key, value, ...options })),
    )
}

export async function setValue(
  context: Context,
  request: SetOptions & { key: string; value: string },
): Promise<Report> {
  const { key, cache, ttlMs } = request
  checkKey(key)
  checkCacheName(cache)
  if (ttlMs !== undefined) checkTtlMs(ttlMs, Date.now)
  context.warn(tagListWarning(request.tag))
  const content = await contentOfArgument(request.value, stdinBytesMax, 'RINGHOLD_VALUE_TOO_LARGE')
  const { value } = content
  const { contentType = content.contentType } = request
  const options = { contentType, ...(ttlMs !== undefined && { ttlMs }), ...(request.tag && { tags: request.tag }) }
  const result = await withCache(context, cache, (target) => target.set(key, value, options))
  return {
    document: { cache, key, bytes: value.length, contentType, ttlMs, tags: request.tag, ...result },
    note: `${result.stored && result.created ? 'created' : 'replaced'} ${JSON.stringify(key)} in cache "${cache}" (${value.length} bytes)`,
  }
}

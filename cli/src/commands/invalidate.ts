/** `ringhold invalidate` deletes all entries in a cache that have one of the given tags. */
import { checkCacheName, encodeTag } from '@ringhold/sdk/internal/protocol'
import type { Command } from 'commander'
import { examples, tagListWarning } from '../arguments.ts'
import type { Context, Shell } from '../context.ts'
import { withCache } from '../fleet/with-cache.ts'
import type { Report } from '../output/report.ts'

export function addInvalidate(program: Command, shell: Shell): void {
  program
    .command('invalidate')
    .summary('delete all keys with a tag')
    .description('Deletes all keys in a cache that have at least one of the given tags.')
    .argument('<tag...>')
    .option('--cache <name>', 'cache name', 'default')
    .addHelpText('before', examples('ringhold invalidate product:1', 'ringhold invalidate list shop --cache pages'))
    .action((tags: string[], { cache }: { cache: string }, command: Command) =>
      shell.run(command, (context) => invalidate(context, cache, tags)),
    )
}

export async function invalidate(context: Context, cache: string, tags: readonly string[]): Promise<Report> {
  checkCacheName(cache)
  for (const tag of tags) encodeTag(tag)
  context.warn(tagListWarning(tags))
  await withCache(context, cache, (target) => target.invalidateTag(tags))
  const named = tags.map((tag) => JSON.stringify(tag)).join(' or ')
  return { document: { cache, tags, invalidated: true }, note: `deleted all keys tagged ${named} in cache "${cache}"` }
}

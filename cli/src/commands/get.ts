/** `ringhold get` writes a value's raw bytes to stdout, or a Redis hash, set or sorted set as JSON. */
import {
  checkCacheName,
  checkKey,
  collectionJsonOf,
  collectionTypeOf,
  RingholdError,
} from '@ringhold/sdk/internal/protocol'
import { type Command, Option } from 'commander'
import { examples } from '../arguments.ts'
import { factsOf } from '../console/entry-facts.ts'
import type { Context, Shell } from '../context.ts'
import { contentFieldOf, documentOf } from '../fleet/entry-document.ts'
import { readStale, servedText, warnIfStale } from '../fleet/stale-entries.ts'
import { inspectCache, withCache } from '../fleet/with-cache.ts'
import { isTerminal } from '../output/escaping.ts'
import type { Report } from '../output/report.ts'
import { notFoundReport } from '../output/report.ts'

export function addGet(program: Command, shell: Shell): void {
  program
    .command('get')
    .summary("print a key's value")
    .description(
      "Writes a key's value to stdout unchanged, without a trailing newline. A Redis hash, set or sorted set is written as JSON. On a terminal, control characters are escaped, and a rate limiter is described in words. Exits with code 3 if the key does not exist.",
    )
    .argument('<key>')
    .option('--cache <name>', 'cache name', 'default')
    .option('--node <name>', "read this node's local copy instead of the coordinator's")
    .addOption(
      new Option('--stale', 'also print a stale value of getOrSet, or null for a cached miss').conflicts('node'),
    )
    .addHelpText('before', examples('ringhold get user:42', 'ringhold get logo --cache images > logo.png'))
    .action((key: string, options: GetOptions, command: Command) =>
      shell.run(command, (context) => getValue(context, key, options)),
    )
}

interface GetOptions {
  readonly cache: string
  readonly node?: string
  readonly stale?: boolean
}

/** Reads one key from its coordinator, or from the node given with `--node`. */
export async function getValue(context: Context, key: string, { cache, node, stale }: GetOptions): Promise<Report> {
  checkKey(key)
  checkCacheName(cache)
  const entry = await withCache(context, cache, (target) => target.getBytes(key, { node }))
  if (entry) {
    const document = { cache, key, found: true, ...documentOf(entry), node, role: entry.role }
    const facts = factsOf(entry.value, entry.contentType, entry.ttlMs)
    if (facts?.type === 'limiter' && isTerminal(context.terminal.stdout))
      return { document, text: ['Rate limiter', ...facts.rows.map((row) => row.join(': '))].join('\n') }
    const type = collectionTypeOf(entry.contentType)
    if (type === undefined) return { document, text: entry.value }
    const json = collectionJsonOf(type, entry.value)
    const detail = `the value has the content type ${type.contentType}, but is not a valid ${type.noun}; \`ringhold dump\` shows its bytes`
    if (json === undefined) throw new RingholdError(type.error, { detail })
    return { document: { ...document, [type.elements]: JSON.parse(json) }, text: Buffer.from(json) }
  }
  const kept = stale ? await inspectCache(context, cache, (target) => readStale(target, key)) : undefined
  if (kept !== undefined) {
    const { value, ...facts } = kept
    context.warn(servedText(kept))
    return {
      document: { cache, key, found: true, ...contentFieldOf(value), bytes: value.length, ...facts },
      text: value,
    }
  }
  if (!stale && node === undefined) await warnIfStale(context, cache, key)
  const absent = { cache, key, found: false, node }
  return notFoundReport(absent)
}

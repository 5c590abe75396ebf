/** `ringhold keys` and `ringhold count` list and count the keys in a cache. */
import { biggestKeysMax, prefixesMax } from '@ringhold/cache-node/internal/key-sizes'
import type { Cache } from '@ringhold/sdk'
import { checkCacheName, RingholdError } from '@ringhold/sdk/internal/protocol'
import { type Command, Option } from 'commander'
import { examples, integerInRange } from '../arguments.ts'
import type { Context, Shell } from '../context.ts'
import { keyTypeOf } from '../fleet/key-type.ts'
import { readStale, type StaleEntry, staleCheckMs, stateLabels } from '../fleet/stale-entries.ts'
import { inspectCache } from '../fleet/with-cache.ts'
import {
  KeyPattern,
  keptStartOf,
  patternOfPrefix,
  reachesHash,
  skippedText,
  unmatchedPrefixWarning,
} from '../key-pattern.ts'
import { BatchedOutput } from '../output/batched-output.ts'
import { isTerminal } from '../output/escaping.ts'
import { jsonLine, type Report } from '../output/report.ts'
import { printable } from '../output/terminal.ts'
import { showKeySizes } from './key-sizes.ts'

/** The keys that a command applies to: a whole cache, or only its keys with a prefix. */
export interface Selection {
  readonly cache: string
  readonly prefix?: string
}

interface Search extends Selection {
  readonly pattern: string | undefined
  readonly types?: boolean
  readonly stale?: boolean
}

interface KeysOptions extends Selection {
  readonly biggest?: number
  readonly byPrefix?: number
  readonly stale?: boolean
  readonly types?: boolean
}

/** A line of the listing. It has the two types only if they were requested. */
interface ListedKey {
  readonly key: string
  readonly type?: string
  readonly contentType?: string
  readonly state?: StaleEntry['state']
}

/** The number of values that `--types` reads at once. Each can be several MiB large. */
const concurrentReads = 16
/** The number of matching keys among which a command looks for stale entries that it has left out. */
export const sampledKeys = 5_000

const patternHelp = 'glob pattern with *, ? and [a-z], as in Redis; quote it so that the shell does not expand it'

export function addKeys(program: Command, shell: Shell): void {
  program
    .command('keys')
    .summary('list the keys in a cache, the largest keys, or the memory by key prefix')
    .description(
      'Lists the keys in a cache, one per line, in no particular order. A key that contains quotes or control characters is printed as a JSON string. With --biggest or --by-prefix, it shows what fills the memory instead, in all readable caches unless --cache is given. That transfers no values, and exits with code 4 if a node or a part of the ring is left out.',
    )
    .argument('[pattern]', patternHelp)
    .option('--cache <name>', 'cache name', 'default')
    .option('--prefix <text>', 'list only keys that start with this prefix')
    .addOption(
      new Option(
        '--types',
        "print each key's type first, such as string, hash, set or zset; reads every value",
      ).conflicts(['biggest', 'byPrefix']),
    )
    .option(
      '--stale',
      'also list the stale values and cached misses of getOrSet; on a terminal, or with --types or --json, reads every value to label them',
    )
    .addOption(countOption('--biggest [count]', 'list the largest keys with their sizes', biggestKeysMax))
    .addOption(countOption('--by-prefix [count]', 'list the key prefixes that take the most memory', prefixesMax))
    .addHelpText(
      'before',
      examples(
        'ringhold keys',
        "ringhold keys 'user:*'",
        "ringhold keys 'cart:*' --types",
        'ringhold keys --cache sessions --prefix user: | wc -l',
        "ringhold keys 'page:*:de' --stale",
        'ringhold keys --biggest 20',
        'ringhold keys --by-prefix --prefix user:',
      ),
    )
    .action((pattern: string | undefined, options: KeysOptions, command: Command) =>
      shell.run(command, async (context) => {
        const { prefix, biggest = 0, byPrefix: prefixes = 0 } = options
        if (biggest + prefixes === 0) return listKeys(context, { pattern, ...options })
        if (pattern !== undefined) {
          const detail = `--biggest and --by-prefix do not accept the pattern ${JSON.stringify(pattern)}; select keys with --prefix`
          throw new RingholdError('RINGHOLD_BAD_OPTION', { detail })
        }
        const cache = command.getOptionValueSource('cache') === 'default' ? undefined : options.cache
        return showKeySizes(context, { cache, prefix, biggest, prefixes })
      }),
    )
}

function countOption(flags: string, description: string, max: number): Option {
  return new Option(flags, description).preset(20).argParser((count) => integerInRange(1, max)(String(count)))
}

export function addCount(program: Command, shell: Shell): void {
  program
    .command('count')
    .summary('count the keys in a cache')
    .description('Counts the keys in a cache. Each key counts once, regardless of the replication factor.')
    .argument('[pattern]', patternHelp)
    .option('--cache <name>', 'cache name', 'default')
    .option('--prefix <text>', 'count only keys that start with this prefix')
    .option('--stale', 'also count the stale values and cached misses of getOrSet')
    .addHelpText('before', examples('ringhold count', 'ringhold count --cache sessions --prefix user:'))
    .action((pattern: string | undefined, options: Selection, command: Command) =>
      shell.run(command, (context) => countKeys(context, { pattern, ...options })),
    )
}

/** Streams a cache's keys to stdout, one per line. With `--json`, each line is a JSON object. */
export async function listKeys(context: Context, search: Search): Promise<Report> {
  const { cache, pattern } = search
  checkCacheName(cache)
  const { stdout } = context.terminal
  const output = new BatchedOutput(stdout)
  let isEmpty = true
  let skipped = 0
  await inspectCache(context, cache, async (target) => {
    const print = (listed: ListedKey) => {
      isEmpty = false
      const type = listed.type === undefined ? '' : `${(listed.state ?? listed.type).padEnd(7)} `
      const label = listed.state === undefined || search.types ? '' : `  (${stateLabels[listed.state]})`
      return output.add(context.format === 'json' ? jsonLine(listed) : `${type}${printable(listed.key)}${label}\n`)
    }
    const keys = matchingKeys(target, search, { onUnknown: () => skipped++ })
    const isLabelled = search.stale && (context.format === 'json' || isTerminal(stdout))
    try {
      if (search.types || isLabelled) for await (const listed of described(target, keys, search)) await print(listed)
      else for await (const key of keys) await print({ key })
    } finally {
      await output.flush()
    }
    await warnOfStale(context, target, search)
  })
  if (skipped > 0) context.warn(skippedText(skipped))
  else if (isEmpty && pattern === undefined) context.warn(unmatchedPrefixWarning(search.prefix))
  const isExact = pattern !== undefined && skipped === 0 && new KeyPattern(pattern).isLiteral
  return isEmpty && isExact
    ? { note: 'No key has exactly this name. To search by prefix, end the pattern with *.' }
    : {}
}

export async function countKeys(context: Context, search: Search): Promise<Report> {
  const { cache, prefix, pattern } = search
  checkCacheName(cache)
  let skipped = 0
  const count = await inspectCache(context, cache, async (target) => {
    let matches = 0
    if (pattern === undefined && !search.stale && !reachesHash(prefix ?? ''))
      matches = await target.count({ prefix, timeoutMs: context.explicitTimeoutMs })
    else for await (const _key of matchingKeys(target, search, { onUnknown: () => skipped++ })) matches++
    await warnOfStale(context, target, search)
    return matches
  })
  if (skipped > 0) context.warn(skippedText(skipped))
  else if (count === 0 && pattern === undefined) context.warn(unmatchedPrefixWarning(prefix))
  return { document: { cache, prefix, pattern, count, ...(skipped > 0 && { skipped }) }, text: String(count) }
}

/** Warns if a search has left out entries that can still be served. It compares only the start of a long listing. */
async function warnOfStale(context: Context, target: Cache, search: Search): Promise<void> {
  if (search.stale) return
  const signal = AbortSignal.timeout(staleCheckMs)
  const sample = async (stale: boolean) => {
    const keys = new Set<string>()
    for await (const key of matchingKeys(target, { ...search, stale }, { signal }))
      if (keys.add(key).size === sampledKeys) break
    return keys
  }
  try {
    const [all, fresh] = await Promise.all([sample(true), sample(false)])
    for (const key of all)
      if (!fresh.has(key) && (await readStale(target, key, signal)))
        return context.warn('stale values or cached misses that getOrSet can still serve are left out; add --stale')
  } catch {
    // The command's own result is complete, so a failed check must not fail it.
  }
}

/** Yields the keys that have the prefix and match the pattern. Nodes filter by prefix, and the CLI does the rest. */
export async function* matchingKeys(
  target: Cache,
  { prefix, pattern = '*', stale }: Partial<Search>,
  { signal, onUnknown }: { readonly signal?: AbortSignal; readonly onUnknown?: () => void },
): AsyncGenerator<string> {
  const glob = new KeyPattern(pattern)
  const globs = pattern === '*' ? [] : [glob]
  if (prefix !== undefined && reachesHash(prefix)) globs.push(new KeyPattern(patternOfPrefix(prefix)))
  for await (const key of target.keys({
    prefix: prefix === undefined ? glob.storedPrefix || undefined : keptStartOf(prefix),
    includeStale: stale,
    signal,
  })) {
    const verdicts = globs.map((each) => each.judge(key))
    if (verdicts.includes('mismatch')) continue
    if (verdicts.includes('unknown')) onUnknown?.()
    else yield key
  }
}

/** Yields the keys with their states and requested types, and leaves out those that no longer exist. */
async function* described(
  target: Cache,
  keys: AsyncIterable<string>,
  { types, stale }: Search,
): AsyncGenerator<ListedKey> {
  const read = async (key: string): Promise<ListedKey[]> => {
    const entry = (await target.getBytes(key)) ?? (stale ? await readStale(target, key) : undefined)
    if (entry === undefined) return []
    const { contentType } = entry
    return [
      {
        key,
        ...(types && { type: keyTypeOf(contentType), contentType }),
        ...('state' in entry && { state: entry.state }),
      },
    ]
  }
  const waiting: string[] = []
  const readWaiting = async () => (await Promise.all(waiting.splice(0).map(read))).flat()
  for await (const key of keys) if (waiting.push(key) === concurrentReads) yield* await readWaiting()
  yield* await readWaiting()
}

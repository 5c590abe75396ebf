/** `ringhold misses` shows why the reads of each cache have missed in the last minutes. */
import type { Command } from 'commander'
import { examples } from '../arguments.ts'
import type { Context, Shell } from '../context.ts'
import { causeTitles, missCauses } from '../diagnosis/miss-causes.ts'
import { type MissGroup, noPrefixText } from '../diagnosis/miss-prefixes.ts'
import { type CacheMisses, type FleetMisses, gatherMisses, missDetailNotes } from '../diagnosis/misses.ts'
import { coverageOf } from '../diagnosis/missing-nodes.ts'
import { countText, durationText, percentText } from '../output/format.ts'
import type { Report } from '../output/report.ts'
import { type Column, tableOf } from '../output/table.ts'
import { printable } from '../output/terminal.ts'

export function addMisses(program: Command, shell: Shell): void {
  program
    .command('misses')
    .summary('explain a low hit ratio: show why recent reads missed')
    .description(
      "Shows each cache's hit ratio over the last five minutes, the share of its misses by cause, and what would help. STALE is the share of the reads that found a stale value, which counts as a hit. DELETED includes invalidated keys, and UNKNOWN keys were never written or are no longer remembered. It covers the whole fleet, and the caches that the access token may read. Exits with code 4 if a member is dead, unreachable or too old to answer.",
    )
    .option('--cache <name>', 'show only this cache, with the key prefixes that miss most')
    .addHelpText(
      'before',
      examples(
        'ringhold misses',
        'ringhold misses --cache sessions',
        "ringhold misses --json | jq '.caches[0].shares'",
      ),
    )
    .action((options: { cache?: string }, command: Command) =>
      shell.run(command, (context) => explainMisses(context, options.cache)),
    )
}

const numberTitles = ['KEYS', 'HIT RATIO', 'STALE', 'MISSES', 'EVICTED', 'EXPIRED', 'DELETED', 'UNKNOWN']
const columns: Column[] = [{ title: 'CACHE' }, ...numberTitles.map((title) => ({ title, align: 'right' as const }))]
const prefixColumns: Column[] = [
  { title: 'SHARE', align: 'right' },
  { title: 'MISSES', align: 'right' },
  { title: 'MAIN CAUSE' },
  { title: 'PREFIX' },
]

async function explainMisses({ seeds, requestOptions }: Context, cache: string | undefined): Promise<Report> {
  const answer = await gatherMisses(seeds, requestOptions, cache)
  const notes = answer.truncated ? ['There are so many caches that rarely read ones are missing or undercounted.'] : []
  const readable = requestOptions.token === undefined ? 'any cache' : 'any cache that this access token may read'
  const subject = cache === undefined ? readable : `the cache ${cache}`
  const text = answer.caches.length === 0 ? `Found no recent reads of ${subject}.` : textOf(answer, cache !== undefined)
  return { document: answer, text, ...coverageOf(answer.missing, [...missDetailNotes(answer), ...notes]) }
}

function textOf({ caches, windowMs }: FleetMisses, isOneCache: boolean): string {
  const advice = caches.flatMap(adviceLinesOf)
  if (advice.length > 0 && !isOneCache) advice.push('Add --cache NAME to see which key prefixes miss most.')
  return [
    `Reads in the last ${durationText(Math.ceil(windowMs / 1_000) * 1_000)}:`,
    tableOf(columns, caches.map(cellsOf)),
    ...caches.flatMap(prefixPartsOf),
    ...(advice.length > 0 ? [advice.join('\n')] : []),
    ...(caches.every(({ misses, stale }) => misses + stale === 0) ? ['No read missed.'] : []),
  ].join('\n\n')
}

function cellsOf({ name, keys, hitRatio, staleRatio, misses, shares }: CacheMisses): string[] {
  const causes = missCauses.map((cause) => shareText(shares[cause]))
  return [name, countText(keys), percentText(hitRatio), shareText(staleRatio), countText(misses), ...causes]
}

function shareText(share: number): string {
  return share === 0 ? '-' : percentText(share)
}

function prefixPartsOf({ prefixes = [], otherPrefixes }: CacheMisses): string[] {
  if (prefixes.length === 0) return otherPrefixes === undefined ? [] : [noPrefixText]
  const rowOf = ({ share, misses, mainCause }: MissGroup, name: string) => [
    percentText(share),
    countText(misses),
    causeTitles[mainCause].toLowerCase(),
    name,
  ]
  const rows = prefixes.map((row) => rowOf(row, printable(row.prefix)))
  if (otherPrefixes !== undefined) rows.push(rowOf(otherPrefixes, '(other)'))
  return ['The prefixes that miss most, estimated from a sample:', tableOf(prefixColumns, rows)]
}

/** Returns the advice for a cache, and then that for the prefixes which miss for other reasons. */
function adviceLinesOf({ name, advice, prefixes = [] }: CacheMisses): string[] {
  if (advice === undefined) return []
  const differing = prefixes.filter((row) => !advice.includes(row.advice ?? ''))
  const lines = [...Map.groupBy(differing, (row) => row.advice)].map(
    ([text, rows]) => `${name} (${rows.map(({ prefix }) => printable(prefix)).join(', ')}): ${text}`,
  )
  return [`${name}: ${advice}`, ...lines]
}

/** `ringhold misses` shows why the reads of each cache have missed in the last minutes. */
import type { Command } from 'commander'
import { examples } from '../arguments.ts'
import type { Context, Shell } from '../context.ts'
import { type CacheMisses, type FleetMisses, gatherMisses, missCauses } from '../diagnosis/misses.ts'
import { coverageOf } from '../diagnosis/missing-nodes.ts'
import { countText, durationText, percentText } from '../output/format.ts'
import type { Report } from '../output/report.ts'
import { type Column, tableOf } from '../output/table.ts'

export function addMisses(program: Command, shell: Shell): void {
  program
    .command('misses')
    .summary('explain a low hit ratio: show why recent reads missed')
    .description(
      "Shows each cache's hit ratio over the last five minutes, the share of its misses by cause, and what would help. DELETED includes invalidated keys, and UNKNOWN keys were never written or are no longer remembered. It covers the whole fleet, and the caches that the access token may read. Exits with code 4 if a member is dead, unreachable or too old to answer.",
    )
    .option('--cache <name>', 'show only this cache')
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

const numberTitles = ['KEYS', 'HIT RATIO', 'MISSES', 'EVICTED', 'EXPIRED', 'DELETED', 'UNKNOWN']
const columns: Column[] = [{ title: 'CACHE' }, ...numberTitles.map((title) => ({ title, align: 'right' as const }))]

async function explainMisses({ seeds, requestOptions }: Context, cache: string | undefined): Promise<Report> {
  const answer = await gatherMisses(seeds, requestOptions, cache)
  const notes = answer.truncated ? ['There are so many caches that rarely read ones are missing or undercounted.'] : []
  const readable = requestOptions.token === undefined ? 'any cache' : 'any cache that this access token may read'
  const text = textOf(answer, cache === undefined ? readable : `the cache ${cache}`)
  return { document: answer, text, ...coverageOf(answer.missing, notes) }
}

function textOf({ caches, windowMs }: FleetMisses, subject: string): string {
  if (caches.length === 0) return `Found no recent reads of ${subject}.`
  const advice = caches.flatMap(({ name, advice }) => (advice === undefined ? [] : `${name}: ${advice}`))
  return [
    `Reads in the last ${durationText(Math.ceil(windowMs / 1_000) * 1_000)}:`,
    tableOf(columns, caches.map(cellsOf)),
    advice.join('\n') || 'No read missed.',
  ].join('\n\n')
}

function cellsOf({ name, keys, hitRatio, misses, shares }: CacheMisses): string[] {
  const causes = missCauses.map((cause) => (shares[cause] === 0 ? '-' : percentText(shares[cause])))
  return [name, countText(keys), percentText(hitRatio), countText(misses), ...causes]
}

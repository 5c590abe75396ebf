/** `ringhold caches` lists the caches of a fleet with their statistics and settings. */
import type { Command } from 'commander'
import { examples } from '../arguments.ts'
import type { Context, Shell } from '../context.ts'
import { exitCodes } from '../exit-code.ts'
import { type CacheTotal, cacheTotalsOf, settingsText } from '../fleet/cache-totals.ts'
import { fetchStats } from '../fleet/node-api.ts'
import { fleetSettingsOf } from '../fleet/node-settings.ts'
import { surveyFleet } from '../fleet/survey.ts'
import { bytesText, countText, percentText } from '../output/format.ts'
import type { Report } from '../output/report.ts'
import { tableOf } from '../output/table.ts'
import { printable } from '../output/terminal.ts'

export function addCaches(program: Command, shell: Shell): void {
  program
    .command('caches')
    .summary('list the caches with their keys, memory, hit ratio and settings')
    .description(
      'Lists every cache that has entries, settings or reads, with totals for the whole fleet. KEYS counts each key once, BYTES includes replicas, and HIT RATIO covers the reads since each node started; `ringhold misses` explains the recent ones. Exits with code 4 if a member is dead or unreachable.',
    )
    .addHelpText('before', examples('ringhold caches', "ringhold caches --json | jq -r '.caches[].name'"))
    .action((_options, command: Command) => shell.run(command, listCaches))
}

const columns = [
  { title: 'CACHE' },
  { title: 'KEYS', align: 'right' },
  { title: 'BYTES', align: 'right' },
  { title: 'HIT RATIO', align: 'right' },
  { title: 'SETTINGS' },
] as const

async function listCaches({ seeds, requestOptions: options }: Context): Promise<Report> {
  const { fleet, members } = await surveyFleet(seeds, options)
  const present = members.filter(({ status }) => status !== 'left')
  const stats = await Promise.all(
    present.map((member) => member.view && fetchStats(member.target, options).catch(() => undefined)),
  )
  const { caches, truncated } = cacheTotalsOf(stats.filter((each) => each !== undefined))
  const unreachable = present.filter((_, at) => stats[at] === undefined).map(({ name }) => name)
  const settings = fleetSettingsOf(stats.filter((each) => each !== undefined))
  const notes = [
    ...settings.refusals.map(({ text, advice }) => `warning: ${printable(text)}. ${advice}`),
    ...(unreachable.length > 0 ? [`The totals leave out ${unreachable.join(', ')}, which did not respond.`] : []),
    ...(truncated
      ? [
          'The nodes list only their largest caches, so a small one may be missing or show too few keys. To count it, run: ringhold stats --cache NAME',
        ]
      : []),
  ]
  return {
    document: { fleet, caches, truncated, unreachable, settings },
    text: caches.length === 0 ? 'No cache has entries, settings or reads.' : tableOf(columns, caches.map(cellsOf)),
    ...(notes.length > 0 && { note: notes.join('\n') }),
    exitCode: unreachable.length === 0 ? exitCodes.ok : exitCodes.degraded,
  }
}

function cellsOf(cache: CacheTotal): string[] {
  const { name, keys, bytes, hitRatio } = cache
  return [
    name,
    countText(keys),
    bytesText(bytes),
    hitRatio === undefined ? '-' : percentText(hitRatio),
    settingsText(cache),
  ]
}

/** `ringhold owner` shows which nodes own a key. It computes the ring locally, as every client does. */

import {
  checkCacheName,
  checkKey,
  defaultLimits,
  longKeyBytesMax,
  ringOf,
  type Topology,
} from '@ringhold/sdk/internal/protocol'
import { hash32, type Ring } from '@ringhold/sdk/ring'
import type { Command } from 'commander'
import { examples } from '../arguments.ts'
import type { Context, Shell } from '../context.ts'
import { fetchStats } from '../fleet/node-api.ts'
import { surveyFleet } from '../fleet/survey.ts'
import type { Report } from '../output/report.ts'
import { tableOf } from '../output/table.ts'
import { printable, statusCell } from '../output/terminal.ts'

export function addOwner(program: Command, shell: Shell): void {
  program
    .command('owner')
    .summary('show which nodes own a key')
    .description(
      'Shows the hash, ring token and owners of a key. The key does not have to exist, and its owners are the same in every cache. If the cache groups by hash tag, it also shows the group in which Redis clients store the key.',
    )
    .argument('<key>')
    .option('--cache <name>', 'cache name', 'default')
    .addHelpText(
      'before',
      examples(
        'ringhold owner user:42',
        "ringhold owner user:42 --json | jq -r '.owners[0].url'",
        "ringhold owner '{ada}:hits' --cache db16",
      ),
    )
    .action((key: string, options: { cache: string }, command: Command) =>
      shell.run(command, (context) => findOwners(context, key, options.cache)),
    )
}

/** Computes a key's owners from the topology of the first responding node, in name order. */
export async function findOwners(context: Context, given: string, cache: string): Promise<Report> {
  checkKey(given, { ...defaultLimits, keyBytesMax: longKeyBytesMax })
  checkCacheName(cache)
  const { members } = await surveyFleet(context.seeds, context.requestOptions)
  const { view, target } = members.find((member) => member.view !== undefined) ?? {}
  if (!view || !target) throw new TypeError('expected the survey to contain at least one topology')
  // The import is lazy, because it would slow down the start of every command.
  const { locationOf } = await import('@ringhold/cache-node/internal/key-location')
  const hasHashTag = locationOf(cache, given, true).group !== undefined
  const stats = hasHashTag ? await fetchStats(target, context.requestOptions, cache) : undefined
  const location = locationOf(cache, given, stats?.caches[cache]?.settings?.groupByHashTag === true)
  const ring = ringOf(view)
  const place = placeOf(view, ring, location.key)
  const group = location.group === undefined ? undefined : placeOf(view, ring, location.group)
  const parts = [
    location.key === given ? [] : `The key is stored as ${printable(location.key)}`,
    group ? `For the SDK, HTTP and the CLI: ${textOf(context, place)}` : textOf(context, place),
    group ? `For Redis clients, in the group ${printable(group.key)}: ${textOf(context, group)}` : [],
  ]
  return {
    document: { ...place, ring: ring.checksum, accordingTo: view.node, ...(group && { group }) },
    text: parts.flat().join('\n\n'),
  }
}

function placeOf({ members }: Topology, ring: Ring, key: string) {
  const token = ring.token(key)
  const owners = ring.owners(token).map((name, rank) => {
    const member = members.find((candidate) => candidate.name === name)
    return { name, role: rank === 0 ? 'coordinator' : 'replica', status: member?.status, url: member?.url }
  })
  return { key, hash: hash32(key, ring.seed), token, owners }
}

function textOf({ paint }: Context, { hash, token, owners }: ReturnType<typeof placeOf>): string {
  const rows = owners.map(({ name, role, status, url }) => [
    name,
    role,
    status ? statusCell(paint, status) : '-',
    url ?? '-',
  ])
  const columns = ['OWNER', 'ROLE', 'STATUS', 'URL'].map((title) => ({ title }))
  return `hash ${hash.toString(16).padStart(8, '0')}, ring token ${token}\n\n${tableOf(columns, rows)}`
}

/** `ringhold stats` shows the entries and bytes on each node, and how evenly they are distributed. */

import type { Status } from '@ringhold/sdk/internal/membership'
import { checkCacheName } from '@ringhold/sdk/internal/protocol'
import type { Command } from 'commander'
import { examples } from '../arguments.ts'
import type { Context, Shell } from '../context.ts'
import { refusedCommandsOf, refusedCommandsText } from '../doctor/refused-commands.ts'
import { exitCodes } from '../exit-code.ts'
import { type HotKey, hotKeysOf, hotKeysText } from '../fleet/hot-keys.ts'
import { fetchStats, type NodeStats, type RequestOptions } from '../fleet/node-api.ts'
import { type PubSubStats, pubSubText } from '../fleet/pubsub-activity.ts'
import { areAllMembersUp, type SurveyedMember, shownStatus, surveyFleet } from '../fleet/survey.ts'
import { type Load, type Moves, movesOf, type Total, totalOf } from '../fleet/totals.ts'
import { bytesText, countText, percentText } from '../output/format.ts'
import type { Report } from '../output/report.ts'
import { tableOf } from '../output/table.ts'
import { type Painter, statusCell } from '../output/terminal.ts'

interface StatsRow extends Pick<NodeStats, 'refusedCommands'> {
  readonly node: string
  readonly status: Status | 'unreachable'
  /** The node's entry and byte counts. Undefined if the node did not respond. */
  readonly load: Load | undefined
  readonly moves: Moves | undefined
  /** Number of ring tokens whose owners are not all known to hold the same entries. */
  readonly underReplicatedTokens: number | undefined
  readonly pubsub?: PubSubStats | undefined
  readonly hotKeys?: readonly HotKey[] | undefined
}

export function addStats(program: Command, shell: Shell): void {
  program
    .command('stats')
    .summary('show entries and memory per node, rebalancing and hot keys')
    .description(
      'Shows how many entries each node coordinates (ENTRIES) and holds as a replica (REPLICAS). During rebalancing, it also shows the ring tokens moving to each node (MOVING), the entries still to transfer (LEFT) and the transfer rate (RATE). Further tables list the hot keys, the refused Redis commands, and the subscribers and messages of each node since it started. CLOSED counts subscribers that read too slowly. Exits with code 4 if a member is dead or unreachable.',
    )
    .option('--cache <name>', 'count only this cache')
    .addHelpText(
      'before',
      examples('ringhold stats', 'ringhold stats --cache sessions', "ringhold stats --json | jq '.total.entries'"),
    )
    .action((options: { cache?: string }, command: Command) =>
      shell.run(command, (context) => countEntries(context, options.cache)),
    )
}

/** Fetches the statistics of every node, for one cache or for all caches, and adds them up. */
export async function countEntries(context: Context, cache: string | undefined): Promise<Report> {
  if (cache !== undefined) checkCacheName(cache)
  const survey = await surveyFleet(context.seeds, context.requestOptions)
  const present = survey.members.filter(({ status }) => status !== 'left')
  const nodes = await Promise.all(present.map((member) => fetchRow(member, cache, context.requestOptions)))
  const { ofMean, ...total } = totalOf(nodes.map(({ load }) => load))
  const moving = movesOf(nodes.map(({ moves }) => moves))
  const underReplicatedTokens = nodes.reduce((sum, node) => sum + (node.underReplicatedTokens ?? 0), 0)
  const hotKeys = hotKeysOf(nodes).filter((hot) => cache === undefined || hot.cache === cache)
  const refusedCommands = refusedCommandsOf(nodes)
  const isHealthy = areAllMembersUp(survey) && nodes.every(({ load }) => load !== undefined)
  return {
    document: {
      fleet: survey.fleet,
      cache,
      nodes: nodes.map(({ load, moves, hotKeys: _hotKeys, refusedCommands: _refused, ...node }, at) => ({
        ...node,
        ...load,
        ofMean: ofMean[at],
        moving: moves,
      })),
      total: { ...total, moving, underReplicatedTokens },
      hotKeys,
      refusedCommands,
    },
    text:
      tableText(nodes, { ...total, ofMean }, context.paint) +
      hotKeysText(hotKeys) +
      refusedCommandsText(refusedCommands) +
      (cache === undefined ? pubSubText(nodes) : ''),
    exitCode: isHealthy ? exitCodes.ok : exitCodes.degraded,
  }
}

async function fetchRow(member: SurveyedMember, cache: string | undefined, asking: RequestOptions): Promise<StatsRow> {
  const { name: node } = member
  const nothing = { load: undefined, moves: undefined, underReplicatedTokens: undefined }
  if (!member.view) return { node, status: shownStatus(member), ...nothing }
  try {
    const stats = await fetchStats(member.target, asking, cache)
    const { underReplicatedTokens } = stats.copies
    return {
      node,
      status: shownStatus(member),
      load: loadOf(stats, cache),
      moves: movesTo(stats),
      underReplicatedTokens,
      pubsub: stats.pubsub,
      hotKeys: stats.hotKeys,
      refusedCommands: stats.refusedCommands,
    }
  } catch {
    // The node stopped responding after the survey. Show it as unreachable, and still report the other nodes.
    return { node, status: 'unreachable', ...nothing }
  }
}

function loadOf({ entries, bytes, caches, copies }: NodeStats, cache: string | undefined): Load {
  if (cache !== undefined) return new Map(Object.entries(caches)).get(cache) ?? { entries: 0, replicas: 0, bytes: 0 }
  return { entries, replicas: copies.entries.replicas + copies.entries.strays, bytes }
}

function movesTo({ copies }: NodeStats): Moves {
  const { tokens, syncingTokens, entriesLeft, pulledBytesPerSecond } = copies
  return {
    tokens: tokens.claiming + tokens.provisional + syncingTokens,
    entries: entriesLeft,
    bytesPerSecond: pulledBytesPerSecond,
  }
}

const columns = [
  { title: 'NODE' },
  { title: 'STATUS' },
  { title: 'ENTRIES', align: 'right' },
  { title: 'VS MEAN', align: 'right' },
  { title: 'REPLICAS', align: 'right' },
  { title: 'BYTES', align: 'right' },
  { title: 'MOVING', align: 'right' },
  { title: 'LEFT', align: 'right' },
  { title: 'RATE', align: 'right' },
] as const

function tableText(nodes: readonly StatsRow[], total: Total, paint: Painter): string {
  const rows = nodes.map(({ node, status, load, moves }, at) => {
    const ofMean = total.ofMean[at]
    return [node, statusCell(paint, status), ...cellsOf(load, ofMean === undefined ? '-' : percentText(ofMean), moves)]
  })
  const sum = cellsOf(total, '', movesOf(nodes.map(({ moves }) => moves)))
  return tableOf(columns, [...rows, ['total', '', ...sum]])
}

function cellsOf(load: Load | undefined, ofMean: string, moves: Moves | undefined): string[] {
  if (load === undefined || moves === undefined) return columns.slice(2).map(() => '-')
  const loads = [countText(load.entries), ofMean, countText(load.replicas), bytesText(load.bytes)]
  return [...loads, countText(moves.tokens), countText(moves.entries), `${bytesText(moves.bytesPerSecond)}/s`]
}

/** Combines the nodes' counts of refused Redis commands into one list for the fleet. */

import type { NodeStats } from '../fleet/node-api.ts'
import { countText } from '../output/format.ts'
import { tableOf } from '../output/table.ts'
import { printable } from '../output/terminal.ts'

export interface RefusedCommand {
  readonly command: string
  readonly count: number
}

/** Adds up each command's count over all nodes, and returns the most frequent command first. */
export function refusedCommandsOf(nodes: readonly Pick<NodeStats, 'refusedCommands'>[]): RefusedCommand[] {
  const sums = new Map<string, number>()
  for (const [command, count] of nodes.flatMap(({ refusedCommands = {} }) => Object.entries(refusedCommands)))
    sums.set(command, (sums.get(command) ?? 0) + count)
  return [...sums].map(([command, count]) => ({ command, count })).sort((a, b) => b.count - a.count)
}

const columns = [{ title: 'REFUSED REDIS COMMAND' }, { title: 'COUNT', align: 'right' }] as const

/** Renders the commands as a table to append below another table. Returns an empty string if there are none. */
export function refusedCommandsText(refused: readonly RefusedCommand[]): string {
  if (refused.length === 0) return ''
  const rows = refused.map(({ command, count }) => [printable(command), countText(count)])
  return `\n\n${tableOf(columns, rows)}`
}

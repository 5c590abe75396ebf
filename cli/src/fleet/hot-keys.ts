/** Combines the hot keys that each node reports for its own clients into one list for the fleet. */
import { countText } from '../output/format.ts'
import { tableOf } from '../output/table.ts'
import { printable } from '../output/terminal.ts'

export interface HotKey {
  readonly cache: string
  readonly key: string
  /** An average over about 20 seconds, in which an operation loses half its weight every 10 seconds. */
  readonly perSecond: number
}

const hotKeysMax = 10

/** Adds up each key's request rate over all nodes, and returns the ten hottest keys. */
export function hotKeysOf(
  nodes: readonly ({ readonly hotKeys?: readonly HotKey[] | undefined } | undefined)[],
): HotKey[] {
  const sums = new Map<string, HotKey>()
  for (const { cache, key, perSecond } of nodes.flatMap((node) => node?.hotKeys ?? [])) {
    const id = `${cache}/${key}`
    sums.set(id, { cache, key, perSecond: (sums.get(id)?.perSecond ?? 0) + perSecond })
  }
  return [...sums.values()].sort((a, b) => b.perSecond - a.perSecond).slice(0, hotKeysMax)
}

const columns = [{ title: 'HOT KEY' }, { title: 'CACHE' }, { title: 'OPS/S OVER ~20s', align: 'right' }] as const

/** Renders the hot keys as a table to append below another table. Returns an empty string if there are none. */
export function hotKeysText(hotKeys: readonly HotKey[]): string {
  if (hotKeys.length === 0) return ''
  const rows = hotKeys.map(({ cache, key, perSecond }) => [printable(key), cache, countText(perSecond)])
  return `\n\n${tableOf(columns, rows)}`
}

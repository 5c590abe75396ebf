/** Adds up the nodes' statistics per cache, for `ringhold caches` and the console's Caches view. */
import { bytesText, durationText, percentText } from '../output/format.ts'
import type { CacheSettings, NodeStats } from './node-api.ts'

export interface CacheTotal {
  readonly name: string
  /** The number of keys. Each key counts once, regardless of the replication factor. */
  readonly keys: number
  /** The memory that the cache uses on all nodes, including replicas. */
  readonly bytes: number
  /** The hits since each node started. */
  readonly hits: number
  readonly misses: number
  /** The fraction of reads that were hits. Undefined if no reads were counted. */
  readonly hitRatio: number | undefined
  /** The settings on the first node that lists the cache. */
  readonly settings: CacheSettings
  /** Whether the nodes that list the cache disagree about its settings. */
  readonly settingsDiffer: boolean
}

export interface CacheTotals {
  /** The caches that have entries, settings or reads, sorted by name. */
  readonly caches: readonly CacheTotal[]
  /** Whether a node listed only its largest caches, so that smaller ones may be missing or undercounted. */
  readonly truncated: boolean
}

type CacheStats = Pick<NodeStats, 'caches' | 'cacheCount' | 'cacheReads'>

export function cacheTotalsOf(nodes: readonly CacheStats[]): CacheTotals {
  const reads = byCache(nodes.map(({ cacheReads }) => cacheReads))
  const stored = byCache(nodes.map(({ caches }) => caches))
  const caches = [...new Set([...stored.keys(), ...reads.keys()])].map((name): CacheTotal => {
    const parts = stored.get(name) ?? []
    const hits = sumOf(reads.get(name) ?? [], 'hits')
    const misses = sumOf(reads.get(name) ?? [], 'misses')
    const settings = parts[0]?.settings ?? {}
    return {
      name,
      keys: sumOf(parts, 'entries'),
      bytes: sumOf(parts, 'bytes'),
      hits,
      misses,
      hitRatio: hits + misses === 0 ? undefined : hits / (hits + misses),
      settings,
      settingsDiffer: parts.some((part) => JSON.stringify(part.settings ?? {}) !== JSON.stringify(settings)),
    }
  })
  return {
    caches: caches.sort((a, b) => (a.name < b.name ? -1 : 1)),
    truncated: nodes.some(({ caches, cacheCount }) => cacheCount > Object.keys(caches).length),
  }
}

/** Describes a cache's settings, as in "TTL 30m, max value 64.0 KiB, memory share 20.0 %". */
export function settingsText({ settings, settingsDiffer }: CacheTotal): string {
  const { ttlMs, valueBytesMax, memoryShare, groupByHashTag } = settings
  const parts = [
    ...(ttlMs === undefined ? [] : [`TTL ${durationText(ttlMs)}`]),
    ...(valueBytesMax === undefined ? [] : [`max value ${bytesText(valueBytesMax)}`]),
    ...(memoryShare === undefined ? [] : [`memory share ${percentText(memoryShare)}`]),
    ...(groupByHashTag ? ['grouped by hash tag'] : []),
  ]
  return `${parts.join(', ') || 'defaults'}${settingsDiffer ? ' (differs between nodes)' : ''}`
}

/** Groups the nodes' records by cache name. */
function byCache<T>(records: readonly Readonly<Record<string, T>>[]): Map<string, T[]> {
  const groups = new Map<string, T[]>()
  for (const [name, part] of records.flatMap((record) => Object.entries(record))) {
    const group = groups.get(name)
    if (group === undefined) groups.set(name, [part])
    else group.push(part)
  }
  return groups
}

function sumOf<Field extends string>(parts: readonly Readonly<Record<Field, number>>[], field: Field): number {
  return parts.reduce((sum, part) => sum + part[field], 0)
}

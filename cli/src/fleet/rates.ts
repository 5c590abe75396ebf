/** Computes per-second rates from the nodes' cumulative counters. */
import type { NodeStats } from './node-api.ts'

const counted = ['hits', 'misses', 'sets', 'deletes', 'evictions'] as const

/** Hits, misses, sets, deletes and evictions per second. */
export type Rates = Readonly<Record<(typeof counted)[number], number>>

/**
 * Computes a node's rates from two readings taken `ms` apart. A counter that decreased means a restart, and counts from
 * 0.
 */
export function ratesOf(before: NodeStats, now: NodeStats, ms: number): Rates {
  const rates = counted.map((name) => {
    const since = now[name] >= before[name] ? before[name] : 0
    return [name, Math.round(((now[name] - since) * 1_000) / ms)]
  })
  return Object.fromEntries(rates) as Rates
}

/** Adds up the rates of several nodes. */
export function sumOf(all: readonly Rates[]): Rates {
  const sums = counted.map((name) => [name, all.reduce((sum, rates) => sum + rates[name], 0)])
  return Object.fromEntries(sums) as Rates
}

/** Computes per-second rates from the nodes' cumulative counters. */
import type { NodeStats } from './node-api.ts'

const counted = ['hits', 'misses', 'sets', 'deletes', 'limiterDenials', 'evictions', 'published', 'delivered'] as const

/** Hits, misses, sets, deletes, denied limiter calls, evictions, and published and delivered messages per second. */
export type Rates = Readonly<Record<(typeof counted)[number], number>>

/**
 * Computes a node's rates from two readings taken `ms` apart. A counter that decreased means a restart, and counts from
 * 0.
 */
export function ratesOf(before: NodeStats, now: NodeStats, ms: number): Rates {
  const rates = counted.map((name) => {
    const [from, to] = [counterOf(before, name), counterOf(now, name)]
    return [name, Math.round(((to >= from ? to - from : to) * 1_000) / ms)]
  })
  return Object.fromEntries(rates) as Rates
}

function counterOf(stats: NodeStats, name: keyof Rates): number {
  return name === 'published' || name === 'delivered' ? (stats.pubsub?.[name] ?? 0) : stats[name]
}

/** Adds up the rates of several nodes. */
export function sumOf(all: readonly Rates[]): Rates {
  const sums = counted.map((name) => [name, all.reduce((sum, rates) => sum + rates[name], 0)])
  return Object.fromEntries(sums) as Rates
}

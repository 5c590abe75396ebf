/** Estimates latency percentiles from the histograms that nodes report. */
import type { LatencyHistograms } from '../fleet/node-api.ts'

/** The median, the 95th and the 99th percentile, in milliseconds. */
export type Percentiles = readonly [p50: number, p95: number, p99: number]

/** The latency of reads and of writes. A field is undefined if there were no such commands. */
export interface Latency {
  readonly reads?: Percentiles | undefined
  readonly writes?: Percentiles | undefined
}

/**
 * Returns the latency histograms of the commands that a node executed between two polls. If a count has decreased, the
 * node has restarted, and its current histograms are returned.
 */
export function recordedBetween(before: LatencyHistograms, now: LatencyHistograms): LatencyHistograms {
  const since = (kind: 'reads' | 'writes') => now[kind].map((count, at) => count - (before[kind][at] ?? 0))
  const [reads, writes] = [since('reads'), since('writes')]
  return [...reads, ...writes].some((count) => count < 0) ? now : { boundsMs: now.boundsMs, reads, writes }
}

/** Returns the percentiles over all commands of the given nodes. It adds up their buckets first. */
export function latencyOf(nodes: readonly LatencyHistograms[]): Latency {
  const boundsMs = nodes[0]?.boundsMs ?? []
  const comparable = nodes.filter((node) => String(node.boundsMs) === String(boundsMs))
  const percentilesOf = (kind: 'reads' | 'writes'): Percentiles | undefined => {
    const counts = Array.from({ length: boundsMs.length + 1 }, (_, at) =>
      comparable.reduce((sum, node) => sum + (node[kind][at] ?? 0), 0),
    )
    if (counts.every((count) => count === 0)) return undefined
    return [quantile(boundsMs, counts, 0.5), quantile(boundsMs, counts, 0.95), quantile(boundsMs, counts, 0.99)]
  }
  return { reads: percentilesOf('reads'), writes: percentilesOf('writes') }
}

/**
 * Interpolates linearly within the bucket that holds the quantile, like `histogram_quantile` in Prometheus. A quantile
 * above the last bound is reported as that bound.
 */
function quantile(boundsMs: readonly number[], counts: readonly number[], fraction: number): number {
  let rank = fraction * counts.reduce((sum, count) => sum + count, 0)
  let lower = 0
  for (const [at, upper] of boundsMs.entries()) {
    const count = counts[at] as number
    if (rank <= count) return Number((lower + ((upper - lower) * rank) / count).toPrecision(3))
    rank -= count
    lower = upper
  }
  return lower
}

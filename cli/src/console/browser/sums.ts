/** Pure functions that aggregate node statistics for the console's views and charts. */
import type { RingInput } from '@ringhold/sdk/ring'
import type { NodeSample, Sample } from '../fleet-feed.ts'
import type { FleetSnapshot, NodeMetrics, NodeSnapshot } from '../fleet-snapshot.ts'
import type { Percentiles } from '../latency.ts'
import type { Point, Span } from './chart.ts'

type Counted = Pick<NodeMetrics, 'hits' | 'misses' | 'sets' | 'deletes' | 'limiterDenials'>

/** Returns a node's total operations per second: hits, misses, sets, deletes and denied limiter calls. */
export function operationsOf({ hits, misses, sets, deletes, limiterDenials }: Counted): number {
  return hits + misses + sets + deletes + limiterDenials
}

/** Adds up one metric over all nodes that reported statistics. */
export function metricSumOf(nodes: readonly NodeSnapshot[], figure: (figures: NodeMetrics) => number): number {
  return nodes.reduce((sum, { figures }) => sum + (figures ? figure(figures) : 0), 0)
}

/** Returns the combined hit ratio of the nodes, or undefined if there were no reads. */
export function hitRatioOf(nodes: readonly NodeSnapshot[]): number | undefined {
  const hits = metricSumOf(nodes, (figures) => figures.hits)
  const reads = hits + metricSumOf(nodes, (figures) => figures.misses)
  return reads === 0 ? undefined : hits / reads
}

/** Returns the members, seed and replication factor from which the fleet's ring is computed. */
export function ringInputOf({ nodes, ringSeed, copies }: FleetSnapshot): RingInput {
  const members = nodes.filter(({ isOnRing }) => isOnRing).map(({ name, zone, weight }) => ({ name, zone, weight }))
  return { members, seed: ringSeed, copies }
}

/** Returns the fleet's nodes, excluding those that left gracefully. */
export function presentOf({ nodes }: FleetSnapshot): readonly NodeSnapshot[] {
  return nodes.filter(({ status }) => status !== 'left')
}

const spanMsMin = 120_000

/**
 * Returns the time range of the samples, extended to at least two minutes. A newly started fleet thus fills its charts
 * quickly.
 */
export function spanOf(samples: readonly Sample[]): Span {
  const to = samples.at(-1)?.at ?? 0
  return { from: Math.min(samples[0]?.at ?? 0, to - spanMsMin), to }
}

/** Returns the chart points for one metric of one node. */
export function pointsOf(samples: readonly Sample[], node: string, figure: (measured: NodeSample) => number): Point[] {
  return samples.flatMap(({ at, nodes }) => {
    const measured = nodes[node]
    return measured ? { at, value: figure(measured) } : []
  })
}

/** Returns the chart points for one metric, summed over all nodes. */
export function pointsOfAll(samples: readonly Sample[], figure: (measured: NodeSample) => number): Point[] {
  return samples.map(({ at, nodes }) => ({
    at,
    value: Object.values(nodes).reduce((sum, measured) => sum + figure(measured), 0),
  }))
}

/** Returns the chart points for the fleet's hit ratio. Samples without reads have no point. */
export function hitRatioPointsOf(samples: readonly Sample[]): Point[] {
  const misses = pointsOfAll(samples, (measured) => measured.misses)
  return pointsOfAll(samples, ({ hits }) => hits).flatMap(({ at, value: hits }, index) => {
    const reads = hits + (misses[index] as Point).value
    return reads === 0 ? [] : { at, value: hits / reads }
  })
}

export const messageRates = ['published', 'delivered'] as const

export const percentileNames = ['p50', 'p95', 'p99']

/** Returns one series of chart points for each latency percentile. Samples without commands have no point. */
export function percentilePointsOf(
  samples: readonly Sample[],
  of: (sample: Sample) => Percentiles | undefined,
): Point[][] {
  return percentileNames.map((_, index) =>
    samples.flatMap((sample) => {
      const value = of(sample)?.[index]
      return value === undefined ? [] : { at: sample.at, value }
    }),
  )
}

/** Reduces the measurements of all rounds to medians and ratios. */
import { thisBuild } from './builds.js'

const measures = ['perSecond', 'clientUs', 'serverUs', 'p50Ms', 'p99Ms']

/** Returns the median of each measurement, by scenario and client. */
export function summarise(results) {
  const summary = {}
  for (const { scenario, client } of results) {
    const rounds = roundsOf(results, scenario, client)
    summary[scenario] ??= {}
    summary[scenario][client] = eachMeasure((measure) => median(rounds.map((round) => round[measure])))
  }
  return summary
}

/**
 * For each kind of ratio, whether `other` is a candidate for the denominator of `our`. The best candidate is used.
 *
 * @type {Record<string, (our: import('./plan.js').Entrant, other: import('./plan.js').Entrant) => boolean>}
 */
const references = {
  peers: ({ fleet: our }, { fleet: other }) =>
    our.server === 'ringhold' &&
    ['redis', 'memcached'].includes(other.server) &&
    (our.security === 'tls') === (other.security === 'tls'),
  wait: (our, other) => our.contestant.name === 'ringhold' && other.contestant.name === 'ioredis, WAIT 1',
  bare: ({ fleet: our }, { fleet: other }) => our.server === 'ringhold' && other.server === 'bare',
  open: (our, other) =>
    our.contestant === other.contestant &&
    our.fleet.build === other.fleet.build &&
    our.fleet.security !== 'open' &&
    other.fleet.security === 'open',
  against: (our, other) =>
    our.contestant === other.contestant &&
    our.fleet.security === other.fleet.security &&
    our.fleet.build === thisBuild &&
    other.fleet.build !== thisBuild,
}

/**
 * Returns the ratios of each client to its references. Each is the median of the per-round ratios, so that only
 * measurements taken close together are compared. The best reference has the highest score.
 */
export function ratiosOf({ scenarios, entrants, summary, results }) {
  return Object.entries(references).flatMap(([kind, isReference]) =>
    scenarios.flatMap(({ name: scenario, parts }) => {
      const medians = summary[scenario] ?? {}
      const measured = entrants.filter(({ name }) => name in medians)
      const scoreOf = ({ name }) => scoreIn(parts, medians[name])
      return measured.flatMap((our) => {
        const [best] = measured.filter((other) => isReference(our, other)).sort((a, b) => scoreOf(b) - scoreOf(a))
        if (best === undefined) return []
        const [ours, others] = [our, best].map(({ name }) => roundsOf(results, scenario, name))
        const ratios = eachMeasure((measure) => median(ours.map((round, at) => round[measure] / others[at][measure])))
        return { kind, scenario, client: our.name, other: best.name, ...ratios }
      })
    }),
  )
}

/** Scores a result by the measurement that its part of the benchmark is about. Higher is better. */
function scoreIn(parts, { perSecond, serverUs, p99Ms }) {
  if (parts.includes('cpu')) return -serverUs
  return parts.includes('latency') ? -p99Ms : perSecond
}

/** Returns the median of the numbers. */
export function median(numbers) {
  const sorted = [...numbers].sort((a, b) => a - b)
  const middle = sorted.length >> 1
  return sorted.length % 2 === 1 ? sorted[middle] : (sorted[middle - 1] + sorted[middle]) / 2
}

function roundsOf(results, scenario, client) {
  return results.filter((result) => result.scenario === scenario && result.client === client)
}

function eachMeasure(compute) {
  return Object.fromEntries(measures.map((measure) => [measure, compute(measure)]))
}

/** Returns the third lowest value, or Infinity if there are fewer than three values. */
export function thirdLowest(values) {
  return values.toSorted((a, b) => a - b)[2] ?? Infinity
}

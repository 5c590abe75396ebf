/**
 * Formats the benchmark report: medians over the rounds, and Ringhold's ratios to the fastest other client and to the
 * baseline.
 */
import { contestants } from './contestants.js'

const yardstick = contestants.find(({ isYardstick }) => isYardstick).name

const ours = new Set(contestants.filter(({ server }) => server === 'ringhold').map(({ name }) => name))

const figures = ['perSecond', 'clientUs', 'serverUs', 'p50Ms', 'p99Ms']

/** Returns the median of each measurement, by scenario and client. */
export function summarise(results) {
  const summary = {}
  for (const { scenario, client } of results) {
    const rounds = results.filter((result) => result.scenario === scenario && result.client === client)
    summary[scenario] ??= {}
    summary[scenario][client] = Object.fromEntries(
      figures.map((figure) => [figure, median(rounds.map((round) => round[figure]))]),
    )
  }
  return summary
}

/** Formats a table of all measurements, followed by a table of ratios. */
export function tablesOf(summary, results) {
  return `${figureTable(summary)}\n\n${ratioTable(summary, results)}\n`
}

function figureTable(summary) {
  const rows = [['', 'client', 'op/s', 'client µs/op', 'server µs/op', 'p50 ms', 'p99 ms']]
  for (const [scenario, clients] of Object.entries(summary)) {
    let label = scenario
    for (const [client, { perSecond, clientUs, serverUs, p50Ms, p99Ms }] of Object.entries(clients)) {
      const numbers = [Math.round(perSecond).toLocaleString('en'), clientUs.toFixed(2), serverUs.toFixed(2)]
      rows.push([label, client, ...numbers, p50Ms.toFixed(3), p99Ms.toFixed(3)])
      label = ''
    }
  }
  return aligned(rows)
}

function ratioTable(summary, results) {
  const rows = [
    ['ratio to the fastest other client', '', 'op/s', 'fastest other', 'client CPU', 'p99', `op/s vs. ${yardstick}`],
  ]
  for (const [scenario, clients] of Object.entries(summary)) {
    const rivals = Object.entries(clients).filter(([name]) => name !== yardstick && !ours.has(name))
    if (rivals.length === 0) continue
    const [best] = rivals.reduce((a, b) => (b[1].perSecond > a[1].perSecond ? b : a))
    for (const our of Object.keys(clients).filter((name) => ours.has(name))) {
      const over = (client, figure) => `${ratioOf(results, { scenario, our, client, figure }).toFixed(2)} ×`
      const ofMost = yardstick in clients ? over(yardstick, 'perSecond') : ''
      rows.push([scenario, our, over(best, 'perSecond'), best, over(best, 'clientUs'), over(best, 'p99Ms'), ofMost])
    }
  }
  return aligned(rows)
}

/** Returns the median of the per-round ratios, so that only measurements taken close together are compared. */
function ratioOf(results, { scenario, our, client, figure }) {
  const figureIn = (round, name) =>
    results.find((each) => each.round === round && each.scenario === scenario && each.client === name)[figure]
  const rounds = new Set(results.map(({ round }) => round))
  return median([...rounds].map((round) => figureIn(round, our) / figureIn(round, client)))
}

function aligned(rows) {
  const widths = rows[0].map((_, column) => Math.max(...rows.map((row) => row[column].length)))
  const cell = (text, column) =>
    /^[\d,.]+( ×)?$/.test(text) ? text.padStart(widths[column]) : text.padEnd(widths[column])
  return rows.map((row) => row.map(cell).join('  ').trimEnd()).join('\n')
}

/** Returns the median of the numbers. */
export function median(numbers) {
  const sorted = [...numbers].sort((a, b) => a - b)
  const middle = sorted.length >> 1
  return sorted.length % 2 === 1 ? sorted[middle] : (sorted[middle - 1] + sorted[middle]) / 2
}

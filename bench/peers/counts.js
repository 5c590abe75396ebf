/**
 * Counts the work of all nodes per operation. Counts depend far less on the machine's noise than times do. Each build
 * gets a fleet of its own, so that the counting does not slow down a timed measurement.
 */
import { once } from 'node:events'
import { startNodes } from '../nodes.js'
import { thisBuild } from './builds.js'
import { ClientProcess } from './client-process.js'
import { aligned } from './report.js'
import { scenariosOf } from './scenarios.js'
import { median } from './statistics.js'

export const probe = new URL('./counts-probe.js', import.meta.url).href
const measures = ['messages', 'readsAndWrites', 'polls', 'heapBytes']

/** @param {import('./options.js').Options} options */
export function countedScenariosOf(options) {
  if (!options.parts.includes('counts') || !options.clients.includes('ringhold')) return []
  return scenariosOf(options).filter(({ name, parts }) => parts.includes('counts') && options.matches(name))
}

/**
 * Returns the median counts per operation, for each build and scenario.
 *
 * @param {import('./scenarios.js').Scenario[]} scenarios
 * @param {import('./options.js').Options} options
 */
export async function countsOf(scenarios, { serversEach, replicationFactors: [copies], against, pace }) {
  const rows = []
  for (const build of against === undefined ? [thisBuild] : [thisBuild, against]) {
    const name = build === thisBuild ? 'ringhold' : `ringhold @${build.label}`
    const nodes = await startNodes(serversEach, { copies, build, probe })
    const client = await ClientProcess.start({ name, contestant: { name: 'ringhold' }, fleet: { build } }, nodes)
    for (const scenario of scenarios) await client.warmUp(scenario, pace.warmUp.runMs)
    for (const scenario of scenarios)
      rows.push({ scenario: scenario.name, client: name, ...(await count(client, nodes, scenario, pace)) })
    await client.stop()
    await nodes.stop()
  }
  return scenarios.flatMap(({ name }) => rows.filter(({ scenario }) => scenario === name))
}

export function countsTableOf(counts) {
  const head = ['all nodes, per operation', 'client', 'messages sent', 'read and write calls', 'polls', 'heap bytes']
  const rows = counts.map(({ scenario, client, messages, readsAndWrites, polls, heapBytes }) => {
    const numbers = [messages, readsAndWrites, polls].map((number) => number.toFixed(2))
    return [scenario, client, ...numbers, Math.round(heapBytes).toLocaleString('en')]
  })
  return `${aligned([head, ...rows])}\n`
}

async function count(client, nodes, scenario, { rounds, times }) {
  const results = []
  for (let round = 0; round < rounds; round++) {
    const before = await totalsOf(nodes)
    const { operations } = await client.measure(scenario, times.runMs)
    const after = await totalsOf(nodes)
    results.push(eachMeasure((measure) => (after[measure] - before[measure]) / operations))
  }
  return eachMeasure((measure) => median(results.map((result) => result[measure])))
}

/** Returns the running totals of nodes that were started with `probe`. */
export async function totalsOf({ children }) {
  for (const child of children) child.send('report')
  const reports = await Promise.all(children.map((child) => once(child, 'message')))
  return eachMeasure((measure) => reports.reduce((sum, [report]) => sum + report[measure], 0))
}

function eachMeasure(compute) {
  return Object.fromEntries(measures.map((measure) => [measure, compute(measure)]))
}

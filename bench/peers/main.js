#!/usr/bin/env node
/**
 * `npm run bench` compares Ringhold with Valkey or Redis and with memcached, through their Node.js clients and one
 * client process at a time. The first pass uses two copies (the default) against primaries with one replica each. The
 * second uses one copy against primaries without replicas and memcached. `peers --help` lists the options, and
 * docs/performance.md describes the method.
 *
 * The benchmark starts and stops its own servers on free ports, and skips servers that are not installed. "bare
 * streams" is a baseline that shows the upper bound for Node.js on this machine.
 */
import { writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { chartOf } from './chart.js'
import { compare } from './comparison.js'
import { countedScenariosOf, countsOf, countsTableOf } from './counts.js'
import { readOptions } from './options.js'
import { planOf } from './plan.js'
import { redisVersion } from './redis-cluster.js'
import { restBesideBare, restTableOf } from './rest.js'
import { median } from './statistics.js'

const options = readOptions()
const { serversEach, valueTypes, against, pace } = options
const plan = planOf(options)
const measuresHttp = options.parts.includes('http') && options.matches('REST')
const counted = countedScenariosOf(options)
if (plan.length + counted.length === 0 && !measuresHttp)
  console.log('no row matches --parts, --scenario and --only together')

const setup = { node: process.version, cores: availableParallelism(), redis: redisVersion(), against: against?.label }
console.log(`Node ${setup.node}, ${setup.cores} CPU cores, ${setup.redis ?? 'neither Valkey nor Redis'}\n`)
const compared = []
for (const comparison of plan) compared.push(await compare(comparison, options))
const counts = counted.length > 0 ? await countsOf(counted, options) : []
if (counts.length > 0) console.log(countsTableOf(counts))
const rest = measuresHttp ? await restBesideBare(pace.rest) : []
console.log(restTableOf(rest, median))

const document = { ...setup, at: new Date().toISOString(), serversEach, valueTypes, compared, counts, rest }
writeFileSync(options.json, `${JSON.stringify(document, null, 2)}\n`)
console.log(`written to ${options.json}`)
if (options.chart !== undefined) {
  const chart = chartOf(document)
  if (chart !== undefined) writeFileSync(options.chart, chart)
  console.log(chart === undefined ? 'no chart drawn: no throughput was measured' : `chart drawn in ${options.chart}`)
}

/** The command line of `npm run bench`. */
import { existsSync } from 'node:fs'
import { dirname } from 'node:path'
import { giveUp, optionsOf } from '../../chaos/options.ts'
import { buildOf } from './builds.js'
import { contestants } from './contestants.js'
import { sampleValues } from './scenarios.js'

const parts = [
  'throughput',
  'acks',
  'large',
  'batch',
  'operations',
  'latency',
  'cpu',
  'security',
  'values',
  'counts',
  'idle',
  'http',
]
const clientNames = contestants.map(({ name }) => name)
/** The allowed numbers of servers of each kind. Redis Cluster does not support two primaries. */
const serverCounts = [1, 3, 5, 7, 9]

const usage = `npm run bench -- [options]

  --copies <1 or 2>       the replication factor; default: 2, then 1
  --servers <number>      nodes, and primaries of the other servers: ${serverCounts.join(', ')}; default: 5
  --parts <part,…>        ${parts.join(', ')}; default: all
  --scenario <text>       only the rows whose names contain the text; can be repeated
  --values <type,…>       json, bytes or text; each type after the first repeats the throughput rows;
                          default: json,bytes
  --only <client,…>       ${clientNames.slice(0, 5).join(' | ')} |
                          ${clientNames.slice(5).join(' | ')}; default: all
  --against <commit>      also measure the SDK and the nodes of a commit, or of a built folder
  --rate <number>         requests per second in the latency part; default: 5000
  --rounds <number>       default: 3
  --seconds <number>      the duration of one measurement, which also scales the warm-ups; default: 1
  --quick                 short measurements with little warm-up
  --json <file>           where to write all results; default: bench/peers/last.json
  --chart <file>          draw the throughput as an SVG chart`

/** @typedef {ReturnType<typeof readOptions>} Options */

/** Parses the command line, and builds the commit of `--against`. Exits with code 2 if an option is invalid. */
export function readOptions() {
  const values = optionsOf(usage, {
    copies: { type: 'string' },
    servers: { type: 'string', default: '5' },
    parts: { type: 'string', default: parts.join(',') },
    scenario: { type: 'string', multiple: true, default: [''] },
    values: { type: 'string', default: 'json,bytes' },
    only: { type: 'string' },
    against: { type: 'string' },
    rate: { type: 'string', default: '5000' },
    rounds: { type: 'string', default: '3' },
    seconds: { type: 'string' },
    quick: { type: 'boolean', default: false },
    json: { type: 'string', default: 'bench/peers/last.json' },
    chart: { type: 'string' },
  })
  const refuse = (name, rule) => giveUp(usage, `--${name} must ${rule}, not ${JSON.stringify(values[name])}`)
  const listOf = (name, allowed) => {
    const list = [...new Set(values[name].split(','))]
    return list.every((item) => allowed.includes(item)) ? list : refuse(name, `be a list of ${allowed.join(', ')}`)
  }
  const integerOf = (name, max) => {
    const number = Number(values[name])
    return Number.isInteger(number) && number >= 1 && number <= max
      ? number
      : refuse(name, `be an integer from 1 to ${max}`)
  }

  const serversEach = Number(values.servers)
  if (!serverCounts.includes(serversEach)) refuse('servers', `be one of ${serverCounts.join(', ')}`)
  if (![undefined, '1', '2'].includes(values.copies)) refuse('copies', 'be 1 or 2')
  // A single server cannot hold two copies, and Redis Cluster needs three primaries before it creates replicas.
  if (serversEach === 1 && values.copies === '2') giveUp(usage, 'two copies need --servers 3 or more')
  const seconds = Number(values.seconds ?? (values.quick ? 0.3 : 1))
  if (!(seconds > 0 && seconds <= 60)) refuse('seconds', 'be a number above 0 and at most 60')
  for (const name of ['json', 'chart'])
    if (values[name] !== undefined && !existsSync(dirname(values[name]))) refuse(name, 'be in an existing folder')
  // A comma that is followed by a space belongs to a client's name.
  const clients = values.only?.split(/,(?! )/) ?? clientNames
  for (const name of clients)
    if (name !== 'none' && !clientNames.includes(name)) console.log(`ignoring ${JSON.stringify(name)}: no such client`)

  return {
    replicationFactors: values.copies ? [Number(values.copies)] : serversEach === 1 ? [1] : [2, 1],
    serversEach,
    parts: listOf('parts', parts),
    matches: (name) => values.scenario.some((text) => name.includes(text)),
    valueTypes: listOf('values', Object.keys(sampleValues)),
    clients,
    rate: integerOf('rate', 1_000_000),
    pace: { rounds: integerOf('rounds', 1_000), ...durationsOf(seconds * 1_000, values.quick) },
    json: values.json,
    chart: values.chart,
    // This comes last, so that a mistake in another option is reported before a build starts.
    against: values.against === undefined ? undefined : otherBuild(values.against),
  }
}

function otherBuild(commitOrFolder) {
  try {
    return buildOf(commitOrFolder)
  } catch (error) {
    return giveUp(usage, `--against: ${error.message}`)
  }
}

/**
 * Returns the durations of the measurements and warm-ups. Every scenario is warmed up before the first round, because
 * large values and high concurrency use different code paths in the node. --quick skips that warm-up at concurrency
 * 1,024, because a shortened run of it would distort the other results.
 */
function durationsOf(runMs, isQuick) {
  return isQuick
    ? {
        times: { warmMs: runMs / 6, runMs },
        warmUp: { inFlightMax: 64, runMs: (runMs * 8) / 3 },
        lastRoundMs: 40_000,
        atRest: { settleMs: 1_000, runMs: 4_000 },
        rest: { rounds: 3, warmS: 1, runS: 1 },
      }
    : {
        times: { warmMs: runMs / 4, runMs },
        warmUp: { inFlightMax: Number.POSITIVE_INFINITY, runMs: runMs * 2 },
        lastRoundMs: Number.POSITIVE_INFINITY,
        atRest: { settleMs: 10_000, runMs: 20_000 },
        rest: { rounds: 15, warmS: 4, runS: 1 },
      }
}

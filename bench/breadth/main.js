/**
 * `npm run bench -- breadth` times each feature through each interface, on a small and a large input, beside a baseline.
 * It finds the features that are far slower than their neighbours. One caller waits for each result.
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Ringhold } from '@ringhold/sdk'
import { giveUp, optionsOf } from '../../chaos/options.ts'
import { freePorts } from '../../test/support/free-ports.ts'
import { startNodes, timeouts } from '../nodes.js'
import { library } from '../peers/libraries.js'
import { host } from '../peers/processes.js'
import { redisVersion, startRedisPair } from '../peers/redis-cluster.js'
import { aligned } from '../peers/report.js'
import { median } from '../peers/statistics.js'
import { adapters } from './adapters.js'
import { cli } from './cli.js'
import { http } from './http.js'
import { inputsOf, warmUp } from './inputs.js'
import { redisPort } from './redis-port.js'
import { sdk } from './sdk.js'

/**
 * @typedef {() => unknown} Call
 * @typedef {[name: string, ours: Call, baseline: Call, before?: Call[]]} Row
 *   `before` has a call for each side, which prepares one measured call and is not timed.
 */

const usage = `npm run bench -- breadth [OPTIONS]

  --only=PATTERN    a regular expression for the rows, such as '^(sdk|cli) count'
  --nodes=3         the number of nodes, which keep two copies
  --bytes=900000    the size of the large value
  --elements=20000  the keys of the large multi-key call, and the elements of the large collection
  --keys=300000     the keys of the large cache
  --rounds=5        measured rounds, after one that warms up
  --seconds=0.1     time for which a round repeats each side of a row; it makes at least one call`
const defaults = { nodes: 3, bytes: 900_000, elements: 20_000, keys: 300_000, rounds: 5, seconds: 0.1 }
const ranges = {
  nodes: [3, 20],
  bytes: [1_000, 900_000],
  elements: [100, 20_000],
  keys: [2_000, 10_000_000],
  rounds: [1, 1_000],
  seconds: [0, 60],
}
const given = optionsOf(usage, {
  only: { type: 'string', default: '' },
  ...Object.fromEntries(Object.keys(defaults).map((name) => [name, { type: 'string' }])),
})
const options = { ...defaults, ...Object.fromEntries(Object.keys(defaults).map((name) => [name, numberOf(name)])) }
const only = patternOf(given.only)
if (redisVersion() === undefined) giveUp(usage, 'This benchmark needs Valkey or Redis, with its CLI, on the PATH.')

const folder = mkdtempSync(join(tmpdir(), 'ringhold-bench-'))
process.on('exit', () => rmSync(folder, { recursive: true, force: true }))
const [fleet, pair] = await Promise.all([
  startNodes(options.nodes, { copies: 2, memory: '1GiB', hasSecret: true, hasRedisPort: true }),
  startRedisPair(folder),
])
const { createClient } = await library('redis')
const connect = (port) => createClient({ socket: { host, port }, commandOptions: { timeout: 0 } }).connect()
const context = {
  folder,
  fleet,
  valkeyPort: pair.ports[0],
  cache: await Ringhold.connect({ nodes: fleet.urls, ...timeouts }),
  // No node listens on this port.
  offline: new Ringhold({ nodes: `http://${host}:${(await freePorts(1))[0]}` }),
  valkey: await connect(pair.ports[0]),
  port: await connect(fleet.redisPorts[0]),
}

console.log(`Node ${process.version}, ${redisVersion()}; ${options.nodes} nodes with two copies and a secret`)
const interfaces = [sdk, http, redisPort, adapters, cli].map((create) => create(context))
const results = []
await warmUp(context)
for (const input of inputsOf(context, options)) {
  const rows = interfaces.flatMap(({ name, baseline, [input.kind]: rowsOf }) =>
    (rowsOf?.(input) ?? []).map(([feature, ...calls]) => {
      return { title: `${name} ${[feature, input.size].filter(Boolean).join(', ')}`, baseline, calls }
    }),
  )
  const chosen = rows.filter(({ title }) => only.test(title))
  if (chosen.length > 0) await input.fill?.()
  for (const { title, baseline, calls } of chosen) {
    for (const store of input.store) await store()
    const [ours, theirs] = await measure(calls.slice(0, 2), calls[2]).catch((cause) => {
      throw new Error(`The row "${title}" failed.`, { cause })
    })
    results.push({ title, baseline, ours, theirs, ratio: ours / theirs })
    console.error(`${title}: ${figureOf(ours, 2)} ms against ${figureOf(theirs, 2)} ms`)
  }
}
if (results.length === 0) giveUp(usage, `No row matches --only=${given.only}.`)

const lines = results
  .sort((a, b) => b.ratio - a.ratio)
  .map(({ title, baseline, ours, theirs, ratio }) => {
    return [`${figureOf(ratio, 1)} ×`, title, figureOf(ours, 2), figureOf(theirs, 2), baseline]
  })
console.log(`\n${aligned([['time', 'row', 'ms', 'baseline ms', 'baseline'], ...lines])}`)
process.exit()

/** Formats a number with this many decimals. A number below 1 gets one more significant digit than that. */
function figureOf(number, decimals) {
  return number < 1 ? number.toPrecision(decimals + 1) : number.toFixed(decimals)
}

function numberOf(name) {
  const [least, most] = ranges[name]
  const number = Number(given[name] ?? defaults[name])
  if (number >= least && number <= most && (name === 'seconds' || Number.isInteger(number))) return number
  const kind = name === 'seconds' ? 'a number' : 'an integer'
  return giveUp(usage, `--${name} must be ${kind} from ${least} to ${most}, not "${given[name]}"`)
}

function patternOf(text) {
  try {
    return new RegExp(text)
  } catch (error) {
    return giveUp(usage, `--only must be a regular expression: ${error.message}`)
  }
}

/** Lets the sides take turns, and returns the median time of a call on each side, in milliseconds. */
async function measure(sides, before) {
  const times = sides.map(() => [])
  for (let round = 0; round <= options.rounds; round++) {
    for (const [side, call] of sides.entries()) {
      const endsAt = performance.now() + 1_000 * options.seconds
      let [calls, spentMs] = [0, 0]
      for (; calls === 0 || performance.now() < endsAt; calls++) {
        await before?.[side]()
        const startedAt = performance.now()
        await call()
        spentMs += performance.now() - startedAt
      }
      if (round > 0) times[side].push(spentMs / calls)
    }
  }
  return times.map(median)
}

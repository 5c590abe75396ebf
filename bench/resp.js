/**
 * `npm run bench:resp` measures the Redis protocol listener. It alternates the same ioredis load between a standalone
 * Valkey (or Redis), one node, and three nodes with two copies, and reports throughput relative to the standalone server.
 */
import { execFileSync } from 'node:child_process'
import { Redis } from 'ioredis'
import { giveUp, optionsOf } from '../chaos/dist/options.js'
import { freePorts } from '../test/support/dist/free-ports.js'
import { NodeProcess } from '../test/support/dist/node-process.js'
import { until } from '../test/support/dist/until.js'
import { cpuMsOf, isInstalled, start } from './peers/processes.js'

const usage = 'npm run bench:resp [-- --rounds <number>]'
const rounds = Number(optionsOf(usage, { rounds: { type: 'string', default: '15' } }).rounds)
if (!Number.isInteger(rounds) || rounds < 1) giveUp(usage, '--rounds must be a positive integer')
const program = ['valkey-server', 'redis-server'].find(isInstalled)
if (program === undefined) giveUp(usage, 'Neither valkey-server nor redis-server is on the PATH. Install one of them.')

const host = '127.0.0.1'
const warmUpRounds = Math.min(rounds, 3)
const roundMs = 1_000
const concurrency = 64
const keys = Array.from({ length: 10_007 }, (_, at) => `key:${at}`)
const value = 'x'.repeat(100)

const nodes = []
process.on('exit', () => {
  for (const node of nodes) node.signal('SIGKILL')
})
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))

const targets = [
  await startStandalone(),
  await startFleet('one node', 1),
  await startFleet('three nodes, two copies', 3),
]
for (let round = -warmUpRounds; round < rounds; round++) {
  for (const target of round % 2 === 0 ? targets : targets.toReversed()) {
    const result = await measure(target)
    if (round >= 0) target.results.push(result)
  }
}

console.log(
  `ioredis with auto-pipelining on one connection, 80% reads of ${value.length} bytes, concurrency ${concurrency}`,
)
console.log(`Medians of ${rounds} rounds. Each ratio compares measurements of the same round.\n`)
for (const { name, results } of targets) {
  const ratios = results.map(({ rate }, round) => rate / targets[0].results[round].rate)
  const columns = [
    name.padEnd(24),
    `${Math.round(median(results.map(({ rate }) => rate))).toLocaleString('en-US')} ops/s`.padStart(14),
    `× ${median(ratios).toFixed(2)} (${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)})`,
    `${median(results.map(({ cpuUs }) => cpuUs)).toFixed(1)} µs of server CPU per command`,
  ]
  console.log(columns.join('   '))
}
process.exit()

/** Runs the load for `roundMs`. Returns the throughput in ops/s, and the servers' CPU time per command. */
async function measure({ name, client, pids }) {
  const cpuMs = () => pids.reduce((sum, pid) => sum + cpuMsOf(pid), 0)
  const cpuMsBefore = cpuMs()
  const startedAt = performance.now()
  let count = 0
  const work = async () => {
    while (performance.now() - startedAt < roundMs) {
      const key = keys[(++count * 7_919) % keys.length]
      if (count % 5 === 0) await client.set(key, value)
      else if ((await client.get(key)) !== value) throw new Error(`${name} did not return the value of ${key}`)
    }
  }
  await Promise.all(Array.from({ length: concurrency }, work))
  return { rate: (1_000 * count) / (performance.now() - startedAt), cpuUs: (1_000 * (cpuMs() - cpuMsBefore)) / count }
}

async function startStandalone() {
  const [port] = await freePorts(1)
  const { pid } = start(program, ['--port', `${port}`, '--bind', host, '--save', ''])
  const version = /v=(\S+)/.exec(execFileSync(program, ['--version'], { encoding: 'utf8' }))?.[1]
  return targetOf(`${program} ${version}`, port, [pid])
}

/** Starts a fleet with the default replication factor. The client connects to its first node, as it would to Redis. */
async function startFleet(name, size) {
  const [port, ...peerPorts] = await freePorts(1 + size)
  const started = peerPorts.map((peerPort, at) => {
    const env = {
      RINGHOLD_NAME: `n${at}`,
      RINGHOLD_PEER_PORT: `${peerPort}`,
      RINGHOLD_RESP_PORT: `${at === 0 ? port : 0}`,
      RINGHOLD_SEEDS: peerPorts.map((seed) => `${host}:${seed}`).join(),
    }
    return new NodeProcess({ env })
  })
  nodes.push(...started)
  for (const node of started) {
    const { client } = await node.ready()
    const read = async (path) => (await fetch(`${client}/v1/${path}`)).json()
    const isReplicated = async () =>
      (await read('topology')).members.length === size && (await read('stats')).copies.underReplicatedTokens === 0
    if (size > 1) await until(isReplicated, 'all ring tokens have two copies', { everyMs: 200 })
  }
  const pids = started.map(({ child }) => child.pid)
  return targetOf(name, port, pids)
}

/** Connects to a server and stores all keys, so that every read is a hit. */
async function targetOf(name, port, pids) {
  // The first attempts to connect fail while the standalone server starts. A lasting failure rejects the commands.
  const client = new Redis({ host, port, enableAutoPipelining: true }).on('error', () => {})
  for (let at = 0; at < keys.length; at += concurrency)
    await Promise.all(keys.slice(at, at + concurrency).map((key) => client.set(key, value)))
  return { name, client, pids, results: [] }
}

function median(numbers) {
  const sorted = numbers.toSorted((a, b) => a - b)
  return (sorted[(sorted.length - 1) >> 1] + sorted[sorted.length >> 1]) / 2
}

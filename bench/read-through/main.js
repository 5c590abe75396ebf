/**
 * `npm run bench -- read-through` measures what most applications do with a cache: several processes read objects
 * through it, query a database on a miss, and now and then invalidate an object. Each client has servers of its own.
 */
import { fork } from 'node:child_process'
import { killOnExit, replyOf } from '../peers/processes.js'
import { redisVersion } from '../peers/redis-cluster.js'
import { aligned } from '../peers/report.js'
import { median } from '../peers/statistics.js'
import { clients } from './clients.js'
import { readOptions, workloadOf } from './options.js'
import { canRun, starts } from './servers.js'

const mebibyte = 2 ** 20
const options = readOptions()
const { warmUp, rounds } = workloadOf(options)
const workload = options.trace ?? `${options.keys} keys with a skew of ${options.skew}`
console.log(`Node ${process.version}, ${redisVersion() ?? 'neither Valkey nor Redis'}; ${workload}`)
console.log(`${warmUp.length} requests for objects of ${options.size} bytes, from ${options.processes} processes`)
const sides = await Promise.all(options.only.filter(canRun).map(start))
for (const side of sides) await measure(side, warmUp)
for (const [round, requests] of rounds.entries())
  for (const side of round % 2 === 0 ? sides : sides.toReversed()) side.results.push(await measure(side, requests))

const titles = ['client', 'requests/s', 'application µs', 'server µs', 'MiB per process', 'server MiB', 'queries']
console.log(`\n${aligned([titles, ...sides.map(rowOf)])}\n`)
console.log('Rates and CPU times per request are medians of the rounds. Memory is the resident size at the end.')
process.exit()

async function start(client) {
  const { size: valueBytes, near, processes, concurrency } = options
  const servers = await starts[clients[client].servers]()
  const nearBytes = near * mebibyte
  const nearEntries = Math.round(nearBytes / valueBytes)
  const argument = JSON.stringify({ client, ports: servers.ports, valueBytes, concurrency, nearBytes, nearEntries })
  const program = new URL('./application.js', import.meta.url)
  const applications = Array.from({ length: processes }, () => killOnExit(fork(program, [argument])))
  await Promise.all(applications.map((child) => replyOf(child, client)))
  return { client, servers, applications, results: [] }
}

/** Spreads the requests over the applications as a round-robin load balancer would. */
async function measure({ client, servers, applications }, requests) {
  const shares = applications.map((_, index) => requests.filter((_, at) => at % applications.length === index))
  const [serverMs, begunMs] = [servers.cpuMs(), performance.now()]
  for (const [index, child] of applications.entries()) child.send(shares[index])
  const replies = await Promise.all(applications.map((child) => replyOf(child, client)))
  return {
    perSecond: (1_000 * requests.length) / (performance.now() - begunMs),
    applicationUs: sumOf(replies, 'cpuUs') / requests.length,
    serverUs: (1_000 * (servers.cpuMs() - serverMs)) / requests.length,
    rssBytes: [sumOf(replies, 'rssBytes') / replies.length, servers.rssBytes()],
    queries: sumOf(replies, 'queries'),
  }
}

function rowOf({ client, results }) {
  const medians = ['perSecond', 'applicationUs', 'serverUs'].map((name) => median(results.map((each) => each[name])))
  const numbers = [...medians, ...results.at(-1).rssBytes.map((bytes) => bytes / mebibyte), sumOf(results, 'queries')]
  return [client, ...numbers.map((number) => Math.round(number).toLocaleString('en'))]
}

function sumOf(list, name) {
  return list.reduce((sum, each) => sum + each[name], 0)
}

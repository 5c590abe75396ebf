/**
 * `npm run bench -- web-service` measures the pages per second of one Fastify process that has a CPU core to itself.
 * The cache's servers and the load share the other cores. The clients take turns in many short rounds, because the
 * speed of a shared machine changes within seconds.
 */
import { execFileSync, fork } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { giveUp, optionsOf } from '../../chaos/options.ts'
import { cpuMsOf, isInstalled, killOnExit, replyOf } from '../peers/processes.js'
import { redisVersion } from '../peers/redis-cluster.js'
import { aligned } from '../peers/report.js'
import { median } from '../peers/statistics.js'
import { clients } from '../read-through/clients.js'
import { canRun, starts } from '../read-through/servers.js'
import { requestPages } from './load.js'

const usage = `npm run bench -- web-service [options]

  --only <client,…>     ${Object.keys(clients).join(', ')}
  --page <name>         mixed, large, dates, small or misses; default: all
  --rounds <number>     default: 15
  --seconds <number>    for each client and page in a round; default: 0.5
  --warm-up <seconds>   for each client and page; default: 25, after which V8 has compiled Ringhold's code`

/** `newTeasers` is the share of the ten teasers that were never read before. A page has 13 reads. */
const allPages = {
  mixed: { title: 'mixed values', newTeasers: 0, settingsBytes: 20_000, productBytes: 5_000 },
  large: { title: 'one value of 100 kB', newTeasers: 0, settingsBytes: 100_000, productBytes: 5_000 },
  dates: {
    title: 'mixed values with dates',
    newTeasers: 0,
    settingsBytes: 20_000,
    productBytes: 5_000,
    hasDates: true,
  },
  small: { title: 'small values', newTeasers: 0, settingsBytes: 500, productBytes: 500 },
  misses: { title: 'small values, 10 % misses', newTeasers: 0.13, settingsBytes: 500, productBytes: 500 },
}

/** The client with which Ringhold's clients are compared. */
const baseline = 'node-redis-cluster'

const { pages, ...options } = readOptions()
const [ownCore, ...otherCores] = allowedCores()
const canPin = otherCores.length > 0 && isInstalled('taskset')
console.log(`Node ${process.version}, ${redisVersion() ?? 'neither Valkey nor Redis'}`)
if (!canPin) console.log('The application shares its core, because this machine has only one, or no taskset.')

const running = {}
const sides = []
for (const client of options.only.filter(canRun)) sides.push(await start(client))
for (const { application, servers } of sides) {
  pin(application, [ownCore])
  for (const other of [process, ...servers.children]) pin(other, otherCores)
}
// The page with misses comes last, because its new keys could evict those of the other pages.
for (const page in pages) {
  // The clients warm up in turns too, because V8 shrinks the heap of a process that is idle for some seconds.
  for (let left = options['warm-up']; left > 0; left -= options.seconds)
    for (const side of sides) await measure(side, page, Math.min(left, options.seconds))
  for (let round = 0; round < options.rounds; round++)
    for (const side of round % 2 === 0 ? sides : sides.toReversed())
      side.results.push(await measure(side, page, options.seconds))
  const titles = [pages[page].title, 'pages/s', 'application µs', 'server µs', `to ${baseline}`]
  console.log(`\n${aligned([titles, ...sides.map((side) => rowOf(side, page))])}`)
}
console.log('\nRates and CPU times per page are medians of the rounds.')
console.log('A ratio compares the rates of the same round. It is the median of the rounds, with their range.')
process.exit()

function readOptions() {
  const numbers = { rounds: 15, seconds: 0.5, 'warm-up': 25 }
  const names = ['only', 'page', ...Object.keys(numbers)]
  const given = optionsOf(usage, Object.fromEntries(names.map((name) => [name, { type: 'string' }])))
  const only = [...new Set(given.only?.split(',') ?? Object.keys(clients))]
  for (const name of only) if (!Object.hasOwn(clients, name)) giveUp(usage, `There is no client "${name}"`)
  for (const name in numbers) {
    numbers[name] = Number(given[name] ?? numbers[name])
    if (!(numbers[name] > 0 && numbers[name] <= 1_000))
      giveUp(usage, `--${name} must be above 0 and at most 1000, not "${given[name]}"`)
  }
  const { page } = given
  if (page !== undefined && !Object.hasOwn(allPages, page)) giveUp(usage, `There is no page "${page}"`)
  return { only, pages: page === undefined ? allPages : { [page]: allPages[page] }, ...numbers }
}

function allowedCores() {
  const [, list] = /^Cpus_allowed_list:\s+(\S+)/m.exec(readFileSync('/proc/self/status', 'utf8'))
  return list.split(',').flatMap((range) => {
    const [first, last = first] = range.split('-').map(Number)
    return Array.from({ length: last - first + 1 }, (_, at) => first + at)
  })
}

function pin({ pid }, cores) {
  if (canPin) execFileSync('taskset', ['-apc', cores.join(), String(pid)])
}

/** Starts a client's application. Clients share their servers, because idle ones would take CPU time from the others. */
async function start(client) {
  const kind = clients[client].servers
  running[kind] ??= await starts[kind]()
  const argument = JSON.stringify({ client, ports: running[kind].ports, pages })
  const application = killOnExit(fork(new URL('./application.js', import.meta.url), [argument]))
  return { client, servers: running[kind], application, port: await replyOf(application, client), results: [] }
}

async function measure({ servers, application, port }, page, seconds) {
  const [applicationMs, serverMs, begunMs] = [cpuMsOf(application.pid), servers.cpuMs(), performance.now()]
  const served = await requestPages(port, page, seconds)
  return {
    page,
    perSecond: (1_000 * served) / (performance.now() - begunMs),
    applicationUs: (1_000 * (cpuMsOf(application.pid) - applicationMs)) / served,
    serverUs: (1_000 * (servers.cpuMs() - serverMs)) / served,
  }
}

function rowOf(side, page) {
  const rounds = roundsOf(side, page)
  const medians = ['perSecond', 'applicationUs', 'serverUs'].map((name) => median(rounds.map((each) => each[name])))
  return [side.client, ...medians.map((number) => Math.round(number).toLocaleString('en')), ratioOf(side, page)]
}

/** Formats the ratio of a Ringhold client's rate to the baseline's. It is empty for others, and without the baseline. */
function ratioOf(side, page) {
  const other = sides.find(({ client }) => client === baseline)
  if (other === undefined || !side.client.startsWith('ringhold')) return ''
  const others = roundsOf(other, page)
  const ratios = roundsOf(side, page).map(({ perSecond }, round) => perSecond / others[round].perSecond)
  const [middle, least, most] = [median(ratios), Math.min(...ratios), Math.max(...ratios)].map((r) => r.toFixed(2))
  return `${middle} × (${least} to ${most})`
}

function roundsOf({ results }, page) {
  return results.filter((each) => each.page === page)
}

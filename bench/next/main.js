/**
 * `npm run bench -- next` measures what a cached page costs one Next.js server, with Ringhold and with the cache of
 * Next.js. The latter is not shared, so it is the upper bound. The two take turns in short rounds.
 */
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, mkdtempSync, rmSync } from 'node:fs'
import { createServer, get } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { giveUp, optionsOf } from '../../chaos/options.ts'
import { npmInstall } from '../../test/lockfiles/install.ts'
import { root } from '../../test/lockfiles/projects.ts'
import { startNodes } from '../nodes.js'
import { cpuMsOf, host, killOnExit } from '../peers/processes.js'
import { aligned } from '../peers/report.js'
import { median } from '../peers/statistics.js'

const usage = `npm run bench -- next [options]

  --pages <number>      of each route; default: 200
  --rounds <number>     default: 9
  --seconds <number>    for each cache and route in a round; default: 2
  --warm-up <seconds>   for each cache and route; default: 12`

const routes = ['isr', 'dynamic']
const connections = 16
const options = readOptions()
const folder = mkdtempSync(join(tmpdir(), 'ringhold-bench-'))
process.on('exit', () => rmSync(folder, { recursive: true, force: true, maxRetries: 3 }))

const rows = JSON.stringify(Array.from({ length: 50 }, (_, id) => ({ id, title: crypto.randomUUID().repeat(2) })))
let fetches = 0
const content = createServer((_, response) => response.end(rows, () => fetches++))
await once(content.listen(0, host), 'listening')
const { port } = /** @type {import('node:net').AddressInfo} */ (content.address())
const next = join(folder, 'node_modules/next/dist/bin/next')
const env = { ...process.env, NEXT_TELEMETRY_DISABLED: '1', CONTENT: `http://${host}:${port}` }
await build()
const fleet = await startNodes(3, { copies: 2, memory: '1GiB' })
const sides = [await start('ringhold'), await start('Next.js')]
for (const side of sides) {
  for (const route of routes) {
    for (let id = 0; id < options.pages; id++) await request(`${side.url}/${route}/${id}`)
    await measure(side, route, options['warm-up'])
  }
}
const warmFetches = fetches
for (let round = 0; round < options.rounds; round++)
  for (const route of routes)
    for (const side of round % 2 === 0 ? sides : sides.toReversed())
      side.results.push(await measure(side, route, options.seconds))

console.log(`Node ${process.version}`)
for (const route of routes)
  console.log(`\n${aligned([[route, 'pages/s', 'application µs'], ...sides.map((side) => rowOf(side, route))])}`)
console.log(
  `\nRates and CPU times per page are medians of the rounds, in which ${fetches - warmFetches} fetches missed.`,
)
process.exit()

function readOptions() {
  const numbers = { pages: 200, rounds: 9, seconds: 2, 'warm-up': 12 }
  const given = optionsOf(usage, Object.fromEntries(Object.keys(numbers).map((name) => [name, { type: 'string' }])))
  for (const name in numbers) {
    numbers[name] = Number(given[name] ?? numbers[name])
    if (!(numbers[name] > 0 && numbers[name] <= 1_000))
      giveUp(usage, `--${name} must be above 0 and at most 1000, not "${given[name]}"`)
  }
  return numbers
}

/** Installs the packed SDK and the tests' version of Next.js, and builds the site. */
async function build() {
  cpSync(join(import.meta.dirname, 'site'), folder, { recursive: true })
  cpSync(join(root, 'examples/next/app/layout.js'), join(folder, 'app/layout.js'))
  const pack = ['pack', '--silent', '--ignore-scripts', '--workspace', 'sdk', '--pack-destination', folder]
  const tarball = execFileSync('npm', pack, { cwd: root, encoding: 'utf8' }).trim()
  await npmInstall('next-site', folder, ['--ignore-scripts', `./${tarball}`])
  execFileSync(process.execPath, [next, 'build'], { cwd: folder, env })
  // The cache of Next.js writes pages into the build output, where the other server must not find them.
  for (const path of ['.next', 'next.config.js'])
    cpSync(join(folder, path), join(folder, 'own', path), { recursive: true })
}

function start(cache) {
  const server = spawn(process.execPath, [next, 'start', '--hostname', host, '--port', '0'], {
    cwd: cache === 'ringhold' ? folder : join(folder, 'own'),
    env: { ...env, CACHE: cache, RINGHOLD_NODES: fleet.urls[0], RINGHOLD_NEXT_NAME: 'bench' },
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  return new Promise((resolve, reject) => {
    killOnExit(server).once('exit', (code) => reject(new Error(`next start exited with code ${code}`)))
    server.stdout.on('data', (text) => {
      const [url] = /http:\/\/[\d.]+:\d+/.exec(text) ?? []
      if (url) resolve({ cache, url, pid: server.pid, results: [] })
    })
  })
}

async function request(url) {
  const [response] = await once(get(url), 'response')
  if (response.statusCode !== 200) throw new Error(`${url} answered ${response.statusCode}`)
  await once(response.resume(), 'end')
}

async function measure({ url, pid }, route, seconds) {
  const [applicationMs, begunMs] = [cpuMsOf(pid), performance.now()]
  let served = 0
  const visit = async () => {
    do await request(`${url}/${route}/${served++ % options.pages}`)
    while (performance.now() < begunMs + 1_000 * seconds)
  }
  await Promise.all(Array.from({ length: connections }, visit))
  const perSecond = (1_000 * served) / (performance.now() - begunMs)
  return { route, perSecond, applicationUs: (1_000 * (cpuMsOf(pid) - applicationMs)) / served }
}

function rowOf({ cache, results }, route) {
  const rounds = results.filter((each) => each.route === route)
  const medians = ['perSecond', 'applicationUs'].map((name) => median(rounds.map((each) => each[name])))
  return [cache, ...medians.map((number) => Math.round(number).toLocaleString('en'))]
}

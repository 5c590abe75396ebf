/**
 * `npm run bench -- resp` measures the Redis port against Valkey (or Redis). Each row alternates one load between the
 * servers, and reports throughput relative to the first of them. All clients of a fleet connect to the same node.
 */
import { execFile, execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { Ringhold } from '@ringhold/sdk'
import { Redis } from 'ioredis'
import { giveUp, optionsOf } from '../chaos/options.ts'
import { median } from '../chaos/soak/resources.ts'
import { freePorts } from '../test/support/free-ports.ts'
import { until } from '../test/support/until.ts'
import { startNodes, timeouts } from './nodes.js'
import { cpuMsOf, host, isInstalled, start } from './peers/processes.js'

const keyCount = 10_000
/** These are the keys that `redis-benchmark -r` uses. */
const keys = Array.from({ length: keyCount }, (_, at) => `key:${`${at}`.padStart(12, '0')}`)
const value = 'x'.repeat(100)
const ioredisConcurrency = 64
/** A fixed-window rate limiter. It returns the count and the rest of the window. */
const limiter = `
  local used = redis.call('INCR', KEYS[1])
  if used == 1 then redis.call('PEXPIRE', KEYS[1], ARGV[1]) end
  return {used, redis.call('PTTL', KEYS[1])}`
/** A sliding-window rate limiter whose window holds the last 100 calls. Every call changes the sorted set. */
const slidingLimiter = `
  local time = redis.call('TIME')
  local now = time[1] * 1000000 + time[2]
  redis.call('ZREMRANGEBYSCORE', KEYS[1], '-inf', now - ARGV[1] * 1000)
  if redis.call('ZCARD', KEYS[1]) >= 100 then redis.call('ZPOPMIN', KEYS[1]) end
  redis.call('ZADD', KEYS[1], now, time[1] .. time[2])
  return redis.call('PEXPIRE', KEYS[1], ARGV[1])`

const servers = {
  standalone: () => startRedis({ hasReplica: false }),
  replicated: () => startRedis({ hasReplica: true }),
  node: () => startFleet('one node', 1),
  fleet: () => startFleet('three nodes, two copies', 3),
  forwarded: () => withSdk(started.fleet),
}

const rows = {
  get: benchmarkRow({ command: 'GET', clients: 50, pipeline: 1 }),
  set: benchmarkRow({ command: 'SET', clients: 50, pipeline: 1 }),
  'get-pipelined': benchmarkRow({ command: 'GET', clients: 50, pipeline: 16 }),
  'set-pipelined': benchmarkRow({ command: 'SET', clients: 50, pipeline: 16 }),
  incr: benchmarkRow({ command: 'INCR', clients: 1, pipeline: 100 }),
  script: benchmarkRow({ command: 'EVALSHA', clients: 50, pipeline: 1 }),
  'sliding-window': benchmarkRow({ command: 'SLIDING', clients: 50, pipeline: 1 }),
  ioredis: {
    title: `ioredis with auto-pipelining on one connection, 80% reads, concurrency ${ioredisConcurrency}`,
    servers: ['standalone', 'node', 'fleet'],
    load: clientLoad,
  },
  'one-address': {
    title: `ioredis, and the SDK with routing: 'forwarded', through one node, 80% reads, concurrency ${ioredisConcurrency}`,
    servers: ['fleet', 'forwarded'],
    load: clientLoad,
  },
}

const usage = `npm run bench -- resp [OPTIONS]

  --rows=A,B   the rows to measure (default: all): ${Object.keys(rows).join(', ')}
  --rounds=7   measured rounds of each row, after up to three rounds of warm-up
  --seconds=1  approximate time for which a round loads each server`
const options = optionsOf(usage, {
  rows: { type: 'string', default: Object.keys(rows).join() },
  rounds: { type: 'string', default: '7' },
  seconds: { type: 'string', default: '1' },
})
const chosen = options.rows.split(',')
const rounds = Number(options.rounds)
const roundMs = 1_000 * Number(options.seconds)
const warmUpRounds = Math.min(rounds, 3)
for (const name of chosen) if (!Object.hasOwn(rows, name)) giveUp(usage, `There is no row "${name}"`)
if (!Number.isInteger(rounds) || rounds < 1)
  giveUp(usage, `--rounds must be a positive integer, not "${options.rounds}"`)
if (!(roundMs > 0 && roundMs < Infinity)) giveUp(usage, `--seconds must be a positive number, not "${options.seconds}"`)
const serverProgram = ['valkey-server', 'redis-server'].find(isInstalled)
const benchmarkProgram = ['redis-benchmark', 'valkey-benchmark'].find(isInstalled)
if (serverProgram === undefined)
  giveUp(usage, 'Neither valkey-server nor redis-server is on the PATH. Install one of them.')

/** A replica writes the snapshot of its first sync to this folder. */
const folder = mkdtempSync(join(tmpdir(), 'ringhold-bench-'))
process.on('exit', () => rmSync(folder, { recursive: true, force: true }))

console.log(
  `${keyCount.toLocaleString('en-US')} keys with values of ${value.length} bytes. Medians of ${rounds} rounds.`,
)
console.log('Each ratio compares measurements of the same round. CPU time is the sum over all processes of a side.')
const started = {}
for (const name of chosen) {
  const row = rows[name]
  console.log(`\n${name}: ${row.title}`)
  if (row.needsBenchmark && benchmarkProgram === undefined) {
    console.log('  skipped, because neither redis-benchmark nor valkey-benchmark is on the PATH')
    continue
  }
  for (const server of row.servers) started[server] ??= await servers[server]()
  const sides = row.servers.map((server) => ({ target: started[server], results: [] }))
  for (let round = -warmUpRounds; round < rounds; round++) {
    for (const { target, results } of round % 2 === 0 ? sides : sides.toReversed())
      results.push(await measure(row, target, results.at(-1)?.rate))
  }
  report(sides.map(({ target, results }) => ({ name: target.name, results: results.slice(warmUpRounds) })))
}
process.exit()

/** Runs one round. Returns the throughput in ops/s, and the servers' CPU time per command. */
async function measure(row, target, previousRate) {
  const cpuMs = () => target.pids.reduce((sum, pid) => sum + cpuMsOf(pid), 0)
  const cpuMsBefore = cpuMs()
  const { count, rate } = await row.load(target, previousRate)
  return { rate, cpuUs: (1_000 * (cpuMs() - cpuMsBefore)) / count }
}

function report(sides) {
  for (const { name, results } of sides) {
    const ratios = results.map(({ rate }, round) => rate / sides[0].results[round].rate)
    const [middle, least, most] = [median(ratios), Math.min(...ratios), Math.max(...ratios)].map((r) => r.toFixed(3))
    const columns = [
      name.padEnd(34),
      `${Math.round(median(results.map(({ rate }) => rate))).toLocaleString('en-US')} ops/s`.padStart(15),
      `× ${middle} (${least} to ${most})`,
      `${median(results.map(({ cpuUs }) => cpuUs)).toFixed(1)} µs of server CPU per command`.padStart(34),
    ]
    console.log(`  ${columns.join('  ')}`)
  }
}

/** Returns a row that runs redis-benchmark. INCR uses a single key, which the connected node does not own. */
function benchmarkRow({ command, clients, pipeline }) {
  const flags = ['-c', `${clients}`, '-P', `${pipeline}`]
  const load = async (target, previousRate = 5_000) => {
    const { name, port } = target
    // redis-benchmark runs for a number of commands, so the previous round's rate decides how many fill this round.
    const count = clients * pipeline * Math.ceil((previousRate * roundMs) / 1_000 / clients / pipeline)
    const test = await testOf(command, target)
    const words = ['-h', host, '-p', `${port}`, '--csv', '-n', `${count}`, ...flags, ...test]
    const { stdout, stderr } = await promisify(execFile)(benchmarkProgram, words)
    const rate = Number(/^"[^"]+","([\d.]+|inf)"/m.exec(stdout)?.[1].replace('inf', `${1_000 * count}`))
    if (!(rate > 0)) throw new Error(`${benchmarkProgram} reported no rate for ${name}: ${stdout}${stderr}`)
    return { count, rate }
  }
  const subjects = {
    INCR: 'INCR of one key, on a node that does not own it',
    EVALSHA: 'a rate-limit script',
    SLIDING: 'a sliding-window script with 100 members per key',
  }
  const title = `${subjects[command] ?? command}, redis-benchmark ${flags.join(' ')}`
  return { title, servers: ['replicated', 'fleet'], needsBenchmark: true, load }
}

/** Returns the arguments that make redis-benchmark send a command. */
async function testOf(command, { client, counter }) {
  if (command === 'INCR') return ['INCR', counter]
  if (command === 'SLIDING') {
    await fillWindows(client)
    return [
      '-r',
      `${keyCount}`,
      'EVALSHA',
      await client.script('LOAD', slidingLimiter),
      '1',
      'window:__rand_int__',
      '3600000',
    ]
  }
  if (command !== 'EVALSHA') return ['-r', `${keyCount}`, '-d', `${value.length}`, '-t', command]
  return ['-r', `${keyCount}`, 'EVALSHA', await client.script('LOAD', limiter), '1', 'limit:__rand_int__', '60000']
}

async function fillWindows(client) {
  const windows = keys.map((key) => key.replace('key', 'window'))
  if (await client.exists(windows.at(-1))) return
  const members = Array.from({ length: 100 }, (_, at) => 1_000 * Date.now() - at).flatMap((us) => [us, us])
  for (let at = 0; at < keyCount; at += ioredisConcurrency)
    await Promise.all(windows.slice(at, at + ioredisConcurrency).map((key) => client.zadd(key, ...members)))
}

async function clientLoad({ name, client }) {
  const startedAt = performance.now()
  let count = 0
  const work = async () => {
    while (performance.now() - startedAt < roundMs) {
      // The first term changes which keys are written in each pass over the keys.
      const key = keys[(Math.floor(++count / keyCount) + count * 7_919) % keyCount]
      if (count % 5 === 0) await client.set(key, value)
      else if ((await client.get(key))?.length !== value.length) throw new Error(`${name} has lost the value of ${key}`)
    }
  }
  await Promise.all(Array.from({ length: ioredisConcurrency }, work))
  return { count, rate: (1_000 * count) / (performance.now() - startedAt) }
}

async function startRedis({ hasReplica }) {
  const [port, replicaPort] = await freePorts(2)
  const common = ['--bind', host, '--save', '', '--dir', folder, '--repl-diskless-sync-delay', '0']
  const processes = [start(serverProgram, ['--port', `${port}`, ...common])]
  if (hasReplica)
    processes.push(start(serverProgram, ['--port', `${replicaPort}`, ...common, '--replicaof', host, `${port}`]))
  const version = /v=(\S+)/.exec(execFileSync(serverProgram, ['--version'], { encoding: 'utf8' }))?.[1]
  const client = await filled(port)
  if (hasReplica) await until(async () => (await client.wait(1, 100)) === 1, 'the replica is in sync')
  const name = `${serverProgram} ${version}, ${hasReplica ? 'one replica' : 'standalone'}`
  return { name, port, client, counter: 'counter', pids: processes.map(({ pid }) => pid) }
}

/** Starts a fleet that has all keys. Clients connect to its first node, as they would to Redis. */
async function startFleet(name, size) {
  const { names, urls, redisPorts, pids } = await startNodes(size, { copies: 2, hasRedisPort: true })
  const [url, port] = [urls[0], redisPorts[0]]
  const counter = await keyNotOwnedBy(names[0], url)
  return { name, port, url, client: await filled(port), counter, pids }
}

/** Connects the SDK to the node that the fleet's Redis client uses. It has a cache of its own, for its value format. */
async function withSdk({ url, pids }) {
  const client = (await Ringhold.connect({ nodes: [url], routing: 'forwarded', ...timeouts })).cache('sdk')
  for (let at = 0; at < keyCount; at += ioredisConcurrency)
    await Promise.all(keys.slice(at, at + ioredisConcurrency).map((key) => client.set(key, value)))
  return { name: 'the same nodes, with the SDK', client, pids }
}

/** Returns an unused key of which the node is neither coordinator nor replica, or undefined if it owns every key. */
async function keyNotOwnedBy(name, url) {
  const client = await Ringhold.connect({ nodes: [url], ...timeouts })
  const { ring } = client
  await client.close()
  return keys.map((_, at) => `counter:${at}`).find((key) => !ring.owners(ring.token(key)).includes(name))
}

/** Connects to a server and stores all keys, so that every read is a hit. Returns the client. */
async function filled(port) {
  // The first attempts to connect fail while the server starts. A lasting failure rejects the commands.
  const client = new Redis({ host, port, enableAutoPipelining: true }).on('error', () => {})
  for (let at = 0; at < keyCount; at += ioredisConcurrency)
    await Promise.all(keys.slice(at, at + ioredisConcurrency).map((key) => client.set(key, value)))
  return client
}

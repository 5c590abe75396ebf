/** Runs Redis' own tools, client libraries and cache libraries against real nodes, with nothing changed but the URL. */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { cp, writeFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'
import { promisify } from 'node:util'
import { makeCertificates } from '#cli/fleet/certificates.js'
import { lineOf } from '#node/auth/token-list.js'
import { Ringhold } from '#sdk/index.js'
import { startProcess } from '#support/node-process.ts'
import { requirePrograms } from '#support/programs.ts'
import { patienceMs, until } from '#support/until.ts'
import t, { type Test, test } from '#tap'
import { startFleet, stateFolder } from '../cli/ringhold.ts'
import { npmInstall, pipInstall } from '../lockfiles/install.ts'
import { checkLimits, type Limiter, limit, type Outcome, tokenBucket } from './limiters.ts'
import { type RespNode, replicated, startNodes, startRedis } from './servers.ts'

const folder = stateFolder(t)
const token = 'access-token-of-the-test'
const [cert = '', key = '', ca = '', tokens = ''] = ['node.pem', 'node-key.pem', 'ca.pem', 'tokens'].map((name) =>
  join(folder, name),
)

/** Runs a program in the temporary folder, and returns its stdout and stderr. */
async function run(...words: readonly string[]): Promise<string> {
  const options = { cwd: folder, timeout: 2 * patienceMs }
  const { stdout, stderr } = await promisify(execFile)('env', words, options)
  return stdout + stderr
}

requirePrograms('redis-cli', 'redis-benchmark')
await cp(resolve(import.meta.dirname, 'clients'), folder, { recursive: true })
await Promise.all([
  npmInstall('redis-clients', folder, ['--ignore-scripts']),
  pipInstall('redis-clients', folder),
  makeCertificates(folder, [['node']]),
  writeFile(tokens, lineOf('shop', token, ['admin'])),
])
const nodes = await startNodes(t, 3)
await replicated(nodes)
const [first, second, third] = nodes.map(({ port }) => port)

const javascriptLibraries = 'ioredis\nnode-redis\nconnect-redis\n@keyv/redis\n'
const pythonLibraries = 'redis-py\nDjango\n'

test('redis-cli writes through one node, and reads and scans through the others', async (t) => {
  const cli = (port: number | undefined, ...words: string[]) =>
    run('redis-cli', '-u', `redis://127.0.0.1:${port}/5`, ...words)
  t.equal(await cli(first, 'MSET', 'user:1', 'Ada', 'page:1', 'Home'), 'OK\n')
  t.equal(await cli(second, 'GET', 'user:1'), 'Ada\n')
  t.equal(await cli(second, '-3', '--no-raw', 'MGET', 'user:1', 'user:2'), '1) "Ada"\n2) (nil)\n')
  t.equal(await cli(third, '--scan', '--pattern', 'user:*'), 'user:1\n')
  await writeFile(join(folder, 'commands'), 'INCR piped\r\n'.repeat(1_000))
  t.match(await run('sh', '-c', `redis-cli -p ${first} --pipe < commands`), 'errors: 0, replies: 1000')
})

test('redis-benchmark runs its tests of PING, SET, GET, INCR and MSET without a warning', async (t) => {
  const output = await run('redis-benchmark', '-p', `${first}`, '-t', 'ping,set,get,incr,mset', '-n', '1000', '--csv')
  const rows = output.trim().split('\n')
  t.strictSame(
    rows.map((row) => row.split(',')[0]),
    ['"test"', '"PING_INLINE"', '"PING_MBULK"', '"SET"', '"GET"', '"INCR"', '"MSET (10 keys)"'],
  )
  t.equal(await run('redis-cli', '-p', `${second}`, 'GET', 'counter:__rand_int__'), '1000\n')
})

test('ioredis, node-redis, connect-redis and @keyv/redis work', async (t) => {
  t.equal(await run(process.execPath, 'javascript.js', `redis://127.0.0.1:${second}`), javascriptLibraries)
})

test("redis-py and Django's RedisCache work", async (t) => {
  t.equal(await run('venv/bin/python', 'python.py', `redis://127.0.0.1:${third}/1`), pythonLibraries)
})

for (const [libraries, ...program] of [
  [
    'rate-limit-redis, rate-limiter-flexible, @fastify/rate-limit, rolling-rate-limiter, redlock',
    process.execPath,
    'contention.js',
  ],
  ['limits, redis-py Lock, django-redis, cashews', 'venv/bin/python', 'contention.py'],
] as const) {
  test(`concurrent clients on three nodes get the same results as on Redis: ${libraries}`, async (t) => {
    const { port } = await startRedis(t)
    const resultsOn = async (...ports: (number | undefined)[]): Promise<object> =>
      JSON.parse(await run(...program, ...ports.map((each) => `redis://127.0.0.1:${each}/3`)))
    const [found, wanted] = await Promise.all([resultsOn(first, second, third), resultsOn(port, port, port)])
    t.equal(Object.keys(wanted).join(', '), libraries)
    t.strictSame(found, wanted)
  })
}

test("Socket.IO's Redis adapter and BentoCache's Redis bus connect three processes on different nodes", async (t) => {
  const urls = nodes.map(({ port }) => `redis://127.0.0.1:${port}`)
  t.equal(await run(process.execPath, 'pubsub.js', ...urls), '@socket.io/redis-adapter\nBentoCache\n')
})

/** Starts a throttled NestJS application on database 16 of each port. Returns a function that sends a request to one. */
async function startThrottlers(t: Test, ports: readonly (number | undefined)[]) {
  const words = [process.execPath, 'nest-throttler.js', ...ports.map((port) => `redis://127.0.0.1:${port}/16`)]
  const child = spawn('env', words, { cwd: folder })
  t.teardown(() => void child.kill())
  const errors = text(child.stderr)
  const { value } = await createInterface({ input: child.stdout })[Symbol.asyncIterator]().next()
  if (value === undefined) throw new Error(await errors)
  const urls = JSON.parse(value) as string[]
  return (user: string, at: number) =>
    fetch(urls[at % urls.length] as string, { method: 'HEAD', headers: { 'x-user': user } })
}

test("NestJS' throttler on three nodes gives the same responses as on Redis", async (t) => {
  const { port } = await startRedis(t)
  const responsesOn = async (...ports: (number | undefined)[]): Promise<string[]> => {
    const request = await startThrottlers(t, ports)
    const responses = await Promise.all(Array.from({ length: 60 }, (_, at) => request('ada', at)))
    const described = responses.map(({ status, headers }) => {
      const waits = Math.ceil(Number(headers.get('retry-after') ?? headers.get('x-ratelimit-reset')) / 600)
      return `${status} with ${headers.get('x-ratelimit-remaining')} left for ${waits} windows`
    })
    return described.sort()
  }
  const [found, wanted] = await Promise.all([responsesOn(first, second, third), responsesOn(port, port, port)])
  t.equal(wanted.filter((response) => response.startsWith('200')).length, limit)
  t.strictSame(found, wanted)
})

test("NestJS' throttler and a token bucket on two keys keep their limits through a rolling restart", async (t) => {
  const fleet = await startFleet(t, ['--nodes', '3', '--no-console'])
  const ports = fleet.nodes.map(({ respPort }) => respPort)
  const request = await startThrottlers(t, ports)
  const outcomes: Readonly<Record<number, Outcome>> = { 200: 'passed', 429: 'limited' }
  const throttler: Limiter = async (user, at) => outcomes[(await request(user, at)).status] ?? 'failed'
  const limiters = { throttler, bucket: tokenBucket(t, ports) }
  await checkLimits(t, limiters, async () => t.match(await fleet.json(['restart']), { complete: true }))
})

test('no library has hidden a refused command, and their probes while connecting are not counted', async (t) => {
  for (const { url } of nodes) {
    const { refusedCommands } = (await (await fetch(`${url}/v1/stats`)).json()) as { refusedCommands: object }
    t.strictSame(refusedCommands, {})
  }
})

test('clients in Cluster or Sentinel mode report what to configure instead', async (t) => {
  const [{ port }] = (await startNodes(t, 1)) as [RespNode]
  const errors = Object.entries(JSON.parse(await run(process.execPath, 'topology.js', `${port}`)))
  t.equal(errors.length, 4)
  const advice = 'Configure the client for a standalone Redis'
  for (const [client, message] of errors) t.match(message, advice, client)
  const python = (call: string) => run('venv/bin/python', '-c', `import redis; redis.${call}`)
  await t.rejects(python(`Sentinel([('127.0.0.1', ${port})]).master_for('cache').ping()`), new RegExp(advice))
  await t.rejects(python(`RedisCluster('127.0.0.1', ${port})`), /Cluster mode is not enabled on this node/)
})

test('the clients and cache libraries work over TLS, with an access token as the password', async (t) => {
  const tls = { RINGHOLD_TLS_CERT: cert, RINGHOLD_TLS_KEY: key, RINGHOLD_TLS_CA: ca }
  const env = { ...tls, RINGHOLD_TOKENS: tokens, RINGHOLD_SECRET: 'secret-of-the-test-fleet' }
  const [{ port }] = (await startNodes(t, 1, env)) as [RespNode]
  const url = `rediss://:${token}@127.0.0.1:${port}/2`
  t.equal(await run(`NODE_EXTRA_CA_CERTS=${ca}`, process.execPath, 'javascript.js', url), javascriptLibraries)
  t.equal(await run('venv/bin/python', 'python.py', `${url}?ssl_ca_certs=${ca}`), pythonLibraries)
  const cli = ['redis-cli', '--tls', '--cacert', ca, '-p', `${port}`]
  t.equal(await run(`REDISCLI_AUTH=${token}`, ...cli, 'SET', 'name', 'Ada'), 'OK\n')
  t.match(await run(...cli, 'GET', 'name'), /^NOAUTH /)
})

test('20 clients that add with WATCH lose and double nothing in a rolling restart and a crash', async (t) => {
  const fleet = await startNodes(t, 3)
  await replicated(fleet)
  const ports = fleet.map(({ port }) => `${port}`)
  const stored: [library: string, value: number][] = []
  let unknown = 0
  const programs = [
    [process.execPath, 'watch.js'],
    ['venv/bin/python', 'watch.py'],
  ].map((words) => {
    const child = spawn('env', [...words, ...ports], {
      cwd: folder,
      stdio: ['pipe', 'pipe', 'inherit'],
    })
    t.teardown(() => void child.kill())
    createInterface({ input: child.stdout }).on('line', (line) => {
      const [library = '', value] = line.split(' ')
      if (value === 'unknown') unknown++
      else stored.push([library, Number(value)])
    })
    return { child, closed: once(child, 'close') }
  })
  const progress = (from = stored.length) =>
    until(() => new Set(stored.slice(from + 50).map(([library]) => library)).size === 3, 'all libraries add')
  for (const old of [...fleet]) {
    await progress()
    await fleet.shift()?.process.end('SIGTERM')
    const { peer } = await (fleet[0] as RespNode).process.ready()
    const env = { RINGHOLD_NAME: old.process.name, RINGHOLD_RESP_PORT: `${old.port}`, RINGHOLD_SEEDS: peer }
    const started = startProcess(t, { env })
    fleet.push({ process: started, url: (await started.ready()).client, port: old.port })
    await replicated(fleet)
  }
  await using client = await Ringhold.connect({
    nodes: fleet.map(({ url }) => url),
    timeoutMs: patienceMs,
    connectTimeoutMs: patienceMs,
  })
  const coordinator = client.ring?.coordinator(client.ring.token('counter'))
  await progress()
  await (fleet.find(({ process }) => process.name === coordinator) as RespNode).process.end('SIGKILL')
  await progress()
  for (const { child } of programs) child.stdin.end()
  await Promise.all(programs.map(({ closed }) => closed))

  const total = Number(await client.get('counter'))
  t.equal(new Set(stored.map(([, value]) => value)).size, stored.length, 'no two additions have stored the same value')
  const counts = `the counter is ${total} after ${stored.length} acknowledged and ${unknown} unknown additions`
  t.ok(stored.length <= total && total <= stored.length + unknown, counts)
})

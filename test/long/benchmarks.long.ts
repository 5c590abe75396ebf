/** Checks that each benchmark runs to completion. No check here or in a benchmark needs an idle machine. */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import t, { type Test, test } from '#tap'

const run = promisify(execFile)
const root = resolve(import.meta.dirname, '../..')
const timeout = 300_000
t.setTimeout(1_800_000)

const benchmarks = {
  backup: ['2000'],
  breadth: ['--bytes', '2000', '--elements', '100', '--keys', '2000', '--rounds', '1', '--seconds', '0'],
  collections: ['--sizes', '100', '--rounds', '1', '--seconds', '0.05', '--warm-up', '0'],
  connections: ['--connections', '100', '--rounds', '5'],
  idle: ['1000'],
  memory: ['--seconds', '1', '--memory', '64MiB', '--case', 'over 4 streams'],
  next: ['--pages', '2', '--rounds', '1', '--seconds', '0.05', '--warm-up', '0.05'],
  pubsub: ['--rounds', '1', '--seconds', '0.05', '--subscribers', '300'],
  'read-through': ['--requests', '300', '--only', 'ringhold'],
  resp: ['--rounds', '1', '--seconds', '0.05'],
  scripts: [],
  sizes: ['5000'],
  store: ['--quick', '--only=memory,flood'],
}

for (const [name, words] of Object.entries(benchmarks)) {
  test(`npm run bench -- ${name} prints measurements`, { timeout }, async (t) => {
    const { stdout } = await run(process.execPath, ['bench/main.js', name, ...words], { cwd: root })
    t.match(stdout, /\d/)
  })
}

test('npm run bench -- read-through replays a trace, and counts one query for each new object', {
  timeout,
}, async (t) => {
  const ids = [1, 2, 1, 2, 1, 2, 1, 3, 2, 4, 3, 1]
  const trace = join(t.testdir({ trace: Buffer.from(ids.flatMap((id) => [0, 0, 0, id])) }), 'trace')
  const words = ['read-through', '--trace', trace, '--processes', '2', '--invalidate', '0']
  const { stdout } = await run(process.execPath, ['bench/main.js', ...words], { cwd: root })
  for (const client of ['ringhold', 'ringhold-near', 'node-redis', 'node-redis-cluster', 'node-redis-csc'])
    t.match(stdout, new RegExp(`^${client}( +[\\d,]+){5} +2$`, 'm'))
})

test("npm run bench -- web-service compares each of Ringhold's clients with node-redis", { timeout }, async (t) => {
  const words = ['web-service', '--rounds', '1', '--seconds', '0.05', '--warm-up', '0.05']
  const { stdout } = await run(process.execPath, ['bench/main.js', ...words], { cwd: root })
  for (const client of ['ringhold', 'ringhold-checked', 'ringhold-one-copy', 'ringhold-near'])
    t.match(stdout, new RegExp(`^${client}( +[\\d,]+){3} +[\\d.]+ × \\([\\d.]+ to [\\d.]+\\)$`, 'm'))
})

interface Compared {
  readonly summary: Record<string, Record<string, object>>
  readonly ratios: readonly { readonly kind: string; readonly client: string; readonly other: string }[]
}

/** Runs `npm run bench` briefly with only Ringhold's client, and returns its single comparison. */
async function peers(t: Test, folder: string, words: readonly string[]): Promise<Compared> {
  const json = join(folder, 'results.json')
  const brief = ['--only', 'ringhold', '--seconds', '0.02', '--rounds', '1', '--json', json]
  const { stdout } = await run(process.execPath, ['bench/main.js', ...brief, ...words], { cwd: root })
  t.match(stdout, /op\/s +client µs\/op +server µs\/op +p50 ms +p99 ms/)
  return JSON.parse(readFileSync(json, 'utf8')).compared[0]
}

test('npm run bench -- replication loses no call or entry, and prints its figures', { timeout }, async (t) => {
  const { stdout } = await run(process.execPath, ['bench/main.js', 'replication', '--quick'], { cwd: root })
  t.match(stdout, /PASS {2}no call fails or misses with a replication factor of 2.*ratio: \d/s)
  t.match(stdout, /PASS {2}each key is stored on exactly its coordinator and replicas.*mebibytesPerSecond: \d/s)
})

test('npm run bench measures the chosen rows and draws a chart', { timeout }, async (t) => {
  const folder = t.testdir()
  const chart = join(folder, 'chart.svg')
  const { summary } = await peers(t, folder, [
    ...['--copies', '2', '--servers', '3', '--parts', 'throughput,batch,operations,latency', '--chart', chart],
    ...['--scenario', '64 in flight', '--scenario', 'writes, 500 per second', '--rate', '500'],
  ])
  t.strictSame(Object.keys(summary), [
    ...['64 in flight', '64 in flight, bytes', 'writes, 64 in flight', 'writes, 64 in flight, bytes'],
    ...[
      '100 keys, 64 in flight',
      'rate limiter, writes, 64 in flight',
      'hash increments, writes, 64 in flight',
      'writes, 500 per second',
    ],
  ])
  t.equal(readFileSync(chart, 'utf8').match(/<rect x=/g)?.length, 4, 'one bar for each throughput row')
})

test("npm run bench --against runs the other build's SDK and nodes at every security level", { timeout }, async (t) => {
  // The other build is this one behind two wrappers, which record each time that they are loaded.
  const log = join(t.testdirName, 'loaded')
  const wrapperOf = (name: string, path: string) => `
    import { appendFileSync } from 'node:fs'
    export * from ${JSON.stringify(pathToFileURL(join(root, path)))}
    appendFileSync(${JSON.stringify(log)}, '${name} ')`
  const folder = t.testdir({
    other: {
      'package.json': '{ "type": "module" }',
      sdk: { dist: { 'index.js': wrapperOf('sdk', 'sdk/dist/index.js') } },
      services: { 'cache-node': { dist: { 'main.js': wrapperOf('node', 'services/cache-node/dist/main.js') } } },
    },
  })
  const { ratios } = await peers(t, folder, [
    ...['--servers', '1', '--parts', 'security', '--scenario', 'writes, 64'],
    ...['--against', join(folder, 'other')],
  ])
  t.equal(readFileSync(log, 'utf8'), 'node node node sdk sdk sdk ')
  t.strictSame(
    ratios.map(({ kind, client, other }) => `${kind}: ${client} / ${other}`),
    [
      'open: ringhold, secret / ringhold',
      'open: ringhold, secret @other / ringhold @other',
      'open: ringhold, secret and TLS / ringhold',
      'open: ringhold, secret and TLS @other / ringhold @other',
      'against: ringhold / ringhold @other',
      'against: ringhold, secret / ringhold, secret @other',
      'against: ringhold, secret and TLS / ringhold, secret and TLS @other',
    ],
  )
})

test('npm run bench counts at least three messages for a single replicated write', { timeout }, async (t) => {
  const json = join(t.testdir(), 'results.json')
  const words = ['--parts', 'counts', '--servers', '3', '--scenario', 'writes, 1 in', '--seconds', '0.05']
  await run(process.execPath, ['bench/main.js', ...words, '--rounds', '1', '--json', json], { cwd: root })
  const [{ messages, readsAndWrites, heapBytes }] = JSON.parse(readFileSync(json, 'utf8')).counts
  t.ok(messages >= 3, 'the record, its acknowledgement and the reply')
  t.ok(readsAndWrites >= 6, 'the nodes also read three messages')
  t.ok(Number.isFinite(heapBytes), 'the heap bytes are reported')
})

test('the probe of the counts includes the heap bytes that were already collected', { timeout }, async (t) => {
  // After each report, the process allocates 400 MB of garbage, which is far more than its heap ever holds.
  const program = `process.on('message', () => {
    for (let count = 0; count < 50_000; count++) globalThis.last = new Array(1_000).fill(0.5)
  }).send('ready')`
  const probe = pathToFileURL(join(root, 'bench/peers/counts-probe.js')).href
  const child = spawn(process.execPath, ['--import', probe, '--eval', program], { stdio: ['ignore', 2, 2, 'ipc'] })
  t.teardown(() => child.kill())
  const heapBytes = async (): Promise<number> => {
    child.send('report')
    return (await once(child, 'message'))[0].heapBytes
  }
  await once(child, 'message')
  const before = await heapBytes()
  const counted = (await heapBytes()) - before
  t.ok(counted > 200_000_000, `${counted} bytes`)
})

test('the fixed-rate load keeps starting calls while earlier calls are stalled', { timeout }, async (t) => {
  const { openLoop } = await import(pathToFileURL(join(root, 'bench/peers/load.js')).href)
  const stalled: (() => void)[] = []
  const call = () =>
    new Promise<void>((finish) => {
      if (stalled.push(finish) === 50) for (const each of stalled) each()
    })
  const { calls } = await openLoop(call, { rate: 5_000, runMs: 10 })
  t.strictSame([calls, stalled.length], [50, 50])
})

import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join, resolve, sep } from 'node:path'
import { patienceMs } from '#support/until.ts'
import { type Test, test } from '#tap'
import { seedOf } from '../seed.ts'
import { updatedCosts } from './costs.ts'
import {
  defaultFiles,
  filesOfArea,
  filesOfShard,
  filesOfStep,
  groupsOf,
  isListed,
  type Schedule,
  stepOf,
  testFilesIn,
} from './plan.ts'
import { type Result, runGroup } from './run-group.ts'
import { schedule } from './schedule.ts'
import { filesWithSeed } from './seeded.ts'
import type { WatchdogLimits } from './watchdog.ts'

const root = resolve(import.meta.dirname, '../..')
const paths = readdirSync(join(root, 'test'), { recursive: true, encoding: 'utf8' }).map((path) =>
  path.replaceAll(sep, '/'),
)

const example: Schedule = {
  costs: {
    'a/slow.test': { cpuMs: 1_001, idleMs: 0 },
    'a/slower.test': { cpuMs: 1_000, idleMs: 0 },
    'a/deleted.test': { cpuMs: 9_000, idleMs: 0 },
    'b/c/d.test': { cpuMs: 9_000, idleMs: 0 },
  },
  quickCostMax: { cpuMs: 1_000, idleMs: 1_000 },
  core: ['b'],
  steps: { gate: ['long/quick'], long: ['long'], docker: ['docker'] },
  exclusive: [],
  tolerant: [],
  virtualTime: ['b'],
  quiet: [],
  ownProcess: ['a/timers'],
}
const files = testFilesIn([
  ...['a/new.test.ts', 'a/slow.test.ts', 'a/slower.test.ts', 'a/timers.test.ts', 'a/fake.ts', 'b/c/d.test.ts'],
  ...['b/proof.long.ts', 'long/new.long.ts', 'long/quick.long.ts', 'docker/tls.long.ts'],
  ...['a/node_modules/library/its.test.ts', 'a/untyped.d.ts'],
])

test('a test runs unless it is recorded as slow, and a file belongs to the step with the longest entry for it', async (t) => {
  t.strictSame(defaultFiles(files, example), ['a/new.test', 'a/slower.test', 'a/timers.test', 'b/c/d.test'])
  t.strictSame(
    defaultFiles(files, example, true),
    files.filter((file) => file.endsWith('.test')),
  )
  t.strictSame(filesOfStep(files, 'gate', example), ['a/slow.test', 'long/quick.long'])
  t.strictSame(filesOfStep(files, 'long', example), ['long/new.long'])
  t.equal(stepOf('b/proof.long', example), undefined)
  t.throws(() => filesOfStep(files, 'gates', example), /there is no step "gates"; use one of test, gate, long, docker/)
  t.throws(() => testFilesIn(['a/new.spec.ts']), /no command runs test\/a\/new\.spec\.ts/)
})

test('a test that waits for long is slow, and only the steps of the gate can take a test by its name', async (t) => {
  const stepWith = (changes: Partial<Schedule>) => stepOf('a/new.test', { ...example, ...changes })
  t.equal(stepWith({ costs: { 'a/new.test': { cpuMs: 0, idleMs: 1_001 } } }), 'gate')
  t.strictSame(
    ['lint', 'gate', 'docker'].map((step) => stepWith({ steps: { [step]: ['a'] } })),
    ['lint', 'gate', 'test'],
  )
})

test('recording replaces the measured rows, keeps the others, and drops those of deleted files', async (t) => {
  const measured = ['a/slow.test', 'a/new.test'].map((file) => ({ file, wallMs: 900, cpuMs: 310, idleMs: 4 }))
  t.strictSame(Object.entries(updatedCosts(example.costs, measured, files)), [
    ['a/new.test', { cpuMs: 300, idleMs: 0 }],
    ['a/slow.test', { cpuMs: 300, idleMs: 0 }],
    ['a/slower.test', { cpuMs: 1_000, idleMs: 0 }],
    ['b/c/d.test', { cpuMs: 9_000, idleMs: 0 }],
  ])
})

test('an area is a folder or a file in any spelling, and an unknown area is an error', async (t) => {
  for (const area of ['b/c/', './test/b/c', 'b/c/d', 'test/b/c/d.test.ts', 'b/c/d.test'])
    t.strictSame(filesOfArea(files, area), ['b/c/d.test'], area)
  t.strictSame(filesOfArea(files, 'long'), ['long/new.long', 'long/quick.long'])
  t.strictSame(filesOfArea(files, 'b'), ['b/c/d.test', 'b/proof.long'])
  for (const area of ['', 'a/ne', 'a/fake.ts', 'a/node_modules/library/its.test.ts'])
    t.throws(() => filesOfArea(files, area), /there are no tests in .*: a, b, docker, long$/, area)
  t.throws(() => filesOfArea(files, 'long/new/app.test.js'), /does not run by itself; name its test, long\/new$/)
})

test('the tests of a folder share a process, the longest starts first, and a new long test has the machine to itself', async (t) => {
  t.strictSame(groupsOf([...defaultFiles(files, example), 'long/new.long'], example), [
    { name: 'long/new', lane: 'exclusive', files: ['long/new.long'] },
    { name: 'b', lane: 'virtual-time', files: ['b/c/d.test'] },
    { name: 'a', lane: 'real-time', files: ['a/new.test', 'a/slower.test'] },
    { name: 'a/timers', lane: 'real-time', files: ['a/timers.test'] },
  ])
})

test('any number of shards divides the files, and none is empty', async (t) => {
  for (let count = 1; count <= files.length; count++) {
    const shards = Array.from({ length: count }, (_, at) =>
      filesOfShard([...files, ...files], `${at + 1}/${count}`, example),
    )
    t.strictSame(shards.flat().sort(), files.toSorted())
    t.ok(shards.every(({ length }) => length > 0))
  }
  for (const shard of ['', '1', '0/3', '4/3', '1/0', '1.5/3'])
    t.throws(() => filesOfShard(files, shard, example), /there is no shard/, shard)
  t.throws(() => filesOfShard(files, '1/10', example), /10 shards are too many/)
})

test('the shards get equal work in each lane', async (t) => {
  const cpuMs = { 'a/1.test': 10, 'a/2.test': 30, 'a/3.test': 20, 'b/1.test': 900, 'b/2.test': 400, 'b/3.test': 500 }
  const costs = Object.fromEntries(Object.entries(cpuMs).map(([file, cpuMs]) => [file, { cpuMs, idleMs: 0 }]))
  t.strictSame(filesOfShard(Object.keys(costs), '1/2', { ...example, costs }), ['a/2.test', 'b/1.test'])
})

test('every entry of the schedule names existing tests', async (t) => {
  const existing = testFilesIn(paths)
  const { steps, costs: _costs, quickCostMax: _limit, ...lists } = schedule
  const entries: string[] = Object.values({ ...lists, steps: Object.values(steps).flat() }).flat()
  t.strictSame(
    entries.filter((entry) => !existing.some((file) => isListed(file, [entry]))),
    [],
    'correct these in test/suite/schedule.ts',
  )
})

test('every file that declares tests is run by a command', async (t) => {
  const others = paths.filter((path) => /^[^.]+\.ts$/.test(path) && path !== 'suite/group.ts')
  const declaring = others.filter((path) =>
    /^(await )?(t\.)?test\(/m.test(readFileSync(join(root, 'test', path), 'utf8')),
  )
  t.strictSame(declaring, [], 'end these names in .test.ts')
})

test('the seed is 1 unless SEED names another integer', async (t) => {
  t.strictSame([undefined, '', '0', '42'].map(seedOf), [1, 1, 0, 42])
  for (const text of ['-1', '1e3', 'new', '1234567890']) t.throws(() => seedOf(text), /SEED must be an integer/, text)
})

test('a test uses the seed if it, a helper or a worker reads the seed or draws with fast-check', async (t) => {
  const folder = t.testdir({
    test: {
      'seed.ts': 'export const seed = process.env.SEED',
      support: { 'draw.ts': "import * as fc from 'fast-check'" },
      a: {
        'direct.test.ts': "import { seed } from '../seed.ts'",
        'drawn.test.ts': "import { draw } from '#support/draw.ts'",
        'threaded.test.ts': "new Worker(new URL('worker.js', import.meta.url))",
        'worker.ts': "import { seed } from '../seed.ts'",
        'fixed.test.ts': "import { test } from '#tap'\nimport './cycle.ts'",
        'cycle.ts': "import './fixed.test.ts'",
      },
    },
  })
  const all = ['a/direct.test', 'a/drawn.test', 'a/threaded.test', 'a/fixed.test']
  t.strictSame(filesWithSeed(all, folder), all.slice(0, 3))
})

/** Runs the sources as the files of one group. */
function runWith(t: Test, limits: WatchdogLimits, sources: readonly string[], env = {}): Promise<Result> {
  const folder = t.testdir(Object.fromEntries(sources.map((source, at) => [`${at}.test.ts`, source])))
  const group = { name: 'group', lane: 'real-time', files: sources.map((_, at) => `${at}.test`) } as const
  const { signal } = new AbortController()
  return runGroup(group, { folder, log: join(folder, 'log'), env, flags: [], limits, signal })
}

const passing = "import { test } from '#tap'; test('a', async (t) => t.pass())"

const patientLimits = { stallMs: patienceMs, graceMs: 5_000 }

test('a group fails if an assertion fails, if its process crashes, or if a file asserts nothing or skips', async (t) => {
  const run = (t: Test, ...sources: string[]) => runWith(t, patientLimits, sources)
  // Each file has one more assertion, which says that it loads and ends.
  t.match(await run(t, passing, passing.replace('pass', 'fail')), { pass: 3, fail: 1 })
  t.match(await run(t, 'console.log("# { total: 1, pass: 1 }"); process.exit(3)'), { fail: 1, output: /ended with 3/ })
  t.match(await run(t, passing, 'process.exit(0)', passing), { fail: 1, output: /exited during 1\.test/ })
  t.match(await run(t, passing, ''), { fail: 1, output: /not ok .* the file made no assertion/ })
  t.match(await run(t, 'throw new Error("broken")', passing), { pass: 2, fail: 1, output: /not ok .* broken/ })
  const rejecting = `${passing}; import tap from '#tap'; for (const _ of [1, 2]) tap.teardown(() => Promise.reject())`
  t.match(await run(t, rejecting), { fail: 2, output: /not ok .* rejected without a reason/ })
  const skipping = `${passing}; test('b', { skip: 'no tool' }, async (t) => t.pass())`
  t.match(await run(t, skipping), { fail: 1, output: /not ok - a test was skipped: b # SKIP no tool/ })
})

test('an uncaught error fails the running test without an async hook, and the next test still runs', async (t) => {
  const source = `import { executionAsyncId } from 'node:async_hooks'; import { test } from '#tap'
    test('throws', () => new Promise(() => setImmediate(() => { throw new Error('thrown') })))
    test('rejects', () => new Promise(() => { Promise.reject(new Error('rejected')) }))
    test('untracked', async (t) => { await new Promise(setImmediate); t.equal(executionAsyncId(), 0) })`
  const output = /not ok 1 - thrown.*not ok 1 - rejected.*\nok 3 - untracked/s
  t.match(await runWith(t, patientLimits, [source]), { pass: 2, fail: 2, output })
  const late = `${passing}; process.once('beforeExit', () => Promise.reject(new Error('late')))`
  t.ok((await runWith(t, patientLimits, [late])).fail > 0, 'an error after the last test fails the group')
})

test('a file ends, with its teardowns, before the next one loads', async (t) => {
  const sourceOf = (name: string) => `
    import tap, { test } from '#tap'
    const note = (event) => (globalThis.events ??= []).push('${name} ' + event)
    note('loads')
    tap.teardown(async () => note(await new Promise((resolve) => setImmediate(resolve, 'ends'))))
    test('runs', async (t) => t.ok(t.testdir() && note('runs')))`
  const last = "import { test } from '#tap'; test('c', async (t) => t.pass(events.join()))"
  const { output, fail, costs } = await runWith(t, patientLimits, [sourceOf('a'), sourceOf('b'), last])
  t.equal(fail, 0, 'no test fails', { output })
  t.match(output, 'a loads,a runs,a ends,b loads,b runs,b ends')
  t.strictSame(
    costs.map(({ file }) => file),
    ['0.test', '1.test', '2.test'],
  )
  const filtered = await runWith(t, patientLimits, [sourceOf('a'), last], { TAP_GREP: '/^c$/' })
  t.match(filtered.output, 'a loads,a ends', 'also if a filter skips its tests')
})

test('the output is streamed while a test runs, and ends with the verdict of the runner', async (t) => {
  const source = `import { existsSync } from 'node:fs'; console.log('waiting…')
    await new Promise(() => setInterval(() => existsSync(import.meta.dirname + '/seen') && process.exit(3), 5))`
  const folder = t.testdir({ 'a.test.ts': source })
  let streamed = ''
  const onOutput = (text: string) => {
    streamed += text
    if (streamed.includes('waiting…')) writeFileSync(join(folder, 'seen'), '')
  }
  const { signal } = new AbortController()
  const options = { folder, log: join(folder, 'log'), env: {}, flags: [], limits: patientLimits, signal, onOutput }
  const { output } = await runGroup({ name: 'group', lane: 'real-time', files: ['a.test'] }, options)
  t.equal(streamed, output)
  t.match(streamed, /ended with 3\n$/)
})

test('an interruption ends a process whose test blocks the event loop', async (t) => {
  const folder = t.testdir({ 'a.test.ts': "process.on('SIGTERM', () => {}); console.log('looping'); for (;;);" })
  const interruption = new AbortController()
  const onOutput = (text: string) => void (text.includes('looping') && interruption.abort())
  const { signal } = interruption
  const options = { folder, log: join(folder, 'log'), env: {}, flags: [], limits: patientLimits, signal, onOutput }
  const { output } = await runGroup({ name: 'group', lane: 'real-time', files: ['a.test'] }, options)
  t.match(output, /the process ended with SIGKILL\n$/)
})

test('a property draws the same values in every run, unless SEED is set', async (t) => {
  const source = `import * as fc from 'fast-check'; import { test } from '#tap'
    test('a', async (t) => t.pass('drawn ' + (await fc.sample(fc.nat(), { numRuns: 8 }))))`
  const drawn = async (env = {}) => /drawn .*/.exec((await runWith(t, patientLimits, [source], env)).output)?.[0]
  const first = await drawn()
  t.equal(await drawn({ SEED: '1' }), first)
  t.not(await drawn({ SEED: '2' }), first)
})

test('a hung test fails and names itself, unless it declares a longer time', async (t) => {
  const limits = { stallMs: 1_000, graceMs: 2_000 }
  const header = `
    import { test } from '#tap'
    import { until } from '${import.meta.resolve('#support/until.ts')}'
    const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms))`
  const rows: Record<string, [source: string, expected: object]> = {
    'it waits forever, and the next test still runs': [
      `test('waits', (t) => new Promise(() => {
         const timer = setInterval(() => {}, 1000)
         t.teardown(() => clearInterval(timer))
       }))
       test('next', async (t) => t.pass())`,
      { pass: 2, fail: 1, output: /not ok 1 - the test hung: waits/ },
    ],
    'it continues after it has failed, and the next tests still run one at a time': [
      `let running = 0
       test('waits', (t) => new Promise((resolve) => {
         const timer = setInterval(() => {}, 1000)
         t.teardown(() => { clearInterval(timer); setTimeout(resolve, 0) })
       }))
       for (const name of ['a', 'b'])
         test(name, async (t) => { running++; await pause(50); t.equal(running--, 1) })`,
      { pass: 3, fail: 1 },
    ],
    'it blocks the event loop': [
      "test('outer', (t) => t.test('spins', async () => { for (;;); }))",
      { fail: 1, output: /not ok - group hung for \d+ s in "outer > spins"/ },
    ],
    'it keeps the process alive': [
      "test('leaks', async (t) => t.ok(setInterval(() => {}, 1000)))",
      { fail: 1, output: /not ok - group hung for \d+ s after ".*0.test.ts loads and ends"/ },
    ],
    'it declares a timeout': [
      "test('a', { timeout: 60000 }, (t) => t.test('b', (t) => t.resolves(pause(2000))))",
      { pass: 2, fail: 0 },
    ],
    'it declares a timeout that is then turned off, as under coverage': [
      "test('a', { timeout: 60000 }, (t) => { t.setTimeout(0); return t.test('b', (t) => t.resolves(pause(2000))) })",
      { pass: 2, fail: 0 },
    ],
    'it waits with a deadline': [
      "test('a', (t) => t.resolves(until(() => pause(2000).then(() => true), 'the pause has ended')))",
      { pass: 2, fail: 0 },
    ],
    'it keeps making assertions': [
      "test('a', async (t) => { for (let n = 0; n < 40; n++) await t.resolves(pause(50)) })",
      { pass: 41, fail: 0 },
    ],
  }
  t.jobs = 2
  for (const [title, [source, expected]] of Object.entries(rows))
    t.test(title, async (t) => t.match(await runWith(t, limits, [`${header}\n${source}`]), expected))
})

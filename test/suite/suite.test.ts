import { readdirSync, readFileSync } from 'node:fs'
import { join, resolve, sep } from 'node:path'
import { type Test, test } from 'tap'
import { patienceMs } from '#support/until.js'
import { filesOfArea, filesOfTier, groupsOf, isListed, kindOf, type Schedule, testFilesIn } from './plan.ts'
import { type Result, runGroup } from './run-group.ts'
import { schedule } from './schedule.ts'
import type { WatchdogLimits } from './watchdog.ts'

const root = resolve(import.meta.dirname, '../../..')
const paths = readdirSync(join(root, 'test'), { recursive: true, encoding: 'utf8' }).map((path) =>
  path.replaceAll(sep, '/'),
)

const example: Schedule = {
  slow: ['a/slow'],
  manual: ['long/manual'],
  exclusive: [],
  tolerant: [],
  virtualTime: ['b'],
  quiet: [],
  ownProcess: ['a/timers'],
  first: ['b'],
}
const files = testFilesIn([
  ...['a/new.test.ts', 'a/slow.test.ts', 'a/slower.test.ts', 'a/timers.test.ts', 'a/fake.ts', 'b/c/d.test.ts'],
  ...['b/bugs.proof.ts', 'long/new.long.ts', 'long/manual.long.ts', 'docker/tls.docker.ts'],
  ...['dist/a/deleted.test.js', 'dist/a/deleted.test.d.ts'],
])

test('a test runs unless it is listed, and CI runs each test that is not manual exactly once', async (t) => {
  t.strictSame(filesOfTier(files, 'quick', example), ['a/new.test', 'a/slower.test', 'a/timers.test', 'b/c/d.test'])
  t.strictSame(filesOfTier(files, 'rest', example), ['a/slow.test', 'b/bugs.proof', 'long/new.long'])
  t.strictSame(
    filesOfTier(files, 'all', example),
    files.filter((file) => file.endsWith('.test')),
  )
  t.throws(() => testFilesIn(['a/new.spec.ts']), /no command runs test\/a\/new\.spec\.ts/)
})

test('an area is a folder or a file in any spelling, and an unknown area is an error', async (t) => {
  for (const area of ['b', 'b/c/', './test/b', 'b/c/d', 'test/b/c/d.test.ts', 'test/dist/b/c/d.test.js'])
    t.strictSame(filesOfArea(files, area), ['b/c/d.test'], area)
  t.strictSame(filesOfArea(files, 'long'), ['long/manual.long', 'long/new.long'])
  t.strictSame(filesOfArea(files, 'b/bugs.proof'), ['b/bugs.proof'])
  for (const area of ['', 'a/ne', 'a/fake.ts', 'test/dist/a/deleted.test.js'])
    t.throws(() => filesOfArea(files, area), /there are no tests in .*: a, b, docker, long$/, area)
})

test('the tests of a folder share a process, and a new long test has the machine to itself', async (t) => {
  t.strictSame(groupsOf([...filesOfTier(files, 'quick', example), 'long/new.long'], example), [
    { name: 'b', lane: 'virtual-time', files: ['b/c/d.test'] },
    { name: 'a', lane: 'real-time', files: ['a/new.test', 'a/slower.test'] },
    { name: 'a/timers', lane: 'real-time', files: ['a/timers.test'] },
    { name: 'long/new', lane: 'exclusive', files: ['long/new.long'] },
  ])
})

test('every entry of the schedule names existing tests', async (t) => {
  const existing = testFilesIn(paths)
  const entries: string[] = Object.values(schedule).flat()
  t.strictSame(
    entries.filter((entry) => !existing.some((file) => isListed(file, [entry]))),
    [],
    'correct these in test/suite/schedule.ts',
  )
})

test('every file that declares tests is run by a command', async (t) => {
  const others = paths.filter((path) => /^(?!dist\/)[^.]+\.ts$/.test(path) && path !== 'suite/group.ts')
  const declaring = others.filter((path) =>
    /^(await )?(t\.)?test\(/m.test(readFileSync(join(root, 'test', path), 'utf8')),
  )
  t.strictSame(declaring, [], 'end these names in .test.ts')
  const commands = readFileSync(join(root, 'CONTRIBUTING.md'), 'utf8')
  const kinds = new Set(testFilesIn(paths).map(kindOf))
  t.strictSame(
    [...kinds].filter((kind) => !['test', 'proof', 'long'].includes(kind) && !commands.includes(`npm test -- ${kind}`)),
    [],
    'list a command for these kinds of test in CONTRIBUTING.md',
  )
})

/** Runs the sources as the files of one group. */
function runWith(t: Test, limits: WatchdogLimits, sources: readonly string[]): Promise<Result> {
  const compiled = t.testdir(Object.fromEntries(sources.map((source, at) => [`${at}.test.js`, source])))
  const group = { name: 'group', lane: 'real-time', files: sources.map((_, at) => `${at}.test`) } as const
  const { signal } = new AbortController()
  return runGroup(group, { compiled, log: join(compiled, 'log'), env: {}, flags: [], limits, signal })
}

const passing = "import { test } from 'tap'; test('a', async (t) => t.pass())"

test('a group fails if an assertion fails, if its process crashes, or if it asserts nothing', async (t) => {
  const run = (t: Test, ...sources: string[]) => runWith(t, { stallMs: patienceMs, graceMs: 5_000 }, sources)
  t.match(await run(t, passing, passing.replace('pass', 'fail')), { pass: 3, fail: 1 })
  t.match(await run(t, 'console.log("# { total: 1, pass: 1 }"); process.exit(3)'), { fail: 1, output: /ended with 3/ })
  const withFolder = passing.replace('t.pass()', 't.ok(t.testdir())')
  t.match(await run(t, withFolder, '', '', ''), { pass: 5, fail: 0 }, 'a large group can use t.testdir()')
  t.match(await run(t, ''), { fail: 1, output: /made no assertion/ })
})

test('a hung test fails and names itself, unless it declares a longer time', async (t) => {
  const limits = { stallMs: 1_000, graceMs: 2_000 }
  const header = `
    import { test } from 'tap'
    import { until } from '${import.meta.resolve('#support/until.js')}'
    const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms))`
  const rows: Record<string, [source: string, expected: object]> = {
    'it waits forever, and the next test still runs': [
      `test('waits', (t) => new Promise(() => {
         const timer = setInterval(() => {}, 1000)
         t.teardown(() => clearInterval(timer))
       }))
       test('next', async (t) => t.pass())`,
      { pass: 1, fail: 1, output: /not ok 1 - the test hung: waits/ },
    ],
    'it continues after it has failed, and the next tests still run one at a time': [
      `let running = 0
       test('waits', (t) => new Promise((resolve) => {
         const timer = setInterval(() => {}, 1000)
         t.teardown(() => { clearInterval(timer); setTimeout(resolve, 0) })
       }))
       for (const name of ['a', 'b'])
         test(name, async (t) => { running++; await pause(50); t.equal(running--, 1) })`,
      { pass: 2, fail: 1 },
    ],
    'it blocks the event loop': [
      "test('outer', (t) => t.test('spins', async () => { for (;;); }))",
      { fail: 1, output: /not ok - group hung for \d+ s in "outer > spins"/ },
    ],
    'it keeps the process alive': [
      "test('leaks', async (t) => t.ok(setInterval(() => {}, 1000)))",
      { fail: 1, output: /not ok - group hung for \d+ s after "leaks"/ },
    ],
    'it declares a timeout': [
      "test('a', { timeout: 60000 }, (t) => t.test('b', (t) => t.resolves(pause(2000))))",
      { pass: 1, fail: 0 },
    ],
    'it waits with a deadline': [
      "test('a', (t) => t.resolves(until(() => pause(2000).then(() => true), 'the pause has ended')))",
      { pass: 1, fail: 0 },
    ],
    'it keeps making assertions': [
      "test('a', async (t) => { for (let n = 0; n < 40; n++) await t.resolves(pause(50)) })",
      { pass: 40, fail: 0 },
    ],
  }
  t.jobs = 2
  for (const [title, [source, expected]] of Object.entries(rows))
    t.test(title, async (t) => t.match(await runWith(t, limits, [`${header}\n${source}`]), expected))
})

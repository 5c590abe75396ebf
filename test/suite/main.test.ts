/** Tests the ways in which a contributor or a CI machine starts the tests. */
import { spawnSync } from 'node:child_process'
import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { parse } from 'yaml'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { jobsFor } from './jobs.ts'
import { repeatOnChange } from './watch.ts'

const root = resolve(import.meta.dirname, '../..')
const node = (...words: string[]) => spawnSync(process.execPath, words, { cwd: root, encoding: 'utf8' })
const runner = (...words: string[]) => node('test/suite/main.ts', ...words)
const listed = (...words: string[]): string[] => runner('--list', ...words).stdout.match(/.+/g) ?? []

test("the hosted workflow's three shards together run each of the gate's tests exactly once", async (t) => {
  // These programs replace those that .ci/run calls, so that it lists the tests instead of running them.
  const stubs = t.testdir()
  const programs = {
    node: `exec '${process.execPath}' "$@" --list`,
    npm: `case "$*" in
      test) node test/suite/main.ts ;;
      'run lint') node test/suite/main.ts --step lint ;;
    esac`,
    ...{ curl: '', openssl: '', python3: '', 'redis-server': '' },
  }
  for (const [name, code] of Object.entries(programs))
    writeFileSync(join(stubs, name), `#!/bin/sh\n${code}\n`, { mode: 0o755 })
  const filesOf = (...words: string[]): string[] => {
    const env = { PATH: `${stubs}:${process.env.PATH}` }
    const { status, stdout } = spawnSync('bash', ['.ci/run', ...words], { cwd: root, env, encoding: 'utf8' })
    t.equal(status, 0, `.ci/run ${words.join(' ')}`)
    return stdout.match(/^test\/.*\.ts$/gm) ?? []
  }
  const shards: string[] = parse(readFileSync(join(root, '.github/workflows/gate.yml'), 'utf8')).jobs.gate.strategy
    .matrix.shard
  const gate = filesOf().sort()
  t.equal(shards.length, 3)
  t.ok(gate.length > 400, 'the files were found')
  t.strictSame(shards.flatMap((shard) => filesOf('shard', shard)).sort(), gate)
  t.strictSame(listed('--step', 'test,lint,gate').sort(), gate)
})

test('the runner refuses options that it cannot follow', async (t) => {
  t.match(runner('--list', '--jobs', '0'), { status: 2, stderr: /--jobs must be a positive integer, but is "0"/ })
  t.match(runner('--list', '--inspect-brk', 'sdk'), { status: 2, stderr: /need \d+ processes; name a single file/ })
  t.match(runner('--list', '--record', '--watch'), { status: 2, stderr: /--record cannot be combined/ })
})

test('a file that node starts has the strict matching, self-checks and seed of the runner, and may not skip', async (t) => {
  const run = (body: string) => {
    const source = `import { violated } from '@ringhold/sdk/internal/protocol'; import * as fc from 'fast-check'
      import { test } from '#tap'; test('a', async (t) => { ${body} })`
    return node(join(t.testdir({ 'a.test.ts': source }), 'a.test.ts'))
  }
  t.match(run("t.type(fc.readConfigureGlobal().seed, 'number')"), { status: 0 })
  t.match(run("t.match({ executed: 'unknown' }, { executed: 'no' })"), { status: 1, stdout: /matches only in part/ })
  t.match(run("try { violated('it holds') } catch {} t.pass()"), { status: 1, stdout: /not ok - .*it holds/ })
  t.match(run("t.skip('b')"), { status: 1, stdout: /not ok - a test was skipped/ })
})

test("a test's own timeout is off under a debugger", async (t) => {
  const source = `import { test } from '#tap'
    test('a', { timeout: 1 }, async (t) => t.resolves(new Promise((resolve) => setTimeout(resolve, 20))))`
  t.match(node('--inspect=127.0.0.1:0', join(t.testdir({ 'a.test.ts': source }), 'a.test.ts')), { status: 0 })
})

test("a test's child process prints its warnings", async (t) => {
  t.match(node('--eval', "process.emitWarning('a probable mistake')"), { stderr: /Warning: a probable mistake/ })
})

test('npx tap names the command that runs a test', async (t) => {
  t.match(node('node_modules/.bin/tap', 'test/suite/strict-match.test.ts'), { status: 2, stderr: /npm test -- FILE/ })
})

test('the watch mode repeats after a change, also in a new folder, by renaming, or during a round', async (t) => {
  const folder = t.testdir({ '.draft': '' })
  const changes = [
    () => mkdirSync(join(folder, 'new')),
    () => writeFileSync(join(folder, 'new/a.ts'), ''),
    () => renameSync(join(folder, '.draft'), join(folder, 'new/a.ts')),
  ]
  const stop = new AbortController()
  let rounds = 0
  const watching = repeatOnChange([folder], async () => changes[rounds++]?.(), stop.signal)
  await t.resolves(until(() => rounds > changes.length, 'every change has caused a round'))
  stop.abort()
  await watching
})

test('the watch mode says that another round follows a change during a round', async (t) => {
  const folder = t.testdir()
  const lines: string[] = []
  const { log } = console
  console.log = (line) => lines.push(line)
  t.teardown(() => Object.assign(console, { log }))
  const stop = new AbortController()
  const round = async () => {
    writeFileSync(join(folder, 'a.ts'), '')
    stop.abort()
    await until(() => lines.length > 0, 'the notice is printed')
  }
  await repeatOnChange([folder], round, stop.signal)
  t.strictSame(lines, ['# a file has changed, so another round follows this one'])
})

test('a lane runs one process for each core that has memory, from two to eight', async (t) => {
  const jobs = (cores: number, memoryGiB: number) => jobsFor(cores, memoryGiB * 2 ** 30)
  t.strictSame([jobs(1, 2), jobs(2, 64), jobs(4.5, 16), jobs(16, 16), jobs(64, 256)], [2, 2, 4, 5, 8])
})

/** Tests the dispatcher of `npm run bench`. test/long/benchmarks.long.ts runs the benchmarks through it. */
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { test } from 'tap'

const root = resolve(import.meta.dirname, '../../..')

function bench(...words: string[]) {
  const env = { ...process.env, NODE_OPTIONS: '' }
  return spawnSync(process.execPath, ['bench/main.js', ...words], { cwd: root, env, encoding: 'utf8' })
}

test('--help lists the same benchmarks as bench/README.md', async (t) => {
  const { status, stdout } = bench('--help')
  const documented = readFileSync(join(root, 'bench/README.md'), 'utf8').match(/(?<=npm run bench -- )[a-z]+/g)
  t.equal(status, 0)
  t.strictSame(new Set(stdout.match(/(?<=^ {2})[a-z]+/gm)), new Set(documented))
})

test('an unknown name fails, and lists the benchmarks', async (t) => {
  t.match(bench('memroy'), { status: 2, stderr: /no benchmark named "memroy".*\n {2}memory /s })
})

test('a removed benchmark fails, and names the command to use', async (t) => {
  t.match(bench('access'), { status: 2, stderr: /"access" was removed.*Use `npm run bench -- --parts security`/ })
})

test('a benchmark gets the options after its name, and decides the exit code', async (t) => {
  t.match(bench('pubsub', '--unknown'), { status: 2, stderr: /npm run bench -- pubsub/ })
})

test('options without a name go to the comparison', async (t) => {
  t.match(bench('--servers', '2'), { status: 2, stderr: /--servers must be one of/ })
})

/** Tests the parts of `npm run bench` that need no fleet. test/long/benchmarks.long.ts runs the benchmarks. */
import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { Ringhold } from '#sdk/index.js'
import { patienceMs } from '#support/until.ts'
import { test } from '#tap'

const root = resolve(import.meta.dirname, '../..')

function bench(...words: string[]) {
  return spawnSync(process.execPath, ['bench/main.js', ...words], { cwd: root, encoding: 'utf8' })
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

test('a benchmark gets the options after its name, and decides the exit code', async (t) => {
  t.match(bench('pubsub', '--unknown'), { status: 2, stderr: /npm run bench -- pubsub/ })
})

test('options without a name go to the comparison', async (t) => {
  t.match(bench('--servers', '2'), { status: 2, stderr: /--servers must be one of/ })
})

test("the memory benchmark takes the SDK's error for overload if a node is silent, but not if it is gone", async (t) => {
  const { overloadError } = await import(pathToFileURL(join(root, 'bench/memory/load-process.js')).href)
  const silent = createServer((socket) => socket.on('error', () => undefined).resume()).listen(0, '127.0.0.1')
  await once(silent, 'listening')
  const nodes = `http://127.0.0.1:${(silent.address() as AddressInfo).port}`
  const failure = (connectTimeoutMs: number) =>
    Ringhold.connect({ nodes, connectTimeoutMs }).then(String, (error) => `${error.code} ${error}`)
  t.match(await failure(100), overloadError)
  silent.close()
  const refusal = await failure(patienceMs)
  t.match(refusal, /RINGHOLD_NO_NODES.*ECONNREFUSED/)
  t.notMatch(refusal, overloadError)
})

test('two rounds that count too few heap bytes cannot hide the cost of a call', async (t) => {
  const { thirdLowest } = await import(pathToFileURL(join(root, 'bench/peers/statistics.js')).href)
  t.equal(thirdLowest([1_200, -287, 900, 124, 950]), 900)
  t.equal(thirdLowest([-287, 124]), Infinity)
})

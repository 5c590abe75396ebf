/**
 * Runs the test runner with the given arguments, and reports the TypeScript lines that ran in any process.
 *
 *       each process ─► a V8 coverage file ─► executed.js ─► sources.js ─► coverage/
 *
 * V8's files have megabytes each, so they are merged and deleted while the tests run. A run that fails or is interrupted
 * also gets its report. The exit code is the runner's.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, relative, resolve } from 'node:path'
import libReport from 'istanbul-lib-report'
import reports from 'istanbul-reports'
import { ExecutedCode } from './executed.js'
import { coverageOf, gapsOf } from './sources.js'

const root = resolve(import.meta.dirname, '../..')
const packages = ['sdk', 'services/cache-node', 'cli']
/** Declarations have no code, and the console's page runs in a browser. */
const unmeasured = /\.d\.ts$|^console\/browser\//
const mergeEveryMs = 1_000

const raw = mkdtempSync(join(tmpdir(), 'ringhold-coverage-'))
const executed = new ExecutedCode(packages.map((folder) => join(root, folder, 'dist')))
const runner = spawn(process.execPath, [join(root, 'test/suite/main.ts'), ...process.argv.slice(2)], {
  // Node.js passes this variable to every child process, even to one that gets an environment of its own.
  env: { ...process.env, NODE_V8_COVERAGE: raw },
  stdio: 'inherit',
})
for (const signal of /** @type {const} */ (['SIGINT', 'SIGTERM'])) process.on(signal, () => runner.kill(signal))
const merging = setInterval(() => executed.takeFiles(raw), mergeEveryMs)
const [code] = await once(runner, 'exit')
clearInterval(merging)
const incomplete = executed.takeFiles(raw)
process.exitCode = code ?? 1
// No test has run after --help, --list or a wrong argument.
if (executed.processes > 0) report()
rmSync(raw, { recursive: true, force: true, maxRetries: 3 })

function report() {
  const sources = packages.flatMap((folder) =>
    readdirSync(join(root, folder, 'src'), { recursive: true, encoding: 'utf8' })
      .filter((name) => name.endsWith('.ts') && !unmeasured.test(name))
      .map((name) => join(root, folder, 'src', name)),
  )
  const dir = join(root, 'coverage')
  rmSync(dir, { recursive: true, force: true })
  const coverageMap = coverageOf(sources, executed.positions())
  const context = libReport.createContext({ dir, coverageMap })
  for (const format of ['json', 'lcovonly', 'html', 'text-summary']) reports.create(format, {}).execute(context)
  const lines = sources.sort().map((path) => `${relative(root, path)}: ${gapsOf(coverageMap.fileCoverageFor(path))}\n`)
  writeFileSync(join(dir, 'lines.txt'), lines.join(''))
  console.log(
    `Processes and threads: ${executed.processes} merged, ${incomplete} killed while they wrote their coverage.`,
  )
  console.log('Open coverage/index.html. coverage/lines.txt lists the uncovered lines of each file.')
}

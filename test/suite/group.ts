/**
 * Runs the test files that GROUP_FILES lists in one process, because starting a process and loading the
 * packages takes longer than most tests, and so does compiling their code.
 *
 * Each file is loaded, run and ended before the next one is loaded. A teardown that a file registers at its top level
 * runs at the end of that file, so its fleets cannot disturb the tests of another.
 */
import { readFileSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import tap, { type TestOpts, test } from '#tap'
import { reportProgress } from './progress.ts'

// The files are not arguments, because tap makes the name of each `t.testdir()` from the arguments.
const files: string[] = JSON.parse(process.env.GROUP_FILES ?? '[]')
const leakNoticeMs = 5_000
// Some tests replace the clocks.
const now = performance.now.bind(performance)
const { nodeTiming } = performance
const teardowns: (() => unknown)[] = []

reportProgress(tap)
tap.teardown = (teardown) => void teardowns.push(teardown)
// TAP_GREP must not skip the test that runs the teardowns.
const { shouldSkipChild } = tap
tap.shouldSkipChild = (options) => !('endsFile' in options) && shouldSkipChild(options)

for (const file of files) await runFile(file)
// The watchdog fails a process that does not exit. This comment tells what a test has left open.
setTimeout(
  () => tap.comment(`still open after the last file: ${process.getActiveResourcesInfo()}`),
  leakNoticeMs,
).unref()

/** Runs the tests of a file and its teardowns, and prints the comment from which run-group.ts reads their cost. */
async function runFile(file: string): Promise<void> {
  const since = { wallMs: now(), cpuMs: cpuMs(), idleMs: nodeTiming.idleTime }
  const errors: unknown[] = []
  const assertionsBefore = tap.counts.total
  await import(pathToFileURL(file).href).catch((error) => errors.push(error))
  // tap runs one test at a time, so this one starts when those of the file have ended.
  await test(`${file} loads and ends`, { endsFile: true } as TestOpts, async (t) => {
    for (let teardown = teardowns.pop(); teardown !== undefined; teardown = teardowns.pop())
      await Promise.resolve()
        .then(teardown)
        .catch((error) => errors.push(error))
    if (errors.length === 0 && tap.counts.total === assertionsBefore)
      errors.push(new Error('the file made no assertion'))
    for (const error of errors) t.error(error ?? new Error('a promise was rejected without a reason'))
    if (errors.length === 0) t.pass('without an error')
  })
  const times = [now() - since.wallMs, cpuMs() - since.cpuMs, nodeTiming.idleTime - since.idleMs]
  tap.comment(`cost: ${times.map(Math.round).join(' ')} ${file}`)
}

/** Returns the CPU time of this process. On Linux, it includes that of the child processes that have exited. */
function cpuMs(): number {
  const { user, system } = process.cpuUsage()
  if (process.platform !== 'linux') return (user + system) / 1_000
  // `cutime` and `cstime` are the 14th and 15th field after the program's name, in hundredths of a second.
  const stat = readFileSync('/proc/self/stat', 'utf8')
  const [childUser, childSystem] = stat
    .slice(stat.lastIndexOf(') ') + 2)
    .split(' ')
    .slice(13, 15)
  return (user + system) / 1_000 + 10 * (Number(childUser) + Number(childSystem))
}

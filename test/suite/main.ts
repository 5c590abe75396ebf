/**
 * The test runner. It finds the tests by their file names, so a new test runs without being listed. schedule.ts lists
 * the exceptions.
 *
 * tap's own runner would start one process per file, each under loader hooks that cost seconds of CPU time.
 */
import { readdirSync } from 'node:fs'
import { constants } from 'node:os'
import { join, relative, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { seed } from '../seed.ts'
import { readCosts, updatedCosts, writeCosts } from './costs.ts'
import { jobsOfThisMachine } from './jobs.ts'
import {
  defaultFiles,
  filesOfArea,
  filesOfShard,
  filesOfStep,
  type Group,
  groupsOf,
  isListed,
  type Lane,
  lanes,
  PlanError,
  testFilesIn,
} from './plan.ts'
import { type Cost, runGroup } from './run-group.ts'
import { schedule } from './schedule.ts'
import { filesWithSeed } from './seeded.ts'
import { buildAndTest, repeatOnChange } from './watch.ts'

interface Run {
  /** The folder of the run's logs. */
  readonly name: string
  readonly groups: readonly Group[]
  readonly isSampled: boolean
  readonly recordsCosts: boolean
  readonly watches: boolean
  readonly waitsForDebugger: boolean
  /** The number of processes that each of the two shared lanes runs at a time. */
  readonly jobs: number
}

const usage = `Usage: npm test -- [options] [folder or file below test/ ...]

Without a folder or file, the quick tests and the core run, and the slowest properties check a fifth of their cases.
With one, all of its tests run with all cases. So do the quick tests if ALL_CASES is set.

  --all          also run the slow tests and those of npm run lint
  --seeded       run only the chosen tests that use the seed, which the variable SEED sets
  --watch        build and run again whenever a source file or a test changes
  --inspect-brk  wait for a debugger on port 9229, and turn off the runner's timeouts
  --shard I/N    run only one of N parts of about equal cost, such as 1/3
  --jobs N       run this many processes in each shared lane; the default here is ${jobsOfThisMachine()}
  --step NAMES   run the tests of these steps of .ci/run, separated by commas: test, ${Object.keys(schedule.steps).join(', ')}
  --lane NAME    run only one lane: ${lanes.join(', ')}
  --record       run all cases, and write the cost of each file to test/suite/costs.json
  --list         print the files instead of running them`

/**
 * Tests allocate many short-lived objects, and the other cores are busy with other tests. Most of them end before
 * inlining has saved the CPU time that V8 spends on it.
 */
const v8Flags = ['--single-threaded-gc', '--min-semi-space-size=32', '--max-semi-space-size=32', '--no-turbo-inlining']
/** A test that makes no progress fails after `stallMs`, or `graceMs` later if it blocks the event loop. */
const stallMs = 110_000
const graceMs = 5_000
/** The same for the tests that the schedule lists as quiet. */
const quietStallMs = 480_000
/** Measuring coverage slows down code that only computes, so a test may then be silent for this many times as long. */
const slowdown = process.env.NODE_V8_COVERAGE ? 4 : 1
const watchedFolders = ['sdk', 'services', 'cli', 'chaos', 'scripts', 'test']
/** The number of files whose cost a run prints. */
const slowestFiles = 15

const root = resolve(import.meta.dirname, '../..')
/** Spares each process from stripping the same types again. Coverage is less precise for code from that cache. */
const compileCache = process.env.NODE_V8_COVERAGE ? {} : { NODE_COMPILE_CACHE: join(root, '.tap/compile-cache') }
const { name: runName, groups, isSampled, recordsCosts, watches, waitsForDebugger, jobs } = planOrExit()
const waiting = new Set(groups)
const interruption = new AbortController()
const totals = { pass: 0, fail: 0 }
const costs: Cost[] = []
const failed: string[] = []

for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.on(signal, () => {
    process.exitCode = 128 + constants.signals[signal]
    waiting.clear()
    interruption.abort()
    // A runner that has test processes exits only when they have ended.
    if (watches) process.exit()
  })
}
process.chdir(root)
if (watches) {
  const args = process.argv.slice(2).filter((word) => word !== '--watch')
  // This runs until a signal ends the process.
  await repeatOnChange(watchedFolders, () => buildAndTest(args, interruption.signal), interruption.signal)
}
await runLane('exclusive', 1)
await Promise.all([runLane('real-time'), fillIdleTime()])
if (interruption.signal.aborted) process.exit()

if (recordsCosts) writeCosts(updatedCosts(readCosts(), costs, testFiles()))
if (costs.length > 1) printSlowest()
const counts = Object.entries({ total: totals.pass + totals.fail, ...totals })
console.log(`\n# { ${counts.flatMap(([name, count]) => (count > 0 ? `${name}: ${count}` : [])).join(', ')} }`)
console.log(
  `# ${failed.length > 0 ? `failed with SEED=${seed}: ${failed.join(', ')}` : 'passed'} after ${secondsSince(0)} s`,
)
process.exitCode = failed.length > 0 ? 1 : 0

async function runLane(lane: Lane, processes = jobs): Promise<void> {
  const next = () => [...waiting].find((group) => group.lane === lane)
  const work = async () => {
    for (let group = next(); group !== undefined; group = next()) {
      waiting.delete(group)
      await runAndReport(group)
    }
  }
  await Promise.all(Array.from({ length: processes }, work))
}

/** Runs the tests that only compute. Further real-time processes then take the CPU time that waiting tests leave idle. */
async function fillIdleTime(): Promise<void> {
  if (!groups.some(({ lane }) => lane === 'virtual-time')) return
  await runLane('virtual-time')
  await runLane('real-time', Math.floor(jobs / 2))
}

/** Prints one line for a group, and its failures. The only group of a run streams all of its output. */
async function runAndReport(group: Group): Promise<void> {
  const isOnly = groups.length === 1
  const sinceMs = performance.now()
  const log = join('.tap/logs', runName, group.lane, `${group.name}.log`)
  const silenceMs = group.files.some((file) => isListed(file, schedule.quiet)) ? quietStallMs : stallMs
  const { pass, fail, output, ...result } = await runGroup(group, {
    folder: 'test',
    log,
    env: { ...compileCache, ...process.env, SAMPLED_TESTS: isSampled ? '1' : undefined },
    flags: [
      ...(group.lane === 'exclusive' ? [] : v8Flags),
      ...(isOnly ? ['--enable-source-maps'] : []),
      ...(waitsForDebugger ? ['--inspect-brk'] : []),
    ],
    limits: { stallMs: waitsForDebugger ? Number.POSITIVE_INFINITY : slowdown * silenceMs, graceMs },
    ...(isOnly && { onOutput: (text: string) => process.stdout.write(text) }),
    allowsSkips: process.env.TAP_GREP !== undefined && !process.env.CI,
    signal: interruption.signal,
  })
  if (interruption.signal.aborted) return
  totals.pass += pass
  totals.fail += fail
  costs.push(...result.costs)
  if (fail > 0) failed.push(group.name)
  if (!isOnly && fail > 0) console.log(output.replace(/^ *(ok \d|1\.\.\d|# Subtest|# \{ total|# cost:|$).*\n/gm, ''))
  const counts = `${pass} passed${fail > 0 ? `, ${fail} failed; see ${log}` : ''}`
  console.log(`${fail > 0 ? 'not ok' : 'ok'} - ${group.name} (${secondsSince(sinceMs)} s, ${counts})`)
}

/** Prints the files that took the most CPU time. `.ci/run` repeats these lines in its summary. */
function printSlowest(): void {
  const seconds = (ms: number) => (ms / 1_000).toFixed(1).padStart(6)
  console.log()
  for (const { file, wallMs, cpuMs } of costs.sort((a, b) => b.cpuMs - a.cpuMs).slice(0, slowestFiles))
    console.log(`# slow: ${seconds(cpuMs)} s of CPU time in ${seconds(wallMs)} s  test/${file}.ts`)
}

function planOrExit(): Run {
  try {
    return plan()
  } catch (error) {
    const isUsage = String((error as NodeJS.ErrnoException).code).startsWith('ERR_PARSE_ARGS')
    if (!isUsage && !(error instanceof PlanError)) throw error
    console.error(`test: ${(error as Error).message}${isUsage ? `\n\n${usage}` : ''}`)
    process.exit(2)
  }
}

function plan(): Run {
  const flag = { type: 'boolean' } as const
  const text = { type: 'string' } as const
  const { values, positionals: areas } = parseArgs({
    options: {
      all: flag,
      seeded: flag,
      list: flag,
      record: flag,
      help: flag,
      watch: flag,
      'inspect-brk': flag,
      step: text,
      lane: text,
      shard: text,
      jobs: text,
    },
    allowPositionals: true,
  })
  if (values.help) exitWith(usage)
  if (values.lane !== undefined && !lanes.includes(values.lane as Lane))
    throw new PlanError(`there is no lane ${JSON.stringify(values.lane)}; use one of ${lanes.join(', ')}`)
  if (values.jobs !== undefined && !/^[1-9]\d*$/.test(values.jobs))
    throw new PlanError(`--jobs must be a positive integer, but is ${JSON.stringify(values.jobs)}`)
  const { record: recordsCosts = false, watch: watches = false, 'inspect-brk': waitsForDebugger = false } = values
  if (recordsCosts && (watches || waitsForDebugger || process.env.NODE_V8_COVERAGE))
    throw new PlanError(
      '--record cannot be combined with --watch, --inspect-brk or coverage; record in a run of its own',
    )
  if (watches && process.env.NODE_V8_COVERAGE)
    throw new PlanError('coverage needs one build for the whole run; leave out --watch')
  const files = testFiles()
  const named = [
    ...areas.flatMap((area) => filesOfArea(files, area.startsWith(root) ? relative(root, area) : area)),
    ...(values.step?.split(',') ?? []).flatMap((step) => filesOfStep(files, step, schedule)),
  ]
  const isQuick = areas.length === 0 && values.step === undefined && !values.all
  const asked = isQuick || (values.all && named.length === 0) ? defaultFiles(files, schedule, values.all) : named
  const chosen = values.seeded ? filesWithSeed(asked, root) : asked
  if (values.seeded && chosen.length === 0) throw new PlanError('none of the chosen tests uses the seed')
  const part = values.shard === undefined ? chosen : filesOfShard(chosen, values.shard, schedule)
  const groups = groupsOf(part, schedule).filter(({ lane }) => lane === (values.lane ?? lane))
  if (groups.length === 0) throw new PlanError(`none of the chosen tests runs in the lane ${values.lane}`)
  if (waitsForDebugger && groups.length > 1)
    throw new PlanError(
      `--inspect-brk debugs one process, but these tests need ${groups.length} processes; name a single file`,
    )
  if (values.list) exitWith(groups.flatMap(({ files }) => files.map((file) => `test/${file}.ts`)).join('\n'))
  if (recordsCosts && process.env.TAP_GREP !== undefined)
    throw new PlanError('--record needs whole files; unset TAP_GREP')
  return {
    name: values.step ?? 'test',
    groups,
    isSampled: isQuick && !process.env.ALL_CASES && !recordsCosts,
    recordsCosts,
    watches,
    waitsForDebugger,
    jobs: Math.min(groups.length, Number(values.jobs ?? jobsOfThisMachine())),
  }
}

function testFiles(): string[] {
  return testFilesIn(readdirSync(join(root, 'test'), { recursive: true, encoding: 'utf8' }))
}

function exitWith(text: string): never {
  console.log(text)
  process.exit(0)
}

function secondsSince(sinceMs: number): string {
  return ((performance.now() - sinceMs) / 1_000).toFixed(1)
}

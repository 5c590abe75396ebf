/** Runs simulator plans or a test in a process in which a bug is planted. */
import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import type { Plan } from '../sim/replication/plan.ts'
import { childLimits, watchedEnd } from '../sim/replication/plan-watchdog.ts'
import { v8Flags } from '../sim/replication/worker-pool.ts'
import { runGroup } from '../suite/run-group.ts'
import type { Plant } from './plant-hook.ts'
import type { Catch } from './try-plans.ts'

export interface CatchingTest {
  /** The path of the file below test/, without `.ts`. */
  readonly file: string
  /** Words from the title of a top-level test. Its result must not depend on timing. */
  readonly title: string
  /** What the first failure must contain. Without it, any assertion of the test counts, but no thrown error. */
  readonly sign?: RegExp
}

/** These errors show that a bug's replacement no longer fits the code around it, and not that a check has found it. */
const misfit = /(Syntax|Reference)Error.*|.* is not (a function|defined)|.* must contain this text exactly once/
/** How tap, `until` and the runner report that a test has run out of real time, or that its process has ended. */
const unfinished = /^ *expired: |timed out after \d+ ms waiting|^not ok - (the process|.* hung for) /m
const flags = [...v8Flags, '--import', new URL('plant.ts', import.meta.url).href]

/** Returns the first of the plans that catches the bug. Throws if the process crashes or hangs, or the bug does not fit. */
export async function firstCatch(bug: Plant, plans: readonly Plan[]): Promise<Catch | undefined> {
  const child = spawn(process.execPath, [...flags, pathOf('try-plans.ts')], {
    env: envWith(bug),
    stdio: ['pipe', 'pipe', 'inherit', 'pipe'],
  })
  // A process that crashes early does not read its input, and its exit code reports that.
  child.stdin?.on('error', () => {}).end(JSON.stringify(plans))
  const [output, ending] = await Promise.all([text(child.stdout as Readable), watchedEnd(child)])
  checkFits(bug, output)
  if (ending !== 0) throw new Error(`the simulator ended with ${ending} before it had a result`)
  return output === '' ? undefined : JSON.parse(output)
}

/** Runs a test as the runner does, and returns the failure with which it catches the bug. See `catchIn`. */
export async function failureOfTest(bug: Plant, test: CatchingTest): Promise<string | undefined> {
  const folder = mkdtempSync(join(tmpdir(), 'ringhold-planted-'))
  const pattern = test.title.replace(/\W/g, '\\$&')
  const { output } = await runGroup(
    { name: test.file, files: [test.file], lane: 'real-time' },
    {
      folder: pathOf('..'),
      log: join(folder, 'log'),
      env: { ...envWith(bug), TAP_GREP: `/${pattern}/`, TAP_BAIL: '1', TAP_TIMEOUT: '0' },
      flags,
      limits: childLimits,
      allowsSkips: true,
      signal: new AbortController().signal,
    },
  ).finally(() => rmSync(folder, { recursive: true }))
  checkFits(bug, output)
  return catchIn(output, test.sign)
}

/**
 * Returns the first failure in a test's output, or undefined if the test has passed. Throws if that failure proves
 * nothing, because the test has timed out, has crashed, or has failed for another reason than the expected one.
 */
export function catchIn(output: string, sign?: RegExp): string | undefined {
  const [block] = /^( *)not ok .*(\n\1 {2}---[\s\S]*?\n\1 {2}\.\.\.$)?/m.exec(output) ?? []
  if (block === undefined) return undefined
  // The quoted lines of the test could contain the sign.
  const failure = block.replace(/^( *)source: .*\n(\1 .*\n|\n)*/m, '')
  if (unfinished.test(failure)) throw new Error(`the test did not finish: ${output}`)
  const isAssertion = /^ +not ok /.test(failure) && !/^ *tapCaught: /m.test(failure)
  if (!(sign?.test(failure) ?? isAssertion)) throw new Error(`the test failed for another reason: ${failure}`)
  return failure.trim()
}

/** The variables of the caller, such as SEED, are left out, so that the run is the one that CI makes for every commit. */
function envWith(bug: Plant): NodeJS.ProcessEnv {
  return { PATH: process.env.PATH, PLANTED_BUG: JSON.stringify(bug) }
}

function checkFits(bug: Plant, output: string): void {
  const [error] = misfit.exec(output) ?? []
  if (error !== undefined) throw new Error(`the replacement does not fit into ${bug.file}: ${error}`)
}

function pathOf(relative: string): string {
  return fileURLToPath(new URL(relative, import.meta.url))
}

/** Runs one group of test files in a child process, and counts its assertions. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, mkdirSync, openSync, readFileSync } from 'node:fs'
import { getPriority, setPriority } from 'node:os'
import { dirname, join } from 'node:path'
import { StringDecoder } from 'node:string_decoder'
import type { Group } from './plan.ts'
import { Watchdog, type WatchdogLimits } from './watchdog.ts'

export interface RunOptions {
  /** The folder that holds the group's files. */
  readonly folder: string
  /** The file that receives the group's output. */
  readonly log: string
  readonly env: NodeJS.ProcessEnv
  /** Command-line flags for Node.js. */
  readonly flags: readonly string[]
  readonly limits: WatchdogLimits
  /** Whether tests may be skipped, because the caller has chosen only some. Default: false. */
  readonly allowsSkips?: boolean
  /** Receives the result's output in pieces, while the process runs. */
  readonly onOutput?: (text: string) => void
  /** Aborting this signal ends the process. */
  readonly signal: AbortSignal
}

export interface Result {
  readonly pass: number
  /** At least 1 if the process crashed, hung or exited early. A skipped test counts as failed. */
  readonly fail: number
  readonly output: string
  /** The costs of the files that have ended. */
  readonly costs: readonly Cost[]
}

export interface Cost {
  readonly file: string
  readonly wallMs: number
  /** On Linux, this includes the processes that the file has started. */
  readonly cpuMs: number
  /** The time for which the event loop waited for timers, sockets or other processes. */
  readonly idleMs: number
}

const lowPriority = 10
const streamEveryMs = 100
const stopGraceMs = 1_000

export async function runGroup(group: Group, options: RunOptions): Promise<Result> {
  const { log, onOutput } = options
  const running = runProcess(group, options)
  if (onOutput === undefined) return running
  const descriptor = openSync(log, 'r')
  const decoder = new StringDecoder()
  let streamed = 0
  const timer = setInterval(() => {
    // Each read continues where the last one has ended.
    const text = decoder.write(readFileSync(descriptor))
    streamed += text.length
    onOutput(text)
  }, streamEveryMs)
  try {
    const result = await running
    onOutput(result.output.slice(streamed))
    return result
  } finally {
    clearInterval(timer)
    closeSync(descriptor)
  }
}

async function runProcess({ name, files, lane }: Group, options: RunOptions): Promise<Result> {
  const { folder, log, env, flags, limits, allowsSkips = false, signal } = options
  const paths = files.map((file) => join(folder, `${file}.ts`))
  const words = [join(import.meta.dirname, 'group.ts'), lane, name]
  mkdirSync(dirname(log), { recursive: true })
  // A file is used instead of a pipe, which a process that a test left behind would keep open.
  const descriptor = openSync(log, 'w')
  const child = spawn(process.execPath, [...flags, ...words], {
    env: { ...env, GROUP_FILES: JSON.stringify(paths) },
    stdio: ['ignore', descriptor, descriptor, 'pipe'],
  })
  closeSync(descriptor)
  if (lane === 'virtual-time' && child.pid !== undefined) setPriority(child.pid, Math.max(getPriority(), lowPriority))
  const stop = () => {
    child.kill()
    // tap handles SIGTERM, which it cannot do while a test blocks the event loop.
    setTimeout(() => child.kill('SIGKILL'), stopGraceMs).unref()
  }
  signal.addEventListener('abort', stop)
  const watchdog = new Watchdog(child, limits)
  const [code, ending] = await once(child, 'exit')
  watchdog.stop()
  signal.removeEventListener('abort', stop)

  const output = readFileSync(log, 'utf8')
  const totals = output.match(/^# \{ total: .*$/gm)?.at(-1) ?? ''
  const count = (figure: string) => Number(new RegExp(`${figure}: (\\d+)`).exec(totals)?.[1] ?? 0)
  const costs = Array.from(output.matchAll(/^# cost: (\d+) (\d+) (\d+) /gm), ([, wallMs, cpuMs, idleMs], at) => {
    return { file: files[at] as string, wallMs: Number(wallMs), cpuMs: Number(cpuMs), idleMs: Number(idleMs) }
  })
  const counts = { pass: count('pass'), fail: count('fail'), costs }
  const skipped = allowsSkips ? [] : (output.match(/(?<=^ *ok \d+ - ).* # (SKIP|TODO)\b.*/gim) ?? [])
  if (skipped.length > 0) {
    const lines = skipped.map((title) => `not ok - a test was skipped: ${title}\n`)
    return { ...counts, fail: counts.fail + lines.length, output: output + lines.join('') }
  }
  if (watchdog.hang !== undefined)
    return { ...counts, fail: counts.fail + 1, output: `${output}\nnot ok - ${name} ${watchdog.hang}\n` }
  if (counts.fail > 0 || (code === 0 && costs.length === files.length)) return { ...counts, output }
  const reason = code === 0 ? `exited during ${files[costs.length]}` : `ended with ${code ?? ending}`
  return { ...counts, fail: 1, output: `${output}not ok - the process ${reason}\n` }
}

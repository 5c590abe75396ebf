/** A pool of worker processes, one per CPU core, that divide the seeds of a simulation job among themselves. */
import { type ChildProcess, spawn } from 'node:child_process'
import { availableParallelism } from 'node:os'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import { fileURLToPath } from 'node:url'
import { watchedEnd } from './plan-watchdog.ts'
import type { Job, Line } from './worker.ts'

/** V8 inlines only small functions in a simulation, because compiling larger ones costs more CPU time than it saves. */
export const inliningFlags = [
  '--turbo-inlining',
  '--max-inlined-bytecode-size=60',
  '--max-inlined-bytecode-size-cumulative=150',
]
/** The V8 flags of a process that runs plans. It has only one core, and allocates many short-lived objects. */
export const v8Flags = ['--single-threaded-gc', '--max-semi-space-size=64', ...inliningFlags]

export interface WorkerPoolOptions extends Job {
  readonly onLine: (line: Line) => void
  /** The number of worker processes. Defaults to the number of CPU cores. */
  readonly processes?: number
  /** Aborting this signal stops the workers, and the job resolves as if all seeds had run. */
  readonly signal?: AbortSignal
}

/** Runs the seeds in workers, until all have run or the signal aborts. Rejects if a worker crashes or hangs. */
export async function runWorkers(options: WorkerPoolOptions): Promise<void> {
  const { seeds, shrinkRunsMax, onLine, processes = availableParallelism(), signal } = options
  const children: ChildProcess[] = []
  const stop = () => {
    for (const child of children) child.kill('SIGKILL')
  }
  signal?.addEventListener('abort', stop)
  const shares = Array.from({ length: processes }, (_, share) =>
    seeds.filter((_, index) => index % processes === share),
  )
  try {
    await Promise.all(shares.map((share) => work({ seeds: share, shrinkRunsMax }, children, onLine)))
  } catch (error) {
    if (!signal?.aborted) throw error
  } finally {
    signal?.removeEventListener('abort', stop)
    stop()
  }
}

async function work(job: Job, children: ChildProcess[], onLine: (line: Line) => void): Promise<void> {
  if (job.seeds.length === 0) return
  const worker = fileURLToPath(new URL('worker.ts', import.meta.url))
  const child = spawn(process.execPath, [...v8Flags, worker, JSON.stringify(job)], {
    stdio: ['ignore', 'pipe', 'pipe', 'pipe'],
  })
  children.push(child)
  let stderr = ''
  child.stderr?.setEncoding('utf8').on('data', (text: string) => {
    stderr = (stderr + text).slice(-4_000)
  })
  createInterface({ input: child.stdout as Readable }).on('line', (line) => onLine(JSON.parse(line) as Line))
  const ending = await watchedEnd(child)
  if (ending !== 0) throw new Error(`a worker ended with ${ending}: ${stderr}`)
}

/** A pool of worker processes, one per CPU core, that divide the seeds of a simulation job among themselves. */
import { type ChildProcess, spawn } from 'node:child_process'
import { availableParallelism } from 'node:os'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import type { Job, Line } from './worker.ts'

/** V8 flags for the workers. Each worker has only one core, and a simulation allocates many short-lived objects. */
const memory = ['--single-threaded-gc', '--max-semi-space-size=64']
/** A worker with up to this many runs would spend more CPU time on inlining functions than inlining saves. */
const shortJobRuns = 20

export interface WorkerPoolOptions extends Job {
  readonly onLine: (line: Line) => void
  /** The number of worker processes. Defaults to the number of CPU cores. */
  readonly processes?: number
  /** Extra Node.js flags, placed before the worker script on the command line. */
  readonly execArguments?: readonly string[]
  readonly environment?: Readonly<Record<string, string>>
  /** Aborting this signal stops the workers, and the job resolves as if all seeds had run. */
  readonly signal?: AbortSignal
}

/**
 * Runs the seeds in worker processes. Resolves when all seeds have run, when the signal aborts, or, if `isRace` is set,
 * when the first seed fails. Rejects if a worker process crashes.
 */
export async function runWorkers(options: WorkerPoolOptions): Promise<void> {
  const { seeds, onLine, processes = availableParallelism(), isRace, signal } = options
  const children: ChildProcess[] = []
  const stop = () => {
    for (const child of children) child.kill('SIGKILL')
  }
  let isDecided = false
  const abort = () => {
    isDecided = true
    stop()
  }
  signal?.addEventListener('abort', abort)
  const shares = Array.from({ length: processes }, (_, share) =>
    seeds.filter((_, index) => index % processes === share),
  )
  try {
    await Promise.all(
      shares.map((share) =>
        work({ ...options, seeds: share }, children, (line) => {
          if (isDecided) return
          onLine(line)
          isDecided = isRace && line.failure !== undefined
          if (isDecided) stop()
        }).catch((error) => {
          if (!isDecided) throw error
        }),
      ),
    )
  } finally {
    signal?.removeEventListener('abort', abort)
    stop()
  }
}

async function work(options: WorkerPoolOptions, children: ChildProcess[], onLine: (line: Line) => void): Promise<void> {
  const { seeds, times, isRace, execArguments = [], environment } = options
  if (seeds.length === 0) return
  const worker = fileURLToPath(new URL('worker.js', import.meta.url))
  const job = JSON.stringify({ seeds, times, isRace } satisfies Job)
  const compiler = seeds.length * times <= shortJobRuns ? ['--no-turbo-inlining'] : []
  const child = spawn(process.execPath, [...memory, ...compiler, ...execArguments, worker, job], {
    stdio: ['ignore', 'pipe', 'pipe'],
    env: { ...process.env, ...environment },
  })
  children.push(child)
  let stderr = ''
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    stderr = (stderr + text).slice(-4_000)
  })
  createInterface({ input: child.stdout }).on('line', (line) => onLine(JSON.parse(line) as Line))
  await new Promise<void>((resolve, reject) => {
    child.once('error', reject)
    child.once('close', (code) =>
      code === 0 ? resolve() : reject(new Error(`a worker exited with code ${code}: ${stderr}`)),
    )
  })
}

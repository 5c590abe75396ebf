/** One side of the comparison: a built checkout, whose rows run in a process of their own. */
import { type ChildProcess, fork } from 'node:child_process'
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { releasedBuild, releases } from '../long/released-build.ts'
import { v8Flags } from '../sim/replication/worker-pool.ts'
import { isSimulated, nameOf, type Row } from './rows.ts'
import type { Job, Reply } from './worker.ts'
import type { Figures } from './workload.ts'

export interface Build {
  run(row: Row, seed: number): Promise<Figures>
  /** Resolves when the worker has exited. Only then does its CPU time count towards a test's cost. */
  close(): Promise<void>
}

export const thisCheckout = resolve(import.meta.dirname, '../..')
/** A run counts as hung after this long. */
const runMsMax = 400_000
/** The files that determine a release's simulated figures. */
const inputs = ['programs', 'rows', 'simulated-run', 'workload', '../sim/random', '../sim/replication/streams']

export function buildAt(folder: string): Build {
  const waiting = new Map<number, (reply: Reply) => void>()
  let worker: ChildProcess | undefined
  let lastId = 0
  const close = () =>
    new Promise<void>((resolve) => (worker?.connected ? worker.once('exit', () => resolve()).disconnect() : resolve()))
  // Coverage would slow down the release, whose CPU time is kept for later runs.
  const env = { ...process.env, ...(folder !== thisCheckout && { NODE_V8_COVERAGE: '' }) }
  const start = () =>
    fork(join(import.meta.dirname, 'worker.ts'), [folder], { env, execArgv: [...v8Flags, '--no-warnings'] })
      .on('message', (reply: Reply) => waiting.get(reply.id)?.(reply))
      .on('exit', (code, signal) => {
        worker = undefined
        for (const [id, settle] of waiting) settle({ id, error: `the worker ended with ${code ?? signal}` })
      })
  return {
    async run(row, seed) {
      const id = ++lastId
      worker ??= start()
      worker.send({ id, row, seed } satisfies Job)
      const hang = setTimeout(() => (isSimulated(row) ? worker?.kill('SIGKILL') : close()), runMsMax)
      const reply = await new Promise<Reply>((settle) => waiting.set(id, settle))
      clearTimeout(hang)
      waiting.delete(id)
      if ('figures' in reply) return reply.figures
      throw new Error(`"${nameOf(row)}" failed with seed ${seed} in ${folder}: ${reply.error}`)
    },
    close,
  }
}

/** Returns the previous release. Its simulated figures change only with the programs, so they are kept beside it. */
export async function previousRelease(): Promise<Build> {
  const folder = await releasedBuild(releases.previous)
  const build = buildAt(folder)
  const hash = createHash('sha1').update(process.version)
  for (const name of inputs) hash.update(readFileSync(join(import.meta.dirname, `${name}.ts`)))
  const kept = join(folder, 'figures', hash.digest('hex'))
  mkdirSync(kept, { recursive: true })
  return {
    async run(row, seed) {
      if (!isSimulated(row)) return build.run(row, seed)
      const file = join(kept, `${nameOf(row)}, ${seed}.json`)
      if (!existsSync(file)) {
        writeFileSync(`${file}.${process.pid}`, JSON.stringify(await build.run(row, seed)))
        renameSync(`${file}.${process.pid}`, file)
      }
      return JSON.parse(readFileSync(file, 'utf8'))
    },
    close: build.close,
  }
}

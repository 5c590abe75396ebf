/** The process that runs rows on one build: `node worker.ts BUILD`. It gets its jobs from build.ts. */
import { isSimulated, type Row } from './rows.ts'
import { runSimulated } from './simulated-run.ts'
import type { Figures } from './workload.ts'

export interface Job {
  readonly id: number
  readonly row: Row
  readonly seed: number
}

export type Reply = { readonly id: number } & ({ readonly figures: Figures } | { readonly error: string })

const build = process.argv[2] as string
/** Simulations run one at a time, because they share the self-checks and the observed methods. */
let lastSimulation: Promise<unknown> = Promise.resolve()

// Real runs end by themselves, and stop their nodes. This ends one that hangs.
process.on('disconnect', () => setTimeout(() => process.exit(1), 60_000).unref())
process.on('message', async ({ id, row, seed }: Job) => {
  const reply: Reply = await run(row, seed).then(
    (figures) => ({ id, figures }),
    (error) => ({ id, error: String(error?.stack ?? error) }),
  )
  if (process.connected) process.send?.(reply)
})

async function run(row: Row, seed: number): Promise<Figures> {
  if (!isSimulated(row)) return (await import('./real-run.ts')).runReal(build, row)
  const figures = lastSimulation.then(() => (process.connected ? runSimulated(build, row, seed) : {}))
  lastSimulation = figures.catch(() => {})
  return figures
}

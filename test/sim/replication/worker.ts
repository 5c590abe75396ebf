/** A worker process that runs generated plans and prints one line of JSON per plan: `node worker.js '[1, 2]'`. */
import { planOf } from './plan.ts'
import { run } from './run.ts'
import { report, shrink } from './shrink.ts'

export interface Line {
  readonly seed: number
  /** A description of the failure, or undefined if all invariants held. */
  readonly failure: string | undefined
  readonly counts: Readonly<Record<string, number>>
}

// Ignore Ctrl-C, which reaches the whole process group. The parent process prints a summary and then kills its workers.
process.on('SIGINT', () => {})

for (const seed of JSON.parse(process.argv[2] ?? '[]') as number[]) {
  const result = run(planOf(seed))
  const failure = result.breaches.length > 0 ? report(shrink(result.plan)) : undefined
  const counts = Object.fromEntries([...result.counts, ...result.endings])
  process.stdout.write(`${JSON.stringify({ seed, failure, counts } satisfies Line)}\n`)
}

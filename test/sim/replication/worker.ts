/** A worker process of worker-pool.ts. It runs the plans of its job, and prints one line of JSON per plan. */

import { type Plan, planOf } from './plan.ts'
import { beginPlan } from './plan-watchdog.ts'
import { run } from './run.ts'
import { report, shrink } from './shrink.ts'

export interface Job {
  readonly seeds: readonly number[]
  /** How many runs a worker may spend on shrinking all of its failures together. By default, each one is shrunk. */
  readonly shrinkRunsMax?: number | undefined
}

export interface Line {
  readonly seed: number
  /** The violations of the generated plan. */
  readonly breaches: readonly string[]
  /** A description of the shrunk failure, or undefined if all invariants held. */
  readonly failure: string | undefined
  readonly counts: Readonly<Record<string, number>>
}

// Ignore Ctrl-C, which reaches the whole process group. The parent process prints a summary and then kills its workers.
process.on('SIGINT', () => {})

const { seeds, shrinkRunsMax = Number.POSITIVE_INFINITY }: Job = JSON.parse(process.argv[2] as string)
let shrinkRuns = 0

for (const seed of seeds) {
  beginPlan(`the plan of seed ${seed}`)
  const { plan, breaches, ...result } = run(planOf(seed))
  const failure = breaches.length > 0 ? shrunkReportOf(plan) : undefined
  const counts = Object.fromEntries([...result.counts, ...result.endings])
  process.stdout.write(`${JSON.stringify({ seed, breaches, failure, counts } satisfies Line)}\n`)
}

function shrunkReportOf(failing: Plan): string {
  const runVariant = (plan: Plan, keepsLines = false) => {
    beginPlan(`a variant of the failed plan of seed ${failing.seed}`)
    return run(plan, { keepsLines })
  }
  const smallest = shrink(failing, (plan) => shrinkRuns++ < shrinkRunsMax && runVariant(plan).breaches.length > 0)
  return report(runVariant(smallest, true))
}

/**
 * A worker process that runs simulation plans and prints one line of JSON per plan: `node worker.js
 * '{"seeds":[1,2],"times":2}'`. Regression plans from kept-plans.ts are given by name instead of by seed.
 */
import { joinScenarios } from './join-plans.ts'
import { keptPlans } from './kept-plans.ts'
import { planOf } from './plan.ts'
import { run } from './run.ts'
import { report, shrink } from './shrink.ts'

export interface Job {
  /** The plans to run: numeric seeds, or names of plans in kept-plans.ts or join-plans.ts. */
  readonly seeds: readonly (number | string)[]
  /** How many times each plan runs. All runs of a plan must produce the same trace hash. */
  readonly times: number
  /** If true, the job stops at the first failure and does not shrink the failing plan. */
  readonly isRace: boolean
}

export interface Line {
  readonly seed: number | string
  /** A description of the failure, or undefined if all invariants held. */
  readonly failure: string | undefined
  readonly counts: Readonly<Record<string, number>>
}

// Ignore Ctrl-C, which reaches the whole process group. The parent process prints a summary and then kills its workers.
process.on('SIGINT', () => {})

const { seeds, times, isRace } = JSON.parse(process.argv[2] ?? '{}') as Job

for (const seed of seeds) {
  const plan = typeof seed === 'number' ? planOf(seed) : (keptPlans[seed] ?? joinScenarios(1)[seed]?.plan)
  if (plan === undefined) throw new Error(`there is no plan named ${seed}`)
  const result = run(plan)
  let failure: string | undefined
  if (result.breaches.length > 0) failure = isRace ? result.breaches[0] : report(shrink(plan))
  for (let time = 1; time < times && failure === undefined; time++) {
    if (run(plan).hash !== result.hash) failure = 'two runs of one plan differ'
  }
  const counts = Object.fromEntries([...result.counts, ...result.endings])
  process.stdout.write(`${JSON.stringify({ seed, failure, counts } satisfies Line)}\n`)
  if (failure !== undefined && isRace) break
}

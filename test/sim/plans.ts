/**
 * Runs plans of the replication simulator as tests. See replication/run.ts for the phases of a run, and replication/oracle.ts and
 * replication/convergence.ts for the invariants.
 */
import type { Test } from 'tap'
import { runWorkers } from './replication/worker-pool.ts'

export interface Plans {
  /** The plans to run, each given as a random seed or as the name of a saved plan. */
  readonly seeds: readonly (number | string)[]
  /** How often each plan runs. With 2, both runs must produce identical events, which checks determinism. */
  readonly times: 1 | 2
}

/** Runs the plans, and fails the test for each one that violates an invariant. */
export async function holdIn(t: Test, { seeds, times }: Plans): Promise<void> {
  let runs = 0
  await runWorkers({
    seeds,
    times,
    isRace: false,
    onLine: ({ seed, failure }) => {
      runs++
      if (failure !== undefined) t.fail(`${seed} (SIM_SEED=${seed}): ${failure}`)
    },
  })
  t.equal(runs, seeds.length, `${runs} plans`)
}

/** Returns `count` consecutive random seeds, starting at `first`. */
export function seedsFrom(first: number, count: number): number[] {
  return Array.from({ length: count }, (_, index) => first + index)
}

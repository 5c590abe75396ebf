/** Plans of the simulator as tests: see copies/run.ts for their phases, copies/oracle.ts and copies/convergence.ts for the rules. */
import type { Test } from 'tap'
import { runWorkers } from './copies/worker-pool.ts'

export interface Plans {
  /** Numbers of seeds, or names of kept plans. */
  readonly seeds: readonly (number | string)[]
  /** 2: each is run twice, and both runs must be equal event by event. */
  readonly times: 1 | 2
}

/** holdIn fails the test for each plan in which a rule is broken. */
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

/** seedsFrom numbers so many seeds. */
export function seedsFrom(first: number, count: number): number[] {
  return Array.from({ length: count }, (_, index) => first + index)
}

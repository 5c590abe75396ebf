import t, { test } from 'tap'
import { holdIn, seedsFrom } from '../sim/plans.ts'
import { keptPlans } from '../sim/replication/kept-plans.ts'
import { knownLimits } from '../sim/replication/known-limits.ts'
import type { Plan } from '../sim/replication/plan.ts'
import { run } from '../sim/replication/run.ts'

const timeout = 3_000_000
t.setTimeout(timeout)
const seedsPerPlan = 50

/**
 * Runs a plan with its own seed and then with the following ones, until a run violates any invariant. One seed is not
 * enough, because every change in the messages between nodes shifts a run's timing.
 */
function firstBreaches(plan: Plan): { seed?: number; breaches: readonly string[] } {
  for (let seed = plan.seed; seed < plan.seed + seedsPerPlan; seed++) {
    const { breaches } = run({ ...plan, seed })
    if (breaches.length > 0) return { seed, breaches }
  }
  return { breaches: [] }
}

test('regression plans violate no invariant', { timeout }, (t) =>
  holdIn(t, { seeds: Object.keys(keptPlans), times: 1 }),
)

for (const [reason, { plan, breach }] of Object.entries(knownLimits)) {
  test(`a known limitation violates only the expected invariant: ${reason}`, { timeout }, async (t) => {
    const { seed, breaches } = firstBreaches(plan)
    t.ok(breaches.length > 0 && breaches.every((each) => breach.test(each)), 'it is still violated', { seed, breaches })
  })
}

// The seeds above 300 also change collections and use rate limiters.
test('generated plans violate no invariant', { timeout }, (t) => holdIn(t, { seeds: seedsFrom(31, 300), times: 1 }))

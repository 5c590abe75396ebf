/** The stored simulator plans. They are the same in every run, whatever SEED is. */
import { joinScenarios } from './join-plans.ts'
import { keptPlans, neededEvents } from './kept-plans.ts'
import { knownLimits } from './known-limits.ts'
import { type Plan, planOf, tinyFrom } from './plan.ts'

export interface StoredPlan {
  readonly name: string
  readonly plan: Plan
  /** The violation of a known limit. Without it, all invariants must hold. */
  readonly breach?: RegExp
  /** The events that the run must count. */
  readonly reaches?: readonly string[]
  /** The events that the run must not count. */
  readonly avoids?: readonly string[]
}

/** The name of a stored plan, or the seed of a generated one. */
export type PlanName = string | number

/**
 * The generated plans that simulator.test.ts runs. Seed 12 replays old gossip messages, and seed 26 has a network
 * partition in which one node can still reach both sides. No regression plan covers these two faults.
 */
export const fixedSeeds: readonly number[] = [1, 2, 3, 12, 26, tinyFrom + 2]

/** The plans that the gate or the release run checks, as stored/test-plans.ts decides. */
export const storedPlans: readonly StoredPlan[] = [
  ...Object.entries(keptPlans).map(([name, plan]) => ({ name, plan, reaches: neededEvents[name] ?? [] })),
  ...Object.entries(joinScenarios(1)).map(([name, scenario]) => ({ name, ...scenario })),
  ...Object.entries(knownLimits).map(([name, limit]) => ({ name, ...limit })),
]

/** The plans in which all invariants must hold. A planted bug names one, which puts it into the gate. */
export const passingPlans: readonly PlanName[] = [
  ...fixedSeeds,
  ...storedPlans.flatMap(({ name, breach }) => (breach === undefined ? name : [])),
]

export function planNamed(name: PlanName): Plan {
  const plan = typeof name === 'number' ? planOf(name) : storedPlans.find((stored) => stored.name === name)?.plan
  if (plan === undefined) throw new Error(`there is no plan named "${name}"`)
  return plan
}

/**
 * Runs whole fleets in virtual time with seeded fault injection. `npm run test:long` runs more plans, including every
 * plan that has ever failed. `npm run sim:long` runs any number of plans, and SIM_SEED=N repeats a single one.
 */
import t, { test } from 'tap'
import { defaultReplicationSettings } from '#node/replication/settings.js'
import { sampledCases } from '../../sample.ts'
import { holdIn, seedsFrom } from '../plans.ts'
import { keptPlans } from './kept-plans.ts'
import { kinds, planOf, tinyFrom } from './plan.ts'

const timeout = 900_000
t.setTimeout(timeout)

const { SIM_SEED } = process.env
// Seed 12 replays old gossip messages, and seed 26 has a network partition in which one node can still reach both
// sides. No saved regression plan covers these two faults.
const seeds = SIM_SEED === undefined ? [...seedsFrom(1, 3), 12, 26, tinyFrom + 2] : [Number(SIM_SEED)]

test('generated plans violate no invariant, and two runs of a plan produce the same events', { timeout }, (t) =>
  holdIn(t, { seeds: sampledCases(seeds), times: 2 }),
)

if (SIM_SEED === undefined) {
  test('the regression plans have only kinds of fault and settings that exist', async (t) => {
    const unknown = Object.values(keptPlans).flatMap(({ faults, settings, limits }) => [
      ...faults.map(({ type }) => type).filter((type) => !kinds.includes(type) && type !== 'roll'),
      ...Object.keys({ ...settings, ...limits?.settings }).filter((name) => !(name in defaultReplicationSettings)),
    ])
    t.strictSame(unknown, [])
  })

  test('the generated plans and the regression plans together cover every kind of fault', async (t) => {
    const plans = [...seeds.map(planOf), ...Object.values(keptPlans)]
    const seen = new Set(plans.flatMap(({ faults }) => faults.map(({ type }) => type)))
    t.strictSame(
      kinds.filter((kind) => !seen.has(kind)),
      [],
    )
  })
}

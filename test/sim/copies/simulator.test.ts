/**
 * The whole fleet in virtual time, under seeded faults. `npm run test:long` plays more plans and all that ever failed, `npm run sim:long` as many as
 * wanted, and SIM_SEED=N repeats one.
 */
import t, { test } from 'tap'
import { holdIn, seedsFrom } from '../plans.ts'
import { keptPlans, overflowingPartition } from './kept-plans.ts'
import { kinds, planOf, tinyFrom } from './plan.ts'

const timeout = 900_000
t.setTimeout(timeout)

const { SIM_SEED } = process.env
// 12 repeats old gossip, and 26 has a split that one node bridges: no kept plan does.
const seeds = SIM_SEED === undefined ? [...seedsFrom(1, 3), 12, 26, tinyFrom + 2] : [Number(SIM_SEED)]

test('no new plan breaks a rule, and two runs of one are equal event by event', { timeout }, (t) =>
  holdIn(t, { seeds, times: 2 }),
)

if (SIM_SEED === undefined) {
  test('nothing deleted comes back after a partition in which deletion records overflow', { timeout }, (t) =>
    holdIn(t, { seeds: [overflowingPartition], times: 1 }),
  )

  test('these plans and those that are kept have every kind of fault', async (t) => {
    const plans = [...seeds.map(planOf), ...Object.values(keptPlans)]
    const seen = new Set(plans.flatMap(({ faults }) => faults.map(({ type }) => type)))
    t.strictSame(
      kinds.filter((kind) => !seen.has(kind)),
      [],
    )
  })
}

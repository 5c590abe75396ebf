/** Runs generated plans with the real SDK, which SEED chooses. A plan that fails belongs in sim/sdk/stored-plans.ts. */
import t, { test } from '#tap'
import { seed } from '../seed.ts'
import { seedsFrom } from '../sim/plans.ts'
import { checking } from '../sim/sdk/application.ts'
import { runOutages } from '../sim/sdk/outages.ts'
import { planOf } from '../sim/sdk/plan.ts'
import { runPlan } from '../sim/sdk/run.ts'

// Each plan is a test, so the runner's watchdog limits the time of each one.
t.setTimeout(0)

const faultPlans = 50
const outagePlans = 100
/** Neighbouring values of SEED get different plans. */
const first = seed * outagePlans

for (const each of seedsFrom(first, faultPlans))
  test(`a client keeps its guarantees under the generated faults of seed ${each}`, async (t) => {
    t.strictSame((await runPlan(planOf(each))).oracle.breaches, [], `SIM_SEED=${each} npm test -- sim/sdk/faults`)
  })

for (const each of seedsFrom(first, outagePlans))
  test(`the generated outages of seed ${each} cost a client with failOpen only its hits`, async (t) => {
    t.strictSame((await runOutages(each)).oracle.breaches, [], `SIM_SEED=${each} npm test -- sim/sdk/outages`)
  })

for (const [name, checks] of Object.entries(checking))
  for (const each of seedsFrom(first, faultPlans))
    test(`a client with ${name} passes the checks of plain reads with seed ${each}`, async (t) => {
      const { oracle } = await (each % 3 === 0 ? runPlan(planOf(each), checks) : runOutages(each, checks))
      t.strictSame(oracle.breaches, [], `SEED=${seed}`)
    })

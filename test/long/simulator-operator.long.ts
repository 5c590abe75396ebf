/** Runs each of the simulated operator's tasks, and drawn runs, which SEED and SIM_COUNT choose. */
import { setFlagsFromString } from 'node:v8'
import t, { test } from '#tap'
import { seed } from '../seed.ts'
import { seedsFrom } from '../sim/plans.ts'
import { operate, operations } from '../sim/replication/operator/operations.ts'
import { inliningFlags } from '../sim/replication/worker-pool.ts'

const runs = Number(process.env.SIM_COUNT ?? 15)
// Each run is a test, so the runner's watchdog limits the time of each one.
t.setTimeout(0)
for (const flag of inliningFlags) setFlagsFromString(flag)

for (const [name, operation] of Object.entries(operations))
  test(`the entries survive ${name}`, async (t) => {
    const { breaches, steps } = operate(seed, [operation])
    t.strictSame(breaches, [], `SEED=${seed}`, { steps })
  })

// Neighbouring values of SEED get different runs.
for (const each of seedsFrom(seed * runs, runs))
  test(`the entries survive the drawn operations of SEED=${each} SIM_COUNT=1`, async (t) => {
    const { breaches, steps } = operate(each)
    t.strictSame(breaches, [], 'no rule is broken', { steps })
  })

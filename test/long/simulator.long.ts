/** Runs generated plans, which SEED chooses. A plan that fails belongs in kept-plans.jsonl or in known-limits.ts. */
import t, { test } from '#tap'
import { seed } from '../seed.ts'
import { excuseOf, limitsLike } from '../sim/replication/known-limits.ts'
import {
  crowdedFrom,
  heavyDeletesFrom,
  mixedSeeds,
  namedSeeds,
  oneFaultFrom,
  tinyFrom,
  unequalFrom,
} from '../sim/replication/plan.ts'
import { waitsForChildren } from '../sim/replication/plan-watchdog.ts'
import { runWorkers } from '../sim/replication/worker-pool.ts'

// Each plan has a time limit of its own (plan-watchdog.ts).
t.setTimeout(0)

const ordinaryPlans = 200
const tinyPlans = 50
const unequalPlans = 30
const oneFaultPlans = 30
const heavyDeletesPlans = 20
/** A bug can fail every plan, so shrinking is cut short. The command in a failure's title shrinks that plan fully. */
const shrinkRunsMax = 20
/** Neighbouring values of SEED get different plans, and all of them have the workloads on collections. */
const first = namedSeeds + 1 + ((seed * ordinaryPlans) % (crowdedFrom - namedSeeds - ordinaryPlans))

test(`generated plans violate no invariant (SEED=${seed})`, waitsForChildren, async (t) => {
  const seeds = [
    ...mixedSeeds(first, ordinaryPlans),
    ...mixedSeeds(tinyFrom + first, tinyPlans),
    ...mixedSeeds(unequalFrom + first, unequalPlans),
    ...mixedSeeds(oneFaultFrom + first, oneFaultPlans),
    ...mixedSeeds(heavyDeletesFrom + first, heavyDeletesPlans),
  ]
  let runs = 0
  await runWorkers({
    seeds,
    shrinkRunsMax,
    onLine: ({ seed, breaches, failure }) => {
      runs++
      const command = `npm run sim:long -- 1 ${seed}`
      const excuse = excuseOf(seed, breaches)
      if (excuse !== undefined) t.pass(`${command} shows only a known limit: ${excuse}`)
      else
        t.ok(breaches.length === 0, command, {
          breach: breaches[0],
          failure,
          advice: limitsLike(breaches).map(adviceOn),
        })
    },
  })
  t.equal(runs, seeds.length, 'all plans have run')
})

function adviceOn(limit: string): string {
  return `If the log shows this cause, add the seed to its \`generatedSeeds\` in known-limits.ts: ${limit}`
}

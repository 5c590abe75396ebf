/**
 * Reads a list of simulator plans from its input, runs them until one violates an invariant, and prints its index and
 * its first violation. run-planted.ts starts this script with a planted bug.
 */
import { json } from 'node:stream/consumers'
import type { Plan } from '../sim/replication/plan.ts'
import { beginPlan } from '../sim/replication/plan-watchdog.ts'
import { run } from '../sim/replication/run.ts'

export interface Catch {
  readonly index: number
  readonly breach: string
}

for (const [index, plan] of ((await json(process.stdin)) as Plan[]).entries()) {
  beginPlan(`the plan of seed ${plan.seed}`)
  const [breach] = run(plan).breaches
  if (breach === undefined) continue
  process.stdout.write(JSON.stringify({ index, breach } satisfies Catch))
  break
}

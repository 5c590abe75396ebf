/**
 * Shrinks a failing simulation plan. It removes the faults one at a time, then simplifies the other parameters, and
 * keeps each change after which the plan still fails.
 */
import type { Plan } from './plan.ts'
import { type Result, run } from './run.ts'

const runsMax = 60

export function shrink(failing: Plan): Result {
  let smallest = run(failing)
  let runs = 0
  const attempt = (plan: Plan): boolean => {
    if (runs++ >= runsMax) return false
    const result = run(plan)
    if (result.breaches.length === 0) return false
    smallest = result
    return true
  }
  for (let index = 0; index < smallest.plan.faults.length; ) {
    const { plan } = smallest
    if (!attempt({ ...plan, faults: plan.faults.filter((_, other) => other !== index) })) index++
  }
  // The workloads need one client that does not speak the Redis protocol.
  const clients = failing.hasRedisClient ? 2 : 1
  for (const easier of [{ keys: 20 }, { duplicates: 0 }, { expiring: 0 }, { ordered: true }, { clients }]) {
    attempt({ ...smallest.plan, ...easier })
  }
  for (let nodes = 1; nodes < smallest.plan.nodes; nodes++) if (attempt({ ...smallest.plan, nodes })) break
  const lastFault = Math.max(0, ...smallest.plan.faults.map(({ at }) => at))
  attempt({ ...smallest.plan, chaosMs: lastFault + 1_000 })
  return run(smallest.plan, { keepsLines: true })
}

/**
 * Formats a failed run: its seed, the first invariant violations, the plan that reproduces it, and the end of the log.
 */
export function report({ plan, breaches, lines }: Result, linesShown = 60): string {
  return [
    `seed ${plan.seed}`,
    ...breaches.slice(0, 5),
    `plan ${JSON.stringify(plan)}`,
    ...lines.slice(-linesShown),
  ].join('\n')
}

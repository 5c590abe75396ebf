/**
 * Shrinks a failing simulation plan. It removes the faults one at a time, then simplifies the other parameters, and
 * keeps each change after which the plan still fails.
 */
import type { Plan } from './plan.ts'
import type { Result } from './run.ts'

const runsMax = 60

/** Returns the smallest failing plan that it has found with at most `runsMax` calls of `fails`. */
export function shrink(failing: Plan, fails: (plan: Plan) => boolean): Plan {
  let smallest = failing
  let runs = 0
  const attempt = (plan: Plan): boolean => {
    if (runs++ >= runsMax || !fails(plan)) return false
    smallest = plan
    return true
  }
  for (let index = 0; index < smallest.faults.length;) {
    if (!attempt({ ...smallest, faults: smallest.faults.filter((_, other) => other !== index) })) index++
  }
  // The workloads need one client that does not speak the Redis protocol.
  const clients = failing.hasRedisClient ? 2 : 1
  for (const easier of [{ keys: 20 }, { duplicates: 0 }, { expiring: 0 }, { ordered: true }, { clients }]) {
    attempt({ ...smallest, ...easier })
  }
  for (let nodes = 1; nodes < smallest.nodes; nodes++) if (attempt({ ...smallest, nodes })) break
  const lastFault = Math.max(0, ...smallest.faults.map(({ at }) => at))
  attempt({ ...smallest, chaosMs: lastFault + 1_000 })
  return smallest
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

/** Runs the short versions of the `npm run chaos` scenarios as tests. */

import { secondsTableOf } from '#chaos/per-second.ts'
import { runScenario, type Scenario } from '#chaos/scenario.ts'
import t, { test } from '#tap'
import { seed } from '../seed.ts'

/** Timeout per scenario. It is many times the duration on an idle machine. */
const timeoutMs = 600_000

/** Registers the scenarios as tests that run one at a time. Each check of a scenario is an assertion. */
export function testScenarios(...scenarios: readonly Scenario[]): void {
  t.setTimeout(timeoutMs * scenarios.length)
  for (const scenario of scenarios) {
    test(`${scenario.name}: ${scenario.title}`, { timeout: timeoutMs }, async (t) => {
      const run = await runScenario(scenario, { isLong: false, seed, log: () => undefined })
      for (const { promise, isKept, seen } of run.checks) t.ok(isKept, `${promise}: ${JSON.stringify(seen)}`)
      t.ok(run.checks.length > 0, 'the scenario has checks')
      t.comment(JSON.stringify({ ms: run.ms, ...run.figures }))
      if (run.seconds.length > 0) t.comment(secondsTableOf(run.seconds))
      for (const failure of run.failures) t.comment(JSON.stringify(failure))
    })
  }
}

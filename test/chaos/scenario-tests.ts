/** Runs the short versions of the `npm run chaos` scenarios as tests. */
import t, { type Test, test } from 'tap'
import { Network } from '#chaos/network.js'
import { tableOf } from '#chaos/per-second.js'
import { type Run, runScenario } from '#chaos/scenario.js'
import { scenarioOf } from '#chaos/scenarios/index.js'

/** Timeout per scenario. It is many times the duration on an idle machine. */
const timeoutMs = 600_000
const isNetworkPossible = await Network.isPossible()

/**
 * Registers the named scenarios as tests that run one at a time. Those that need a virtual network are skipped if this
 * process cannot create one.
 */
export function testScenarios(...names: readonly string[]): void {
  t.setTimeout(timeoutMs * names.length)
  for (const { name, title, needsNetwork = false, play } of names.map(scenarioOf)) {
    const skip = needsNetwork && !isNetworkPossible && 'a virtual network requires root, ip and iptables'
    if (skip) t.comment(`skipped: the scenario ${name}, because ${skip}`)
    test(`${name}: ${title}`, { skip, timeout: timeoutMs }, async (t) => {
      const run = await runScenario({ name, title, play }, { isLong: false, log: () => undefined })
      assertChecks(t, run)
      t.comment(JSON.stringify({ ms: run.ms, ...run.figures }))
      if (run.seconds.length > 0) t.comment(tableOf(run.seconds))
      for (const failure of run.failures) t.comment(JSON.stringify(failure))
    })
  }
}

/**
 * Asserts the checks of a run, except those of speed, which depend on the machine. A missed speed figure becomes a
 * comment, which the test runner prints and `.ci/run` repeats in its last lines.
 */
export function assertChecks(t: Pick<Test, 'ok' | 'comment'>, run: Pick<Run, 'scenario' | 'checks'>): void {
  for (const { promise, isKept, seen, isSpeed } of run.checks) {
    const text = `${promise}: ${JSON.stringify(seen)}`
    if (!isSpeed) t.ok(isKept, text)
    else t.comment(`${isKept ? 'met' : 'missed'}: ${run.scenario}: ${text}`)
  }
  const hasOtherChecks = run.checks.some(({ isSpeed }) => !isSpeed)
  t.ok(hasOtherChecks, 'the scenario checks more than speed')
}

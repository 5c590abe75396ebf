/** Runs the scenarios of join-plans.ts. SIM_SEED=N gives them another timing. */
import t, { test } from 'tap'
import { sampledCases } from '../../sample.ts'
import { joinScenarios } from './join-plans.ts'
import { run } from './run.ts'

const timeout = 900_000
t.setTimeout(timeout)

const scenarios = Object.entries(joinScenarios(Number(process.env.SIM_SEED ?? 1)))

for (const [name, { plan, reaches, avoids = [] }] of sampledCases(scenarios)) {
  test(`the invariants hold if ${name}`, { timeout }, async (t) => {
    const { breaches, counts, endings } = run(plan)
    const hasHappened = (event: string) => (counts.get(event) ?? endings.get(event) ?? 0) > 0
    t.strictSame(breaches, [])
    t.strictSame(reaches.filter(hasHappened), reaches, 'the run reaches the intended situation')
    t.strictSame(avoids.filter(hasHappened), [])
  })
}

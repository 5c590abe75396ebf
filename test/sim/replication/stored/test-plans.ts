import { setFlagsFromString } from 'node:v8'
import t, { test } from '#tap'
import { plantedBugs } from '../../../planted-bugs/bugs.ts'
import { showsOnly } from '../known-limits.ts'
import { run } from '../run.ts'
import { report } from '../shrink.ts'
import { type StoredPlan, storedPlans } from '../stored-plans.ts'
import { inliningFlags } from '../worker-pool.ts'

/**
 * Returns whether a check would notice if a change of the timing kept a plan from reaching its situation. Only such
 * plans run in the gate. The others run in the release step `simulator`.
 */
export function provesItsSituation({ name, breach, reaches = [] }: StoredPlan): boolean {
  return breach !== undefined || reaches.length > 0 || plantedBugs.some(({ caughtBy }) => caughtBy === name)
}

/** Returns every second plan of the gate, so that two processes can share them. */
export function gatePlans(half: 'even' | 'odd'): StoredPlan[] {
  return storedPlans.filter(provesItsSituation).filter((_, index) => index % 2 === (half === 'even' ? 0 : 1))
}

/** Adds a test for each plan. `TAP_GREP='/words/'` runs only the plans with these words in their names. */
export function testPlans(plans: readonly StoredPlan[]): void {
  t.setTimeout(1_800_000)
  for (const flag of inliningFlags) setFlagsFromString(flag)
  for (const { name, plan, breach, reaches = [], avoids = [] } of plans) {
    if (breach !== undefined) {
      test(`a known limit violates only the expected invariant: ${name}`, async (t) => {
        const { breaches } = run(plan)
        const advice = `If it is fixed, move its plan to kept-plans.jsonl. Or run: npm run sim:find -- "${name}"`
        t.ok(showsOnly(breach, breaches), 'it is still violated', { breaches, advice })
      })
      continue
    }
    test(`the invariants hold if ${name}`, async (t) => {
      const { breaches, counts, endings } = run(plan)
      if (!t.strictSame(breaches, [])) return t.comment(report(run(plan, { keepsLines: true })))
      const hasHappened = (event: string) => (counts.get(event) ?? endings.get(event) ?? 0) > 0
      if (reaches.length > 0)
        t.strictSame(reaches.filter(hasHappened), reaches, 'the run reaches the intended situation')
      if (avoids.length > 0) t.strictSame(avoids.filter(hasHappened), [])
    })
  }
}

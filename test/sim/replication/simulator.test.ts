/**
 * Runs whole fleets in virtual time with seeded fault injection. See run.ts for the phases of a run, and oracle.ts and
 * convergence.ts for the invariants. The tests in stored/ run the stored plans, and `npm run sim:long`
 * runs any number of generated plans, and shrinks those that fail.
 */

import { defaultReplicationSettings } from '#node/replication/settings.js'
import t, { test } from '#tap'
import { sampledCases } from '../../sample.ts'
import { keptPlans } from './kept-plans.ts'
import { excuseOf } from './known-limits.ts'
import { kinds, planOf } from './plan.ts'
import { run } from './run.ts'
import { report } from './shrink.ts'
import { fixedSeeds, storedPlans } from './stored-plans.ts'

const timeout = 200_000
t.setTimeout(900_000)

for (const seed of sampledCases(fixedSeeds)) {
  test(`the plan of seed ${seed} violates no invariant, and has the same events twice`, { timeout }, async (t) => {
    const { breaches, hash } = run(planOf(seed))
    if (!t.strictSame(breaches, [])) return t.comment(report(run(planOf(seed), { keepsLines: true })))
    t.equal(run(planOf(seed)).hash, hash)
  })
}

test('no two stored plans have the same name', async (t) => {
  const names = storedPlans.map(({ name }) => name)
  t.strictSame(
    names.filter((name, index) => names.indexOf(name) !== index),
    [],
  )
})

test('a known limit excuses only its own violation, and only in the generated plans that it lists', async (t) => {
  const limits = { retry: { breach: /ran twice/, plan: planOf(1), generatedSeeds: [500] } }
  t.equal(excuseOf(500, ['a write ran twice'], limits), 'retry')
  t.equal(excuseOf(501, ['a write ran twice'], limits), undefined)
  t.equal(excuseOf(500, ['a write was lost'], limits), undefined)
  t.equal(excuseOf(500, ['a write ran twice', 'a write was lost'], limits), undefined)
})

test('the regression plans have only kinds of fault and settings that exist', async (t) => {
  const unknown = Object.values(keptPlans).flatMap(({ faults, settings, limits }) => [
    ...faults.map(({ type }) => type).filter((type) => ![...kinds, 'roll', 'outage', 'link'].includes(type)),
    ...Object.keys({ ...settings, ...limits?.settings }).filter((name) => !(name in defaultReplicationSettings)),
  ])
  t.strictSame(unknown, [])
})

test('the generated plans and the regression plans together cover every kind of fault', async (t) => {
  const plans = [...fixedSeeds.map(planOf), ...Object.values(keptPlans)]
  const seen = new Set(plans.flatMap(({ faults }) => faults.map(({ type }) => type)))
  t.strictSame(
    kinds.filter((kind) => !seen.has(kind)),
    [],
  )
})

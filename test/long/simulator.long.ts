import t, { test } from 'tap'
import { keptPlans } from '../sim/copies/kept-plans.ts'
import { knownLimits } from '../sim/copies/known-limits.ts'
import { run } from '../sim/copies/run.ts'
import { holdIn, seedsFrom } from '../sim/plans.ts'

const timeout = 1_800_000
t.setTimeout(timeout)

test('no plan breaks a rule that once did, and two runs of one are equal event by event', { timeout }, (t) =>
  holdIn(t, { seeds: Object.keys(keptPlans), times: 2 }),
)

test('a known limit breaks the rule that it is known for, and no other', { timeout }, async (t) => {
  for (const [reason, { plan, breach }] of Object.entries(knownLimits)) {
    const { breaches } = run(plan)
    t.ok(breaches.length > 0 && breaches.every((each) => breach.test(each)), reason, { breaches })
  }
})

test('300 new plans break no rule', { timeout }, (t) => holdIn(t, { seeds: seedsFrom(1, 300), times: 1 }))

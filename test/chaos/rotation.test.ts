import { readdirSync, readFileSync } from 'node:fs'
import { test } from 'tap'
import type { Scenario } from '#chaos/scenario.js'
import { filesOfTier } from '../suite/plan.ts'
import { schedule } from '../suite/schedule.ts'
import { assertChecks, scenariosOfPart } from './scenario-tests.ts'

const root = new URL('../../../', import.meta.url)

test('every scenario is in exactly one part of the rotation, which CI runs', async (t) => {
  const defined: string[] = []
  for (const file of readdirSync(new URL('chaos/scenarios', root))) {
    const exported: Partial<Scenario>[] = Object.values(await import(`#chaos/scenarios/${file.replace(/ts$/, 'js')}`))
    for (const { name, play } of exported) if (name !== undefined && play !== undefined) defined.push(name)
  }
  const parts = Number(/^export ROTATION=.*\/(\d+)\}$/m.exec(readFileSync(new URL('.ci/run', root), 'utf8'))?.[1])
  const rotated = Array.from({ length: parts }, (_, at) => scenariosOfPart(`${at + 1}/${parts}`))
  t.ok(defined.includes('overload'), 'the scenarios are found')
  t.strictSame(rotated.flat().sort(), defined.sort(), 'list every scenario once in chaos/scenarios/index.ts')
  t.strictSame(filesOfTier(['long/faults.long'], 'rest', schedule), ['long/faults.long'])
})

test('a missed speed figure is reported, and any other failed check fails the test', async (t) => {
  const outcomeOf = (...checks: [isKept: boolean, isSpeed: boolean][]) => {
    const outcome = { passes: true, comments: [] as unknown[] }
    assertChecks(
      { ok: (isOk) => (outcome.passes &&= Boolean(isOk)), comment: (text) => void outcome.comments.push(text) },
      { scenario: 'a', checks: checks.map(([isKept, isSpeed]) => ({ promise: 'b', seen: 1, isKept, isSpeed })) },
    )
    return outcome
  }
  t.strictSame(outcomeOf([true, false], [false, true]), { passes: true, comments: ['missed: a: b: 1'] })
  t.strictSame(outcomeOf([false, false], [true, true]), { passes: false, comments: ['met: a: b: 1'] })
  t.match(outcomeOf([true, true]), { passes: false }, 'a scenario must check more than speed')
})

import { readdirSync } from 'node:fs'
import { test } from 'tap'
import type { Scenario } from '#chaos/scenario.js'
import { scenarios } from '#chaos/scenarios/index.js'

test('every scenario is listed once', async (t) => {
  const defined: string[] = []
  for (const file of readdirSync(new URL('../../../chaos/scenarios', import.meta.url))) {
    const exported: Partial<Scenario>[] = Object.values(await import(`#chaos/scenarios/${file.replace(/ts$/, 'js')}`))
    for (const { name, play } of exported) if (name !== undefined && play !== undefined) defined.push(name)
  }
  t.ok(defined.includes('overload'), 'the scenarios are found')
  t.strictSame(scenarios.map(({ name }) => name).sort(), defined.sort(), 'list them in chaos/scenarios/index.ts')
})

/** Plants each bug of bugs.ts, and runs only the plan or the test file that the bug names. */
import t, { test } from '#tap'
import { planNamed } from '../sim/replication/stored-plans.ts'
import { plantedBugs } from './bugs.ts'
import { failureOfTest, firstCatch } from './run-planted.ts'

t.setTimeout(1_800_000)

for (const { name, caughtBy, ...plant } of plantedBugs) {
  test(`a planted bug is caught: ${name}`, { timeout: 400_000 }, async (t) => {
    if (typeof caughtBy === 'object') {
      t.match((await failureOfTest(plant, caughtBy.file)) ?? 'it passes', caughtBy.sign, `by ${caughtBy.file}`)
      return
    }
    const caught = await firstCatch(plant, [planNamed(caughtBy)])
    const advice = `no longer; \`npm run sim:find -- ${JSON.stringify(name)}\` searches for another plan`
    t.ok(caught, `by the plan "${caughtBy}": ${caught?.breach.split('\n')[0] ?? advice}`)
  })
}

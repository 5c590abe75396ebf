/**
 * Plants each bug of bugs.ts, and runs only the plan or the test that the bug names, on all cores. BUGS is a regular
 * expression that chooses bugs by their names.
 */
import t, { test } from '#tap'
import { waitsForChildren } from '../sim/replication/plan-watchdog.ts'
import { planNamed } from '../sim/replication/stored-plans.ts'
import { jobsOfThisMachine } from '../suite/jobs.ts'
import { type PlantedBug, plantedBugs } from './bugs.ts'
import { failureOfTest, firstCatch } from './run-planted.ts'

// Each bug's process has a watchdog of its own.
t.setTimeout(0)

test('every planted bug is caught', waitsForChildren, async (t) => {
  const chosen = new RegExp(process.env.BUGS ?? '')
  const waiting = plantedBugs.filter(({ name }) => chosen.test(name))
  t.not(waiting.length, 0, 'there are bugs to plant')
  const work = async () => {
    for (let bug = waiting.shift(); bug !== undefined; bug = waiting.shift()) {
      const { name } = bug
      await catchOf(bug).then(
        (failure) => t.pass(`${name}: ${failure.split('\n')[0]}`),
        (error) => t.fail(name, { reason: error.message }),
      )
    }
  }
  await Promise.all(Array.from({ length: jobsOfThisMachine() }, work))
})

/** Resolves with the failure that a bug causes, and rejects if the bug is not caught. */
async function catchOf({ name, caughtBy, ...plant }: PlantedBug): Promise<string> {
  if (typeof caughtBy === 'object') {
    const failure = await failureOfTest(plant, caughtBy)
    if (failure === undefined) throw new Error(`no test of ${caughtBy.file} with the words "${caughtBy.title}" fails`)
    return failure.replace(/^not ok \d* ?- /, '')
  }
  const caught = await firstCatch(plant, [planNamed(caughtBy)])
  if (caught?.breach.includes(' ms: thrown: ')) throw new Error(`the plan has crashed: ${caught.breach}`)
  if (caught !== undefined) return caught.breach
  throw new Error(`the plan "${caughtBy}" passes; \`npm run sim:find -- ${JSON.stringify(name)}\` searches for another`)
}

/**
 * `npm run sim:find -- 'NAME'` repairs a test after a change has shifted the timing of the simulator. For the name of a
 * known limit, it searches for a seed that shows the limit. For the name of a planted bug, it searches for a plan that
 * catches the bug: first among the stored ones, and then among variations and generated plans.
 */
import { type PlantedBug, plantedBugs } from '../../planted-bugs/bugs.ts'
import { firstCatch } from '../../planted-bugs/run-planted.ts'
import { type KnownLimit, knownLimits, showsOnly } from './known-limits.ts'
import { type Plan, planOf, tinyFrom, unequalFrom } from './plan.ts'
import { run } from './run.ts'
import { passingPlans, planNamed } from './stored-plans.ts'

const seedsMax = 200
/** How many other seeds the plan that used to catch a bug is tried with. */
const variationsMax = 20

const [name = ''] = process.argv.slice(2)
const limit = knownLimits[name]
const bug = plantedBugs.find((each) => each.name === name)
const advice = limit ? findSeed(limit) : await findPlan(bug)
console.log(advice ?? 'The search has found nothing.')
process.exitCode = advice === undefined ? 1 : 0

function findSeed({ plan, breach }: KnownLimit): string | undefined {
  const found = variationsOf(plan, seedsMax).find((each) => showsOnly(breach, run(each).breaches))
  return found && `Change the seed of the plan in known-limits.ts to ${found.seed}.`
}

async function findPlan(bug: PlantedBug | undefined): Promise<string | undefined> {
  if (bug === undefined || typeof bug.caughtBy === 'object') {
    console.error(`"${name}" names neither a known limit nor a planted bug that the simulator catches.`)
    process.exit(2)
  }
  const former = planNamed(bug.caughtBy)
  const named = plantedBugs.map(({ caughtBy }) => caughtBy).filter((each) => typeof each !== 'object')
  const names = [...new Set([...named, ...passingPlans])]
  const stored = await firstCatch(bug, names.map(planNamed))
  if (stored) return `${stored.breach}\nChange \`caughtBy\` in bugs.ts to ${JSON.stringify(names[stored.index])}.`
  const first = former.limits === undefined ? 1 : (former.sizes === undefined ? tinyFrom : unequalFrom) + 1
  const generated = Array.from({ length: seedsMax }, (_, index) => planOf(first + index))
  for (let plans = [...variationsOf(former, variationsMax), ...generated]; ;) {
    const caught = await firstCatch(bug, plans)
    if (caught === undefined) return undefined
    const plan = plans[caught.index] as Plan
    const line = JSON.stringify({ name: 'DESCRIBE THE FAULTS', ...plan })
    if (run(plan).breaches.length === 0)
      return `${caught.breach}\nAdd this line to kept-plans.jsonl, and name it in \`caughtBy\` in bugs.ts:\n${line}`
    console.error(`This plan fails without the bug too:\n${line}`)
    plans = plans.slice(caught.index + 1)
  }
}

/** Returns the plan with each of the seeds that follow its own. */
function variationsOf(plan: Plan, count: number): Plan[] {
  return Array.from({ length: count }, (_, index) => ({ ...plan, seed: plan.seed + 1 + index }))
}

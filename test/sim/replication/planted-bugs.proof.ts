/** A mutation test for the simulator: each deliberately planted bug must be caught within 200 seeds. */
import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import t, { test } from 'tap'
import { overflowingPartition, overflowingTags } from './kept-plans.ts'
import { tinyFrom } from './plan.ts'
import { clockBugs, plantedBugs } from './planted-bugs.ts'
import type { Line } from './worker.ts'
import { runWorkers } from './worker-pool.ts'

t.setTimeout(1_800_000)
const seedsMax = 200
const execArguments = ['--import', new URL('plant.js', import.meta.url).href]

for (const { name, ...plant } of clockBugs) {
  test(`the simulator catches: ${name}`, { timeout: 900_000 }, async (t) => {
    const words = [...execArguments, fileURLToPath(new URL('../suspend.test.js', import.meta.url))]
    const { stdout } = spawnSync(process.execPath, words, { env: { SIM_PLANT: JSON.stringify(plant) } })
    t.match(stdout.toString(), /not ok .*SIM_SEED=/)
  })
}

for (const { name, seed = 1, ...plant } of plantedBugs) {
  test(`the simulator catches: ${name}`, { timeout: 900_000 }, async (t) => {
    const isTiny = typeof seed === 'number' ? seed >= tinyFrom : [overflowingPartition, overflowingTags].includes(seed)
    const first = isTiny ? tinyFrom + 1 : 1
    const others = Array.from({ length: seedsMax }, (_, index) => first + index).filter((other) => other !== seed)
    let caught: Line | undefined
    const search = (seeds: readonly (number | string)[]) =>
      runWorkers({
        seeds,
        times: 1,
        isRace: true,
        execArguments,
        environment: { SIM_PLANT: JSON.stringify(plant) },
        onLine: (line) => {
          if (line.failure !== undefined) caught = line
        },
      })
    await search([seed])
    if (caught === undefined) await search(others)
    t.ok(caught, caught ? `by seed ${caught.seed}: ${caught.failure}` : `not within ${seedsMax} seeds`)
  })
}

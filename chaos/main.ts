/**
 * `npm run chaos [-- --only=NAME,NAME] [--short] [--list]` runs the fault scenarios against real processes. It prints
 * progress to stderr and one line of JSON per scenario to stdout. The exit code is 1 if any check fails.
 */
import { Network } from './network.ts'
import { giveUp, optionsOf } from './options.ts'
import { tableOf } from './per-second.ts'
import { runScenario, type Scenario } from './scenario.ts'
import { scenarios } from './scenarios/index.ts'

const usage = 'npm run chaos [-- --only=NAME,NAME] [--short] [--list]'
const values = optionsOf(usage, { only: { type: 'string' }, short: { type: 'boolean' }, list: { type: 'boolean' } })
const chosen = values.only === undefined ? scenarios : values.only.split(',').map(findScenario)

if (values.list) for (const { name, title } of chosen) process.stdout.write(`${name.padEnd(26)}${title}\n`)
else process.exitCode = (await runAll()) ? 0 : 1

function findScenario(name: string): Scenario {
  return (
    scenarios.find((each) => each.name === name) ??
    giveUp(usage, `Unknown scenario ${name}. Use --list to see all scenarios.`)
  )
}

async function runAll(): Promise<boolean> {
  const hasNetwork = await Network.isPossible()
  let isKept = true
  for (const scenario of chosen) {
    if (scenario.needsNetwork && !hasNetwork) {
      log(`\n${scenario.name}: skipped, because it requires root, ip and iptables`)
      continue
    }
    log(`\n${scenario.name}: ${scenario.title}`)
    const run = await runScenario(scenario, { isLong: !values.short, log })
    if (run.seconds.length > 0) log(tableOf(run.seconds))
    for (const { second, code, why, count } of run.failures)
      log(`${String(second).padStart(6)}  ${count} × ${code}: ${why}`)
    if (run.figures.warnings !== undefined) log(`node warnings: ${JSON.stringify(run.figures.warnings, undefined, 1)}`)
    process.stdout.write(`${JSON.stringify(run)}\n`)
    isKept &&= run.passed
  }
  return isKept
}

function log(text: string): void {
  process.stderr.write(`${text}\n`)
}

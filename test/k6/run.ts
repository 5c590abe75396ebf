/**
 * Runs a k6 script on Node.js with one virtual user and no rate limit, for example `node run.ts smoke`. The argument is
 * the name of a script from k6/ or the path of a .js file. This only checks that the script works; use k6
 * itself for load tests. Settings come from environment variables. Like k6, it exits with code 99 if a threshold fails.
 */
import { readFileSync } from 'node:fs'
import { register } from 'node:module'
import { pathToFileURL } from 'node:url'
import { seed } from '../seed.ts'
import { seededRandom } from '../sim/random.ts'
import { scenario } from './execution.ts'
// Start the HTTP worker before registering module hooks. Otherwise loading it would depend on the main thread.
import './http.ts'
import { Counter, summaryOf } from './metrics.ts'

interface Scenario {
  readonly iterations?: number
  readonly rate?: number
  readonly duration?: string
  readonly stages?: readonly { readonly target: number; readonly duration: string }[]
}

interface Script {
  readonly options: {
    readonly scenarios: Readonly<Record<string, Scenario>>
    readonly thresholds: Readonly<Record<string, readonly string[]>>
  }
  readonly setup: () => unknown
  readonly default: (data: unknown) => void
  readonly teardown?: (data: unknown) => void
  readonly handleSummary?: (data: object) => Record<string, string>
}

const source = new URL('../../k6/', import.meta.url)
register('./hooks.ts', import.meta.url)
Object.assign(globalThis, {
  __ENV: process.env,
  open: (path: string) => readFileSync(new URL(path, source), 'utf8'),
})
// The scripts draw their keys and operations with it.
Math.random = seededRandom(seed)
const iterations = new Counter('iterations')
new Counter('dropped_iterations')

const [name = ''] = process.argv.slice(2)
const {
  options,
  setup,
  default: iterate,
  teardown,
  handleSummary,
} = (await import(name.endsWith('.js') ? pathToFileURL(name).href : new URL(`${name}.ts`, source).href)) as Script
// k6 passes the result of `setup` to virtual users as JSON.
const data = JSON.stringify(setup())
const dataOfUser = JSON.parse(data)
for (const { iterations: count, rate: target = 1, duration = '1s', stages } of Object.values(options.scenarios)) {
  const requests = (stages ?? [{ target, duration }]).map((stage) => stage.target * Number.parseFloat(stage.duration))
  for (let left = count ?? requests.reduce((sum, each) => sum + each); left > 0; left--) {
    iterate(dataOfUser)
    iterations.add(1)
    scenario.iterationInTest++
  }
}
teardown?.(JSON.parse(data))
const metrics = summaryOf(options.thresholds)
process.stdout.write(handleSummary?.({ metrics }).stdout ?? '')
for (const [name, { thresholds = {} }] of Object.entries(metrics)) {
  for (const [condition, { ok }] of Object.entries(thresholds)) {
    process.stdout.write(`${ok ? '✓' : '✗'} ${name}: ${condition}\n`)
    if (!ok) process.exitCode = 99
  }
}

/** Defines and runs chaos scenarios. A scenario injects a fault and checks the guarantees that must hold during it. */
import type { FailureGroup } from './failures.ts'
import type { Second } from './per-second.ts'
import { type Check, Stage, type StageOptions } from './stage.ts'

export interface Scenario {
  readonly name: string
  readonly title: string
  readonly play: (stage: Stage) => Promise<void>
}

/** The result of a scenario, printed as one line of JSON. */
export interface Run {
  readonly scenario: string
  readonly length: 'short' | 'long'
  readonly seed: number
  readonly passed: boolean
  readonly ms: number
  readonly checks: readonly Check[]
  readonly figures: Readonly<Record<string, unknown>>
  readonly seconds: readonly Second[]
  /** Failed operations, grouped by second and cause. */
  readonly failures: readonly FailureGroup[]
}

/** Runs a scenario and then stops all its processes. An exception in the scenario is recorded as a failed check. */
export async function runScenario(scenario: Scenario, options: StageOptions): Promise<Run> {
  const stage = new Stage(options)
  const since = performance.now()
  try {
    await scenario.play(stage)
  } catch (error) {
    const { message, cause } = error as Error
    stage.check(
      'the scenario runs to completion',
      false,
      cause === undefined ? message : `${message}: ${String(cause)}`,
    )
  } finally {
    stage.checkProcesses()
    await stage.end()
  }
  const { checks, figures, seconds, failures } = stage
  const passed = checks.length > 0 && checks.every(({ isKept }) => isKept)
  const length = options.isLong ? 'long' : 'short'
  return {
    scenario: scenario.name,
    length,
    seed: options.seed,
    passed,
    ms: Math.round(performance.now() - since),
    checks,
    figures,
    seconds,
    failures,
  }
}

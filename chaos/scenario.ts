/** Defines and runs chaos scenarios. A scenario injects a fault and checks the guarantees that must hold during it. */
import type { FailureGroup } from './failures.ts'
import type { Second } from './per-second.ts'
import { type Check, Stage } from './stage.ts'

export interface Scenario {
  readonly name: string
  readonly title: string
  /** Whether the scenario needs a virtual network, which only root can create. */
  readonly needsNetwork?: boolean
  readonly play: (stage: Stage) => Promise<void>
}

/** The result of a scenario, printed as one line of JSON. */
export interface Run {
  readonly scenario: string
  readonly length: 'short' | 'long'
  readonly passed: boolean
  readonly ms: number
  readonly checks: readonly Check[]
  readonly figures: Readonly<Record<string, unknown>>
  readonly seconds: readonly Second[]
  /** Failed operations, grouped by second and cause. */
  readonly failures: readonly FailureGroup[]
}

export interface RunOptions {
  readonly isLong: boolean
  readonly log: (text: string) => void
}

/** Runs a scenario and then stops all its processes. An exception in the scenario is recorded as a failed check. */
export async function runScenario(scenario: Scenario, { isLong, log }: RunOptions): Promise<Run> {
  const stage = new Stage({ isLong, log })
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
  const length = isLong ? 'long' : 'short'
  return {
    scenario: scenario.name,
    length,
    passed,
    ms: Math.round(performance.now() - since),
    checks,
    figures,
    seconds,
    failures,
  }
}

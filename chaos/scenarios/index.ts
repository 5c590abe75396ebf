import type { Scenario } from '../scenario.ts'
import { clearThroughSplit } from './clear.ts'
import { wrongClocks } from './clocks.ts'
import { cost, syncRate } from './cost.ts'
import { counter } from './counter.ts'
import { deletes, deletesThroughSplit } from './deletes.ts'
import { freeze } from './freeze.ts'
import { fullMemory } from './full-memory.ts'
import { killEach, killOne, killTwoOfThree } from './kills.ts'
import { loss } from './loss.ts'
import { messagesThroughFaults, messagesThroughRestarts } from './messages.ts'
import { killMidSync } from './mid-sync.ts'
import { overload, redisOverload, sdkOverload, unboundedOverload } from './overload.ts'
import { join, rollingRestart } from './planned.ts'
import { sharedKeys } from './shared-keys.ts'
import { split } from './split.ts'

/** All scenarios, in the order in which they run. */
export const scenarios: readonly Scenario[] = [
  ...[killOne, killEach, killTwoOfThree, join, rollingRestart, killMidSync, freeze, split],
  ...[
    counter,
    clearThroughSplit,
    deletes,
    deletesThroughSplit,
    wrongClocks,
    loss,
    fullMemory,
    overload,
    unboundedOverload,
    sdkOverload,
    redisOverload,
    cost,
    syncRate,
    messagesThroughRestarts,
    messagesThroughFaults,
    sharedKeys,
  ],
]

/** Returns the scenario with the given name. Throws a TypeError if the name is unknown. */
export function scenarioOf(name: string): Scenario {
  const scenario = scenarios.find((each) => each.name === name)
  if (scenario === undefined)
    throw new TypeError(`unknown scenario ${name}; expected one of ${scenarios.map((each) => each.name).join(', ')}`)
  return scenario
}

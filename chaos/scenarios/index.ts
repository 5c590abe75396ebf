import type { Scenario } from '../scenario.ts'
import { clearThroughSplit } from './clear.ts'
import { wrongClocks } from './clocks.ts'
import { counter } from './counter.ts'
import { deletes, deletesThroughSplit } from './deletes.ts'
import { freeze } from './freeze.ts'
import { fullMemory } from './full-memory.ts'
import { killEach, killOne, killTwoOfThree } from './kills.ts'
import { loss } from './loss.ts'
import { messagesThroughFaults } from './messages.ts'
import { killMidSync } from './mid-sync.ts'
import { overload, redisOverload, sdkOverload, unboundedOverload } from './overload.ts'
import { join, rollingRestart } from './planned.ts'
import { sharedKeys } from './shared-keys.ts'
import { split } from './split.ts'

/** The scenarios by the subject of their faults. Each subject has a file in test/long/faults. */
export const subjects = {
  nodes: [
    ...[killOne, killEach, killTwoOfThree, join, rollingRestart, killMidSync, freeze],
    ...[counter, sharedKeys, deletes, wrongClocks],
  ],
  network: [split, clearThroughSplit, deletesThroughSplit, loss, messagesThroughFaults],
  overload: [overload, unboundedOverload, sdkOverload, redisOverload, fullMemory],
} satisfies Record<string, readonly Scenario[]>

/** All scenarios, in the order in which they run. */
export const scenarios: readonly Scenario[] = Object.values(subjects).flat()

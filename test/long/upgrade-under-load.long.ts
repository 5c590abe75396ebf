/** The gate's rolling upgrade from the previous version. upgrade.long.ts inspects every stage, and the rollback. */

import { patienceMs } from '#support/until.ts'
import { test } from '#tap'
import { checkReleasedGossip } from './released-gossip.ts'
import { checkUpgrade, previousFleet } from './rolling-upgrade.ts'

test('a rolling upgrade under load fails no SDK call, and neither loses, resurrects nor repeats a write', {
  timeout: 10 * patienceMs,
}, async (t) => {
  await checkUpgrade(t, await previousFleet(t), { isBrief: true })
})

test(
  "this build and the previous version accept each other's gossip",
  { timeout: 10 * patienceMs },
  checkReleasedGossip,
)

import { test } from '#tap'
import type { LifeCycleReport } from './life-cycle.ts'
import { runSandboxed, sandboxTimeoutMs as timeout } from './sandbox.ts'

for (const platform of ['ecs', 'fly']) {
  test(`on ${platform}, a redeployment and the removal of a node fail no call and lose no entry`, {
    timeout,
  }, async (t) => {
    const { calls, ...report } = await runSandboxed<LifeCycleReport>('life-cycle.ts', platform)
    t.ok(calls > 1_000, `${calls} calls succeeded`)
    t.strictSame(report, {
      failures: [],
      lostEntries: 0,
      routing: 'direct',
      anonymousStatus: 401,
      peerStatus: 401,
      endings: [0, 0, 0, 0],
    })
  })
}

import { readFileSync } from 'node:fs'
import { test } from 'tap'
import { configOf } from '#node/config/config.js'

test('a Kubernetes pod pauses before it stops, and still has the time to leave', async (t) => {
  const manifest = readFileSync(new URL('../../../../deploy/kubernetes/stateful-set.yaml', import.meta.url), 'utf8')
  const pauseMs = 1_000 * Number(/preStop:\s+exec:\s+command: \[sleep, '(\d+)'\]/.exec(manifest)?.[1])
  const graceMs = 1_000 * Number(/terminationGracePeriodSeconds: (\d+)/.exec(manifest)?.[1])
  t.ok(pauseMs >= 2_000, 'the Service has time to stop routing to the pod')
  t.ok(graceMs > pauseMs + configOf({}).leaveTimeoutMs)
})

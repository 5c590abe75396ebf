import { readFileSync } from 'node:fs'
import { configOf } from '#node/config/config.js'
import { longestLeaveMs } from '#node/replication/rebalance/handover.js'
import { newNode } from '#node/start-node.js'
import { test } from '#tap'

test('a Kubernetes pod pauses before it stops, and still has the time to leave', async (t) => {
  const manifest = readFileSync(new URL('../../../deploy/kubernetes/stateful-set.yaml', import.meta.url), 'utf8')
  const pauseMs = 1_000 * Number(/preStop:\s+exec:\s+command: \[sleep, '(\d+)'\]/.exec(manifest)?.[1])
  const graceMs = 1_000 * Number(/terminationGracePeriodSeconds: (\d+)/.exec(manifest)?.[1])
  t.ok(pauseMs >= 2_000, 'the Service has time to stop routing to the pod')
  t.ok(graceMs > pauseMs + longestLeaveMs(configOf({})))
})

test('Compose, Swarm and systemd give a node the time to leave', async (t) => {
  for (const path of ['docker-compose.yml', 'deploy/swarm.yml', 'deploy/systemd/ringhold@.service']) {
    const text = readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8')
    const graceMs = 1_000 * Number(/(?:stop_grace_period: |TimeoutStopSec=)(\d+)/.exec(text)?.[1])
    t.ok(graceMs > longestLeaveMs(configOf({})), path)
  }
})

test('an explicit leave timeout is a fixed limit, even if it equals the default', async (t) => {
  for (const [config, ms] of [
    [{}, 600_000],
    [configOf({ RINGHOLD_LEAVE_TIMEOUT_MS: '' }), 600_000],
    [configOf({ RINGHOLD_LEAVE_TIMEOUT_MS: '10000' }), 10_000],
    [{ leaveTimeoutMs: 10_000 }, 10_000],
    [{ ...configOf({}), leaveTimeoutMs: 5 }, 5],
  ] as const) {
    const node = newNode({ ...config, logLevel: 'silent' })
    t.equal(longestLeaveMs(node.config), ms)
    await node.cut()
  }
})

test('a pod of the chart serves a backup for 120 s of its leave, and then still hands over', async (t) => {
  const values = readFileSync(new URL('../../../deploy/helm/values.yaml', import.meta.url), 'utf8')
  const RINGHOLD_LEAVE_WAIT_MS = /^ +RINGHOLD_LEAVE_WAIT_MS: (\d+)/m.exec(values)?.[1]
  for (const [RINGHOLD_LEAVE_TIMEOUT_MS, ...expected] of [
    ['', 120_000, 600_000],
    ['120000', 120_000, 120_000],
    ['5000', 5_000, 5_000],
  ] as const) {
    const node = newNode({ ...configOf({ RINGHOLD_LEAVE_WAIT_MS, RINGHOLD_LEAVE_TIMEOUT_MS }), logLevel: 'silent' })
    t.strictSame([node.config.leaveTimeoutMs, longestLeaveMs(node.config)], expected)
    await node.cut()
  }
})

test('a pod waits for silent seeds without a limit, unless it has a join timeout', async (t) => {
  const pod = { KUBERNETES_SERVICE_HOST: '10.96.0.1' }
  t.strictSame(configOf({ ...pod, POD_NAMESPACE: 'cache' }).waitingPod, { namespace: 'cache' })
  t.strictSame(configOf({ ...pod, RINGHOLD_JOIN_TIMEOUT_MS: '' }).waitingPod, { namespace: undefined })
  t.equal(configOf({ ...pod, RINGHOLD_JOIN_TIMEOUT_MS: '15000' }).waitingPod, undefined)
  t.equal(configOf({ POD_NAMESPACE: 'cache' }).waitingPod, undefined)
})

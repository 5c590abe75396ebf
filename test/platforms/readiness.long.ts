/** Runs real nodes in models of Kubernetes and Swarm, where a node that is ready too early lets a rollout go on. */
import { test } from '#tap'
import { releasedNode, releases } from '../long/released-build.ts'
import { runSandboxed, sandboxTimeoutMs as timeout } from './sandbox.ts'

/** This is longer than the default join timeout, and than an unreachable node waits beside two members. */
const unattendedMs = 40_000
const command = 'kubectl --namespace cache delete pod --force --field-selector status.podIP=$ip'

const rules: [rule: string, situation: string, report: object][] = [
  ['a rollout onto isolated hosts stops, and loses no entry', 'isolated hosts', { stoppedAt: 2, lost: 0 }],
  ['a wrong peer URL stops the rollout of two pods, and loses no entry', 'wrong peer URL', { stoppedAt: 1, lost: 0 }],
  ['pods start without an operator at first, and after all were deleted', 'all pods deleted', { waited: false }],
  ["a pod restarts while another one's host stays dead", 'restart beside a dead host', { isReady: true, lost: 0 }],
  ['two pods that return from an outage start', 'two pods return', { isReadyAlone: false, areReady: [true, true] }],
  [
    'a lone pod starts once the dead pods that its log names are removed',
    'lone pod',
    { isReadyAtFirst: false, command, left: [0], isReady: true },
  ],
  ['the previous version runs with the manifests, before and after this one', 'previous image', { stops: [], lost: 0 }],
  ['in Swarm, a fleet grows from one node to two', 'growth in Swarm', { areReady: [true, true], lost: 0 }],
]

for (const [rule, situation, report] of rules) {
  test(rule, { timeout }, async (t) => {
    const previous = await releasedNode(releases.previous)
    t.strictSame(await runSandboxed('readiness.ts', situation, `${unattendedMs}`, previous), report)
  })
}

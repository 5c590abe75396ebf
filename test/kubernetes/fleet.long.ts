/**
 * `npm test -- kubernetes/fleet` tests deploy/kubernetes on the current `kubectl` cluster, which must have the
 * `ringhold-node` image. A test application inside the cluster reports what clients experience.
 */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { test } from '#tap'
import { stretched } from '../docker/machine-load.ts'
import { readmeExample } from '../docker/readme-example.ts'
import { underLoad } from './application.ts'
import { Manifests } from './manifests.ts'

const readyWithinMs = 30_000
/** The SDK's default for `timeoutMs`. */
const defaultTimeoutMs = 2_000

test('rollouts, scaling and pod deletion cause no failed calls and no lost entries', async (t) => {
  const fleet = new Manifests('ringhold-test')
  const { space } = fleet
  t.teardown(() => fleet.remove())
  await fleet.create()
  await fleet.install()
  const tookMs = await timed(() => fleet.rolledOut())
  await fleet.converged(3)
  const token = fleet.shell.read('shop-token').trim()
  t.comment(`three pods are ready after ${Math.round(tookMs / 1_000)} s`)
  t.ok(tookMs <= stretched(readyWithinMs), `${tookMs} ms`)

  await t.test('a client without an access token, and a peer without the secret, are refused', async (t) => {
    t.strictSame(await space.statusesWithoutCredentials('ringhold-0'), { client: 401, peer: 401 })
  })

  await t.test(
    "the README's example runs outside the cluster, through a forwarded port and with an access token",
    async (t) => {
      const forwarding = new AbortController()
      t.teardown(() => forwarding.abort())
      const url = await space.forward('service/ringhold', 7001, forwarding.signal)
      const { file, output } = await readmeExample(t, url, token)
      t.equal((await promisify(execFile)(process.execPath, [file])).stdout.trim(), output)
    },
  )

  const changes: Record<string, () => Promise<unknown>> = {
    'a rollout': async () => {
      await space.run('rollout', 'restart', 'statefulset/ringhold')
      await fleet.rolledOut()
    },
    'from three nodes to five': () => scale(fleet, 5),
    'from five nodes to three': () => scale(fleet, 3),
    'a deleted pod': async () => {
      await space.run('delete', 'pod', 'ringhold-1')
      await fleet.converged(3)
    },
  }
  for (const [what, change] of Object.entries(changes)) {
    await t.test(what, async (t) => {
      const options = { nodes: 'http://ringhold:7001', token, timeoutMs: Math.round(stretched(defaultTimeoutMs)) }
      const { calls, slowestMs, pauseMs, ...bad } = await underLoad(space, options, change)
      t.comment(`${calls} calls, the slowest took ${slowestMs} ms; the application stalled for up to ${pauseMs} ms`)
      t.strictSame(bad, { failed: 0, failures: [], lost: 0, losses: [] })
    })
  }
})

async function timed(action: () => Promise<unknown>): Promise<number> {
  const beginMs = performance.now()
  await action()
  return performance.now() - beginMs
}

async function scale(fleet: Manifests, nodes: number): Promise<void> {
  await fleet.space.run('scale', 'statefulset/ringhold', `--replicas=${nodes}`)
  await fleet.converged(nodes)
}

/** Tests over real connections how a node stays out of a fleet, and how the last node finds a successor. */

import { Ringhold } from '#sdk/index.js'
import { freePorts } from '#support/free-ports.ts'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { addNode, addWaitingNode, agree } from './in-process-fleet.ts'
import { startRelay } from './relays.ts'

test('a newcomer stays off the ring until it is reached, and both ends list the link', async (t) => {
  const first = await addNode(t, [], 'n1')
  const relay = await startRelay(t)
  const [peerPort = 0] = await freePorts(1)
  const newcomer = await addWaitingNode(t, [first], 'n2', { peerPort, peerUrl: relay.url })
  await until(() => first.gossip.brokenLinks.length > 0, 'the fleet knows the cause')
  const brokenLinks = [{ from: 'n1', to: 'n2', url: relay.url, reason: 'silent', waiting: 'n2' }]
  for (const { clientUrl, ring } of [first, newcomer]) {
    t.match(await (await fetch(`${clientUrl}/v1/stats`)).json(), { gossip: { brokenLinks } })
    t.equal(ring.members.length, 1)
  }
  t.match(await (await fetch(`${newcomer.clientUrl}/readyz`)).json(), { status: 503, detail: /n1 cannot reach n2/ })
  const cleared = await fetch(`${first.clientUrl}/v1/caches/default/keys?all=true`, { method: 'DELETE' })
  t.ok(cleared.ok, 'an invalidation does not wait for the newcomer')
  relay.point(`http://127.0.0.1:${peerPort}`)
  await agree([first, newcomer])
})

test('the last node hands its entries to a former member that has restarted alone', async (t) => {
  const last = await addNode(t, [], 'n1')
  const [peerPort = 0] = await freePorts(1)
  await (await addNode(t, [last], 'n2', { peerPort })).stop()
  {
    await using client = await Ringhold.connect({ nodes: last.clientUrl })
    await client.set('kept', 1)
  }
  const restarted = await addNode(t, [], 'n2', { peerPort })
  t.equal(restarted.view.size, 1)
  await last.stop()
  await using client = await Ringhold.connect({ nodes: restarted.clientUrl })
  t.equal(await client.get('kept'), 1)
})

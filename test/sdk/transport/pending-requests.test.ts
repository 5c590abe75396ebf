import { Ringhold, RingholdError } from '#sdk/index.js'
import { patienceMs } from '#support/until.ts'
import { test } from '#tap'
import { fakeFleet } from '../fake-fleet.ts'

test("a client reconnects if its own node finds a timely write late, but not for another node's clock", async (t) => {
  const fleet = await fakeFleet(t, 1)
  const node = fleet.owner('k')
  await using cache = await Ringhold.connect({ nodes: fleet.urls, timeoutMs: patienceMs, connectTimeoutMs: patienceMs })
  const streamsAfterRefusalBy = async (name: string): Promise<number> => {
    node.onCommand = (exchange) => {
      node.onCommand = undefined
      exchange.answer(new RingholdError('RINGHOLD_TIMEOUT', { node: name, executed: 'no' }))
      return true
    }
    await cache.set('k', name)
    return node.openedStreams
  }
  t.equal(await streamsAfterRefusalBy('another'), 1)
  t.equal(await streamsAfterRefusalBy(node.name), 2)
})

import { mock } from 'node:test'
import { Ringhold } from '#sdk/index.js'
import { fakeFleet, testEachTransport } from './fake-fleet.ts'
import { silent } from './fake-node.ts'

testEachTransport('calls complete and time out normally while a test fakes the timers', async (t, transport) => {
  const fleet = await fakeFleet(t)
  await using cache = await Ringhold.connect({ transport, nodes: fleet.urls })
  mock.timers.enable({ apis: ['setTimeout', 'setInterval', 'setImmediate', 'Date'] })
  t.teardown(() => mock.timers.reset())
  for (const key of ['a', 'b', 'c', 'd', 'e', 'f']) await cache.set(key, key)
  t.strictSame(await Promise.all(['a', 'b', 'c'].map((key) => cache.get(key))), ['a', 'b', 'c'])
  t.strictSame(await cache.getMany(['d', 'e', 'f', 'x']), ['d', 'e', 'f', undefined])
  await using later = await Ringhold.connect({ transport, nodes: fleet.urls })
  t.equal(await later.get('a'), 'a', 'a new client can connect too')
  fleet.owner('a').onCommand = silent
  await t.rejects(cache.get('a', { timeoutMs: 50 }), { code: 'RINGHOLD_TIMEOUT' })
})

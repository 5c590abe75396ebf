import { AsyncLocalStorage } from 'node:async_hooks'
import http from 'node:http'
import { Ringhold } from '@ringhold/sdk'
import { patienceMs, until } from '#support/until.ts'
import { test } from '#tap'
import { sharedFleet } from './in-process-fleet.ts'
import { startRelay } from './relays.ts'

test("polls and connections run outside the first request's async context, and callbacks within it", async (t) => {
  const nodeUrl = (await sharedFleet(1))[0]?.clientUrl as string
  const relay = await startRelay(t, nodeUrl)
  const storage = new AsyncLocalStorage<string>()
  t.teardown(() => storage.disable())
  const seen = new Set<string>()
  const note = (what: string) => seen.add(`${what}: ${storage.getStore()}`)
  const { request } = http
  t.capture(http, 'request', (...args: unknown[]) => {
    const sent = Reflect.apply(request, http, args)
    note(sent.path.endsWith('count?') ? 'count' : 'own request')
    return sent
  })
  const timeouts = { timeoutMs: patienceMs, connectTimeoutMs: patienceMs, checkIntervalMs: 20 }
  await using client = new Ringhold({ nodes: relay.url, addressMap: () => relay.url, ...timeouts })
  await storage.run('first', async () => {
    client.on('ready', () => note('listener'))
    await client.getOrSet('a', () => note('loader').size)
    await client.subscribe('news', () => note('handler'), { onGap: () => note('gap') })
  })
  relay.point(nodeUrl)
  await until(() => client.stats().pubsub.gaps > 0 && client.stats().refreshes > 2, 'the client has reconnected')
  await storage.run('second', () => Promise.all([client.publish('news', 1), client.count(), client.get('a')]))
  await until(() => client.stats().pubsub.received > 0, 'the message has arrived')
  const callbacks = ['gap', 'handler', 'listener', 'loader'].map((name) => `${name}: first`)
  t.strictSame([...seen].sort(), ['count: second', ...callbacks, 'own request: undefined'])
})

import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { type Test, test } from 'tap'
import { Ringhold } from '#sdk/index.js'
import { fakeFleet } from './fake-fleet.ts'

/** Returns an array that collects the messages of a diagnostics channel until the test ends. */
function collect(t: Test, name: string): unknown[] {
  const messages: unknown[] = []
  const listener = (message: unknown) => messages.push(message)
  subscribe(name, listener)
  t.teardown(() => unsubscribe(name, listener))
  return messages
}

test('subscribers receive each call with its keys and error, but never a value', async (t) => {
  const fleet = await fakeFleet(t, 1)
  await using client = await Ringhold.connect({ nodes: fleet.urls })
  const cache = client.cache('users')
  await cache.set('before', 'unheard')
  const [starts, ends, errors] = ['start', 'asyncEnd', 'error'].map((part) =>
    collect(t, `tracing:ringhold:command:${part}`),
  )
  await cache.set('ada', 'secret')
  t.equal(await cache.get('ada'), 'secret')
  t.strictSame(await cache.getMany(['ada', 'other']), ['secret', undefined])
  await t.rejects(cache.set('ada', 'x'.repeat(2_000_000)), { code: 'RINGHOLD_VALUE_TOO_LARGE' })
  await t.rejects(cache.increment('ada'))
  const calls = [
    { command: 'set', cache: 'users', keys: ['ada'] },
    { command: 'get', cache: 'users', keys: ['ada'] },
    { command: 'get', cache: 'users', keys: ['ada', 'other'] },
    { command: 'increment', cache: 'users', keys: ['ada'] },
  ]
  t.match(starts, calls)
  t.match(ends, calls)
  t.match(errors, [{ command: 'increment', error: Error }])
  t.notMatch(JSON.stringify([starts, ends]), /secret/)
})

test('retries and ring changes are published', async (t) => {
  const fleet = await fakeFleet(t, 2)
  const [retries, rings] = [collect(t, 'ringhold:retry'), collect(t, 'ringhold:ring')]
  await using cache = await Ringhold.connect({ nodes: fleet.urls })
  const names = fleet.members.map(({ name }) => name)
  t.match(rings, [{ joined: names, left: [] }])
  let isBroken = false
  fleet.owner('a').onCommand = (exchange) => {
    if (isBroken) return false
    isBroken = true
    exchange.breakOff()
    return true
  }
  await cache.set('a', 1)
  t.strictSame(retries, [{ command: 'set', cache: 'default', key: 'a', code: 'RINGHOLD_CONNECTION_LOST' }])
})

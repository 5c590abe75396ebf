import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { Ringhold } from '#sdk/index.js'
import { type Test, test } from '#tap'
import { fakeFleet, testEachTransport } from '../fake-fleet.ts'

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
    { command: 'set', cache: 'users', keys: ['ada'] },
    { command: 'increment', cache: 'users', keys: ['ada'] },
  ]
  t.match(starts, calls)
  t.match(ends, calls)
  t.match(errors, [
    { command: 'set', error: Error },
    { command: 'increment', error: Error },
  ])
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

test('each of the five tracing events reaches a subscriber that listens to no other', async (t) => {
  const fleet = await fakeFleet(t, 1)
  await using cache = await Ringhold.connect({ nodes: fleet.urls })
  for (const event of ['start', 'end', 'asyncStart', 'asyncEnd', 'error']) {
    await t.test(event, async (t) => {
      const messages = collect(t, `tracing:ringhold:command:${event}`)
      await t.rejects(cache.increment('a'))
      t.match(messages, [{ command: 'increment' }])
    })
  }
})

test('calls on a whole cache are traced, and send their traceparent', async (t) => {
  const fleet = await fakeFleet(t, 1)
  const node = fleet.node('node-1')
  node.hook = ({ url = '' }, response) => url.startsWith('/v1/caches') && !!response.end('{"keys":[],"count":0}')
  await using cache = await Ringhold.connect({ nodes: fleet.urls })
  const traceparent = `00-${'1'.repeat(32)}-${'2'.repeat(16)}-01`
  const inject = (message: unknown) => Object.assign(message as object, { traceparent })
  subscribe('tracing:ringhold:command:start', inject)
  t.teardown(() => unsubscribe('tracing:ringhold:command:start', inject))
  const ends = collect(t, 'tracing:ringhold:command:asyncEnd')
  await cache.keys({ prefix: 'user:' }).next()
  await cache.count()
  await cache.clear()
  await cache.invalidateTag(['a', 'b'])
  t.match(ends, [
    { command: 'keys', cache: 'default', keys: [], prefix: 'user:' },
    { command: 'count' },
    { command: 'clear' },
    { command: 'invalidateTag', tags: ['a', 'b'] },
  ])
  const sent = node.seen.filter(({ url }) => url.startsWith('/v1/caches')).map(({ headers }) => headers.traceparent)
  t.strictSame(sent, Array(4).fill(traceparent))
})

testEachTransport('a traceparent that is not well-formed is left out', async (t, transport) => {
  const fleet = await fakeFleet(t, 1)
  const node = fleet.node('node-1')
  node.hook = ({ url = '' }, response) => url.startsWith('/v1/caches') && !!response.end('{"count":3}')
  await using cache = await Ringhold.connect({ transport, nodes: fleet.urls })
  await cache.set('a', 1)
  let traceparent: unknown
  const inject = (message: unknown) => Object.assign(message as object, { traceparent })
  subscribe('tracing:ringhold:command:start', inject)
  t.teardown(() => unsubscribe('tracing:ringhold:command:start', inject))
  const forbidden = [`ff-${'1'.repeat(32)}-${'2'.repeat(16)}-01`, `00-${'0'.repeat(32)}-${'2'.repeat(16)}-01`]
  for (traceparent of [...forbidden, null, 7, {}, Symbol('trace'), '', 'two\r\nlines', '跟踪']) {
    t.strictSame([await cache.get('a'), await cache.count()], [1, 3])
  }
  t.notOk(node.seen.some(({ headers }) => 'traceparent' in headers))
})

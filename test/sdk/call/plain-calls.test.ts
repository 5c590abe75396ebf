import type { ServerResponse } from 'node:http'
import { Ringhold } from '#sdk/index.js'
import { patienceMs, until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { fakeFleet } from '../fake-fleet.ts'

/** Starts two fake nodes that let the test answer cache-wide requests, and a client with no periodic topology check. */
async function silentFleet(t: Test) {
  const fleet = await fakeFleet(t, 2)
  const asked: { node: string; response: ServerResponse }[] = []
  for (const node of fleet.members) {
    node.hook = ({ url = '' }, response) =>
      url.startsWith('/v1/caches') && asked.push({ node: node.name, response }) > 0
  }
  const patient = { timeoutMs: patienceMs, connectTimeoutMs: patienceMs, checkIntervalMs: 10 * patienceMs }
  const cache = await Ringhold.connect({ nodes: fleet.urls, ...patient })
  t.teardown(() => cache.destroy())
  const next = async () => {
    await until(() => asked.length > 0, 'a node receives the request')
    return asked.shift() as (typeof asked)[number]
  }
  return { fleet, cache, next }
}

test('a request to an unresponsive node is aborted and retried elsewhere once the node is declared dead', async (t) => {
  const { fleet, cache, next } = await silentFleet(t)
  const count = cache.count()
  const first = await next()
  fleet.node(first.node).status = 'dead'
  const second = await next()
  t.not(second.node, first.node)
  await until(() => first.response.destroyed, 'the first request is aborted')
  second.response.end('{"count":7}')
  t.equal(await count, 7)
})

test('a request to a slow but alive node is not retried elsewhere', async (t) => {
  const { fleet, cache, next } = await silentFleet(t)
  const cleared = cache.clear()
  const { response } = await next()
  const { refreshes } = cache.stats()
  await until(() => cache.stats().refreshes >= refreshes + 2, 'the client has refreshed the topology')
  response.writeHead(204).end()
  await cleared
  t.equal(fleet.requests('DELETE', '/v1/caches'), 1)
})

test('close waits for an in-flight invalidation', async (t) => {
  const { cache, next } = await silentFleet(t)
  const invalidated = cache.invalidateTag('prices')
  const closed = cache.close({ timeoutMs: patienceMs })
  const { response } = await next()
  t.equal(cache.stats().status, 'closing')
  response.writeHead(204).end()
  await t.resolves(Promise.all([invalidated, closed]))
})

const calls: Record<string, (cache: Ringhold, options?: object) => Promise<unknown>> = {
  count: (cache, options) => cache.count(options),
  'a read from a specific node': (cache, options) => cache.getEntry('a', { node: 'node-1', ...options }),
}

for (const [name, call] of Object.entries(calls)) {
  test(`${name} rejects when the client is destroyed`, async (t) => {
    const { cache, next } = await silentFleet(t)
    const rejected = t.rejects(call(cache), { code: 'RINGHOLD_CLOSED' })
    await next()
    await cache.destroy()
    await rejected
  })

  test(`${name} rejects with its signal's reason, and is not sent if the signal is already aborted`, async (t) => {
    const { fleet, cache, next } = await silentFleet(t)
    const abort = new AbortController()
    const reason = new Error('the page was left')
    const rejected = t.rejects(call(cache, { signal: abort.signal }), reason)
    await next()
    abort.abort(reason)
    await rejected
    await t.rejects(call(cache, { signal: abort.signal }), reason)
    t.equal(fleet.requests('GET', '/v1/caches'), 1)
  })

  test(`${name} still times out when it has a signal`, async (t) => {
    const { cache } = await silentFleet(t)
    await t.rejects(call(cache, { signal: new AbortController().signal, timeoutMs: 300 }), { code: 'RINGHOLD_TIMEOUT' })
  })
}

test('calls on a whole cache are spread over the nodes', async (t) => {
  const { cache, next } = await silentFleet(t)
  const nodes = new Set<string>()
  for (let calls = 0; calls < 50 && nodes.size < 2; calls++) {
    const invalidated = cache.invalidateTag('prices')
    const { node, response } = await next()
    nodes.add(node)
    response.writeHead(204).end()
    await invalidated
  }
  t.equal(nodes.size, 2)
})

test('count and clear keep their long default timeout if timeoutMs is undefined', async (t) => {
  const { fleet, cache: client, next } = await silentFleet(t)
  for (const node of fleet.members) node.onCommand = () => true
  const cache = client.cache('hasty', { timeoutMs: 1 })
  for (const method of ['count', 'clear'] as const) {
    const called = cache[method]({ timeoutMs: undefined })
    const { response } = await next()
    await t.rejects(cache.get('a'), { code: 'RINGHOLD_TIMEOUT' })
    response.end('{"count":0}')
    await t.resolves(called as Promise<unknown>)
  }
})

test('the timeout of a call on a whole cache includes the wait for the first topology', async (t) => {
  const fleet = await fakeFleet(t, 1)
  fleet.node('node-1').hook = () => true
  const cache = new Ringhold({ nodes: fleet.urls, connectTimeoutMs: 10 * patienceMs })
  t.teardown(() => cache.destroy())
  await t.rejects(cache.count({ timeoutMs: 50 }), { code: 'RINGHOLD_TIMEOUT', executed: 'no' })
})

test("entries does not skip unreachable values because of the client's failOpen", async (t) => {
  const { fleet, cache: client, next } = await silentFleet(t)
  for (const node of fleet.members) node.onCommand = () => true
  const first = client.cache('lenient', { failOpen: true }).entries({ timeoutMs: 1_000 }).next()
  const rejected = t.rejects(first, { code: 'RINGHOLD_PARTIAL' })
  const { response } = await next()
  response.end('{"keys":["a"]}')
  await rejected
})

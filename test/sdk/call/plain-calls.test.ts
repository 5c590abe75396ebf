import type { ServerResponse } from 'node:http'
import { type Test, test } from 'tap'
import { Ringhold } from '#sdk/index.js'
import { patienceMs, until } from '#support/until.js'
import { smallFleet } from '../small-fleet.ts'

/** Two nodes that leave it to the test to answer for a key space, and a client that does not look at the ring by itself. */
async function silentFleet(t: Test) {
  const fleet = await smallFleet(t, 2)
  const asked: { node: string; response: ServerResponse }[] = []
  for (const node of fleet.members) {
    node.hook = ({ url = '' }, response) =>
      url.startsWith('/v1/caches') && asked.push({ node: node.name, response }) > 0
  }
  const patient = { timeoutMs: patienceMs, connectTimeoutMs: patienceMs, checkIntervalMs: 10 * patienceMs }
  const cache = await Ringhold.connect({ nodes: fleet.urls, ...patient })
  t.teardown(() => cache.destroy())
  const next = async () => {
    await until(() => asked.length > 0, 'a node is asked')
    return asked.shift() as (typeof asked)[number]
  }
  return { fleet, cache, next }
}

test('a silent node is hung up on when the fleet has declared it dead, and another is asked', async (t) => {
  const { fleet, cache, next } = await silentFleet(t)
  const count = cache.count()
  const first = await next()
  fleet.node(first.node).status = 'dead'
  const second = await next()
  t.not(second.node, first.node)
  await until(() => first.response.destroyed, 'the first is hung up on')
  second.response.end('{"count":7}')
  t.equal(await count, 7)
})

test('a node that is only slow is the only one to be asked', async (t) => {
  const { fleet, cache, next } = await silentFleet(t)
  const cleared = cache.clear()
  const { response } = await next()
  const { refreshes } = cache.stats()
  await until(() => cache.stats().refreshes >= refreshes + 2, 'the client has looked at the ring')
  response.writeHead(204).end()
  await cleared
  t.equal(fleet.requests('DELETE', '/v1/caches'), 1)
})

test('close lets an invalidation that is under way end', async (t) => {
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
  'a look at one node': (cache, options) => cache.getEntry('a', { node: 'node-1', ...options }),
}

for (const [name, call] of Object.entries(calls)) {
  test(`${name} ends when the client is destroyed`, async (t) => {
    const { cache, next } = await silentFleet(t)
    const rejected = t.rejects(call(cache), { code: 'RINGHOLD_CLOSED' })
    await next()
    await cache.destroy()
    await rejected
  })

  test(`${name} ends with the reason of its signal, and is not sent if that is aborted already`, async (t) => {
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

  test(`${name} keeps its deadline beside a signal`, async (t) => {
    const { cache } = await silentFleet(t)
    await t.rejects(call(cache, { signal: new AbortController().signal, timeoutMs: 300 }), { code: 'RINGHOLD_TIMEOUT' })
  })
}

import { Ringhold } from '#sdk/index.js'
import { test } from '#tap'
import { fakeFleet, testEachTransport } from './fake-fleet.ts'
import { silent } from './fake-node.ts'

const plusOne = (count = 0) => count + 1

testEachTransport('concurrent updates of one key lose no change', async (t, transport) => {
  const fleet = await fakeFleet(t)
  await using one = await Ringhold.connect({ transport, nodes: fleet.urls })
  await using other = await Ringhold.connect({ transport, nodes: fleet.urls })
  await Promise.all(
    Array.from({ length: 40 }, (_, index) => (index % 2 ? one : other).update('count', plusOne, { timeoutMs: 30_000 })),
  )
  t.equal(await one.get('count'), 40)
})

test('update passes the current value to the function and returns its result', async (t) => {
  const fleet = await fakeFleet(t)
  await using cache = await Ringhold.connect({ nodes: fleet.urls })
  t.strictSame(await cache.update<string[]>('cart', async (cart = []) => [...cart, 'book']), ['book'])
  t.strictSame(await cache.update<string[]>('cart', (cart = []) => [...cart, 'pen']), ['book', 'pen'])
  t.equal(await cache.update('cart', () => undefined), undefined, 'undefined: nothing is written')
  t.strictSame(await cache.get('cart'), ['book', 'pen'])
  await t.rejects(
    cache.update('cart', () => Promise.reject(new Error('sold out'))),
    { message: 'sold out' },
  )
})

test('update keeps the remaining TTL unless it is given a new one', async (t) => {
  const fleet = await fakeFleet(t)
  await using client = await Ringhold.connect({ nodes: fleet.urls })
  const cache = client.cache<number>('short', { ttlMs: 5000 })
  const ttlMs = async () => (await cache.getEntry('a'))?.ttlMs
  await cache.update('a', plusOne)
  t.equal(await ttlMs(), 5000, "a new entry gets the cache's TTL")
  await cache.update('a', plusOne, { ttlMs: 900 })
  t.equal(await ttlMs(), 900)
  await cache.update('a', plusOne)
  t.equal(await ttlMs(), 900)
  await client.cache('short').set('a', 1)
  await cache.update('a', plusOne)
  t.equal(await ttlMs(), undefined)
})

test('update treats a stale value as a miss and replaces it', async (t) => {
  const fleet = await fakeFleet(t, 1)
  await using cache = await Ringhold.connect({ nodes: fleet.urls })
  await cache.getOrSet('a', () => 5, { ttlMs: 10, staleMs: 50_000 })
  const { store } = fleet.owner('a')
  const entry = store.get('default/a')
  if (entry === undefined) throw new Error('nothing is stored')
  store.set('default/a', { ...entry, ttlMs: 50_000 })
  t.equal(await cache.update('a', plusOne), 1)
  t.equal(await cache.get('a'), 1)
})

test('an update whose function hangs times out, and the next update of the key then runs', async (t) => {
  const fleet = await fakeFleet(t, 1)
  await using cache = await Ringhold.connect({ nodes: fleet.urls, failOpen: true })
  await cache.set('a', 1)
  const hung = cache.update('a', () => new Promise<number>(() => {}), { timeoutMs: 300 })
  const impatient = cache.update('a', plusOne, { timeoutMs: 200 })
  const patient = cache.update('a', plusOne, { timeoutMs: 30_000 })
  await Promise.all([hung, impatient].map((call) => t.rejects(call, { code: 'RINGHOLD_TIMEOUT' })))
  t.equal(await patient, 2)
  const signal = AbortSignal.abort(new Error('enough'))
  await t.rejects(cache.update('b', plusOne, { signal }), { message: 'enough' })
  t.equal(await cache.get('b'), undefined)
  for (const options of [{ ifAbsent: true }, { ack: 'none' }, { ttl: 5 }]) {
    await t.rejects(cache.update('a', plusOne, options as object), { code: 'RINGHOLD_BAD_OPTION' })
  }
  await t.rejects(cache.update('a', 5 as never), { code: 'RINGHOLD_BAD_OPTION' })
})

test('with failOpen, update computes from undefined if the fleet does not respond', async (t) => {
  const fleet = await fakeFleet(t, 1)
  await using cache = await Ringhold.connect({ nodes: fleet.urls, failOpen: true, timeoutMs: 200 })
  fleet.node('node-1').onCommand = silent
  t.strictSame(await Promise.all([1, 2].map(() => cache.update('a', plusOne))), [1, 1])
  t.equal(cache.stats().failedOpen, 2)
})

test('with failOpen, updates that conflict until their timeout reject, and so do those queued behind them', async (t) => {
  const fleet = await fakeFleet(t, 1)
  await using cache = await Ringhold.connect({ nodes: fleet.urls, failOpen: true, timeoutMs: 400 })
  await cache.set('a', 1)
  fleet.node('node-1').onCommand = (exchange) => {
    if (exchange.command.type === 'set') exchange.answer({ type: 'condition-failed', version: 1 })
    return exchange.command.type === 'set'
  }
  await Promise.all([1, 2].map(() => t.rejects(cache.update('a', plusOne), { code: 'RINGHOLD_TIMEOUT' })))
  t.equal(cache.stats().failedOpen, 0)
})

test('an update that times out reports an unknown outcome only if its write was in flight', async (t) => {
  const fleet = await fakeFleet(t, 1)
  await using cache = await Ringhold.connect({ nodes: fleet.urls, timeoutMs: 30_000 })
  const hung = () => new Promise<number>(() => {})
  const calls = [hung, plusOne].map((compute, at) => cache.update('a', compute, { timeoutMs: at === 0 ? 200 : 50 }))
  await Promise.all(calls.map((call) => t.rejects(call, { code: 'RINGHOLD_TIMEOUT', executed: 'no' })))
  fleet.node('node-1').onCommand = ({ command }) => {
    if (command.type === 'set') void cache.destroy()
    return command.type === 'set'
  }
  await t.rejects(cache.update('a', plusOne), { code: 'RINGHOLD_CLOSED', executed: 'unknown' })
})

test('a slow update succeeds although its key is touched during every call of its function', async (t) => {
  const fleet = await fakeFleet(t, 1)
  await using cache = await Ringhold.connect({ nodes: fleet.urls, timeoutMs: 30_000 })
  await cache.set('a', 1)
  const seen: unknown[] = []
  const result = await cache.update<number>('a', async (count = 0) => {
    // Like a touch, a set of the same value changes only the version.
    if (seen.push(count) < 9) await cache.set('a', Math.min(count + 1, 3))
    return count + 10
  })
  t.strictSame([seen, result, await cache.get('a')], [[1, 2, 3], 13, 13])
})

testEachTransport(
  'a write that reaches fewer than minCopies nodes rejects, and reports its version and copies',
  async (t, transport) => {
    const fleet = await fakeFleet(t, 1)
    await using cache = await Ringhold.connect({ transport, nodes: fleet.urls, failOpen: true })
    t.match(await cache.set('a', 1, { minCopies: 1 }), { stored: true, copies: 1 })
    const tooFew = { code: 'RINGHOLD_TOO_FEW_COPIES', executed: 'unknown', facts: { copies: 1, version: Number } }
    await t.rejects(cache.set('a', 2, { minCopies: 2 }), tooFew)
    t.equal(await cache.get('a'), 2, 'it is stored')
    const partial = await cache
      .setMany([
        ['b', 1],
        ['c', 1, { minCopies: 2 }],
      ])
      .catch((error) => error)
    t.match(partial, { code: 'RINGHOLD_PARTIAL', failures: new Map([['c', tooFew]]) })
    t.match(await cache.set('a', 3, { minCopies: 2, ifAbsent: true }), { stored: false, reason: 'condition' })
    for (const options of [{ minCopies: 0 }, { minCopies: 1.5 }, { minCopies: 17 }, { minCopies: 2, ack: 'one' }]) {
      await t.rejects(cache.set('a', 1, options as object), { code: 'RINGHOLD_BAD_OPTION' })
    }
  },
)

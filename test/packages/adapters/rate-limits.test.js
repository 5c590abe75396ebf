/** Tests the rate-limit stores, which share their counters between processes, with the real rate-limiting libraries. */
import { promisify } from 'node:util'
import fastifyRateLimit from '@fastify/rate-limit'
import LocalStore from '@fastify/rate-limit/store/LocalStore.js'
import { Ringhold } from '@ringhold/sdk'
import { expressRateLimitStore, fastifyRateLimitStore, flexibleRateLimiter } from '@ringhold/sdk/rate-limit'
import express from 'express'
import { MemoryStore, rateLimit } from 'express-rate-limit'
import * as fc from 'fast-check'
import Fastify from 'fastify'
import * as flexible from 'rate-limiter-flexible'
import { afterAll, describe, expect, test, vi } from 'vitest'
import { compare, longDurationsMs, oddKeys } from './comparison.js'
import { emptyCache, serve } from './support.js'

const minute = 60_000

test('express-rate-limit', async () => {
  const cache = emptyCache()
  const stores = [expressRateLimitStore(cache), expressRateLimitStore(cache)]
  const urls = []
  for (const store of stores) {
    const app = express()
    app.use(rateLimit({ windowMs: minute, limit: 2, store }))
    app.get('/', (_, response) => response.send('hello'))
    urls.push(await serve(app))
  }
  const statuses = []
  for (const url of [...urls, ...urls]) statuses.push((await fetch(url)).status)
  expect(statuses).toEqual([200, 200, 429, 429])
  await stores[0].resetAll()
  expect((await fetch(urls[1])).status).toBe(200)
})

test.each([{}, { continueExceeding: true }, { exponentialBackoff: true }])(
  '@fastify/rate-limit with %o',
  async (options) => {
    const app = Fastify()
    const store = fastifyRateLimitStore(emptyCache())
    await app.register(fastifyRateLimit, { max: 2, timeWindow: minute, store, ...options })
    app.get('/', async () => 'hello')
    app.get('/own', { config: { rateLimit: { max: 1, timeWindow: minute } } }, async () => 'hello')
    const statuses = []
    for (const url of ['/', '/', '/', '/', '/own', '/own']) statuses.push((await app.inject(url)).statusCode)
    expect(statuses).toEqual([200, 200, 429, 429, 200, 429])
    await app.close()
  },
)

/** Each policy differs from the first in its limit or its window. */
const policies = [
  [1, minute],
  [2, minute],
  [1, 2 * minute],
  [() => 1, minute],
]

test('limiters of express-rate-limit share their counters only with an equal policy or prefix', async () => {
  const cache = emptyCache()
  const app = express()
  const add = (path, [limit, windowMs], options) => {
    const store = expressRateLimitStore(cache, options)
    app.get(path, rateLimit({ limit, windowMs, store, keyGenerator: () => 'ada' }), (_, response) => response.end())
  }
  for (const [at, policy] of [...policies, [1, minute], [() => 1, minute]].entries()) add(`/${at}`, policy)
  for (const at of [6, 7]) add(`/${at}`, [1, at * minute], { prefix: 'own:' })
  const url = await serve(app)
  const statuses = []
  for (const at of [0, 1, 1, 2, 3, 4, 5, 6, 7]) statuses.push((await fetch(`${url}/${at}`)).status)
  expect(statuses).toEqual([200, 200, 200, 200, 200, 429, 429, 200, 429])
  expect((await Array.fromAsync(cache.keys())).sort()).toEqual([
    'own:ada',
    ...['1/120000', '1/60000', '2/60000', 'dynamic/60000'].map((policy) => `rate-limit:${policy}:ada`),
  ])
})

test("limiters from Fastify's decorators share their counters only with an equal policy", async () => {
  const cache = emptyCache()
  const app = Fastify()
  const store = fastifyRateLimitStore(cache)
  await app.register(fastifyRateLimit, { global: false, store, keyGenerator: () => 'ada' })
  for (const [at, [max, timeWindow]] of [...policies, [1, () => minute], [1, '1 minute']].entries())
    app.get(`/${at}`, { preHandler: app.rateLimit({ max, timeWindow }) }, async () => '')
  app.get('/global', { preHandler: app.rateLimit() }, async () => '')
  app.get('/route', { config: { rateLimit: { max: 1 } } }, async () => '')
  const statuses = []
  for (const at of [0, 1, 1, 2, 3, 4, 5, 'global', 'route']) statuses.push((await app.inject(`/${at}`)).statusCode)
  expect(statuses).toEqual([200, 200, 200, 200, 200, 200, 429, 200, 200])
  expect(await cache.getMany(['rate-limit:global:1000/60000:ada', 'rate-limit:GET/route-ada'])).toEqual([1, 1])
  await app.close()
})

test('registrations of @fastify/rate-limit share their counters only with an equal policy or prefix', async () => {
  const cache = emptyCache()
  const app = Fastify()
  const add = (path, [max, timeWindow], options) =>
    app.register(async (scope) => {
      const store = fastifyRateLimitStore(cache, options)
      await scope.register(fastifyRateLimit, { max, timeWindow, store, keyGenerator: () => 'ada' })
      scope.get(path, async () => '')
      const own = scope.createRateLimit({})
      scope.get(`${path}/decorator`, { config: { rateLimit: false } }, (request) => own(request))
    })
  for (const [at, policy] of [...policies, [1, '1 minute']].entries()) add(`/${at}`, policy)
  for (const at of [5, 6]) add(`/${at}`, [1, at * minute], { prefix: 'rate-limit:' })
  const statuses = []
  for (const at of [0, 1, 1, 2, 3, 4, 5, 6]) statuses.push((await app.inject(`/${at}`)).statusCode)
  expect(statuses).toEqual([200, 200, 200, 200, 200, 429, 200, 429])
  expect((await app.inject('/0/decorator')).json()).toMatchObject({ isExceeded: false })
  expect(await cache.getMany(['rate-limit:ada', 'rate-limit:1/60000:ada'])).toEqual([2, 1])
  await app.close()
})

test('rate-limiter-flexible', async () => {
  const RateLimiterRinghold = flexibleRateLimiter(emptyCache(), flexible)
  const limiter = new RateLimiterRinghold({ points: 2, duration: 60, blockDuration: 120 })
  expect(await limiter.consume('a')).toMatchObject({ remainingPoints: 1, isFirstInDuration: true })
  expect(await limiter.consume('a')).toMatchObject({ consumedPoints: 2, isFirstInDuration: false })
  const refused = await limiter.consume('a').catch((error) => error)
  expect(refused).toBeInstanceOf(flexible.RateLimiterRes)
  expect(refused.msBeforeNext).toBeGreaterThan(minute)
  expect((await limiter.reward('a', 1)).consumedPoints).toBe(2)
  expect(await limiter.delete('a')).toBe(true)
  expect(await limiter.get('a')).toBe(null)
  await limiter.block('a', 5)
  expect((await limiter.consume('a').catch((error) => error)).msBeforeNext).toBeGreaterThan(0)
})

const key = fc.constantFrom('', ...oddKeys.slice(0, 3), 'é'.repeat(2_000))
/** The rate limit window lengths that every library can represent. Nodes shorten longer windows to 100,000 years. */
const windowsMs = longDurationsMs.filter((ms) => ms < 2 ** 50 && Math.abs(ms - Date.now()) > 3_600_000)
/** Rounds a remaining time to a power of two, so that the time that a test takes makes no difference. */
const roughly = (ms) => (ms > 0 ? Math.round(Math.log2(ms)) : ms)

/**
 * Runs a comparison with long timers disabled. The libraries' in-memory stores use timers, and Node.js fires a timer
 * immediately if its delay exceeds 24 days.
 */
async function withoutLongTimers(run) {
  for (const name of ['setTimeout', 'setInterval']) {
    const real = globalThis[name]
    vi.stubGlobal(name, (call, ms, ...args) => (ms > 30 * minute ? { unref() {} } : real(call, ms, ...args)))
  }
  await run().finally(() => vi.unstubAllGlobals())
}

/** No server can listen on port 0. */
const isolated = new Ringhold({ nodes: 'http://127.0.0.1:0', failOpen: true, timeoutMs: 1 })
afterAll(() => isolated.destroy())

describe.each([
  { place: 'the fleet', isOutage: false },
  { place: 'the process', isOutage: true },
])('in $place', ({ isOutage }) => {
  const cacheOf = (options) => (isOutage ? isolated.cache(emptyCache().name, options) : emptyCache(options))

  test.each(windowsMs)('express-rate-limit counts as with its own store, in a window of %d ms', (windowMs) => {
    const shown = (info) => [info?.totalHits ?? 0, info?.totalHits > 0 && roughly(info.resetTime - Date.now())]
    function create() {
      const stores = { own: new MemoryStore(), adapter: expressRateLimitStore(cacheOf()) }
      for (const store of Object.values(stores)) store.init({ windowMs })
      return stores
    }
    const operations = {
      increment: [async (store, key) => shown(await store.increment(key)), key],
      decrement: [(store, key) => store.decrement(key), key],
      get: [async (store, key) => shown(await store.get(key)), key],
      resetKey: [(store, key) => store.resetKey(key), key],
      resetAll: [(store) => (isOutage ? store.resetAll().catch(() => {}) : store.resetAll())],
    }
    return withoutLongTimers(() => compare(create, operations, 4))
  })

  test.each([{}, { continueExceeding: true }, { exponentialBackoff: true }])(
    '@fastify/rate-limit counts as with its own store, with %o',
    async (options) => {
      for (const windowMs of windowsMs.filter(Number.isInteger)) {
        const operation = (name) => [
          async (store, key) => {
            const { current, ttl } = await promisify((done) => store[name](key, done, windowMs, 1))()
            // With exponential backoff, compare the TTL only in a reply that starts a backoff. The library's in-memory
            // store reports the backoff only in that reply, and does not enforce it.
            return [current, (name === 'incr' && current > 1) || !options.exponentialBackoff ? roughly(ttl) : undefined]
          },
          key,
        ]
        const create = () => ({
          own: new LocalStore(options.continueExceeding, options.exponentialBackoff),
          adapter: new (fastifyRateLimitStore(cacheOf()))(options),
        })
        await compare(create, { incr: operation('incr'), decr: operation('decr'), read: operation('read') }, 2)
      }
    },
  )

  test.each([
    { duration: 0, blockDuration: 0 },
    { duration: 3_600.0005, blockDuration: 1e9 },
    { duration: 1e10, blockDuration: 7_200.0001 },
  ])('rate-limiter-flexible counts as with its own store, with %o', (options) => {
    const points = fc.integer({ min: 0, max: 3 })
    const seconds = fc.constantFrom(0, ...windowsMs.map((ms) => ms / 1_000))
    const shown = (verdict) => (result) => {
      if (result instanceof Error) throw result
      return result && [verdict, result.consumedPoints, result.remainingPoints, roughly(result.msBeforeNext)]
    }
    const operation = (name, ...inputs) => [
      (limiter, ...args) => limiter[name](...args).then(shown('resolved'), shown('rejected')),
      key,
      ...inputs,
    ]
    // The cache's default TTL must not shorten a counter that lasts forever.
    const create = () => ({
      own: new flexible.RateLimiterMemory({ points: 3, ...options }),
      adapter: new (flexibleRateLimiter(cacheOf({ ttlMs: minute }), flexible))({ points: 3, ...options }),
    })
    const operations = {
      consume: operation('consume', points),
      penalty: operation('penalty', points),
      reward: operation('reward', points),
      block: operation('block', seconds),
      set: operation('set', points, seconds),
      get: operation('get'),
      delete: [async (limiter, key) => (await limiter.delete(key)) && !isOutage, key],
    }
    return withoutLongTimers(() => compare(create, operations, 10))
  })
})

test('a window that is endless or looks like a timestamp still limits requests', async () => {
  for (const windowMs of [Number.POSITIVE_INFINITY, 2 ** 53, Date.now()]) {
    const store = expressRateLimitStore(emptyCache())
    store.init({ windowMs })
    await store.increment('a')
    const { totalHits, resetTime } = await store.increment('a')
    expect([totalHits, resetTime - Date.now() > 9 * 365 * 86_400_000]).toEqual([2, true])
  }
})

test('a window of zero ends at once instead of never', async () => {
  const store = expressRateLimitStore(emptyCache())
  store.init({ windowMs: 0 })
  await store.increment('a')
  await expect.poll(() => store.get('a'), { timeout: 30_000 }).toBe(undefined)
})

test('a refund neither takes a counter below zero nor starts a window', async () => {
  const store = expressRateLimitStore(emptyCache())
  store.init({ windowMs: minute })
  await store.decrement('a')
  expect(await store.get('a')).toBe(undefined)
  await store.increment('a')
  await Promise.all([store.decrement('a'), store.decrement('a'), store.decrement('a')])
  expect((await store.increment('a')).totalHits).toBe(1)
})

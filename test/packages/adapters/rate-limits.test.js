/** Tests the rate-limit stores, which share their counters between processes, with the real rate-limiting libraries. */
import fastifyRateLimit from '@fastify/rate-limit'
import { expressRateLimitStore, fastifyRateLimitStore, flexibleRateLimiter } from '@ringhold/sdk/rate-limit'
import express from 'express'
import { rateLimit } from 'express-rate-limit'
import Fastify from 'fastify'
import * as flexible from 'rate-limiter-flexible'
import { expect, test } from 'vitest'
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

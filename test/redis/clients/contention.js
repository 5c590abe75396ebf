/**
 * Runs rate limiters and a lock with one application instance for each URL, all competing for the same keys. Usage:
 * node contention.js REDIS_URL... Prints the results as JSON, in a form that does not depend on timing.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import fastifyRateLimit from '@fastify/rate-limit'
import express from 'express'
import { rateLimit } from 'express-rate-limit'
import Fastify from 'fastify'
import { Redis } from 'ioredis'
import { RedisStore } from 'rate-limit-redis'
import { RateLimiterRedis } from 'rate-limiter-flexible'
import { createClient } from 'redis'
import Redlock from 'redlock'
import { RedisRateLimiter } from 'rolling-rate-limiter'

const urls = process.argv.slice(2)
const ioredisClients = urls.map((url) => new Redis(url))
const nodeRedisClients = await Promise.all(urls.map((url) => createClient({ url }).connect()))
const limit = 25
const windowMs = 600_000

/** Makes `count` concurrent calls, spread over the instances. */
function compete(instances, count, call) {
  return Promise.all(Array.from({ length: count }, (_, at) => call(instances[at % instances.length])))
}

/** Makes more attempts than the limit allows. Each resolves with a status, the attempts left and the time to reset. */
async function exceedLimit(instances, attempt) {
  const results = await compete(instances, 60, attempt)
  assert.equal(results.filter(([status]) => status === 200).length, limit)
  for (const [, , resetMs] of results) assert.ok(resetMs > windowMs / 2 && resetMs <= windowMs, `reset: ${resetMs} ms`)
  return results.map(([status, remaining]) => `${status} with ${remaining} left`).sort()
}

async function rateLimitRedis() {
  const stores = nodeRedisClients.map(
    (client) => new RedisStore({ sendCommand: (...words) => client.sendCommand(words) }),
  )
  const servers = stores.map((store) =>
    express()
      .use(rateLimit({ store, limit, windowMs, standardHeaders: true, keyGenerator: () => 'ada' }))
      .get('/', (_request, response) => response.end())
      .listen(0, '127.0.0.1'),
  )
  await Promise.all(servers.map((server) => once(server, 'listening')))
  const attempts = await exceedLimit(servers, async (server) => {
    const { status, headers } = await fetch(`http://127.0.0.1:${server.address().port}`, { method: 'HEAD' })
    return [status, headers.get('ratelimit-remaining'), headers.get('ratelimit-reset') * 1_000]
  })
  for (const server of servers) server.close()
  await stores[0].decrement('ada')
  const { totalHits } = await stores[1].get('ada')
  await stores[2].resetKey('ada')
  return { attempts, totalHits, afterReset: (await stores[0].increment('ada')).totalHits }
}

async function rateLimiterFlexible() {
  const options = { points: limit, duration: windowMs / 1_000 }
  const limiters = [
    ...ioredisClients.map((storeClient) => new RateLimiterRedis({ ...options, storeClient })),
    ...nodeRedisClients.map((storeClient) => new RateLimiterRedis({ ...options, storeClient, useRedisPackage: true })),
  ]
  const withStatus = (status) => (result) => {
    if (result instanceof Error) throw result
    return [status, result.remainingPoints, result.msBeforeNext]
  }
  const attempts = await exceedLimit(limiters, (each) => each.consume('ada').then(withStatus(200), withStatus(429)))
  const points = [
    await limiters[0].reward('ada', 50),
    await limiters[1].penalty('ada', 3),
    await limiters[2].get('ada'),
  ]
  await limiters[3].block('bob', 600)
  points.push(await limiters[4].get('bob'))
  return { attempts, points: points.map((each) => each.consumedPoints), isDeleted: await limiters[5].delete('ada') }
}

async function fastifyLimiter() {
  const apps = ioredisClients.map(() => Fastify())
  for (const [at, app] of apps.entries()) {
    await app.register(fastifyRateLimit, { redis: ioredisClients[at], max: limit, timeWindow: windowMs })
    await app.get('/', async () => 'ok').ready()
  }
  return exceedLimit(apps, async (app) => {
    const { statusCode, headers } = await app.inject('/')
    return [statusCode, headers['x-ratelimit-remaining'], headers['x-ratelimit-reset'] * 1_000]
  })
}

async function rollingRateLimiter() {
  const options = { namespace: 'rolling:', interval: windowMs, maxInInterval: limit }
  const limiters = [...ioredisClients, ...nodeRedisClients].map(
    (client) => new RedisRateLimiter({ ...options, client }),
  )
  const results = await compete(limiters, 60, (each) => each.limitWithInfo('ada'))
  assert.equal(results.filter(({ blocked }) => !blocked).length, limit)
  const beforeClear = await limiters[0].wouldLimit('ada')
  await limiters[1].clear('ada')
  const left = results.map(({ actionsRemaining }) => actionsRemaining).sort()
  return { left, beforeClear, afterClear: await limiters[5].limit('ada') }
}

async function redlock() {
  // Each update reads and then writes, so two concurrent holders of the lock would lose one.
  await compete(ioredisClients, 18, async (client) => {
    const lock = await new Redlock([client], { retryCount: 1_000, retryDelay: 20, retryJitter: 15 }).lock(
      'job',
      windowMs,
    )
    await client.set('jobs', Number(await client.get('jobs')) + 1)
    await lock.unlock()
  })
  const [client] = ioredisClients
  const impatient = ioredisClients.map((each) => new Redlock([each], { retryCount: 0 }))
  const holders = (await compete(impatient, 18, (each) => each.lock('job', windowMs).catch(() => []))).flat()
  assert.equal(holders.length, 1)
  await holders[0].extend(2 * windowMs)
  const isExtended = (await client.pttl('job')) > windowMs
  await client.set('job', 'another holder')
  await assert.rejects(holders[0].unlock(), { name: 'LockError' })
  return { jobs: await client.get('jobs'), isExtended, holder: await client.get('job') }
}

const results = {
  'rate-limit-redis': await rateLimitRedis(),
  'rate-limiter-flexible': await rateLimiterFlexible(),
  '@fastify/rate-limit': await fastifyLimiter(),
  'rolling-rate-limiter': await rollingRateLimiter(),
  redlock: await redlock(),
}
console.log(JSON.stringify(results))
await Promise.all([...ioredisClients.map((each) => each.quit()), ...nodeRedisClients.map((each) => each.close())])

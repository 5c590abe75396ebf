/** Tests each limiter in its real framework through an outage, with one flooding visitor and 100 ordinary ones. */
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { pipeline } from 'node:stream'
import { setTimeout } from 'node:timers/promises'
import fastifyRateLimit from '@fastify/rate-limit'
import { Controller, Get, Module } from '@nestjs/common'
import { APP_GUARD, NestFactory } from '@nestjs/core'
import { ThrottlerGuard, ThrottlerModule } from '@nestjs/throttler'
import { Ringhold } from '@ringhold/sdk'
import {
  expressRateLimitStore,
  fastifyRateLimitStore,
  flexibleRateLimiter,
  nestThrottlerStorage,
} from '@ringhold/sdk/rate-limit'
import express from 'express'
import { rateLimit } from 'express-rate-limit'
import Fastify from 'fastify'
import * as flexible from 'rate-limiter-flexible'
import { expect, onTestFinished, test } from 'vitest'
import { emptyCache, nodes, serve } from './support.js'

const [limit, windowMs] = [3, 3_600_000]
const visitorOf = ({ query }) => query.visitor
const isOrdinary = (request) => visitorOf(request) !== 'flood'

/** Returns a client, and a function that closes or opens its way to the fleet. */
async function clientBehindProxy() {
  let isReachable = true
  const sockets = new Set()
  const proxy = createServer((socket) => {
    if (!isReachable) return void socket.destroy()
    sockets.add(socket)
    pipeline(socket, connect(new URL(nodes).port, '127.0.0.1'), socket, () => sockets.delete(socket))
  })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  const client = new Ringhold({
    nodes: `http://127.0.0.1:${proxy.address().port}`,
    routing: 'forwarded',
    failOpen: true,
  })
  onTestFinished(async () => {
    await client.close()
    proxy.close()
  })
  function setReachable(value) {
    isReachable = value
    for (const socket of value ? [] : sockets) socket.destroy()
  }
  return { client, setReachable }
}

/** `statusOf` returns the status of a request that the limiter has let through. */
function withExpress(cache, options, statusOf = () => 200) {
  const limiter = rateLimit({
    limit,
    windowMs,
    store: expressRateLimitStore(cache),
    keyGenerator: visitorOf,
    ...options,
  })
  return serve(express().get('/', limiter, (request, response) => response.sendStatus(statusOf(request))))
}

async function withFastify(cache, hasRefunds) {
  const app = Fastify({ forceCloseConnections: true })
  onTestFinished(() => app.close())
  const store = fastifyRateLimitStore(cache)
  await app.register(fastifyRateLimit, { max: limit, timeWindow: windowMs, store, keyGenerator: visitorOf })
  const limiter = app.createRateLimit()
  app.get('/', async (request) => {
    if (hasRefunds && isOrdinary(request)) await limiter(request, { refund: true })
    return ''
  })
  return app.listen({ port: 0, host: '127.0.0.1' })
}

function withFlexible(cache, hasRefunds) {
  const Limiter = flexibleRateLimiter(cache, flexible)
  const limiter = new Limiter({ points: limit, duration: windowMs / 1_000, blockDuration: windowMs / 1_000 })
  const app = express().get('/', async (request, response) => {
    const result = await limiter.consume(visitorOf(request)).catch((denial) => ({ denial }))
    if (result.denial) return response.sendStatus(result.denial instanceof Error ? 500 : 429)
    if (hasRefunds && isOrdinary(request)) await limiter.reward(visitorOf(request))
    response.end()
  })
  return serve(app)
}

async function withNest(cache) {
  class Home {
    show() {}
  }
  Get()(Home.prototype, 'show', Object.getOwnPropertyDescriptor(Home.prototype, 'show'))
  Controller()(Home)
  class Application {}
  const options = {
    throttlers: [{ limit, ttl: windowMs }],
    storage: nestThrottlerStorage(cache),
    getTracker: visitorOf,
  }
  Module({
    imports: [ThrottlerModule.forRoot(options)],
    controllers: [Home],
    providers: [{ provide: APP_GUARD, useClass: ThrottlerGuard }],
  })(Application)
  const app = await NestFactory.create(Application, { logger: ['error'], forceCloseConnections: true })
  onTestFinished(() => app.close())
  await app.listen(0, '127.0.0.1')
  return app.getUrl()
}

/** The sites whose names end in "refunds" refund every request of an ordinary visitor. */
const sites = {
  Express: (cache) => withExpress(cache),
  'Express with skipSuccessfulRequests, which refunds': (cache) =>
    withExpress(cache, { skipSuccessfulRequests: true }, (request) => (isOrdinary(request) ? 200 : 401)),
  'Express with skipFailedRequests, which refunds': (cache) =>
    withExpress(cache, { skipFailedRequests: true }, (request) => (isOrdinary(request) ? 404 : 200)),
  Fastify: (cache) => withFastify(cache, false),
  'Fastify with refunds': (cache) => withFastify(cache, true),
  'rate-limiter-flexible': (cache) => withFlexible(cache, false),
  'rate-limiter-flexible with refunds': (cache) => withFlexible(cache, true),
  NestJS: withNest,
}

test('through an outage of 10 s, ordinary visitors pass, and a flood gets at most twice its limit', async () => {
  const { client, setReachable } = await clientBehindProxy()
  const visitors = Array.from({ length: 100 }, (_, at) => `visitor-${at}`)
  const runs = []
  for (const [name, start] of Object.entries(sites))
    runs.push({ name, url: await start(client.cache(emptyCache().name)), flood: [], ordinary: [] })

  /** Without refunds, an ordinary visitor can come only as often as the limit allows. */
  async function round(hasAllVisitors) {
    for (const { name, url, flood, ordinary } of runs) {
      const visit = async (visitor) => (await fetch(`${url}/?visitor=${visitor}`, { method: 'HEAD' })).status
      const comers = hasAllVisitors || name.endsWith('refunds') ? visitors : []
      const statuses = await Promise.all([...comers, ...Array(30).fill('flood')].map(visit))
      ordinary.push(...statuses.slice(0, comers.length))
      flood.push(...statuses.slice(comers.length))
    }
  }

  await round(true)
  setReachable(false)
  const outage = setTimeout(10_000)
  await expect.poll(() => client.has('probe').then(() => client.status), { timeout: 30_000 }).toBe('away')
  for (let at = 0; at <= limit; at++) await round(at === 0)
  await outage
  setReachable(true)
  await expect.poll(() => client.status, { timeout: 30_000 }).toBe('ready')
  await round(true)

  for (const { name, flood, ordinary } of runs) {
    expect(new Set(ordinary), name).toEqual(new Set([name.includes('skipFailed') ? 404 : 200]))
    expect(flood.filter((status) => status !== 429).length, name).toBeGreaterThanOrEqual(limit)
    expect(flood.filter((status) => status !== 429).length, name).toBeLessThanOrEqual(2 * limit)
  }
})

/** Tests the storage for @nestjs/throttler in real applications, and beside the library's own storage. */
import { Controller, Get, Module } from '@nestjs/common'
import { APP_GUARD, NestFactory } from '@nestjs/core'
import { ThrottlerGuard, ThrottlerModule, ThrottlerStorageService } from '@nestjs/throttler'
import { nestThrottlerStorage } from '@ringhold/sdk/rate-limit'
import * as fc from 'fast-check'
import { expect, onTestFinished, test } from 'vitest'
import { compare, oddKeys } from './comparison.js'
import { emptyCache } from './support.js'

const hour = 3_600_000
const hoursOf = (seconds) => Math.round(seconds / 3_600)

class Home {
  show() {}
}
Get()(Home.prototype, 'show', Object.getOwnPropertyDescriptor(Home.prototype, 'show'))
Controller()(Home)

async function start(options) {
  class Application {}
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

test('two applications share one limit exactly, and block a client for blockDuration', async () => {
  const cache = emptyCache({ nearCache: {} })
  const throttlers = [{ limit: 25, ttl: hour, blockDuration: 3 * hour }]
  const urls = [
    await start({ throttlers, storage: nestThrottlerStorage(cache) }),
    await start({ throttlers, storage: nestThrottlerStorage(cache) }),
  ]
  const request = async (_, at) => {
    const { status, headers } = await fetch(urls[at % 2], { method: 'HEAD' })
    const seconds = headers.get('retry-after') ?? headers.get('x-ratelimit-reset')
    return `${status}: ${headers.get('x-ratelimit-remaining')} left for ${hoursOf(seconds)} h`
  }
  const allowed = Array.from({ length: 25 }, (_, left) => `200: ${left} left for 1 h`)
  const refused = Array(35).fill('429: null left for 3 h')
  expect((await Promise.all(Array.from({ length: 60 }, request))).sort()).toEqual([...allowed, ...refused].sort())
})

test.each([
  { limit: 2, blockMs: hour },
  { limit: 2, blockMs: 5 * hour },
  { limit: 2, blockMs: 0 },
  { limit: 0, blockMs: 5 * hour },
  { limit: Number.POSITIVE_INFINITY, blockMs: hour },
])("requests count as in the library's own storage, with %o", ({ limit, blockMs }) => {
  async function increment(storage, id, name) {
    // The guard's keys contain the throttler's name.
    const record = await storage.increment(`${id}-${name}`, 2 * hour, limit, blockMs, name)
    return [
      record.isBlocked,
      record.totalHits,
      hoursOf(record[record.isBlocked ? 'timeToBlockExpire' : 'timeToExpire']),
    ]
  }
  const create = () => ({ own: new ThrottlerStorageService(), adapter: nestThrottlerStorage(emptyCache()) })
  const operations = {
    increment: [increment, fc.constantFrom(...oddKeys.slice(0, 3)), fc.constantFrom('short', 'long')],
  }
  return compare(create, operations, 2)
})

test('a block ends although the client keeps trying, and the client then has its whole limit again', async () => {
  const storage = nestThrottlerStorage(emptyCache())
  const hit = () => storage.increment('ada', hour, 2, 300, 'default')
  expect([await hit(), await hit(), await hit()].map(({ isBlocked }) => isBlocked)).toEqual([false, false, true])
  await expect.poll(hit, { interval: 10, timeout: 30_000 }).toMatchObject({ isBlocked: false, totalHits: 1 })
})

test('a block outlasts its window', async () => {
  const cache = emptyCache()
  const hit = () => nestThrottlerStorage(cache).increment('ada', 200, 1, hour, 'default')
  await expect.poll(hit, { interval: 1, timeout: 30_000 }).toMatchObject({ timeToBlockExpire: 3_600 })
  await cache.set('window', 1, { ttlMs: 200 })
  await expect.poll(() => cache.has('window'), { timeout: 30_000 }).toBe(false)
  expect(await hit()).toMatchObject({ isBlocked: true })
})

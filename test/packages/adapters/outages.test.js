/** Tests that an invalidation through a real library either takes effect everywhere, or fails visibly. */
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { pipeline } from 'node:stream'
import { promisify } from 'node:util'
import { Ringhold, RingholdError } from '@ringhold/sdk'
import { ringholdBus, ringholdDriver } from '@ringhold/sdk/bentocache'
import { ringholdPlugin } from '@ringhold/sdk/fastify'
import { KeyvRinghold } from '@ringhold/sdk/keyv'
import { expressRateLimitStore, flexibleRateLimiter } from '@ringhold/sdk/rate-limit'
import { sessionStore } from '@ringhold/sdk/session'
import unstorageDriver from '@ringhold/sdk/unstorage'
import { BentoCache, bentostore } from 'bentocache'
import { memoryDriver } from 'bentocache/drivers/memory'
import { rateLimit } from 'express-rate-limit'
import session from 'express-session'
import Fastify from 'fastify'
import { Keyv } from 'keyv'
import { Keyv as Keyv6 } from 'keyv6'
import * as flexible from 'rate-limiter-flexible'
import { createStorage } from 'unstorage'
import { expect, onTestFinished, test, vi } from 'vitest'
import { client, emptyCache, nodes } from './support.js'

const patience = { timeout: 50_000, interval: 10 }

/** Returns a client that cannot reach the fleet until `restore` is called. */
async function clientInOutage() {
  let isReachable = false
  const proxy = createServer((socket) => {
    if (isReachable) pipeline(socket, connect(new URL(nodes).port, '127.0.0.1'), socket, () => {})
    else socket.destroy()
  })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  const isolated = new Ringhold({ nodes: `http://127.0.0.1:${proxy.address().port}`, routing: 'forwarded' })
  onTestFinished(async () => {
    await isolated.close()
    proxy.close()
  })
  return { isolated, restore: () => (isReachable = true) }
}

function bentoOf(cache) {
  const layers = bentostore().useL1Layer(memoryDriver()).useL2Layer(ringholdDriver({ cache }))
  const bento = new BentoCache({
    default: cache.name,
    stores: { [cache.name]: layers.useBus(ringholdBus({ client })) },
  })
  onTestFinished(() => bento.disconnectAll())
  return bento.namespace('prices')
}

test('a delete during an outage rejects, or takes effect afterwards', async () => {
  const { isolated, restore } = await clientInOutage()
  const app = await Fastify().register(ringholdPlugin, { client: isolated })
  const direct = emptyCache()
  const cache = app.ringhold.cache(direct.name)
  const keys = Array.from({ length: 300 }, (_, at) => `${at}`)
  const keyvsOf = (own) =>
    [Keyv, Keyv6].map((Class, at) => new Class({ store: new KeyvRinghold(own), namespace: `keyv${at}` }))
  for (const keyv of keyvsOf(direct)) await keyv.setMany(['one', ...keys].map((key) => ({ key, value: 'old' })))
  await direct.set('session', { cookie: {} })
  const [writer, reader] = [bentoOf(cache), bentoOf(direct)]
  const prices = () => Promise.all(['lamp', 'chair'].map((key) => reader.get({ key })))
  for (const key of ['lamp', 'chair']) await reader.set({ key, value: 'old' })

  const onError = vi.fn()
  const keyvs = keyvsOf(cache)
  for (const keyv of keyvs) keyv.on('error', onError)
  const Limiter = flexibleRateLimiter(cache, flexible)
  const visible = [
    promisify(sessionStore(cache, { Store: session.Store }).destroy)('session'),
    createStorage({ driver: unstorageDriver({ cache }) }).removeItem('item'),
    rateLimit({ store: expressRateLimitStore(cache) }).resetKey('visitor'),
    new Limiter({ points: 1, duration: 1 }).delete('visitor'),
  ]
  await Promise.all([
    ...visible.map((deleted) => expect(deleted).rejects.toMatchObject({ retryable: true })),
    ...keyvs.flatMap((keyv) => [keyv.delete('one'), keyv.deleteMany(keys)]),
    writer.delete({ key: 'lamp' }),
    writer.deleteMany({ keys: ['chair'] }),
  ])
  expect(onError).toHaveBeenCalledTimes(4)
  expect(await direct.count()).toBe(605)
  // BentoCache has announced its deletes, so the reader refills its memory with the old values.
  expect(await prices()).toEqual(['old', 'old'])
  restore()
  await expect.poll(prices, patience).toEqual([undefined, undefined])
  await expect.poll(() => direct.count(), patience).toBe(0)
})

test('no instance of BentoCache keeps a value that it has read during a clear', async () => {
  const cache = emptyCache()
  const instances = [bentoOf(cache), bentoOf(cache)]
  const prices = () => Promise.all(instances.map((bento) => bento.get({ key: 'lamp' })))
  await instances[0].set({ key: 'lamp', value: 'old' })
  vi.spyOn(cache, 'clear').mockImplementationOnce(async (options) => {
    await cache.count()
    await prices()
    await cache.clear(options)
  })
  await instances[0].clear()
  await expect.poll(prices, patience).toEqual([undefined, undefined])
})

test('BentoCache does not keep a reply that a clear has overtaken', async () => {
  const cache = emptyCache()
  await bentoOf(cache).set({ key: 'lamp', value: 'old' })
  const reader = bentoOf(cache)
  vi.spyOn(cache, 'get').mockImplementationOnce((key) => cache.get(key).finally(() => reader.clear()))
  await reader.get({ key: 'lamp' })
  expect(await reader.get({ key: 'lamp' })).toBe(undefined)
})

test.each([
  ['the store', { prefix: 'shop:' }, {}, {}],
  ['the store and the driver', { prefix: 'blog' }, { prefix: 'own' }, {}],
  ['the store and the bus', { prefix: 'news' }, {}, { prefix: 'news' }],
])("BentoCache's memory is cleared after a lost message, with a prefix on %s", async (_, store, driver, bus) => {
  const cache = emptyCache()
  const failing = new Ringhold({ nodes, timeoutMs: 30_000 })
  onTestFinished(() => failing.close())
  const [writer, reader] = [failing, client].map((own) => {
    const layers = bentostore(store)
      .useL1Layer(memoryDriver())
      .useL2Layer(ringholdDriver({ cache, ...driver }))
      .useBus(ringholdBus({ client: own, ...bus, retryQueue: { enabled: false } }))
    const bento = new BentoCache({ default: cache.name, stores: { [cache.name]: layers } })
    onTestFinished(() => bento.disconnectAll())
    return bento.namespace('prices')
  })
  await writer.set({ key: 'lamp', value: 35, skipBusNotify: true })
  expect(await reader.get({ key: 'lamp' })).toBe(35)
  expect(await Array.fromAsync(cache.keys())).toEqual([`${driver.prefix ?? store.prefix}:prices:lamp`])
  vi.spyOn(failing, 'publish').mockRejectedValueOnce(new RingholdError('RINGHOLD_QUEUE_FULL'))
  await writer.set({ key: 'lamp', value: 40 })
  await expect.poll(() => reader.get({ key: 'lamp' }), patience).toBe(40)
})

/** The rows of the adapters, which are called as their libraries call them. The baseline is the SDK's nearest method. */
import { arrayBuffer as bytesOf } from 'node:stream/consumers'
import { promisify } from 'node:util'
import { BentoBus, BentoDriver } from '@ringhold/sdk/bentocache'
import { KeyvRinghold } from '@ringhold/sdk/keyv'
import { msgpack } from '@ringhold/sdk/msgpack'
import { cacheComponentsHandler, cacheHandler } from '@ringhold/sdk/next'
import { startTracing, stopTracing } from '@ringhold/sdk/opentelemetry'
import {
  expressRateLimitStore,
  fastifyRateLimitStore,
  flexibleRateLimiter,
  nestThrottlerStorage,
} from '@ringhold/sdk/rate-limit'
import { sessionStore } from '@ringhold/sdk/session'
import { createAdapter } from '@ringhold/sdk/socket.io'
import { ringholdDriver } from '@ringhold/sdk/unstorage'
import flexible from 'rate-limiter-flexible'
import { drain, once, ttlMs } from './inputs.js'
import { deliveryOf } from './sdk.js'

export function adapters({ cache }) {
  const keyv = new KeyvRinghold(cache)
  const storage = ringholdDriver({ cache })
  const sessions = sessionStore(cache)
  const session = (method, ...values) => promisify(sessions[method]).call(sessions, ...values)
  const [sendingBus, receivingBus] = ['sender', 'receiver'].map((id) => new BentoBus({ client: cache }).setId(id))
  const overBus = deliveryOf(
    (receive) => receivingBus.subscribe('news', receive),
    (value) => sendingBus.publish('news', value),
  )
  const overSocketIo = socketIoDeliveryOf(cache)
  const overSdk = deliveryOf(
    (receive) => cache.subscribe('plain', ({ value }) => receive(value)),
    (value) => cache.publish('plain', value),
  )

  function single({ key }) {
    const express = expressRateLimitStore(cache)
    express.init({ windowMs: ttlMs })
    const fastify = new (fastifyRateLimitStore(cache))({})
    const Flexible = flexibleRateLimiter(cache, flexible)
    const points = new Flexible({ points: 1e9, duration: 600 })
    const nest = nestThrottlerStorage(cache)
    const calls = {
      'express-rate-limit': () => express.increment('ada'),
      '@fastify/rate-limit': promisify((done) => fastify.incr('ada', done, ttlMs, 1e9)),
      'rate-limiter-flexible': () => points.consume('ada'),
      '@nestjs/throttler': () => nest.increment('ada', ttlMs, 1e9, ttlMs, 'default'),
    }
    const increment = () => cache.increment(key)
    return [
      ...Object.entries(calls).map(([name, call]) => [name, call, increment]),
      // No provider records the spans, so this is the adapter's own cost. The baseline ends each round.
      ['OpenTelemetry', increment, increment, [() => startTracing(), stopTracing]],
    ]
  }

  function value({ key, value, text, store: [store] }) {
    const bento = new BentoDriver({ cache, prefix: 'bento' })
    const packed = cache.cache('packed', { codec: msgpack })
    const pages = new (cacheHandler(cache.cache('pages')))()
    const components = cacheComponentsHandler(cache.cache('components'))
    const data = { ...value, cookie: {} }
    const page = { kind: 'APP_PAGE', html: text, headers: { 'x-next-cache-tags': 'shop' } }
    const lifetime = { stale: 300, revalidate: 600, expire: 3_600 }
    const component = async () => ({
      value: new Blob([text]).stream(),
      tags: ['shop'],
      timestamp: Date.now(),
      ...lifetime,
    })
    const [setText, get] = [() => cache.set(key, text, { ttlMs }), () => cache.get(key)]
    /** Returns the rows for a write and for a read of what it has written. */
    const pair = (name, write, read, baseline = setText) => [
      [`${name} write`, write, baseline],
      [`${name} read`, () => hitOf(read), get, [once(write), once(baseline)]],
    ]
    return [
      ...pair(
        'Keyv',
        () => keyv.set(key, text, ttlMs),
        () => keyv.get(key),
      ),
      ...pair(
        'unstorage',
        () => storage.setItem(key, text),
        () => storage.getItem(key),
      ),
      ...pair(
        'BentoCache',
        () => bento.set(key, text, ttlMs),
        () => bento.get(key),
      ),
      ...pair(
        'session',
        () => session('set', `session:${key}`, data),
        () => session('get', `session:${key}`),
        store,
      ),
      ...pair(
        'MessagePack',
        () => packed.set(key, value),
        () => packed.get(key),
        store,
      ),
      ...pair(
        'Next.js page',
        () => pages.set(key, page, { cacheControl: lifetime }),
        () => pages.get(key),
      ),
      ...pair(
        'Next.js component',
        () => components.set(key, component()),
        async () => bytesOf((await components.get(key, [])).value),
      ),
      ['Keyv has', () => keyv.has(key), () => cache.has(key)],
      ['unstorage getMeta', () => storage.getMeta(key), () => cache.has(key)],
      ['session touch', () => session('touch', key, data), () => cache.touch(key, { ttlMs })],
      ['BentoCache bus message', () => overBus(value), () => overSdk(value)],
      ['Socket.IO message', () => overSocketIo(value), () => overSdk(value)],
    ]
  }

  function manyKeys({ keys, text, store: [store] }) {
    const items = keys.map((key) => ({ key, value: text, ttl: ttlMs }))
    const [getMany, deleteMany] = [() => cache.getMany(keys), () => cache.deleteMany(keys)]
    return [
      ['Keyv setMany', () => keyv.setMany(items), store],
      ['Keyv getMany', () => keyv.getMany(keys), getMany],
      ['Keyv hasMany', () => keyv.hasMany(keys), getMany],
      ['Keyv deleteMany', () => keyv.deleteMany(keys), deleteMany, [store, store]],
      ['unstorage getItems', () => storage.getItems(items), getMany],
    ]
  }

  function wholeCache({ store: [store] }) {
    const entries = () => drain(cache.entries())
    return [
      ['Keyv iterator', () => drain(keyv.iterator()), entries],
      ['session all', () => session('all'), entries],
      ['session length', () => session('length'), () => cache.count()],
      ['unstorage getKeys', () => storage.getKeys(''), () => drain(cache.keys())],
      ['unstorage clear', () => storage.clear('few:'), () => cache.clear({ prefix: 'few:' }), [store, store]],
    ]
  }

  return { name: 'adapter', baseline: 'SDK', single, value, manyKeys, wholeCache }
}

/** Returns a function that sends a value from the adapter of one Socket.IO server to that of another. */
function socketIoDeliveryOf(client) {
  const adapterOf = (_onServerSideEmit) => {
    const namespace = { name: '/', server: {}, _onServerSideEmit }
    return createAdapter(client)(namespace)
  }
  let sender
  return deliveryOf(
    (receive) => {
      sender = adapterOf(() => {})
      return Promise.all([sender.init(), adapterOf(receive).init()])
    },
    (value) => sender.serverSideEmit(['news', value]),
  )
}

/** Rejects if a read misses, which would look fast. Some adapters do not report a refused write. */
async function hitOf(read) {
  if (!(await read())) throw new Error('The read has missed.')
}

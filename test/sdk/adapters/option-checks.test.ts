import { createRequire } from 'node:module'
import { inspect } from 'node:util'
import { ringholdDriver as bentoDriver, ringholdBus } from '#sdk/adapters/bentocache.js'
import { ringholdPlugin } from '#sdk/adapters/fastify.js'
import { KeyvRinghold } from '#sdk/adapters/keyv.js'
import { cacheComponentsHandler, cacheHandler, withRinghold } from '#sdk/adapters/next.js'
import * as limits from '#sdk/adapters/rate-limit.js'
import { sessionStore } from '#sdk/adapters/session.js'
import { createAdapter } from '#sdk/adapters/socket-io.js'
import { ringholdDriver as storageDriver } from '#sdk/adapters/unstorage.js'
import { Ringhold } from '#sdk/index.js'
import { test } from '#tap'

const client = new Ringhold({ nodes: 'http://127.0.0.1:0' })
const cache = client.cache('unused')
const flexible = createRequire(import.meta.url)('rate-limiter-flexible')
const fastify = { decorate() {}, addHook() {} } as never
const code = 'RINGHOLD_BAD_OPTION'

interface Adapter {
  /** Creates the adapter. `handle` replaces its cache or client. */
  create(options: object, handle?: never): unknown
  /** The names of its options, apart from its cache or client. */
  readonly names: readonly string[]
  /** Options of the library that it replaces, each with the words that name the cure. */
  readonly foreign: Readonly<Record<string, string>>
}

const handler = { names: ['localBytesMax'], foreign: {} }
const limiter = {
  names: ['prefix'],
  foreign: { keyPrefix: '`prefix`', nameSpace: '`prefix`', sendCommand: 'remove it' },
}
const adapters: Record<string, Adapter> = {
  Keyv: {
    create: (options, handle) => new KeyvRinghold(handle ?? cache, options as never),
    names: [],
    foreign: { namespace: '`new Keyv`' },
  },
  "BentoCache's driver": {
    create: (options, handle) => bentoDriver({ cache: handle ?? cache, ...options }),
    names: ['prefix'],
    foreign: { connection: 'client.cache(name)' },
  },
  "BentoCache's bus": {
    create: (options, handle) => ringholdBus({ client: handle ?? client, ...options }),
    names: ['prefix', 'retryQueue'],
    foreign: { connection: '`client`' },
  },
  unstorage: {
    create: (options, handle) => storageDriver({ cache: handle, ...options }),
    names: ['name', 'base', 'ttl', 'timeoutMs', 'failOpen', 'token'],
    foreign: {
      url: 'RINGHOLD_NODES',
      password: 'RINGHOLD_TOKEN',
      scanCount: 'remove it',
      prefix: '`base`',
      db: '`name`',
    },
  },
  sessions: {
    create: (options, handle) => sessionStore(handle ?? cache, options),
    names: ['Store', 'ttlMs', 'tags'],
    foreign: { ttl: '`ttlMs`', prefix: 'its own cache', client: 'first argument' },
  },
  'Socket.IO': {
    create: (options, handle) => createAdapter(handle ?? client, options),
    names: ['prefix', 'onGap', 'heartbeatInterval', 'heartbeatTimeout'],
    foreign: { key: '`prefix`', requestsTimeout: 'timeout(ms)' },
  },
  'express-rate-limit': {
    create: (options, handle) => limits.expressRateLimitStore(handle ?? cache, options),
    ...limiter,
  },
  '@fastify/rate-limit': {
    create: (options, handle) => limits.fastifyRateLimitStore(handle ?? cache, options),
    ...limiter,
  },
  '@nestjs/throttler': {
    create: (options, handle) => limits.nestThrottlerStorage(handle ?? cache, options),
    ...limiter,
  },
  'rate-limiter-flexible': {
    create: (options, handle) => limits.flexibleRateLimiter(handle ?? cache, flexible, options as never),
    names: [],
    foreign: { keyPrefix: 'the class' },
  },
  Fastify: {
    create: (options, handle) => ringholdPlugin(fastify, { client: handle ?? client, ...options }),
    names: ['nodes', 'timeoutMs'],
    foreign: { url: '`nodes`', password: '`token`', closeClient: '`onClose`' },
  },
  withRinghold: {
    create: (options, handle) => withRinghold({}, { useCache: handle, ...options }),
    names: ['useCache', 'localBytesMax'],
    foreign: { name: 'RINGHOLD_NEXT_NAME' },
  },
  cacheHandler: { create: (options, handle) => cacheHandler(handle ?? cache, options), ...handler },
  cacheComponentsHandler: { create: (options, handle) => cacheComponentsHandler(handle ?? cache, options), ...handler },
}

for (const [title, adapter] of Object.entries(adapters)) {
  const create = async (options: object, handle?: unknown) => void (await adapter.create(options, handle as never))

  test(`${title} rejects unknown options and invalid values, and takes an empty string as unset`, async (t) => {
    for (const name of ['unheardOf', 'constructor'])
      await t.rejects(create({ [name]: 1 }), { code, message: `unknown option \`${name}\`` })
    for (const [name, message] of Object.entries(adapter.foreign))
      await t.rejects(create({ [name]: 'kept' }), { code, message }, name)
    for (const name of adapter.names) {
      await t.rejects(create({ [name]: Number.NaN }), { code, message: `\`${name}\`` }, name)
      for (const unset of ['', undefined]) await t.resolves(create({ [name]: unset }), name)
    }
    for (const handle of ['redis://app:secret@cache', { client: {} }])
      await t.rejects(create({}, handle), { code, message: /^(?!.*secret).* must be /s })
  })
}

test('a duration must be a positive number, and a session may last forever', async (t) => {
  for (const ttlMs of [0, -1, '15m', '900', null])
    t.throws(() => sessionStore(cache, { ttlMs } as object), { code, message: '`ttlMs`' }, inspect(ttlMs))
  for (const ttl of [-1, '60']) t.throws(() => storageDriver({ cache, ttl } as object), { code, message: '`ttl`' })
  t.throws(() => createAdapter(client, { heartbeatInterval: Number.POSITIVE_INFINITY }), { code })
  t.doesNotThrow(() => sessionStore(cache, { ttlMs: Number.POSITIVE_INFINITY }))
})

test('an option that another one would override is rejected', async (t) => {
  for (const options of [{ failOpen: true }, { name: 'other' }, { ttlMs: 5 }])
    t.throws(() => storageDriver({ cache, ...options }), { code, message: 'has no effect on an existing `cache`' })
  t.throws(() => storageDriver({ ttl: 5, ttlMs: 5 }), { code, message: '`ttl` and `ttlMs`' })
  t.throws(() => storageDriver({ cache: 'pages' } as object), { code, message: 'use `name`' })
})

test("`createAdapter` rejects the Redis adapter's second client, and a client that was not awaited", async (t) => {
  const create = createAdapter as (...args: unknown[]) => unknown
  for (const rest of [[client], [client, { key: 'chat' }], [undefined, { key: 'chat' }]])
    t.throws(() => create(client, ...rest), { code, message: 'only one client' })
  t.throws(() => create(Promise.resolve(client)), { code, message: 'not a promise' })
})

test("the frameworks' own options are accepted", async (t) => {
  t.doesNotThrow(() => storageDriver({ cache, driver: '@ringhold/sdk/unstorage' } as object))
  await t.resolves(ringholdPlugin(fastify, { client, prefix: '/api', logLevel: 'warn', logSerializers: {} } as object))
})

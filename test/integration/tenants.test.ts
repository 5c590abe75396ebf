/** Three tenants share one client, and each keeps its name in an AsyncLocalStorage, as loggers and ORMs do. */

import { AsyncLocalStorage } from 'node:async_hooks'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { sessionStore } from '#sdk/adapters/session.js'
import {
  type Cache,
  type Codec,
  Ringhold,
  type RingholdEvents,
  type RingholdOptions,
  type StandardSchema,
  typedJson,
} from '#sdk/index.js'
import { patienceMs, until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { testEachTransport } from '../sdk/fake-fleet.ts'
import { sharedFleet } from './in-process-fleet.ts'
import { startRelay } from './relays.ts'

const tenants = ['acme', 'globex', 'initech']
const never = new Promise<never>(() => {})
let stages = 0

async function stage(t: Test, options: Partial<RingholdOptions>) {
  const nodeUrl = (await sharedFleet(1))[0]?.clientUrl as string
  const relay = await startRelay(t, nodeUrl)
  const storage = new AsyncLocalStorage<string>()
  const timeouts = { timeoutMs: patienceMs, connectTimeoutMs: patienceMs }
  const route = { nodes: relay.url, addressMap: () => relay.url, routing: 'direct' } as const
  const client = new Ringhold({ ...route, cache: `tenants-${++stages}`, ...timeouts, ...options })
  t.teardown(async () => {
    await client.destroy()
    storage.disable()
  })
  const seen = new Set<string>()
  /** Returns a function that records in which context a tenant's callback runs, and returns `result`. */
  const noting =
    <R = undefined>(name: string, tenant: string, result?: R) =>
    () => {
      seen.add(`${name} of ${tenant} as ${storage.getStore()}`)
      return result as R
    }
  const asEach = <R>(work: (tenant: string) => R) =>
    Promise.all(tenants.map((tenant) => storage.run(tenant, work, tenant)))
  const expectOwn = async (names: readonly string[]) => {
    const expected = names.flatMap((name) => tenants.map((tenant) => `${name} of ${tenant} as ${tenant}`))
    await until(() => seen.size >= expected.length, 'all callbacks have run')
    t.strictSame([...seen].sort(), expected.sort())
    seen.clear()
  }
  return { client, relay, nodeUrl, storage, seen, noting, asEach, expectOwn }
}

function codecOf(note: () => void): Codec {
  const noted = <T>(result: T) => {
    note()
    return result
  }
  return {
    contentType: 'application/x-tenant',
    encode: (value) => noted(JSON.stringify(value)),
    decode: (bytes) => noted(JSON.parse(Buffer.from(bytes).toString())),
  }
}

function schemaOf(note: () => void): StandardSchema {
  const validate = (value: unknown) => {
    note()
    return { value }
  }
  return { '~standard': { version: 1, validate } }
}

async function drain(items: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of items);
}

/** The calls that decode a stored value. */
const reads: Record<string, (cache: Cache, key: string) => Promise<unknown>> = {
  get: (cache, key) => cache.get(key),
  getEntry: (cache, key) => cache.getEntry(key),
  lookup: (cache, key) => cache.lookup(key),
  getMany: (cache, key) => cache.getMany([key, `${key}-missing`]),
  getAndTouch: (cache, key) => cache.getAndTouch(key, { ttlMs: patienceMs }),
  take: (cache, key) => cache.take(key),
  entries: (cache, key) => drain(cache.entries({ prefix: key })),
  update: (cache, key) => cache.update(key, (value) => value),
  getOrSet: (cache, key) => cache.getOrSet(key, () => never),
  getOrSetMany: (cache, key) =>
    cache.getOrSetMany([key, `${key}-missing`], (keys) => new Map(keys.map((each) => [each, {}]))),
}

/** Each row passes `note` as a callback, or calls it from one. */
const callbacks: Record<string, (client: Ringhold, key: string, note: () => undefined) => Promise<unknown>> = {
  loader: (client, key, note) => client.getOrSet(key, note, { missingTtlMs: 1 }),
  'batch loader': (client, key, note) => client.getOrSetMany([key], () => ({ [key]: note() })),
  'loader of refresh': (client, key, note) => client.refresh(key, note),
  'ttlMs and tags': (client, key, note) => client.getOrSet(key, () => 1, { ttlMs: note, tags: note }),
  wrap: (client, key, note) => client.wrap(() => note() ?? 1, { key: () => note() ?? key })(),
  "loader's abort listener": (client, key, note) =>
    client
      .getOrSet(key, ({ signal }) => signal.addEventListener('abort', note) ?? never, { loadTimeoutMs: 20 })
      .catch(() => {}),
  'function of update': (client, key, note) => client.update(key, () => note() ?? 1),
  job: (client, key, note) => client.withLock(key, note),
  'onProgress of getMany': (client, key, onProgress) => client.getMany([key], { onProgress }),
  'onProgress of setMany': (client, key, onProgress) => client.setMany([[key, 1]], { onProgress }),
  'onProgress of deleteMany': (client, key, onProgress) => client.deleteMany([key], { onProgress }),
  "a field's schema": async (client, key, note) => {
    await client.hash(key).set({ size: '1' })
    await client.hash(key, { size: schemaOf(note) }).get('size')
    await client.hash(key, schemaOf(note)).getAll()
  },
  "a session store's tags and callback": (client, key, note) =>
    new Promise((resolve) => sessionStore(client, { tags: note }).set(key, { cookie: {} }, () => resolve(note()))),
}
for (const [method, read] of Object.entries(reads)) {
  const optionsOf = {
    codec: (note: () => void) => ({ codec: codecOf(note) }),
    'codec that inherits from a built-in one': (note: () => void) => ({
      codec: Object.setPrototypeOf(codecOf(note), typedJson) as Codec,
    }),
    'codec beside a near cache': (note: () => void) => ({ codec: codecOf(note), nearCache: { ttlMs: 1_000 } }),
    schema: (note: () => void) => ({ schema: schemaOf(note) }),
  }
  for (const [at, [name, options]] of Object.entries(optionsOf).entries())
    callbacks[`${name} in ${method}`] = async (client, key, note) => {
      const cache = client.cache(`${client.name}-${at}`, options(note) as object)
      await cache.set(key, { size: 1 })
      await read(cache, key)
    }
}

testEachTransport("a call's callbacks run in the context of that call", async (t, transport) => {
  const { client, storage, noting, asEach, expectOwn } = await stage(t, { transport })
  await storage.run('first', () => client.get('opens the connection'))
  for (const [name, call] of Object.entries(callbacks))
    await asEach((tenant) => call(client, `${tenant}:${name}:`, noting(name, tenant)))
  await expectOwn(Object.keys(callbacks))
})

testEachTransport("a job's abort listener has the job's context, whichever call aborts it", async (t, transport) => {
  const { client, storage, noting, asEach, expectOwn } = await stage(t, { transport })
  let running = 0
  const jobs = asEach((tenant) => {
    const job = ({ signal }: { signal: AbortSignal }) =>
      new Promise((resolve) => {
        running++
        signal.addEventListener('abort', () => resolve(noting('abort', tenant)()))
      })
    return client.withLock(tenant, job).catch(() => {})
  })
  await until(() => running === tenants.length, 'the jobs run')
  await Promise.all([jobs, storage.run('closer', () => client.close())])
  await expectOwn(['abort'])
})

testEachTransport("a subscription's callbacks run in the context of its subscribe", async (t, transport) => {
  const { client, relay, nodeUrl, storage, noting, asEach, expectOwn } = await stage(t, { transport })
  const loops = await asEach(async (tenant) => {
    const handler = () => {
      noting('handler', tenant)()
      throw new Error('the handler failed')
    }
    const codec = codecOf(noting('codec', tenant))
    await client.subscribe(tenant, handler, {
      codec,
      onError: noting('onError', tenant),
      onGap: noting('onGap', tenant),
    })
    return client.subscribe(tenant, { codec: codecOf(noting('loop codec', tenant)), onGap: noting('loop gap', tenant) })
  })
  for (const loop of loops) void storage.run('reader', drain, loop)
  for (const tenant of tenants)
    await storage.run('publisher', () => client.publish(tenant, {}, { codec: codecOf(String) }))
  await expectOwn(['handler', 'onError', 'codec', 'loop codec'])
  relay.point(nodeUrl)
  await expectOwn(['onGap', 'loop gap'])
})

testEachTransport(
  "an event of the client runs in its listener's context, and one of a call in the call's",
  async (t, transport) => {
    const { client, relay, nodeUrl, storage, seen, noting, asEach, expectOwn } = await stage(t, { transport })
    const ofCalls = new Set<string>()
    await asEach((tenant) => {
      const late = (name: string, subject: string, state: string) =>
        state === 'waiting' ? ofCalls.add(`${name} of ${subject} as ${storage.getStore()}`) : noting(name, tenant)()
      const listeners: { [E in keyof RingholdEvents]: (...args: RingholdEvents[E]) => void } = {
        ready: noting('ready', tenant),
        ring: noting('ring', tenant),
        status: noting('status', tenant),
        close: noting('close', tenant),
        error: ({ code, cause }) => {
          if (code === 'RINGHOLD_LOAD_FAILED') ofCalls.add(`error of ${cause} as ${storage.getStore()}`)
          if (code === 'RINGHOLD_INVALIDATION_LOST') noting('error', tenant)()
        },
        lateDelete: ({ key, state }) => late('lateDelete', key, state),
        lateInvalidation: ({ tag, state }) => late('lateInvalidation', tag, state),
      }
      for (const [event, listener] of Object.entries(listeners)) client.on(event as 'close', listener as () => void)
    })
    await storage.run('first', () => client.connect())
    await expectOwn(['ready', 'ring', 'status'])

    const stale = { ttlMs: patienceMs, staleIfErrorMs: patienceMs }
    await asEach(async (tenant) => {
      await client.set(tenant, 1, stale)
      await client.markStale(tenant)
      await client.getOrSet(tenant, () => Promise.reject(tenant), stale)
    })
    relay.point('closed')
    await until(async () => (await client.get('a', { failOpen: true })) ?? client.status === 'away', 'the outage')
    await asEach((tenant) => client.delete(tenant, { failOpen: true }))
    await asEach((tenant) => client.invalidateTag(tenant, { failOpen: true }))
    await storage.run('closer', () => client.destroy())
    relay.point(nodeUrl)
    await until(() => seen.has('close of acme as acme'), 'the client has closed')
    await expectOwn(['status', 'lateDelete', 'lateInvalidation', 'error', 'close'])
    const own = ['error', 'lateDelete', 'lateInvalidation'].flatMap((name) =>
      tenants.map((of) => `${name} of ${of} as ${of}`),
    )
    t.strictSame([...ofCalls].sort(), own)
  },
)

testEachTransport(
  'a failure that a shared timer or socket finds is reported outside every call',
  async (t, transport) => {
    const { client, relay, storage, asEach } = await stage(t, { transport })
    await storage.run('first', () => client.get('opens the connection'))
    const contexts = new Set<string>()
    const onRetry = () => contexts.add(`retry as ${storage.getStore()}`)
    subscribe('ringhold:retry', onRetry)
    t.teardown(() => unsubscribe('ringhold:retry', onRetry))
    storage.run('logger', () => client.on('error', () => contexts.add(`error as ${storage.getStore()}`)))
    const reading = asEach((tenant) => client.get(tenant, { failOpen: true }))
    relay.point('closed')
    await reading
    await until(() => contexts.has('error as logger'), 'the failure is reported')
    t.strictSame(
      [...contexts].filter((each) => !/^(error as logger|retry as undefined)$/.test(each)),
      [],
    )
  },
)

test('a call that fails open without reaching a node reports that in its own context', async (t) => {
  const { client, relay, storage } = await stage(t, { failOpen: true })
  relay.point('closed')
  const contexts: unknown[] = []
  // The failed fetch of the topology is an event of the whole client, and would suppress a repeat of its code.
  await client.connect()
  storage.run('logger', () => client.on('error', () => contexts.push(storage.getStore())))
  await storage.run('acme', () => client.set('a', 1, { ack: 'none', signal: AbortSignal.timeout(patienceMs) }))
  await until(() => contexts.length > 0, 'the failure is reported')
  t.strictSame(contexts, ['acme'])
})

test('once runs a listener once, and off removes one that on or once has added', async (t) => {
  const { client } = await stage(t, {})
  const calls: string[] = []
  const [once, twice, removed] = ['once', 'twice', 'removed'].map((name) => () => void calls.push(name))
  client.once('status', once as () => void)
  client
    .on('close', twice as () => void)
    .on('close', twice as () => void)
    .on('close', twice as () => void)
  client.off('close', twice as () => void)
  client.once('status', removed as () => void).on('status', removed as () => void)
  client.off('status', removed as () => void).off('status', removed as () => void)
  t.throws(() => client.on('close', 'text' as never), { code: 'ERR_INVALID_ARG_TYPE' })
  await client.connect()
  await client.close()
  await until(() => calls.includes('twice'), 'the client has closed')
  t.strictSame(calls, ['once', 'twice', 'twice'])
})

/** The unstorage driver's client and options. test/packages tests the driver with unstorage, Nuxt and Astro. */
import { inspect } from 'node:util'
import { createTestFleet } from '#node/testing/test-fleet.js'
import { msgpack } from '#sdk/adapters/msgpack.js'
import { ringholdDriver, type UnstorageDriver, type UnstorageOptions } from '#sdk/adapters/unstorage.js'
import { json, Ringhold } from '#sdk/index.js'
import { freePorts } from '#support/free-ports.ts'
import root, { type Test, test } from '#tap'

const fleet = await createTestFleet({ nodes: 1 })
const client = await Ringhold.connect({ nodes: fleet.urls, timeoutMs: 30_000 })
root.teardown(async () => {
  await client.close()
  await fleet.close()
})
const RINGHOLD_NODES = fleet.urls.join()
const RINGHOLD_UNSTORAGE_NAME = 'shop'

function driverOf(t: Test, options: object = {}): UnstorageDriver {
  const patient = 'cache' in options ? {} : { timeoutMs: 30_000, connectTimeoutMs: 30_000 }
  const driver = ringholdDriver({ ...patient, ...(options as UnstorageOptions) })
  t.teardown(() => driver.dispose())
  return driver
}

/** Calls every method that needs the fleet, and returns the codes with which they reject. */
async function codesOf(driver: UnstorageDriver): Promise<Set<string>> {
  const calls = [
    ...[driver.hasItem('k'), driver.getItem('k'), driver.getItems([{ key: 'k' }]), driver.getItemRaw('k')],
    ...[driver.setItem('k', '1'), driver.setItemRaw('k', '1'), driver.removeItem('k'), driver.getMeta('k')],
    ...[driver.getKeys(''), driver.clear('')],
  ]
  const outcomes = await Promise.allSettled(calls)
  return new Set(outcomes.map((each) => (each.status === 'rejected' ? each.reason.code : 'resolved')))
}

test('without `cache` and `nodes`, the driver reads the environment on its first use', async (t) => {
  t.intercept(process, 'env', { value: {} })
  const driver = ringholdDriver()
  t.teardown(() => driver.dispose())
  t.strictSame(await codesOf(driver), new Set(['RINGHOLD_BAD_OPTION']))
  t.throws(() => driver.getInstance(), { code: 'RINGHOLD_BAD_OPTION', message: 'RINGHOLD_NODES is not set' })
  process.env.RINGHOLD_NODES = RINGHOLD_NODES
  t.strictSame(await codesOf(driver), new Set(['RINGHOLD_BAD_OPTION']))
  t.throws(() => driver.getInstance(), { message: 'RINGHOLD_UNSTORAGE_NAME is not set' })
  process.env.RINGHOLD_UNSTORAGE_NAME = RINGHOLD_UNSTORAGE_NAME
  const cache = driver.getInstance()
  delete process.env.RINGHOLD_NODES
  t.equal(driver.getInstance(), cache, 'it keeps its client')
  await driver.setItem('page', 'lamps')
  t.equal(await client.cache('shop-unstorage').get('page'), 'lamps')
})

test("RINGHOLD_UNSTORAGE_NAME starts the cache's name, unless that starts with it or the driver has `nodes`", async (t) => {
  t.intercept(process, 'env', { value: { RINGHOLD_NODES } })
  const rows: [variable: string, options: object, cache: string][] = [
    ['shop', { name: 'sessions' }, 'shop-sessions'],
    ['"shop"', { name: 'shop-sessions' }, 'shop-sessions'],
    ['shop', { name: 'shop' }, 'shop'],
    ['shop', { name: 'shopping' }, 'shop-shopping'],
    ['shop-staging', { name: 'shop-sessions' }, 'shop-staging-shop-sessions'],
    ['unstorage', {}, 'unstorage'],
    ['n'.repeat(62), { name: 'a' }, `${'n'.repeat(62)}-a`],
    ['shop', { name: 'sessions', nodes: fleet.urls }, 'sessions'],
    ['', { nodes: fleet.urls }, 'unstorage'],
    ['', { cache: client.cache('own') }, 'own'],
  ]
  for (const [variable, options, cache] of rows) {
    process.env.RINGHOLD_UNSTORAGE_NAME = variable
    t.equal(driverOf(t, options).getInstance().name, cache)
  }
})

test('with RINGHOLD_NODES and no valid name, the driver throws at once, except in a build or in development', async (t) => {
  const rows = [
    ['', 'RINGHOLD_UNSTORAGE_NAME is not set'],
    ['Shop', '"Shop"'],
    ['n'.repeat(63), 'more than 64 characters'],
  ]
  t.intercept(process, 'env', { value: {} })
  const warnings = t.capture(process, 'emitWarning', () => {})
  for (const [name, message] of rows) {
    const [create, error] = [() => driverOf(t, { name: 'a' }), { code: 'RINGHOLD_BAD_OPTION', message }]
    Object.assign(process.env, { RINGHOLD_NODES: '', RINGHOLD_UNSTORAGE_NAME: name })
    t.doesNotThrow(create)
    process.env.RINGHOLD_NODES = RINGHOLD_NODES
    Reflect.set(globalThis, '__nitro__', { default: {} })
    t.throws(create, error)
    const signs = [
      [globalThis, 'defineNitroConfig', () => {}],
      [process.env, 'NITRO_DEV_WORKER_ID', '1'],
      [globalThis, '__nitro__', { prerender: {} }],
      [process.env, 'NODE_ENV', 'development'],
    ] as const
    for (const [holder, key, value] of signs) {
      Reflect.set(holder, key, value)
      t.throws(create().getInstance, error, key)
      Reflect.deleteProperty(holder, key)
    }
  }
  t.match(
    warnings(),
    { length: 1, 0: { args: [/RINGHOLD_UNSTORAGE_NAME is not set/] } },
    'a library may hide the error',
  )
})

test('an empty `nodes` counts as absent', async (t) => {
  t.intercept(process, 'env', { value: { RINGHOLD_NODES, RINGHOLD_UNSTORAGE_NAME } })
  await client.cache('shop-named').set('base:k', 'found')
  for (const nodes of [undefined, null, '', ' ', [], [''], [null]])
    t.equal(await driverOf(t, { nodes, name: 'named', base: 'base' }).getItem('k'), 'found', JSON.stringify(nodes))
})

test('an option replaces its variable, and with `nodes` or `cache` no variable is read', async (t) => {
  t.intercept(process, 'env', { value: { RINGHOLD_NODES, RINGHOLD_UNSTORAGE_NAME, RINGHOLD_TOKEN: 'not a token' } })
  t.throws(() => driverOf(t, { token: '' }).getInstance(), { message: 'RINGHOLD_TOKEN' })
  t.equal(await driverOf(t, { token: 'rh_own' }).getItem('absent'), null)
  process.env.RINGHOLD_TLS_CA = 'absent.pem'
  for (const options of [{ nodes: fleet.urls }, { cache: client }])
    t.equal(await driverOf(t, options).getItem('absent'), null)
})

test('a wrong option throws at once, with and without `nodes`', async (t) => {
  for (const nodes of [fleet.urls, undefined]) {
    t.throws(() => ringholdDriver({ nodes, timeoutMs: -1 }), { code: 'RINGHOLD_BAD_OPTION' })
    t.throws(() => ringholdDriver({ nodes, name: 'My Shop' }), { code: 'RINGHOLD_BAD_CACHE' })
    t.throws(() => ringholdDriver({ nodes, ttlMs: Number.NaN }), { code: 'RINGHOLD_BAD_TTL' })
  }
})

test('`ttl` and `ttlMs` set the default TTL, and 0, Infinity, null and an empty string set none', async (t) => {
  const rows: [options: object, minutes: number | undefined][] = [
    [{ ttl: 3_600 }, 60],
    [{ ttlMs: 3_600_000 }, 60],
    ...[0, Number.POSITIVE_INFINITY, null, ''].map((ttl): [object, undefined] => [{ ttl }, undefined]),
  ]
  for (const [options, minutes] of rows) {
    const driver = driverOf(t, { nodes: fleet.urls, ...options })
    await driver.setItem('expiring', '1')
    const { ttl } = (await driver.getMeta('expiring')) ?? {}
    t.equal(ttl && Math.round(ttl / 60), minutes, inspect(options))
  }
})

test("`dispose` creates no client, and ends the driver's calls unless the client is the application's", async (t) => {
  t.intercept(process, 'env', { value: { RINGHOLD_UNSTORAGE_NAME } })
  const [unused, used, given] = [driverOf(t, { failOpen: true }), driverOf(t), driverOf(t, { cache: client })]
  await unused.dispose()
  process.env.RINGHOLD_NODES = RINGHOLD_NODES
  t.throws(() => unused.getInstance(), { code: 'RINGHOLD_CLOSED' })
  await used.getItem('k')
  await Promise.all([used.dispose(), given.dispose()])
  for (const driver of [unused, used]) t.strictSame(await codesOf(driver), new Set(['RINGHOLD_CLOSED']))
  t.strictSame(await codesOf(given), new Set(['resolved']))
})

test('the driver warns once of an outage if its own client fails open', async (t) => {
  const nodes = `http://127.0.0.1:${await freePorts(1)}`
  t.intercept(process, 'env', { value: { RINGHOLD_NODES: nodes, RINGHOLD_UNSTORAGE_NAME } })
  const warnings = t.capture(process, 'emitWarning', () => {})
  await using own = new Ringhold({ nodes, failOpen: true })
  const rows: [options: object, result: string | null, warningCount: number][] = [
    [{ failOpen: true }, null, 1],
    [{ failOpen: true, nodes }, null, 1],
    [{}, 'RINGHOLD_NO_NODES', 0],
    [{ cache: own }, null, 0],
  ]
  for (const [options, result, warningCount] of rows) {
    const driver = driverOf(t, { ...options, timeoutMs: undefined, connectTimeoutMs: undefined })
    for (const key of ['a', 'b']) t.equal(await driver.getItem(key).catch(({ code }) => code), result)
    const expected = Array(warningCount).fill(/^the unstorage driver failed: .*127\.0\.0\.1/)
    const messages = warnings().map(({ args }) => args[0])
    t.equal(messages.length, warningCount)
    t.match(messages, expected)
  }
})

test('reads see only their own version, whereas listing, removing and clearing cover all', async (t) => {
  const cache = client.cache('versions')
  const [one, two, none] = ['1', '1"\n', undefined].map((version) => driverOf(t, { cache, version })) as [
    UnstorageDriver,
    UnstorageDriver,
    UnstorageDriver,
  ]
  const readsOf = async (driver: UnstorageDriver, key: string) => [
    ...(await Promise.all([driver.getItem(key), driver.getItemRaw(key), driver.hasItem(key), driver.getMeta(key)])),
    await driver.getItems([{ key }]),
  ]
  const values = [
    '',
    'text\n',
    'é'.repeat(2_000),
    Buffer.from([10, 255]),
    new Uint8Array([10]),
    0,
    null,
    { at: new Date(1) },
  ]
  for (const value of values) {
    for (const writer of [none, two, one]) {
      await writer.setItemRaw('k', value)
      const expected =
        writer === one
          ? [value, value, true, {}, [{ key: 'k', value }]]
          : [null, null, false, null, [{ key: 'k', value: null }]]
      t.strictSame(await readsOf(one, 'k'), expected, inspect(value).slice(0, 30))
    }
  }
  await none.setItem('plain', 'text')
  await one.setItem('page', 'text')
  t.strictSame(await cache.getMany(['plain', 'page']), ['text', 'ringhold-version "1"\ntext'], 'the stored form')
  t.equal(
    `${await cache.get('k')}`,
    'ringhold-version "1"\napplication/vnd.ringhold+json\n{"at":{"$date":"1970-01-01T00:00:00.001Z"}}',
  )
  t.strictSame((await two.getKeys('')).sort(), ['k', 'page', 'plain'])
  await two.removeItem('page')
  t.equal(await one.getItem('page'), null)
  await two.clear('')
  t.equal(await cache.count(), 0)
})

test('with a version, a refused value deletes the key, and the options `codec` and `valueBytesMax` apply', async (t) => {
  const driver = driverOf(t, { nodes: fleet.urls, version: '1', codec: json, valueBytesMax: 100 })
  for (const [value, code] of [
    [new ArrayBuffer(1), 'RINGHOLD_BAD_VALUE'],
    [Buffer.alloc(100), 'RINGHOLD_VALUE_TOO_LARGE'],
  ] as const) {
    await driver.setItemRaw('refused', [new Date(0)])
    t.strictSame(await driver.getItemRaw('refused'), ['1970-01-01T00:00:00.000Z'])
    await t.rejects(driver.setItemRaw('refused', value), { code })
    t.equal(await driver.hasItem('refused'), false)
  }
})

test('with a version, the codec of an existing cache applies too', async (t) => {
  const cache = client.cache('packed', { codec: msgpack })
  const driver = driverOf(t, { cache, version: '1' })
  await driver.setItemRaw('k', new Map([[1, 2]]))
  t.match(`${await cache.get('k')}`, /^ringhold-version "1"\napplication\/msgpack\n/)
  t.strictSame(await driver.getItemRaw('k'), new Map([[1, 2]]))
})

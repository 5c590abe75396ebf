/** Tests what the adapters do when a write is refused. test/packages/adapters runs them with the real libraries. */
import { EventEmitter } from 'node:events'
import { promisify } from 'node:util'
import { createTestFleet } from '#node/testing/test-fleet.js'
import { BentoDriver, ringholdDriver as bentoDriver } from '#sdk/adapters/bentocache.js'
import { KeyvRinghold } from '#sdk/adapters/keyv.js'
import { sessionStore } from '#sdk/adapters/session.js'
import { ringholdDriver } from '#sdk/adapters/unstorage.js'
import { withTtl } from '#sdk/adapters/writes.js'
import { asOneCall } from '#sdk/call/whole-calls.js'
import { type Cache, Ringhold, RingholdError } from '#sdk/index.js'
import root, { test } from '#tap'

const fleet = await createTestFleet({ nodes: 1, env: { RINGHOLD_CACHES: '{"small":{"valueBytesMax":100}}' } })
const client = await Ringhold.connect({ nodes: fleet.urls, timeoutMs: 30_000 })
root.teardown(async () => {
  await client.close()
  await fleet.close()
})
const cache = client.cache('small')
const tooLarge = { code: 'RINGHOLD_VALUE_TOO_LARGE' }

/** Returns a cache that has only the given methods. */
const fakeCache = (methods: object) =>
  ({ [asOneCall]: (work: () => unknown) => work(), getEntry() {}, ...methods }) as unknown as Cache

const keyv = new KeyvRinghold(cache)
const bento = new BentoDriver({ cache })
const storage = ringholdDriver({ cache, base: 'storage' })
const adapters: Record<string, [set: (value: string, ttl?: number) => Promise<unknown>, get: () => Promise<unknown>]> =
  {
    Keyv: [(value, ttl) => keyv.set('k', value, ttl), () => keyv.get('k')],
    BentoCache: [(value, ttl) => bento.set('k', value, ttl), () => bento.get('k')],
    unstorage: [(value, ttl) => storage.setItem('k', value, { ttl }), () => storage.getItem('k')],
  }

test("a store for @fastify/session never moves a cookie's date, even if the clock has passed it", async (t) => {
  const store = sessionStore(client.cache('dated'))
  const cookie = { expires: new Date(Date.now() + 1_800_000).toISOString() }
  await promisify(store.set).call(store, 'id', { cookie })
  const later = Date.now() + 1_860_000
  t.capture(Date, 'now', () => later)
  t.strictSame(await promisify(store.get).call(store, 'id'), { cookie })
  t.strictSame(await promisify(store.all).call(store), [{ cookie, id: 'id' }])
})

test("a store without `Store` moves a cookie's date if the application calls touch", async (t) => {
  const store = sessionStore(client.cache('touched'))
  const endingIn = (ms: number) => ({ cookie: { expires: new Date(Date.now() + ms).toISOString() } })
  await promisify(store.set).call(store, 'id', endingIn(600_000))
  await promisify(store.touch).call(store, 'id', endingIn(7_200_000))
  const { cookie } = await promisify(store.get).call(store, 'id')
  t.ok(cookie.expires > endingIn(3_600_000).cookie.expires, cookie.expires)
})

test("an undefined value in BentoCache's config does not override the driver's options", async (t) => {
  const config = { cache: undefined, prefix: undefined } as never
  await bentoDriver({ cache, prefix: 'mine' }).factory(config).set('k', 'v')
  t.equal(await cache.get('mine:k'), 'v')
})

for (const [name, [set, get]] of Object.entries(adapters)) {
  test(`the ${name} adapter deletes the old value if the new one is refused or already expired`, async (t) => {
    const writes = {
      'too large for the node': () => t.rejects(set('x'.repeat(101)), tooLarge),
      'too large for the client': () => t.rejects(set('x'.repeat(2 ** 21)), tooLarge),
      'not encodable': () => t.rejects(set('\ud800'), { code: 'RINGHOLD_BAD_VALUE' }),
      'an invalid TTL': () => t.rejects(set('new', 'soon' as never), { code: 'RINGHOLD_BAD_TTL' }),
      'a negative TTL': () => set('new', -1),
    }
    for (const [reason, write] of Object.entries(writes)) {
      await set('old')
      await write()
      t.equal((await get()) ?? undefined, undefined, reason)
    }
  })
}

test("one refused value in Keyv's setMany leaves no key with its old value", async (t) => {
  const keys = Array.from({ length: 300 }, (_, at) => `many-${at}`)
  await keyv.setMany(keys.map((key) => ({ key, value: 'old' })))
  await t.rejects(keyv.setMany(keys.map((key, at) => ({ key, value: at === 0 ? 'x'.repeat(101) : 'new' }))), tooLarge)
  t.strictSame(await keyv.getMany(keys), [undefined, ...keys.slice(1).map(() => 'new')])
})

test('a session that has become too large keeps its last stored state', async (t) => {
  const store = sessionStore(cache)
  const save = (text: string) => promisify(store.set).call(store, 'id', { cookie: {}, text } as never)
  await save('old')
  await t.rejects(save('x'.repeat(101)), tooLarge)
  t.match(await cache.get('id'), { text: 'old' })
})

test('a slow request of @fastify/session 11.1 does not undo a logout, with or without the option Store', async (t) => {
  await using client = await Ringhold.connect({ nodes: fleet.urls, cache: 'logouts' })
  for (const options of [{}, { Store: EventEmitter }]) {
    const store = sessionStore(client, options)
    await client.set('id', { user: 7, cookie: {} })
    const copy = { ...(await promisify(store.get).call(store, 'id')), encryptedSessionId: 'signed' }
    await client.delete('id')
    await promisify(store.set).call(store, 'id', copy)
    t.equal(await client.has('id'), false, `the options ${Object.keys(options)}`)
  }
})

test('a store for @fastify/session remembers only the most recent 100,000 session IDs', async (t) => {
  const isConditional: boolean[] = []
  const set = async (_id: string, _data: unknown, { ifPresent }: { ifPresent: boolean }) => {
    isConditional.push(ifPresent)
    return { stored: false }
  }
  const store = sessionStore(fakeCache({ getEntry: async () => ({ value: {} }), set }))
  for (let id = 0; id <= 100_000; id++) store.get(String(id), () => undefined)
  await promisify(store.get).call(store, '100000')
  for (const id of ['0', '1']) {
    await promisify(store.set).call(store, id, { cookie: {}, encryptedSessionId: id } as never)
  }
  t.strictSame(isConditional, [false, true])
})

test('a TTL is rounded up, and one that looks like a timestamp is shortened to ten years', async (t) => {
  const storedTtlOf = (durationMs: number) =>
    withTtl(cache, durationMs, (ttlMs) => cache.set('ttl', 1, { ttlMs }).then(() => ttlMs))
  t.equal(await storedTtlOf(0.2), 1)
  t.equal(await storedTtlOf(Date.now()), 315_576_000_000)
  t.equal(await storedTtlOf(Number.POSITIVE_INFINITY), Number.MAX_SAFE_INTEGER)
  await t.rejects(storedTtlOf(Number.NaN), { code: 'RINGHOLD_BAD_TTL' })
})

test('compareAndSet replaces a session only in the expected generation', async (t) => {
  const cache = client.cache('generations')
  const store = sessionStore(cache)
  const replace = promisify(store.compareAndSet).bind(store)
  const sessionOf = (generation: string) => ({ cookie: {}, __fastifySessionMetadata: { generation } })
  await t.rejects(replace('id', 'id', sessionOf('first')), { code: 'ENOENT' })
  await cache.set('id', { cookie: {} })
  await replace('id', 'id', sessionOf('first'))
  await replace('id', 'first', sessionOf('second'))
  await t.rejects(replace('id', 'first', sessionOf('first')), { code: 'ENOENT' })
  t.match(await cache.getEntry('id'), { value: sessionOf('second'), ttlMs: Number })
})

test('a session store names the missing option when express-session reads a session', async (t) => {
  const store = sessionStore(cache) as unknown as { createSession(request: object, data: object): object }
  t.throws(() => store.createSession({}, { cookie: {} }), { code: 'RINGHOLD_BAD_OPTION', message: /session\.Store/ })
})

test("Keyv's deleteMany hands its remaining keys to the client when it gives up in an outage", async (t) => {
  const given: string[] = []
  const fail = async (keys: string | string[]) => {
    given.push(...[keys].flat())
    throw new RingholdError('RINGHOLD_NO_NODES')
  }
  const store = new KeyvRinghold(fakeCache({ delete: fail, deleteMany: fail }))
  store.namespace = 'app'
  const keys = Array.from({ length: 600 }, (_, at) => `k${at}`)
  await t.rejects(store.deleteMany(keys), { code: 'RINGHOLD_NO_NODES' })
  t.equal(given.join(), keys.map((key) => `app::${key}`).join())
})

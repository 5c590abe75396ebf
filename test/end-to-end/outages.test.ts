/** Checks the table of docs/failures.md#failing-open: what every method and adapter does while the fleet is away. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { setImmediate as nextIteration } from 'node:timers/promises'
import { promisify } from 'node:util'
import flexible from 'rate-limiter-flexible'
import { createTestFleet } from '#node/testing/test-fleet.js'
import { BentoBus, BentoDriver } from '#sdk/adapters/bentocache.js'
import { KeyvRinghold } from '#sdk/adapters/keyv.js'
import { cacheComponentsHandler, cacheHandler } from '#sdk/adapters/next.js'
import * as limits from '#sdk/adapters/rate-limit.js'
import { sessionStore } from '#sdk/adapters/session.js'
import { createAdapter } from '#sdk/adapters/socket-io.js'
import { ringholdDriver } from '#sdk/adapters/unstorage.js'
import { Ringhold, type RingholdOptions } from '#sdk/index.js'
import { patienceMs, until } from '#support/until.ts'
import root, { type Test, test } from '#tap'
import { startRelay } from '../integration/relays.ts'
import { alwaysOpen, everyMethod, type MethodCase, neverOpen, onlyOwnOption } from './every-method.ts'

const fleet = await createTestFleet({ nodes: 2 })
root.teardown(() => fleet.close())
const names = Object.keys(fleet.nodes)
const rejects = 'rejects and names the outage'

/** Returns the result of a call, or 'waits' if it needs more than a few iterations of the event loop. */
async function endOf(call: () => Promise<unknown>): Promise<unknown> {
  let end: unknown = 'waits'
  const namesOutage = ({ message }: Error) => /no node could be reached/.test(message) && !/timeoutMs/.test(message)
  void call()
    .catch((error) => (namesOutage(error) ? rejects : error))
    .then((result) => {
      end = result
    })
  for (let left = 5; left > 0 && end === 'waits'; left--) await nextIteration()
  await nextIteration()
  return end
}

/** Returns calls of the adapters, each with its result in an outage with `failOpen`. */
function adapterCallsOf(t: Test, client: Ringhold): [call: () => Promise<unknown>, result: unknown][] {
  const [keyv, bento] = [new KeyvRinghold(client), new BentoDriver({ cache: client })]
  const [storage, sessions, bus] = [ringholdDriver({ cache: client }), sessionStore(client), new BentoBus({ client })]
  const [pages, components] = [new (cacheHandler(client))(), cacheComponentsHandler(client)]
  const [express, fastify] = [limits.expressRateLimitStore(client), new (limits.fastifyRateLimitStore(client))({})]
  express.init({ windowMs: 1_000, limit: 5 })
  const limiter = new (limits.flexibleRateLimiter(client, flexible))({ points: 5, duration: 1 })
  const namespace = { name: '/', server: { encoder: { encode: () => [] } }, sockets: new Map() }
  const sockets = createAdapter(client)(namespace)
  t.teardown(() => sockets.close())
  const everyone = { rooms: new Set<string>(), except: new Set<string>(), flags: {} }
  return [
    [() => keyv.get('a'), undefined],
    [() => keyv.setMany([{ key: 'a', value: 1 }]), [false]],
    [() => keyv.deleteMany(['a']), false],
    [() => keyv.clear(), rejects],
    [() => bus.subscribe('bus', () => {}), undefined],
    [() => bus.publish('bus', {}), rejects],
    [() => bento.get('a'), undefined],
    [() => bento.set('a', 'b'), false],
    [() => bento.clear(), rejects],
    [() => storage.getItem('a'), null],
    [() => storage.setItem('a', 'b'), undefined],
    [() => storage.getKeys(''), rejects],
    [() => promisify(sessions.get)('a'), null],
    [() => promisify(sessions.set)('a', { cookie: {} }), undefined],
    [() => promisify(sessions.destroy)('a'), undefined],
    [() => promisify(sessions.length)(), rejects],
    [() => pages.get('/a'), null],
    [() => pages.set('/a', null), undefined],
    [() => pages.revalidateTag('a'), undefined],
    [() => components.get('a'), undefined],
    [() => components.updateTags(['a']), undefined],
    [() => express.increment('a'), { totalHits: 1 }],
    [() => express.resetAll(), rejects],
    [() => new Promise((resolve) => fastify.incr('a', (_, count) => resolve(count), 1_000, 5)), { current: 1 }],
    [() => limiter.consume('a').then(({ remainingPoints }) => remainingPoints), 4],
    [() => limits.nestThrottlerStorage(client).increment('a', 1_000, 5, 0, 'b'), { isBlocked: false }],
    [async () => sockets.init(), undefined],
    [async () => sockets.broadcast({ type: 2, data: ['a'] }, everyone), undefined],
    [() => sockets.fetchSockets(everyone), rejects],
  ]
}

/** Checks every call during an outage. Returns the clients that fail open. */
async function checkOutage(t: Test, variants: readonly RingholdOptions[], begin: () => unknown): Promise<Ringhold[]> {
  const connect = async (options: RingholdOptions, failOpen: boolean) => {
    const client = await Ringhold.connect({ ...options, failOpen, timeoutMs: patienceMs, checkIntervalMs: 200 })
    t.teardown(() => client.destroy())
    await Promise.all([client.set('price', 10, { tags: ['invalidateTag'] }), client.set('delete', 10)])
    await client.publish('news', 1)
    return { client, failOpen }
  }
  const clients = await Promise.all(
    variants.flatMap((options) => [connect(options, true), connect({ ...options, cache: 'strict' }, false)]),
  )
  await begin()
  for (const { client, failOpen } of clients) {
    await until(() => client.status === 'away', 'the client notices the outage')
    const attempts = () => Object.values(client.stats().nodes).reduce((sum, { requests }) => sum + requests, 0)
    const attemptsBefore = attempts()
    const isStrict = (name: string) => (failOpen ? neverOpen.includes(name) : !alwaysOpen.includes(name))
    for (const [name, { call, failedOpen }] of Object.entries(everyMethod).filter(([name]) => !isStrict(name))) {
      const isOpen = !onlyOwnOption.includes(name)
      t.hasStrict([await endOf(() => call(client, name, {}))], [isOpen ? failedOpen : rejects], name)
      if (failOpen && onlyOwnOption.includes(name))
        t.hasStrict([await endOf(() => call(client, name, { failOpen }))], [failedOpen], `${name} with the option`)
    }
    for (const [call, result] of failOpen ? adapterCallsOf(t, client) : [])
      t.hasStrict([await endOf(call)], [result], String(call))
    t.equal(attempts(), attemptsBefore, 'no optional call is a probe')
    await Promise.all(
      Object.keys(everyMethod)
        .filter(isStrict)
        .map((name) => checkStrict(t, client, name)),
    )
  }
  return clients.filter(({ failOpen }) => failOpen).map(({ client }) => client)
}

/** Checks that a call which cannot do without the fleet rejects. One that is not on a key first uses up its timeout. */
async function checkStrict(t: Test, client: Ringhold, name: string): Promise<void> {
  // A message that is sent to a frozen node fails as soon as the client gives up that connection.
  await until(() => client.stats().pubsub.url === undefined, 'the pub/sub connection is closed')
  const [timeoutMs, sinceMs] = [300, performance.now()]
  const { call, healthy } = everyMethod[name] as MethodCase
  // A node's own address works while only the proxy is broken.
  if (name === 'getEntry of one node' && client.stats().routing === 'forwarded')
    t.equal(await call(client, name, {}), healthy, name)
  else await t.rejects(call(client, name, { timeoutMs }), { name: /^Ringhold/, retryable: true }, name)
  if (['keys', 'entries', 'count', 'clear', 'invalidateTag', 'publish', 'subscribe'].includes(name))
    t.ok(performance.now() - sinceMs >= timeoutMs, `${name} has waited`)
}

async function checkRecovery(t: Test, clients: readonly Ringhold[]): Promise<void> {
  for (const client of clients) {
    await until(() => client.status === 'ready', 'the probe finds the fleet')
    t.strictSame(await client.getMany(['price', 'delete'], { failOpen: false }), [undefined, undefined])
    await until(() => client.stats().lateInvalidations + client.stats().lateDeletes === 0, 'the queue is empty')
  }
}

test('the list of methods is complete', async (t) => {
  const client = new Ringhold({ nodes: fleet.urls })
  const methodsOf = (prototype: object) =>
    Object.entries(Object.getOwnPropertyDescriptors(prototype))
      .filter(([name, { value }]) => typeof value === 'function' && name !== 'constructor')
      .map(([name]) => name)
  const handles = {
    hash: client.hash('a'),
    memberSet: client.memberSet('a'),
    sortedSet: client.sortedSet('a'),
    limiter: client.limiter('a', { limit: 1, periodMs: 1 }),
  }
  const local = [
    'connect',
    'cache',
    'ownerOf',
    'nodeUrl',
    'stats',
    'on',
    'once',
    'off',
    'removeListener',
    'close',
    'destroy',
  ]
  const all = [client, client.cache('a')].flatMap((each) => methodsOf(Object.getPrototypeOf(each)))
  for (const [name, handle] of Object.entries(handles))
    all.push(...methodsOf(Object.getPrototypeOf(handle)).map((each) => `${name}.${each}`))
  t.strictSame(
    all.filter((name) => !(name in everyMethod || name in handles || local.includes(name))),
    [],
  )
})

test('behind a proxy that answers 502, every optional call ends at once', async (t) => {
  const broken = createServer((_, response) => response.writeHead(502).end('<h1>Bad Gateway</h1>'))
  await once(broken.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => void broken.close())
  const proxy = await startRelay(t, fleet.urls[0])
  const clients = await checkOutage(t, [{ nodes: proxy.url, routing: 'forwarded' }], () =>
    proxy.point(`http://127.0.0.1:${(broken.address() as AddressInfo).port}`),
  )
  proxy.point(fleet.urls[0] as string)
  await checkRecovery(t, clients)
})

const direct: RingholdOptions[] = [
  { nodes: fleet.urls, nearCache: {} },
  { nodes: fleet.urls, transport: 'post', cache: 'posted' },
]

test('while all nodes are frozen, every optional call ends at once', async (t) => {
  const clients = await checkOutage(t, direct, () => Promise.all(names.map((name) => fleet.freeze(name))))
  await using newcomer = await Ringhold.connect({ nodes: fleet.urls, failOpen: true })
  for (const [name, { call, failedOpen }] of Object.entries(everyMethod)) {
    const end = await endOf(() => call(newcomer, `new ${name}`, { failOpen: true }))
    t.hasStrict([end], [neverOpen.includes(name) ? rejects : failedOpen], `${name} before the first topology`)
  }
  for (const name of names) fleet.thaw(name)
  await checkRecovery(t, clients)
})

test('after all nodes were killed, every optional call ends at once, and a loop of calls does not block the process', async (t) => {
  const [client] = await checkOutage(t, direct, () => Promise.all(names.map((name) => fleet.kill(name))))
  for (const name of ['get', 'getMany', 'count', 'publish']) {
    let hasGoneOn = false
    setImmediate(() => {
      hasGoneOn = true
    })
    for (let left = 100_000; left > 0 && !hasGoneOn; left--)
      await everyMethod[name]?.call(client as Ringhold, name, { failOpen: true })
    t.ok(hasGoneOn, name)
  }
})

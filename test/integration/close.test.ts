/** Tests that `close` waits for calls of several steps, and rejects the calls that begin after it. */

import { AsyncLocalStorage } from 'node:async_hooks'
import { EventEmitter } from 'node:events'
import { setTimeout as pause } from 'node:timers/promises'
import { KeyvRinghold } from '#sdk/adapters/keyv.js'
import { cacheHandler } from '#sdk/adapters/next.js'
import { fastifyRateLimitStore } from '#sdk/adapters/rate-limit.js'
import { abandonedAfterMs } from '#sdk/call/whole-calls.js'
import { Ringhold } from '#sdk/index.js'
import { keyed } from '#support/keyed.ts'
import { patienceMs, until } from '#support/until.ts'
import { test } from '#tap'
import { sharedFleet } from './in-process-fleet.ts'

const closed = { code: 'RINGHOLD_CLOSED', executed: 'no' }
const later = <T>(value: T) => new Promise<T>((resolve) => setImmediate(resolve, value))
const keysOf = (prefix: string, length: number) => Array.from({ length }, (_, at) => `${prefix}${at}`)

async function optionsOf() {
  const nodes = (await sharedFleet(1)).map(({ clientUrl }) => clientUrl)
  return { nodes, timeoutMs: patienceMs, connectTimeoutMs: patienceMs }
}

async function lengthOf(items: AsyncIterable<unknown>): Promise<number> {
  let length = 0
  for await (const _ of items) length += await later(1)
  return length
}

function gate() {
  let open = () => {}
  const opened = new Promise<void>((resolve) => {
    open = resolve
  })
  return { open, opened }
}

/** Each kind of call, with the key that it writes last and the result that it must have. */
const calls: Record<
  string,
  [begin: (client: Ringhold) => Promise<unknown>, written?: string | undefined, result?: unknown]
> = {
  update: [(client) => Promise.all([1, 2].map(() => client.update<number>('a', (n = 0) => later(n + 1)))), 'a', [1, 2]],
  getOrSet: [(client) => client.getOrSet('b', () => later(7)), 'b', 7],
  getOrSetMany: [
    (client) =>
      client.getOrSetMany(
        ['c', 'd'],
        keyed((keys) => later(keys)),
      ),
    'd',
    ['c', 'd'],
  ],
  wrap: [(client) => client.wrap((id: string) => later(id), { key: (id) => id })('e'), 'e', 'e'],
  setMany: [(client) => client.setMany(keysOf('many:', 1_100).map((key) => [key, 1])), 'many:1099'],
  entries: [(client) => lengthOf(client.entries({ prefix: 'many:' })), undefined, 1_100],
  invalidateTag: [(client) => client.invalidateTag(keysOf('t'.repeat(200), 50))],
  clear: [(client) => client.clear({ prefix: 'many:' })],
  'a Keyv batch': [
    (client) => new KeyvRinghold(client).setMany(keysOf('keyv:', 300).map((key) => ({ key, value: 1 }))),
    'keyv:299',
  ],
  'a Next.js page': [(client) => new (cacheHandler(client))().set('page', { kind: 'FETCH' }), 'page'],
  'a Next.js invalidation': [(client) => new (cacheHandler(client))().revalidateTag('news'), 'tag:news'],
  'a rate limit that is extended': [
    (client) =>
      new Promise((resolve) => {
        const Store = fastifyRateLimitStore(client, { prefix: 'rate-limit:' })
        new Store({ continueExceeding: true }).incr('ip', resolve, 60_000, 0)
      }),
    'rate-limit:ip',
    null,
  ],
}

test('close waits for a call of several steps, even if the client has yet to connect', async (t) => {
  const options = await optionsOf()
  await using observer = await Ringhold.connect(options)
  for (const [name, [begin, written, result]] of Object.entries(calls)) {
    const client = new Ringhold(options)
    const [actual] = await Promise.all([begin(client), client.close({ timeoutMs: patienceMs })])
    if (result !== undefined) t.strictSame(actual, result, name)
    if (written !== undefined) t.ok(await observer.has(written), `${name} has stored its value`)
  }
})

test('close waits for a scan whose consumer takes longer than abandonedAfterMs for one page', async (t) => {
  const options = { ...(await optionsOf()), cache: 'slow-consumer' }
  await using other = await Ringhold.connect(options)
  await other.setMany(keysOf('key:', 1_100).map((key) => [key, 1]))
  const scan = async (method: 'keys' | 'entries') => {
    const client = await Ringhold.connect(options)
    const consume = async (length = 0) => {
      for await (const _ of client[method]()) if (++length <= 15) await pause(abandonedAfterMs / 10)
      return length
    }
    const [length] = await Promise.all([consume(), client.close({ timeoutMs: patienceMs })])
    t.equal(length, 1_100, method)
  }
  await Promise.all([scan('keys'), scan('entries')])
})

test('while a client closes, its loaders can make calls, and other code cannot', async (t) => {
  const options = await optionsOf()
  await using other = await Ringhold.connect(options)
  const client = await Ringhold.connect(options)
  const { open, opened } = gate()
  const loading = client.getOrSet('page', async () => {
    await opened
    const parts = await Promise.all([client.getOrSet('part', () => later(1)), client.update('views', () => 2)])
    await client.publish('rendered', 'page')
    return parts
  })
  const updating = client.update('sum', () => opened.then(() => client.increment('n')).then(({ value }) => value))
  const closing = client.close({ timeoutMs: patienceMs })
  const refused = [
    client.get('a'),
    client.set('page', 0),
    client.getMany(['a']),
    client.update('a', () => 1),
    client.getOrSet('a', () => 1),
    client.getOrSetMany(['a'], () => ({ a: 1 })),
    client.getEntry('a', { node: 'n1' }),
    client.keys().next(),
    client.count(),
    client.clear(),
    client.invalidateTag('a'),
    client.publish('a', 1),
    new KeyvRinghold(client).setMany([{ key: 'a', value: 1 }]),
    other.getOrSet('elsewhere', () => client.get('a')),
  ]
  await Promise.all(refused.map((call) => t.rejects(call, closed)))
  open()
  t.strictSame(await Promise.all([loading, updating, closing]), [[1, 2], 1, undefined])
  t.strictSame(await other.getMany(['page', 'sum']), [[1, 2], 1])
})

test('while a client closes, a loader, an update function and a job can make calls from behind a queue', async (t) => {
  let last: Promise<unknown> = Promise.resolve()
  const ways: Record<string, (job: () => Promise<unknown>) => Promise<unknown>> = {
    'a mutex': (job) => {
      last = last.then(job, job)
      return last
    },
    'a timer': (job) => new Promise((resolve) => setTimeout(() => resolve(job()))),
    'a promise with a second handler': (job) => {
      const result = job()
      result.catch(() => {})
      return result
    },
  }
  for (const [name, through] of Object.entries(ways)) {
    const client = await Ringhold.connect(await optionsOf())
    await client.set('currency', 'EUR')
    const { open, opened } = gate()
    let running = 0
    const seen: unknown[] = []
    const work = async () => {
      running++
      return seen.push(await through(() => opened.then(later).then(() => client.get('currency'))))
    }
    const calls = [
      client.getOrSet(`load behind ${name}`, work),
      client.update(`update behind ${name}`, work),
      // `close` aborts the job's signal, so the call rejects although the job finishes.
      t.rejects(client.withLock(`job behind ${name}`, work), { code: 'RINGHOLD_CLOSED' }),
    ]
    await until(() => running === calls.length, 'the functions')
    const closing = client.close({ timeoutMs: patienceMs })
    await t.rejects(client.get('currency'), closed, `${name}: other code is rejected`)
    open()
    await Promise.all([...calls, closing])
    t.strictSame(seen, ['EUR', 'EUR', 'EUR'], name)
  }
})

test('a timer that a loader has left behind does not keep a closing client open, even after other work has hung', async (t) => {
  const client = await Ringhold.connect(await optionsOf())
  const { open, opened } = gate()
  const hang = () => new Promise<never>(() => {})
  await t.rejects(client.getOrSet('hung', hang, { loadTimeoutMs: 1 }), { code: 'RINGHOLD_TIMEOUT' })
  const aborting = new AbortController()
  const abortAndHang = () =>
    later(0)
      .then(() => aborting.abort())
      .then(hang)
  await t.rejects(client.update('hung', abortAndHang, { signal: aborting.signal }), { name: 'AbortError' })
  const codes = new Set<string>()
  let [loads, running] = [0, 0]
  const load = () => {
    running++
    return opened.then(() => 1)
  }
  const tick = () => client.getOrSet(`tick ${loads++}`, load).catch(({ code }) => codes.add(code))
  await client.getOrSet('starts a timer', () => {
    const timer = setInterval(tick, 1)
    t.teardown(() => clearInterval(timer))
    return 1
  })
  await until(() => running > 0, 'a load of the timer')
  const closing = client.close({ timeoutMs: patienceMs })
  await until(() => codes.size > 0, 'a call is rejected')
  t.strictSame([client.status, ...codes], ['closing', 'RINGHOLD_CLOSED'])
  open()
  await closing
})

test('while a client closes, a job of a queue can make calls in the context of the job before it', async (t) => {
  const client = await Ringhold.connect(await optionsOf())
  const { open, opened } = gate()
  let inFirstContext: (job: () => Promise<unknown>) => Promise<unknown> = (job) => job()
  await client.getOrSet('first job', () => {
    inFirstContext = AsyncLocalStorage.snapshot()
    return 1
  })
  const loading = client.getOrSet('second job', () => opened.then(() => inFirstContext(() => client.get('first job'))))
  const closing = client.close({ timeoutMs: patienceMs })
  open()
  t.strictSame(await Promise.all([loading, closing]), [1, undefined])
})

test('while a client closes, code that a loader awaits can make calls from another async context', async (t) => {
  const [client, other] = [await Ringhold.connect(await optionsOf()), await Ringhold.connect(await optionsOf())]
  t.teardown(() => other.close())
  const { open, opened } = gate()
  let running = 0
  const work = async () => {
    running++
    await opened
    return (await client.get('absent')) ?? 1
  }
  const begun = work()
  const calls = [
    client.getOrSet('bound', AsyncLocalStorage.bind(work)),
    client.getOrSet('begun earlier', () => ++running && begun),
    client.getOrSet('two clients', () => other.getOrSet('inner', () => later(0).then(work))),
  ]
  await until(() => running === 4, 'the loaders')
  const closing = client.close({ timeoutMs: patienceMs })
  open()
  t.strictSame(await Promise.all([...calls, closing]), [1, 1, 1, undefined])
})

test("while a client closes, a loader's listener is rejected if other code emits its event", async (t) => {
  const client = await Ringhold.connect(await optionsOf())
  const events = new EventEmitter()
  const load = () => new Promise((resolve) => events.once('go', () => resolve(client.get('a'))))
  const loading = client.getOrSet('listening', load)
  await until(() => events.listenerCount('go') === 1, 'the loader')
  const closing = client.close({ timeoutMs: patienceMs })
  events.emit('go')
  await Promise.all([t.rejects(loading, closed), closing])
})

test('a function that outlives the client ends its update at once, and its load at the timeout', async (t) => {
  const client = await Ringhold.connect(await optionsOf())
  const { open, opened } = gate()
  let running = 0
  const after = (promise: Promise<unknown>) => () => {
    running++
    return promise.then(() => 1)
  }
  const never = new Promise(() => {})
  const updating = t.rejects(client.update('hung update', after(never)), closed)
  const slow = client.getOrSet('slow load', after(opened))
  await until(() => running === 2, 'the functions')
  const hung = client.getOrSet('hung load', () => client.destroy().then(after(never)), { loadTimeoutMs: 100 })
  await Promise.all([updating, t.rejects(hung, { code: 'RINGHOLD_TIMEOUT' })])
  open()
  t.equal(await slow, 1)
})

test('close waits for the reload of a stale value', async (t) => {
  const options = await optionsOf()
  await using observer = await Ringhold.connect(options)
  const client = await Ringhold.connect(options)
  await client.getOrSet('price', () => 'old', { ttlMs: 1, staleMs: 60_000 })
  await until(async () => !(await client.has('price')), 'the value is stale')
  const { open, opened } = gate()
  t.equal(await client.getOrSet('price', () => opened.then(() => 'new'), { ttlMs: 60_000, staleMs: 60_000 }), 'old')
  const closing = client.close({ timeoutMs: patienceMs })
  open()
  await closing
  t.equal(await observer.get('price'), 'new')
})

test('close waits for a paused scan only until its timeout, or until the client is destroyed', async (t) => {
  const options = await optionsOf()
  for (const isDestroyed of [false, true]) {
    const client = await Ringhold.connect(options)
    await client.set('a', 1)
    await client.keys().next()
    const closing = client.close({ timeoutMs: isDestroyed ? 86_400_000 : 20 })
    if (isDestroyed) await client.destroy()
    await closing
    t.equal(client.status, 'closed')
  }
})

test('close does not wait for a scan that its consumer has abandoned', async (t) => {
  const client = await Ringhold.connect(await optionsOf())
  await client.set('a', 1)
  await client.keys().next()
  await client.close({ timeoutMs: 86_400_000 })
  t.equal(client.status, 'closed')
})

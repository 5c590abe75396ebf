/** Tests that conflicting updates take turns on real nodes. */

import { Ringhold, type RingholdOptions } from '#sdk/index.js'
import { patienceMs, until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { sampledRuns } from '../sample.ts'
import { sharedFleet } from './in-process-fleet.ts'

const plusOne = (count = 0) => count + 1
const requestsOf = (clients: readonly Ringhold[]) => clients.reduce((sum, client) => sum + client.stats().requests, 0)

async function clientsOf(t: Test, length: number, options: Partial<RingholdOptions> = {}): Promise<Ringhold[]> {
  const nodes = (await sharedFleet(3)).map(({ clientUrl }) => clientUrl)
  const connect = () => Ringhold.connect({ nodes, connectTimeoutMs: patienceMs, timeoutMs: patienceMs, ...options })
  const clients = await Promise.all(Array.from({ length }, connect))
  t.teardown(() => Promise.all(clients.map((client) => client.destroy())))
  return clients
}

async function repeat(times: number, call: () => Promise<unknown>): Promise<void> {
  for (let time = 0; time < times; time++) await call()
}

for (const routing of ['direct', 'forwarded'] as const) {
  test(`twenty clients that update one key need at most four round trips for each update (${routing})`, async (t) => {
    const nodes = await sharedFleet(3)
    const gateway = nodes.find(({ ring, config }) => ring.coordinator(ring.token('count')) !== config.name)
    const clients = await clientsOf(t, 20, { routing, nodes: gateway?.clientUrl as string })
    const [first] = clients as [Ringhold]
    const times = routing === 'direct' ? sampledRuns(50) : 8
    await Promise.all(clients.map((client) => repeat(times, () => client.update('count', plusOne))))
    const perUpdate = requestsOf(clients) / (20 * times)
    t.ok(perUpdate <= 4, `${perUpdate} round trips`)
    t.equal(await first.get('count'), 20 * times)

    await first.update('count', plusOne)
    const before = requestsOf(clients)
    await first.update('count', plusOne)
    t.equal(requestsOf(clients) - before, 2, 'without contention, an update is a read and a write again')
  })
}

for (const transport of ['stream', 'post'] as const) {
  test(`a client that never conflicts does not starve a slower one (${transport})`, async (t) => {
    const [fast, slow] = (await clientsOf(t, 2, { transport })) as [Ringhold, Ringhold]
    let fastUpdates = 0
    let isDone = false
    const running = (async () => {
      for (; !isDone; fastUpdates++) await fast.update('count', plusOne)
    })()
    // The function returns only after another write, unless the other client has to wait for it.
    const compute = async (count = 0) => {
      await repeat(5, () => slow.has('count'))
      return count + 1
    }
    await until(() => fastUpdates > 0, 'the first update')
    await slow.update('count', compute).finally(() => {
      isDone = true
    })
    await running
    t.equal(await slow.get('count'), fastUpdates + 1)
  })
}

test('the turn passes on if its holder throws, writes nothing, hangs or dies', async (t) => {
  const [other, ...holders] = (await clientsOf(t, 5)) as [Ringhold, ...Ringhold[]]
  const never = new Promise<never>(() => {})
  const faults: Record<string, (holder: Ringhold) => Promise<undefined>> = {
    throws: () => Promise.reject(new Error('sold out')),
    'writes nothing': async () => undefined,
    hangs: () => never,
    dies: (holder) => holder.destroy().then(() => never),
  }
  for (const [key, fault] of Object.entries(faults)) {
    const holder = holders.pop() as Ringhold
    let attempts = 0
    await other.set(key, 0)
    const compute = () => (++attempts === 1 ? other.set(key, 1).then(() => 100) : fault(holder))
    const update = holder.update(key, compute).catch(() => {})
    await until(() => attempts === 2, 'the holder has the turn')
    const isReleased = key === 'throws' || key === 'writes nothing'
    if (isReleased) await update.then(() => holder.close())
    const before = requestsOf([other])
    t.equal(await other.update(key, plusOne), 2, key)
    if (isReleased) t.equal(requestsOf([other]) - before, 2, 'the turn was released, so the update did not wait')
  }
})

test('an update that leaves a collection empty deletes its key, unless the key has changed', async (t) => {
  const [cache] = (await clientsOf(t, 1)) as [Ringhold]
  const collections: [type: string, full: unknown, empty: unknown][] = [
    ['hash', { lamp: '1' }, { lamp: undefined }],
    ['set', new Set(['ada']), new Set()],
    ['zset', new Map([['ada', 1]]), new Map()],
  ]
  for (const [key, full, empty] of collections) {
    const contentType = `application/vnd.ringhold.${key}`
    await cache.set(key, full, { contentType })
    await t.rejects(
      cache.update(key, () => []),
      { code: 'RINGHOLD_BAD_VALUE' },
    )
    let attempts = 0
    const compute = async () => {
      if (++attempts === 1) await cache.set(key, full, { contentType })
      return empty
    }
    t.equal(await cache.update(key, compute), empty)
    t.strictSame([attempts, await cache.has(key)], [2, false], key)
    await cache.update(key, () => empty, { contentType })
    t.notOk(await cache.has(key), 'a missing key stays missing')
  }
  await cache.update('json', () => ({}))
  t.strictSame(await cache.get('json'), {}, 'an empty object that is no hash is stored')
})

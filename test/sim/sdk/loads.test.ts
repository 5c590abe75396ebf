/** Real clients load missing keys, 3 ms from the nodes. SIM_COUNT=N runs that many rounds of the random calls. */

import { Cache } from '#sdk/cache.js'
import type { SetOptions } from '#sdk/index.js'
import { keyed } from '#support/keyed.ts'
import { type Test, test } from '#tap'
import { clientUrlOf } from '../replication/sim-node.ts'
import { streamOf } from '../replication/streams.ts'
import type { Application, ApplicationOptions } from './application.ts'
import { type SdkWorld, simulate } from './sdk-world.ts'

const roundTripMs = 6
/** A call that ends within this time has not waited for a lease to expire, nor for a lease request to time out. */
const promptMs = 400
const routings = {
  direct: {},
  forwarded: { routing: 'forwarded', nodes: clientUrlOf('node-1') },
  'with a near cache': { nearCache: {} },
  'with a near cache that checks every read': { nearCache: { ttlMs: 0 } },
  'with hot values': { isEager: true },
} as const satisfies Record<string, ApplicationOptions>

/** A data source that records its queries. */
function sourceIn({ time }: SdkWorld, queryMs = 20) {
  const queries: string[][] = []
  const many = async (keys: string[]) => {
    queries.push(keys)
    await time.sleep(queryMs)
    return keys
  }
  return { queries, many, one: (key: string) => () => many([key]).then(() => key) }
}

let lastKey = 0

function newKey({ engine }: Application, owner = 'node-2'): string {
  while (engine.fleet.ownerOf(`key-${++lastKey}`) !== owner);
  return `key-${lastKey}`
}

/** Returns a client that has opened its streams. */
async function connect(world: SdkWorld, options: ApplicationOptions = {}): Promise<Application> {
  const client = await world.connect(options)
  await client.cache.getMany([newKey(client), newKey(client, 'node-1')])
  return client
}

async function commandsOf({ engine }: Application, work: () => Promise<unknown>): Promise<number> {
  const before = engine.stats().requests
  await work()
  return engine.stats().requests - before
}

test('loads', async (t) => {
  const { oracle } = await simulate({ seed: 1, nodes: 2, copies: 2, latencyMs: [3, 3] }, async (world) => {
    const { time, network } = world
    const scenario = (title: string, run: (t: Test) => Promise<void>) => t.test(title, (t) => time.until(run(t)))
    const others = await time.until(Promise.all([1, 2, 3].map(() => connect(world))))
    const other = others[0] as Application
    const othersLoadOnce = async (t: Test, key: string) => {
      const [source, startedMs] = [sourceIn(world), time.nowMs]
      await Promise.all(others.map(({ cache }) => cache.getOrSet(key, source.one(key))))
      t.equal(source.queries.length, 1, 'the other clients load the key once')
      t.ok(time.nowMs - startedMs < promptMs, `after ${time.nowMs - startedMs} ms`)
    }

    await scenario("with `ack: 'one'`, a miss does not wait for the replica", async (t) => {
      const roundTripsOf = async (options: SetOptions = {}) => {
        const [key, startedMs] = [newKey(other), time.nowMs]
        await other.cache.getOrSet(key, () => 1, options)
        return [Math.round((time.nowMs - startedMs) / roundTripMs), await other.cache.get(key)]
      }
      t.strictSame(await roundTripsOf(), [3, 1])
      t.strictSame(await roundTripsOf({ ack: 'one' }), [2, 1])
      await t.rejects(roundTripsOf({ ack: 'none' }), { code: 'RINGHOLD_BAD_OPTION' })
    })

    for (const [name, options] of Object.entries(routings)) {
      const client = await time.until(connect(world, options))
      const { cache } = client

      await scenario(`a miss takes two commands, and a hit one (${name})`, async (t) => {
        const source = sourceIn(world)
        const [key, keys] = [newKey(client), [newKey(client), newKey(client, 'node-1'), newKey(client)]]
        t.equal(await commandsOf(client, () => cache.getOrSet(key, source.one(key))), 2)
        t.equal(await commandsOf(client, () => cache.getOrSet(key, source.one(key))), 1)
        t.equal(await commandsOf(client, () => cache.getOrSetMany(keys, keyed(source.many))), 6)
        t.strictSame(source.queries, [[key], keys])
        t.strictSame(await other.cache.getMany([key, ...keys]), [key, ...keys])
      })

      await scenario(`200 callers in four clients share one load (${name})`, async (t) => {
        const [source, key, startedMs] = [sourceIn(world), newKey(client), time.nowMs]
        const call = ({ cache }: Application) => Array.from({ length: 50 }, () => cache.getOrSet(key, source.one(key)))
        const first = call(client)
        await time.sleep(2 * roundTripMs)
        t.strictSame(new Set(await Promise.all([...first, ...others.flatMap(call)])), new Set([key]))
        t.equal(source.queries.length, 1)
        t.ok(time.nowMs - startedMs < promptMs)
      })

      await scenario(`overlapping batches of one client call their loaders once each (${name})`, async (t) => {
        const source = sourceIn(world)
        const [a, b, c] = [newKey(client), newKey(client), newKey(client, 'node-1')]
        await Promise.all([
          cache.getOrSetMany([b, a], keyed(source.many)),
          cache.getOrSetMany([b, c], keyed(source.many)),
        ])
        t.equal(source.queries.length, 2)
        t.strictSame(source.queries.flat().sort(), [a, b, c].sort())
        t.strictSame(await other.cache.getMany([a, b, c]), [a, b, c])
      })

      await scenario(`the lease of an aborted read goes to one of its waiters (${name})`, async (t) => {
        const [key, abort] = [newKey(client), new AbortController()]
        for (const node of world.seedNames) network.cut(node, client.name)
        const aborted = cache.getOrSet(key, () => t.fail('loaded'), { signal: abort.signal })
        await time.sleep(3 * roundTripMs)
        abort.abort()
        await t.rejects(aborted, { name: 'AbortError' })
        for (const node of world.seedNames) network.heal(node, client.name)
        await othersLoadOnce(t, key)
      })

      await scenario(`a load is stored although its client deletes the key around the read (${name})`, async (t) => {
        const [source, before, after] = [sourceIn(world), newKey(client), newKey(client)]
        await Promise.all([cache.delete(before), cache.getOrSet(before, source.one(before))])
        await Promise.all([cache.getOrSet(after, source.one(after)), cache.delete(after)])
        t.strictSame(await other.cache.getMany([before, after]), [before, after])
      })
    }

    await scenario('a loader starts after one round trip, and keeps its lease for as long as it runs', async (t) => {
      const client = await connect(world)
      const [source, key] = [sourceIn(world, 3_000), newKey(client)]
      const slow = client.cache.getOrSet(key, source.one(key))
      await time.sleep(roundTripMs + 1)
      t.equal(source.queries.length, 1)
      await Promise.all([slow, other.cache.getOrSet(key, source.one(key))])
      t.equal(source.queries.length, 1)
    })

    await scenario('a read that a hedge has overtaken still brings its lease to the load', async (t) => {
      const client = await connect(world)
      const [source, key, startedMs] = [sourceIn(world), newKey(client), time.nowMs]
      network.cut('node-2', client.name)
      time.after(50, () => network.heal('node-2', client.name))
      t.equal(await commandsOf(client, () => client.cache.getOrSet(key, source.one(key))), 2)
      t.equal(client.engine.stats().hedgeWins, 1)
      t.equal(await other.cache.get(key), key)
      t.ok(time.nowMs - startedMs < promptMs)
    })

    await scenario('a read whose hedge has hit gives back the lease that it gets later', async (t) => {
      const client = await connect(world)
      const key = newKey(client)
      await other.cache.set(key, 'old')
      network.cut(client.name, 'node-2')
      t.equal(await client.cache.getOrSet(key, () => 'loaded'), 'old')
      await other.cache.delete(key)
      network.heal(client.name, 'node-2')
      t.equal(await commandsOf(client, () => time.sleep(250)), 1)
      await othersLoadOnce(t, key)
    })

    await scenario('a read that has timed out gives back the lease that it gets later', async (t) => {
      const client = await connect(world, { hedgeAfterMs: 0 })
      const key = newKey(client)
      network.cut('node-2', client.name)
      t.equal(await client.cache.getOrSet(key, () => 'unstored', { timeoutMs: 50 }), 'unstored')
      network.heal('node-2', client.name)
      await othersLoadOnce(t, key)
    })

    const abortAndClose = async ({ cache, engine }: Application, key: string) => {
      const abort = new AbortController()
      const aborted = cache.getOrSet(key, () => 'loaded', { signal: abort.signal })
      await time.sleep(1)
      abort.abort()
      await Promise.allSettled([aborted, engine.close(5_000)])
    }

    await scenario('a client that closes gives back the lease of an aborted read', async (t) => {
      const client = await connect(world)
      const key = newKey(client)
      await abortAndClose(client, key)
      await othersLoadOnce(t, key)
    })

    await scenario('a client that closes waits only half a second for the reply to an aborted read', async (t) => {
      const client = await connect(world)
      const startedMs = time.nowMs
      network.cut('node-2', client.name)
      await abortAndClose(client, newKey(client))
      t.ok(time.nowMs - startedMs < 600, `after ${time.nowMs - startedMs} ms`)
      network.heal('node-2', client.name)
    })

    await scenario('a call does not wait for its own lease if the reply with it was lost', async (t) => {
      const client = await connect(world, routings.forwarded)
      const [source, key, startedMs] = [sourceIn(world), newKey(client), time.nowMs]
      const call = client.cache.getOrSet(key, source.one(key))
      await time.sleep(2 * roundTripMs)
      world.clientResets = 1
      await time.sleep(roundTripMs - 1)
      world.clientResets = 0
      await call
      t.equal(client.engine.stats().retries, 1)
      t.equal(await other.cache.get(key), key)
      t.ok(time.nowMs - startedMs < promptMs)
    })

    await scenario('a batch does not rely on a lease that has expired while it read its other keys', async (t) => {
      const client = await connect(world, { timeoutMs: 10_000 })
      const [source, key, slowKey] = [sourceIn(world, 1_000), newKey(client), newKey(client)]
      const validate = (value: unknown) => (value === 'slow' ? time.sleep(2_500).then(() => ({ value })) : { value })
      const schema = { '~standard': { version: 1, vendor: 'test', validate } } as const
      await other.cache.set(slowKey, 'slow')
      const batch = new Cache(client.state, 'default', { schema }).getOrSetMany([key, slowKey], keyed(source.many))
      await time.sleep(2 * roundTripMs)
      await other.cache.getOrSet(key, source.one(key))
      t.strictSame([await batch, source.queries], [[key, 'slow'], [[key]]])
    })

    const clients = await time.until(Promise.all(Object.values(routings).map((options) => connect(world, options))))
    for (let seed = 1; seed <= Number(process.env.SIM_COUNT ?? 4); seed++) {
      await scenario(`random calls load each key once, and return no invalidated value (seed ${seed})`, async (t) => {
        t.strictSame(await randomCalls(world, [...clients, other], seed), [])
      })
    }
  })
  t.strictSame(oracle.breaches, [])
})

/**
 * Runs single and batch calls, aborts and stalls, and returns the violations. Half of the keys are invalidated
 * meanwhile, and the others must be loaded only once. Odd seeds also break connections, which may cost further loads.
 */
async function randomCalls(world: SdkWorld, clients: readonly Application[], seed: number): Promise<string[]> {
  const { time, network } = world
  const random = streamOf(seed, 'loads')
  const pick = <T>(list: readonly T[]) => list[Math.floor(random() * list.length)] as T
  const rows = Array.from({ length: 8 }, (_, at) => ({ key: `${seed}:${at}`, version: 0, floor: 0, loads: 0 }))
  const rowOf = (key: string) => rows.find((row) => row.key === key) as (typeof rows)[0]
  const hasResets = seed % 2 === 1
  const violations: string[] = []
  const load = async (keys: string[]) => {
    for (const key of keys) rowOf(key).loads++
    const versions = keys.map((key) => rowOf(key).version)
    await time.sleep(random() * 40)
    return versions
  }
  const call = async ({ cache, engine }: Application) => {
    const [key, abort] = [pick(rows).key, new AbortController()]
    const keys = random() < 0.5 ? [key] : [key, pick(rows).key, pick(rows).key]
    // A near cache may be a second behind.
    const floors = keys.map((each) => (engine.settings.nearCache ? 0 : rowOf(each).floor))
    const { signal } = abort
    if (random() < 0.3) time.after(random() * 3 * roundTripMs, () => abort.abort())
    try {
      const versions =
        keys.length > 1
          ? await cache.getOrSetMany(keys, keyed(load), { signal, tags: (_value, each) => [each] })
          : [await cache.getOrSet(key, async () => (await load(keys))[0] as number, { signal, tags: keys })]
      if (versions.some((version, at) => version < Number(floors[at]))) violations.push(`one of ${keys} is outdated`)
    } catch (error) {
      if (error !== signal.reason) violations.push(String(error))
    }
  }
  const invalidate = async ({ cache }: Application) => {
    const row = pick(rows.slice(4))
    const version = ++row.version
    try {
      await (random() < 0.5 ? cache.delete(row.key) : cache.invalidateTag(row.key))
      row.floor = Math.max(row.floor, version)
    } catch (error) {
      if (!hasResets) throw error
    }
  }
  const stall = async ({ name }: Application) => {
    const node = pick(world.seedNames)
    const [from, to] = random() < 0.5 ? [name, node] : [node, name]
    network.cut(from, to)
    await time.sleep(roundTripMs)
    network.heal(from, to)
  }
  const steps = [...new Array<typeof call>(12).fill(call), invalidate, invalidate, invalidate, stall]
  world.clientResets = hasResets ? 0.02 : 0
  await Promise.all(
    Array.from({ length: 120 }, () => time.sleep(random() * 500).then(() => pick(steps)(pick(clients)))),
  )
  world.clientResets = 0
  await world.waitFor(
    () => clients.find(({ engine }) => engine.calls.wholeCalls.calls + engine.calls.inFlight.calls > 0)?.name,
  )
  for (const { key, version, floor, loads } of rows) {
    if (Number(await clients[0]?.cache.get(key)) < floor) violations.push(`${key} has an outdated value`)
    if (!hasResets && version === 0 && loads > 1) violations.push(`${key} was loaded ${loads} times`)
  }
  return violations
}

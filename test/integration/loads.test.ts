/** Tests the parts of `getOrSet` and `getOrSetMany` that depend on the load records of real nodes. */

import type { Cache, RingholdError } from '#sdk/index.js'
import { keyed } from '#support/keyed.ts'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { Ringhold } from './client.ts'
import { addNode, agree, settle, startFleet } from './in-process-fleet.ts'

/** Returns a loader that waits until the test ends it. `started` resolves when it is first called. */
function gatedLoader<T>() {
  const gate = { calls: 0, finish: (_value: T | Promise<T>) => {} }
  const result = new Promise<T>((resolve) => {
    gate.finish = resolve
  })
  const load = () => {
    gate.calls++
    return result
  }
  return Object.assign(gate, { load, started: () => until(() => gate.calls > 0, 'the loader is called') })
}

test('loads on a real fleet', async (t) => {
  const nodes = await startFleet(t, 2)
  await settle(nodes)
  const urls = nodes.map(({ clientUrl }) => clientUrl)
  const own = await Ringhold.connect({ nodes: urls, timeoutMs: 30_000 })
  const other = await Ringhold.connect({ nodes: urls, timeoutMs: 30_000, transport: 'post' })
  t.teardown(() => Promise.all([own.destroy(), other.destroy()]))
  const ways: Record<string, (cache: Cache, key: string) => Promise<unknown>> = {
    delete: (cache, key) => cache.delete(key),
    tag: (cache, key) => cache.invalidateTag(key),
    clear: (cache) => cache.clear(),
    prefix: (cache) => cache.clear({ prefix: 'user:' }),
  }

  await t.test('a call after an invalidation does not wait for the end of an older load', async (t) => {
    const check = async ([name, invalidate]: [string, (typeof ways)[string]]) => {
      const [cache, old, options] = [own.cache(name), gatedLoader<string>(), { tags: ['user:1'] }]
      const early = cache.getOrSet('user:1', old.load, options)
      await old.started()
      await invalidate(other.cache(name), 'user:1')
      const late = await cache.getOrSet('user:1', () => 'new', options)
      old.finish('old')
      t.strictSame([await early, late, await cache.get('user:1')], ['old', 'new', 'new'], name)
    }
    await Promise.all(Object.entries(ways).map(check))
  })

  await t.test('a call that joins a valid load shares its result, even if that is not stored', async (t) => {
    for (const value of ['value', undefined]) {
      const [key, loader] = [`joined-${value}`, gatedLoader<unknown>()]
      const first = own.getOrSet(key, loader.load, { tags: ['joined'] })
      await loader.started()
      const second = own.getOrSet(key, loader.load, { tags: ['joined'] })
      await own.has(key)
      loader.finish(value)
      t.strictSame([await first, await second, loader.calls], [value, value, 1])
    }
  })

  await t.test('a load without the lease is stored unless it is invalidated', async (t) => {
    for (const [name, invalidate] of [...Object.entries(ways), ['nothing', async () => {}] as const]) {
      const [key, failing] = [`user:after-${name}`, gatedLoader<string>()]
      const first = other.getOrSet(key, failing.load).catch(() => {})
      await failing.started()
      const requests = own.stats().requests
      const second = own.getOrSet(key, () => invalidate(other, key).then(() => 'second'), { tags: [key] })
      await until(() => own.stats().requests >= requests + 2, 'the lease is requested')
      failing.finish(Promise.reject(new Error('the source is down')))
      await Promise.all([first, second])
      t.equal(await own.get(key), name === 'nothing' ? 'second' : undefined, name)
    }
  })

  await t.test('a load is stored after it blocked the event loop for longer than its lease', async (t) => {
    await own.getOrSet('blocked', () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2_100))
    t.equal(await own.get('blocked'), 'timed-out')
  })

  await t.test('a load is stored although other tags and prefixes are invalidated meanwhile', async (t) => {
    const tags = Array.from({ length: 1_100 }, (_, at) => `tag-${at}`)
    const load = () => Promise.all([other.invalidateTag(tags), own.clear({ prefix: 'user:' })]).then(() => 'value')
    await own.getOrSet('page', load, { tags: ['page'] })
    t.equal(await own.get('page'), 'value')
  })

  await t.test('a clear with a prefix deletes stale values and cached misses', async (t) => {
    const stale = { ttlMs: 1, staleMs: 60_000 }
    await own.getOrSet('user:stale', () => 'old', stale)
    await own.getOrSet('user:missing', () => undefined, { missingTtlMs: 60_000 })
    await until(async () => !(await own.has('user:stale')), 'the value is stale')
    await other.clear({ prefix: 'user:' })
    t.strictSame(
      await own.getOrSetMany(
        ['user:stale', 'user:missing'],
        () => ({ 'user:stale': 'new', 'user:missing': 'new' }),
        stale,
      ),
      ['new', 'new'],
    )
  })

  await t.test('a stale value is deleted when the source no longer has it', async (t) => {
    const options = { ttlMs: 1, staleIfErrorMs: 60_000 }
    await own.getOrSet('gone', () => 'old', options)
    await until(async () => !(await own.has('gone')), 'the value is stale')
    t.equal(await own.getOrSet('gone', () => undefined, options), undefined)
    await t.rejects(
      own.getOrSet('gone', () => Promise.reject(new Error('down')), options),
      { message: 'down' },
    )
  })

  await t.test('`ttlMs` and `tags` functions receive the value, and then the arguments or the key', async (t) => {
    const getUser = own.wrap((id: number) => (id === 0 ? undefined : { team: 3 }), {
      key: (id) => `member:${id}`,
      ttlMs: ({ team }, id) => (team + id) * 1_000_000,
      tags: (user, id) => [`member:${id}`, `team:${user?.team}`],
      missingTtlMs: 60_000,
    })
    await Promise.all([getUser(7), getUser(0)])
    const entry = await own.getEntry('member:7')
    t.strictSame([Math.ceil((entry?.ttlMs ?? 0) / 1_000_000), entry?.tags], [10, ['member:7', 'team:3']])
    await own.invalidateTag('member:0')
    t.strictSame(
      await own.getOrSetMany(['member:0'], () => ({ 'member:0': 5 }), { tags: (value, key) => [`${key}=${value}`] }),
      [5],
    )
    t.strictSame((await own.getEntry('member:0'))?.tags, ['member:0=5'])
  })

  await t.test('with a near cache, loaded, cached and stale objects are all frozen', async (t) => {
    const near = own.cache('near', { nearCache: {} })
    const load = () => ({ list: [1] })
    const stale = { ttlMs: 1, staleIfErrorMs: 60_000 }
    const values = [
      await near.getOrSet('a', load),
      await near.getOrSet('a', load),
      await near.getOrSet('b', load, stale),
    ]
    await until(async () => !(await near.has('b')), 'the value is stale')
    values.push(await near.getOrSet('b', () => Promise.reject(new Error('down')), stale))
    values.push(
      ...(await near.getOrSetMany(
        ['a', 'c'],
        keyed((keys) => keys.map(load)),
      )),
    )
    t.strictSame(
      values.map(({ list }) => Object.isFrozen(list)),
      new Array(6).fill(true),
    )
    t.notOk(Object.isFrozen(await own.getOrSet('no near cache', load)))
  })

  await t.test('a batch loads its free keys at once, and later those that another client fails to load', async (t) => {
    const held = gatedLoader<string[]>()
    const first = other.getOrSetMany(['m2', 'm3'], keyed(held.load)).catch(() => {})
    await held.started()
    const batches: string[][] = []
    const second = own.getOrSetMany(
      ['m1', 'm2', 'm3', 'm4'],
      keyed((keys) => batches[batches.push(keys) - 1] as string[]),
    )
    await until(() => own.has('m4'), 'the free keys are stored')
    held.finish(Promise.reject(new Error('down')))
    t.strictSame(await second, ['m1', 'm2', 'm3', 'm4'])
    t.strictSame(
      [batches[0], batches.slice(1).flat().sort()],
      [
        ['m1', 'm4'],
        ['m2', 'm3'],
      ],
    )
    await first
  })

  await t.test('a batch may have more keys than the client allows calls in flight', async (t) => {
    await using small = await Ringhold.connect({ nodes: urls, timeoutMs: 30_000, inFlightMax: 50 })
    const keys = Array.from({ length: 1_200 }, (_, at) => `large-${at}`)
    const sizes: number[] = []
    await small.getOrSetMany(
      keys,
      keyed((missing) => missing.map(() => sizes.push(missing.length))),
    )
    t.strictSame([sizes.length, sizes[0], await own.count({ prefix: 'large-' })], [1_200, 1_200, 1_200])
  })

  await t.test('a value whose key moved to another node during the load is reported as not stored', async (t) => {
    const errors: RingholdError[] = []
    own.on('error', (error) => errors.push(error))
    const keys = Array.from({ length: 50 }, (_, at) => `moved-${at}`)
    const load = async () => {
      const added = await addNode(t, nodes, 'n3')
      await agree([...nodes, added])
      // Go on as soon as the new node has claimed its ring tokens. The client fetches the ring half a second later.
      await until(() => added.replication.tokens.held > 0 && added.replication.tokens.claiming === 0, 'the claims end')
      return keys
    }
    t.strictSame(await own.getOrSetMany(keys, keyed(load), { loadTimeoutMs: 120_000 }), keys)
    await until(() => errors.some(({ code }) => code === 'RINGHOLD_LOAD_NOT_STORED'), 'the error event')
    const stored = await own.count({ prefix: 'moved-' })
    t.ok(stored > 0 && stored < keys.length, `${stored} values are stored`)
  })
})

/** A finite job succeeds for as long as the nodes answer, and a silent node fails only its own keys. */

import type { Cache } from '#sdk/cache.js'
import { sharedCharsMax } from '#sdk/call/tag-requests.js'
import { fruitlessWaitsMax } from '#sdk/loading/singleflight.js'
import type { RingholdOptions } from '#sdk/options.js'
import { test } from '#tap'
import type { Application } from './application.ts'
import { failed, offer, timed } from './open-load.ts'
import { simulate } from './sdk-world.ts'

const range = <T>(length: number, each: (at: number) => T) => Array.from({ length }, (_, at) => each(at))
/** Stands for the default limit, which would take ten times as long to fill. */
const inFlightMax = 1_100
/** Fills the in-flight limit with reads, so that the next calls wait. */
const fill = (cache: Cache) => Promise.all(range(inFlightMax, (at) => cache.get(`filler:${at}`)))

test('bursts, 20 ms from three nodes', async (t) => {
  const { oracle } = await simulate({ seed: 1, nodes: 3, copies: 1, latencyMs: [10, 10] }, async (world) => {
    const { time } = world
    const scenario = (
      title: string,
      run: (st: typeof t, cache: Cache, client: Application) => Promise<void>,
      options: Partial<RingholdOptions> = {},
    ) =>
      t.test(title, async (t) => {
        const client = await time.until(
          world.connect({ ...options, inFlightMax, cache: `cache-${world.applications.length}` }),
        )
        Object.assign(client.engine.settings.explicitLimits, { calls: false })
        await time.until(client.cache.getMany(range(20, String)))
        await time.until(run(t, client.cache, client))
        await time.until(client.engine.destroy())
      })

    await scenario(
      'waiting calls keep their order, and later calls respect them',
      async (t, cache, { engine }) => {
        await cache.set('near', 'old')
        await cache.get('near')
        const filled = fill(cache)
        const abort = new AbortController()
        const counts = range(3, () => cache.increment('count'))
        const aborted = cache.increment('count', 100, { signal: abort.signal })
        const writes = [cache.set('near', 'new'), cache.set('page', 1, { tags: ['pages'] }), cache.set('late', 1)]
        t.equal(engine.calls.backlog.calls, 7)
        abort.abort()
        const [near, invalidated] = [cache.get('near'), cache.invalidateTag('pages')]
        await t.rejects(aborted, { name: 'AbortError' })
        await time.sleep(1)
        t.strictSame(await Promise.all([near, cache.get('late'), cache.get('count')]), ['new', 1, 3])
        await Promise.all([filled, invalidated, ...writes])
        t.strictSame(
          (await Promise.all(counts)).map(({ value }) => value),
          [1, 2, 3],
        )
        t.equal(await cache.get('page'), undefined)
      },
      { nearCache: {} },
    )

    await scenario(
      'concurrent invalidations share requests, and a single one is sent at once',
      async (t, cache, client) => {
        const tags = range(1_000, (at) => `row-${1_000 + at}`)
        const keys = [tags[0], tags[500], tags[999], 'kept'] as string[]
        await cache.setMany(keys.map((key) => [key, 1, { tags: [key] }]))
        const single = await timed(time, () => cache.invalidateTag('single'))
        t.equal(Math.round(single.tookMs) % 20, 0, 'it waits only for round trips')
        const calls = Promise.all(tags.map((tag) => cache.invalidateTag(tag)))
        const abort = new AbortController()
        const aborted = cache.invalidateTag('kept', { signal: abort.signal })
        abort.abort()
        await Promise.all([calls, t.rejects(aborted, { name: 'AbortError' }), t.rejects(cache.invalidateTag(''))])
        t.equal(client.invalidationRequests, 2 + Math.ceil(tags.join().length / sharedCharsMax))
        t.strictSame(await cache.getMany(keys), [undefined, undefined, undefined, 1])
      },
    )

    await scenario(
      'a stuck invalidation holds up no later one, and each has its own timeout',
      async (t, cache, client) => {
        client.failsInvalidations = true
        const calls = [500, 100, 100, 5_000].map((timeoutMs) =>
          timed(time, () => cache.invalidateTag('a', { timeoutMs })),
        )
        await time.sleep(300)
        client.failsInvalidations = false
        const codes = (await Promise.all(calls)).map(({ error }) => error?.code)
        t.strictSame(codes, [undefined, 'RINGHOLD_TIMEOUT', 'RINGHOLD_TIMEOUT', undefined])
      },
    )

    await scenario('a key that is often invalidated is not loaded in turn', async (t, cache) => {
      const clients = await Promise.all(range(12, () => world.connect({ cache: cache.name })))
      const loadMs = 400
      let loads = 0
      const load = () => time.sleep(loadMs).then(() => ++loads)
      const get = (at: number) =>
        (clients[at % clients.length] as Application).cache.getOrSet('list', load, { tags: ['list'] })
      await Promise.all([offer(world, 12, 0, get), time.sleep(200).then(() => cache.invalidateTag('list'))])
      t.equal(loads, 2, 'one invalidation causes no stampede')
      const [calls] = await Promise.all([
        offer(world, 60, 100, get),
        offer(world, 50, 150, () => cache.invalidateTag('list')),
      ])
      t.strictSame(
        calls.filter(({ error, tookMs }) => error || tookMs > (fruitlessWaitsMax + 3) * loadMs),
        [],
      )
      await Promise.all(clients.map(({ engine }) => engine.destroy()))
    })

    await scenario(
      'the excess of updates is refused early, and none fails open',
      async (t, cache) => {
        await cache.set('total', 1_000)
        const calls = await offer(world, 400, 20, () => cache.update<number>('total', (total = 0) => total + 1))
        const later = calls.slice(250)
        t.strictSame(
          calls.filter(({ value }) => value === 1),
          [],
        )
        t.ok(later.length - failed(later).length >= 70, 'the key has time for 75')
        t.strictSame(
          failed(later).filter(({ error, tookMs }) => !error?.facts.keyBusy || tookMs > 0),
          [],
        )
      },
      { failOpen: true },
    )

    for (const silent of [['node-1'], world.seedNames]) {
      await scenario(
        `a burst fails only the keys of ${silent}, within three timeouts`,
        async (t, cache, { engine }) => {
          const isSilent = range(4_000, (at) => silent.includes(engine.fleet.ownerOf(`key:${at}`) as string))
          for (const node of silent)
            world.chaos.inject({ type: 'freeze', at: 0, node: world.seedNames.indexOf(node) + 1, ms: 6_000 })
          const calls = await Promise.all(isSilent.map((_, at) => timed(time, () => cache.get(`key:${at}`))))
          t.ok(failed(calls).length > 0)
          t.strictSame(
            calls.filter(({ error, tookMs }, at) => tookMs > 6_000 || (error && !isSilent[at])).slice(0, 3),
            [],
          )
          await time.sleep(6_000)
          await world.converge()
        },
      )
    }
  })
  t.strictSame(oracle.breaches, [])
})

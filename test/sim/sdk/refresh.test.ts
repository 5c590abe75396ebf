/** Real clients mark keys as stale and refresh them, beside other loads and writes. */

import { markTriesMax } from '#sdk/loading/mark-stale.js'
import { refreshTriesMax } from '#sdk/loading/refresh.js'
import { type Test, test } from '#tap'
import { runPlan } from './run.ts'
import { simulate } from './sdk-world.ts'

const ttlMs = 60_000
const options = { ttlMs, staleMs: 10_000, tags: ['pages'] }
const fleet = { seed: 1, nodes: 2, copies: 2, latencyMs: [3, 3] } as const

test('marking as stale, and refreshing', async (t) => {
  const { oracle } = await simulate(fleet, async (world) => {
    const { time, network } = world
    const { cache, engine } = await time.until(world.connect({ nearCache: {} }))
    const { cache: other } = await time.until(world.connect())
    const slow =
      (value: string, ms = 200) =>
      () =>
        time.sleep(ms).then(() => value)
    const scenario = (key: string, run: (t: Test, key: string) => Promise<void>) =>
      t.test(key, async (t) => {
        await time.until(cache.set(key, 'old', options).then(() => cache.get(key)))
        await time.until(run(t, key))
      })

    await scenario('concurrent marks keep the value and its tags, and never lengthen its life', async (t, key) => {
      const marks = Array.from({ length: 20 }, (_, at) => (at % 2 ? cache : other).markStale(key))
      t.strictSame(new Set(await Promise.all(marks)), new Set([true]))
      t.equal(await cache.get(key), undefined)
      await time.sleep(6_000)
      await cache.markStale(key)
      t.strictSame((await cache.exportEntry(key))?.tags, options.tags)
      await time.sleep(4_200)
      t.equal(await cache.exportEntry(key), undefined)
    })

    await scenario('a mark cancels the load of a stale or absent key', async (t, key) => {
      await cache.markStale(key)
      const calls = [key, 'absent'].map((each) => other.getOrSet(each, slow('outdated'), options))
      await time.sleep(50)
      t.strictSame([await cache.markStale(key), await cache.markStale('absent')], [true, false])
      t.strictSame(await Promise.all(calls), ['old', 'outdated'])
      await time.sleep(100)
      t.strictSame(await other.getMany([key, 'absent']), [undefined, undefined])
    })

    await scenario('a mark deletes a key that keeps changing', async (t, key) => {
      const step = engine.calls.step.bind(engine.calls)
      let writes = 0
      t.capture(engine.calls, 'step', async (...args: Parameters<typeof step>) => {
        if (args[0].type === 'set') await other.set(key, ++writes, options)
        return step(...args)
      })
      t.strictSame([await cache.markStale(key), writes, await other.exportEntry(key)], [false, markTriesMax, undefined])
    })

    await scenario('readers keep the old value during a refresh, and after one that fails', async (t, key) => {
      const failure = new Error('the source is down')
      await t.rejects(
        cache.refresh(key, () => Promise.reject(failure), { ...options, staleIfErrorMs: ttlMs }),
        failure,
      )
      const refreshed = cache.refresh(key, slow('new'), options)
      await time.sleep(50)
      for (const reader of [cache, other]) t.equal(await reader.getOrSet(key, () => 'unwanted', options), 'old')
      t.strictSame([await refreshed, await cache.get(key), await other.get(key)], ['new', 'new', 'new'])
    })

    await scenario('refreshes share a load, but not one that began earlier', async (t, key) => {
      for (const earlier of [cache, other]) {
        const outdated = earlier.refresh(key, slow('outdated'), options)
        await time.sleep(50)
        let loads = 0
        t.strictSame(await Promise.all([1, 2, 3].map(() => cache.refresh(key, () => ++loads, options))), [1, 1, 1])
        t.strictSame([await outdated, await other.get(key)], ['outdated', 1])
      }
    })

    await scenario('a refresh runs its own loader, although a reader is about to reload the key', async (t, key) => {
      await cache.markStale(key)
      t.equal(await cache.getOrSet(key, slow('of the reader'), options), 'old')
      t.equal(await cache.refresh(key, () => 'new', { ttlMs, tags: ['own'] }), 'new')
      t.match(await other.getEntry(key), { value: 'new', tags: ['own'] })
    })

    await scenario('readers whose loads store nothing do not starve a refresh', async (t, key) => {
      await cache.delete(key)
      let loads = 0
      const nothing = () => time.sleep(200).then(() => void loads++)
      const readers = [0, 1, 2, 3, 4, 5].map(async (ms) => {
        await time.sleep(ms)
        while (loads < 20 && (await cache.getOrSet(key, nothing, options)) === undefined);
      })
      await time.sleep(50)
      t.equal(await cache.refresh(key, () => 'new', options), 'new')
      await Promise.all(readers)
      t.strictSame([await other.get(key), loads < 5], ['new', true])
    })

    await scenario('a refresh stores nothing that it has loaded before an invalidation', async (t, key) => {
      for (const invalidate of [
        () => other.markStale(key),
        () => other.invalidateTag('pages'),
        () => other.delete(key),
      ]) {
        t.equal(await cache.refresh(key, () => invalidate().then(() => 'outdated'), options), 'outdated')
        t.equal(await other.get(key), undefined)
      }
    })

    await scenario('a refresh rejects if it cannot replace the value', async (t, key) => {
      const touching = t.captureFn(() => other.touch(key, { ttlMs }))
      await t.rejects(cache.refresh(key, touching), { code: 'RINGHOLD_LOAD_NOT_STORED' })
      t.equal(touching.calls.length, refreshTriesMax)
      await other.withLock('lock', () =>
        t.rejects(
          cache.refresh('lock', () => 1),
          { message: /holds a lock/ },
        ),
      )
    })

    await scenario('in an outage, both reject or fail open, and a mark becomes a late delete', async (t, key) => {
      const [strict, open] = [await world.connect(), await world.connect({ failOpen: true })]
      open.engine.events.on('error', () => {})
      for (const { name } of [strict, open]) for (const node of world.seedNames) network.cut(name, node)
      const calls = [strict, open].flatMap(({ cache }) => [cache.refresh(key, () => 'new'), cache.markStale(key)])
      const rejected = { reason: { retryable: true } }
      t.match(await Promise.allSettled(calls), [rejected, rejected, { value: 'new' }, { value: false }])
      for (const { name } of [strict, open]) for (const node of world.seedNames) network.heal(name, node)
      await world.waitFor(() => (open.engine.stats().lateDeletes > 0 ? 'the delete is queued' : undefined))
      t.equal(await other.exportEntry(key), undefined)
    })
  })
  t.strictSame(oracle.breaches, [])
})

test('no outdated value becomes fresh while connections break', async (t) => {
  const rounds = [[{ type: 'reset-clients', at: 0, share: 0.02, ms: 1_000 }]] as const
  const { oracle, counts } = await runPlan({ ...fleet, rounds, hasLoads: true })
  t.strictSame(oracle.breaches, [])
  t.ok(counts.has('refresh') && counts.has('markStale'))
})

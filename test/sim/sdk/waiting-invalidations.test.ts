/** An invalidation has failed open and waits for its retry, while the nodes still have the entries that it covers. */

import type { Cache } from '#sdk/cache.js'
import { test } from '#tap'
import { type Application, type ApplicationOptions, checking } from './application.ts'
import { failed, offer } from './open-load.ts'
import { simulate } from './sdk-world.ts'

const tagged = { tags: ['old'] }
const roundTripMs = 6

async function failInvalidation(client: Application): Promise<void> {
  client.failsInvalidations = true
  await client.cache.invalidateTag('old', { failOpen: true })
}

test('while an invalidation waits', async (t) => {
  const { oracle } = await simulate({ seed: 1, nodes: 3, copies: 2, latencyMs: [3, 3] }, async (world) => {
    const { time } = world
    const scenario = (
      title: string,
      run: (st: typeof t, client: Application, cache: Cache) => Promise<void>,
      options: ApplicationOptions = {},
    ) =>
      t.test(title, async (t) => {
        const client = await time.until(world.connect({ ...options, cache: `cache-${world.applications.length}` }))
        await time.until(run(t, client, client.cache))
        await time.until(client.engine.destroy())
      })

    for (const options of [{}, { nearCache: {} }, ...Object.values(checking), { routing: 'forwarded' }] as const) {
      await scenario(
        `reads miss the covered entries at once, and find the others (${JSON.stringify(options)})`,
        async (t, client, cache) => {
          await Promise.all([cache.set('a', 1, tagged), cache.set('b', 2, { tags: ['other'] })])
          await cache.getMany(['a', 'b'])
          await failInvalidation(client)
          const sinceMs = time.nowMs
          const read = (key: string) =>
            Promise.all([cache.get(key), cache.has(key), cache.getMany([key]), cache.getOrSet(key, () => 9, tagged)])
          t.strictSame(await read('a'), [undefined, false, [undefined], 9])
          t.strictSame(await read('b'), [2, true, [2], 2])
          t.equal(await cache.getOrSet('c', () => 3, tagged), 3)
          t.ok(time.nowMs - sinceMs <= 8 * roundTripMs)
          t.equal(client.engine.stats().lateInvalidations, 1)
        },
        options,
      )
    }

    await scenario('writes, busy keys and locks go on if their entries are not covered', async (t, client, cache) => {
      await cache.set('replaced', 1, tagged)
      await failInvalidation(client)
      const hash = cache.hash('hash', 'number')
      const [lock, ...loads] = await Promise.all([
        cache.withLock('lock', () => time.sleep(1_000), { ttlMs: 300 }),
        offer(world, 400, 1, () => cache.increment('counter')),
        offer<unknown>(world, 400, 1, (at) => (at % 2 ? cache.take('mixed') : cache.set('mixed', at))),
        offer<unknown>(world, 400, 1, (at) => (at % 2 ? hash.get('n') : hash.increment('n'))),
        offer<unknown>(world, 2, 0, (at) => (at ? cache.update('replaced', Number) : cache.set('replaced', 2))),
      ])
      t.ok(lock.acquired)
      t.strictSame(failed(loads.flat()), [])
      t.ok(loads.flat().every(({ tookMs }) => tookMs < 20 * roundTripMs))
      t.ok(loads[1].every(({ value }, at) => at % 2 === 0 || value === at - 1))
      t.ok(loads[2].every(({ value }, at) => at % 2 === 0 || value === (at + 1) / 2))
      t.strictSame(await cache.getMany(['counter', 'replaced']), [400, 2])
    })

    await scenario(
      'a call with the tag, or one that builds on a covered entry, follows it',
      async (t, client, cache) => {
        await cache.setMany(Object.entries({ a: 5, b: 5, c: 5, d: 5 }), tagged)
        await cache.hash('e').set({ old: 'field' }, tagged)
        await failInvalidation(client)
        const calls = Promise.all([
          cache.increment('a').then(({ value }) => value),
          cache.getAndTouch('b', { ttlMs: null }),
          cache.set('c', 1, { ifAbsent: true }).then(({ stored }) => stored),
          cache.update<number>('d', (value = 0) => value + 1),
          cache.hash('e').get('old'),
          cache.set('f', 0).then(({ stored }) => stored),
          cache.set('f', 1, tagged).then(({ stored }) => stored),
          cache.get('f'),
          cache
            .memberSet('g')
            .add('new', tagged)
            .then(({ stored }) => stored),
        ])
        await time.sleep(500)
        client.failsInvalidations = false
        t.strictSame(await calls, [1, undefined, true, 1, undefined, true, true, 1, true])
        await time.sleep(500)
        t.strictSame(await cache.getMany([...'acdf']), [1, 1, 1, 1])
        t.ok(await cache.memberSet('g').has('new'))
      },
    )

    await scenario('a later caller does not get a value that was loaded before it', async (t, client, cache) => {
      const options = { tags: () => tagged.tags }
      const first = cache.getOrSet('a', () => time.sleep(300).then(() => 'before'), options)
      await time.sleep(50)
      await failInvalidation(client)
      t.strictSame(await Promise.all([first, cache.getOrSet('a', () => 'after', options)]), ['before', 'after'])
    })

    await scenario('the next call starts its retry', async (t, client, cache) => {
      await failInvalidation(client)
      client.failsInvalidations = false
      for (const key of 'abcd') await cache.get(key)
      t.equal(client.engine.stats().lateInvalidations, 0)
    })

    await scenario('a collection is checked once, until another tag waits', async (t, client, cache) => {
      const hash = cache.hash('a')
      await hash.set({ small: 'value', large: 'x'.repeat(50_000) }, { tags: ['next'] })
      await failInvalidation(client)
      const { bytes } = client
      void hash.get('small', { timeoutMs: 1, failOpen: true })
      for (let at = 0; at < 5; at++) t.equal(await hash.get('small'), 'value')
      t.ok(client.bytes - bytes < 2 * 50_000)
      await cache.invalidateTag('next', { failOpen: true })
      t.equal(await hash.get('small', { failOpen: true }), undefined)
    })

    await scenario('a hedged read misses a covered entry too', async (t, client, cache) => {
      const keys = [...'abcdefghijklmnop'].filter((key) => client.engine.fleet.ownerOf(key) === 'node-1').slice(0, 2)
      await cache.setMany(keys.map((key, at) => [key, at, at === 0 ? tagged : {}] as const))
      await failInvalidation(client)
      world.network.cut('node-1', client.name)
      t.strictSame(await cache.getMany(keys), [undefined, 1])
      t.equal(client.engine.stats().hedgeWins, 2)
      world.network.heal('node-1', client.name)
    })
  })
  t.strictSame(oracle.breaches, [])
})

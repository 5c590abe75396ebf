/** The near cache of a real client. Virtual time makes its hits exact. */

import { Doorkeeper, generationKeysMax } from '#sdk/near-cache/doorkeeper.js'
import { test } from '#tap'
import { checking } from './application.ts'
import { runOutages } from './outages.ts'
import { simulate } from './sdk-world.ts'

const keysOf = (prefix: string, length: number) => Array.from({ length }, (_, at) => `${prefix}${100 + at}`)
const value = { rows: [{ text: 'x'.repeat(700) }] }

test('a full near cache admits only the keys that are read again', async (t) => {
  const { oracle } = await simulate({ seed: 1, nodes: 1, copies: 1, latencyMs: [3, 3] }, async (world) => {
    const run = async () => {
      const { cache, engine } = await world.connect({ nearCache: { bytesMax: 10_000 } })
      const writer = (await world.connect()).cache
      const [hot, cold, next] = [keysOf('h', 10), keysOf('c', 40), keysOf('n', 10)]
      const hitsOf = async (keys: string[]) => {
        const before = engine.stats().nearCache.hits
        await cache.getMany(keys)
        return engine.stats().nearCache.hits - before
      }
      for (const key of [...hot, ...cold, ...next, 'a', 'b']) await writer.set(key, value, { ttlMs: 60_000 })
      t.strictSame([await hitsOf(hot), await hitsOf(hot)], [0, 10], 'until it is full, one read is enough')
      t.strictSame([await hitsOf(cold), await hitsOf(cold), await hitsOf(hot)], [0, 0, 10], 'scans evict nothing')

      const controller = new AbortController()
      const aborted = cache.getOrSetMany(hot, () => ({}), { signal: controller.signal }).catch(({ name }) => name)
      controller.abort()
      t.equal(await aborted, 'AbortError', 'a call with only near hits can be aborted')

      const entry = await cache.getEntry<typeof value>('a')
      t.ok(Number(entry?.ttlMs) > 59_000, 'a refused value has its TTL')
      for (const refused of [entry?.value, await cache.getOrSet('b', () => value)] as (typeof value)[]) {
        t.strictSame(refused, value)
        t.ok([refused, refused.rows, refused.rows[0]].every(Object.isFrozen), 'and is frozen')
      }
      await writer.set('bytes', Buffer.alloc(700, 1))
      t.strictSame(await cache.get('bytes'), Buffer.alloc(700, 1))

      await writer.set('h100', 'y'.repeat(700))
      await world.time.sleep(1)
      t.equal(await cache.get('h100'), 'y'.repeat(700))
      t.equal(await hitsOf(hot), 10, 'a changed value keeps its place')
      t.strictSame([await hitsOf(next), await hitsOf(next), await hitsOf(next)], [0, 0, 10], 'a new working set enters')
    }
    await world.time.until(run())
  })
  t.strictSame(oracle.breaches, [])
})

test('the doorkeeper of a very large near cache forgets keys at its limit', async (t) => {
  const doorkeeper = new Doorkeeper(2 ** 40)
  for (let at = 0; at <= 2 * generationKeysMax; at++) doorkeeper.admits(2 * at, 300)
  t.strictSame([doorkeeper.admits(2 * generationKeysMax, 300), doorkeeper.admits(0, 300)], [true, false])
})

test('with ttlMs 0, every read gives the result of a plain read, and shares an unchanged value', async (t) => {
  const { oracle } = await simulate({ seed: 1, nodes: 1, copies: 1, latencyMs: [3, 3] }, async (world) => {
    const run = async () => {
      const { cache, engine } = await world.connect({ nearCache: { ttlMs: 0 }, streams: 2 })
      const plain = (await world.connect()).cache
      await cache.get('opens the connection')
      const steps = {
        set: () => plain.set('key', value, { ttlMs: 60_000, tags: ['tag'] }),
        touch: () => plain.touch('key', { ttlMs: 30_000 }),
        invalidateTag: () => plain.invalidateTag('tag'),
        bytes: () => plain.set('key', Buffer.from('bytes')),
        null: () => plain.set('key', null),
        delete: () => plain.delete('key'),
        'a cached miss': () => plain.getOrSet('key', () => undefined, { missingTtlMs: 500 }),
        expiry: () => world.time.sleep(500),
        load: () => plain.getOrSet('key', () => value, { ttlMs: 500, staleMs: 60_000 }),
        staleness: () => world.time.sleep(500),
      }
      for (const [name, step] of Object.entries(steps)) {
        await step()
        for (const read of ['first', 'second']) {
          const [found, wanted] = await Promise.all([cache.lookup('key'), plain.lookup('key')])
          t.strictSame(found, wanted, `the ${read} read after ${name}`)
        }
      }
      const reload = () => world.time.sleep(100).then(() => ({ rows: [] }))
      t.strictSame(await cache.getOrSet('key', reload, { ttlMs: 500, staleMs: 60_000 }), value, 'a stale value')

      await plain.set('shared', value)
      const first = await cache.get<typeof value>('shared')
      const [before, { logicalTime }] = [engine.stats().nearCache, engine.near]
      const reads = [cache.get('shared'), cache.getMany(['shared']), cache.getOrSetMany(['shared'], () => ({}))]
      for (const each of (await Promise.all(reads)).flat()) t.equal(each, first)
      t.ok(Object.isFrozen(first?.rows[0]))
      t.match(engine.stats().nearCache, { hits: 0, unchanged: before.unchanged + reads.length })
      await plain.delete('shared')
      t.equal(await cache.get('shared'), undefined)
      t.equal(engine.near.logicalTime, logicalTime, 'the node sends no invalidation')
    }
    await world.time.until(run())
  })
  t.strictSame(oracle.breaches, [])
})

test('with ttlMs 0, no removed value is served around an outage', async (t) => {
  const { oracle, applications } = await runOutages(3, checking['a near cache that is never stale'])
  t.strictSame(oracle.breaches, [])
  t.ok(applications.some(({ engine }) => engine.stats().nearCache.unchanged > 0))
})

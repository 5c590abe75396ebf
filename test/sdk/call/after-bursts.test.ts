/** The calls on a whole cache use another connection, and must not overtake the writes of a burst. */

import type { Cache } from '#sdk/cache.js'
import { prefixSearchesMax } from '#sdk/listing.js'
import { test } from '#tap'
import { failed, timed } from '../../sim/sdk/open-load.ts'
import { virtualClient } from './virtual-client.ts'

type Start = (cache: Cache) => Promise<unknown>

const keysOf = (length: number) => Array.from({ length }, (_, at) => `row:${at}`)
const tags = ['rows']
const sets =
  (count: number, value: unknown = 1): Start =>
  (cache) =>
    Promise.all(keysOf(count).map((key) => cache.set(key, value, { tags })))
const setMany: Start = (cache) =>
  cache.setMany(
    keysOf(1_000).map((key) => [key, 1]),
    { tags },
  )
const invalidate: Start = (cache) => cache.invalidateTag('rows')

/** Returns how many commands were unfinished when the last HTTP request of `next` was sent. */
async function overtaken(burst: Start, next: Start, { stuckKey = '', isConnected = true, pauseMs = 0 } = {}) {
  const { time, client, node, engine } = await virtualClient({ hedgeAfterMs: 0 }, isConnected)
  let unfinished: number | undefined
  const exchange = async () => {
    unfinished = engine.calls.inFlight.calls + engine.calls.backlog.calls
    return { type: 'answered', reply: { status: 204 } }
  }
  Object.assign(node, { commandMs: 0.1, stuckKey, exchange })
  const writes = timed(time, () => burst(client))
  if (pauseMs > 0) await time.until(time.sleep(pauseMs))
  await time.until(Promise.all([writes, next(client)]))
  await time.until(engine.close(5_000))
  return unfinished
}

test('an invalidation waits for every kind of burst, but not for a smaller job', async (t) => {
  t.equal(await overtaken(sets(999), invalidate), 999)
  t.equal(await overtaken(sets(1_000), invalidate), 0)
  t.equal(await overtaken(sets(4, Buffer.alloc(1_048_576)), invalidate), 0, '4 MiB')
  t.equal(await overtaken(sets(1_000), invalidate, { pauseMs: 30 }), 0, 'in a later iteration')
  t.equal(await overtaken(sets(1_000), invalidate, { stuckKey: 'row:0' }), 0, 'its first write')
  t.equal(await overtaken(sets(1_000), invalidate, { isConnected: false }), 0, 'before the first topology')
  t.equal(await overtaken(setMany, invalidate), 0, 'the first keys of a setMany')
  const twice: Start = (cache) => Promise.all([invalidate(cache), sets(50)(cache), invalidate(cache)])
  t.equal(await overtaken(sets(1_000), twice), 0, 'the writes between two invalidations')
})

test('each call waits only for the writes that match its tag or prefix', async (t) => {
  const calls: Record<string, (prefix: string) => Start> = {
    clear: (prefix) => (cache) => cache.clear({ prefix }),
    count: (prefix) => (cache) => cache.count({ prefix }),
    keys: (prefix) => (cache) => cache.keys({ prefix }).next(),
    invalidateTag: (prefix) => (cache) => cache.invalidateTag(`${prefix}s`),
  }
  for (const [name, callOf] of Object.entries(calls)) {
    t.equal(await overtaken(sets(1_000), callOf('row')), 0, name)
    t.equal(await overtaken(sets(1_000), callOf('page')), 1_000, `${name} of other entries`)
  }
  t.equal(await overtaken(sets(1_000), (cache) => cache.clear()), 0)
  t.equal(await overtaken(setMany, (cache) => cache.count()), 1_000, 'a listing can watch a multi-key call')
})

test('close waits for a burst below the in-flight limit', async (t) => {
  const { time, client, node, engine } = await virtualClient({ hedgeAfterMs: 0 })
  node.commandMs = 1
  const writes = Promise.all(keysOf(1_000).map((key) => timed(time, () => client.set(key, 1))))
  await time.until(engine.close(100, true))
  t.equal(failed(await writes).length, 0)
})

test('further calls with a prefix in one iteration wait for the whole cache', async (t) => {
  const counts =
    (length: number): Start =>
    (cache) =>
      Promise.all(Array.from({ length }, () => cache.count({ prefix: 'page' })))
  t.equal(await overtaken(sets(1_000), counts(prefixSearchesMax)), 1_000)
  t.equal(await overtaken(sets(1_000), counts(prefixSearchesMax + 1)), 0)
})

test('an invalidation whose timeout passes behind a burst rejects, but is still sent', async (t) => {
  const hasty: Start = (cache) =>
    t.rejects(cache.invalidateTag('rows', { timeoutMs: 10 }), { code: 'RINGHOLD_TIMEOUT', executed: 'unknown' })
  t.equal(await overtaken(sets(1_000), hasty), 0)
  const small: Start = (cache) => Promise.all([cache.getMany(keysOf(1_000)), cache.setMany([['a', 1]], { tags })])
  t.equal(await overtaken(small, hasty), 0, 'a small setMany in a burst does not suspend the timeout')
  const same: Start = (cache) => cache.invalidateTag('rows', { timeoutMs: 2_000 })
  const stuck: Start = (cache) => Promise.all(keysOf(1_000).map((key) => cache.set(key, 1, { tags, timeoutMs: 2_000 })))
  t.equal(
    await overtaken(stuck, same, { stuckKey: 'row:9' }),
    0,
    'a stuck write with the same timeout does not fail it',
  )
})

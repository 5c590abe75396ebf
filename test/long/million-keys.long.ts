/**
 * Tests a cache of a million keys on three node processes. Clearing and tag invalidation must take constant time, and
 * listing must finish within its time limit.
 */
import { Ringhold } from '@ringhold/sdk'
import { test } from 'tap'
import { Fleet } from '#chaos/fleet.js'
import { patienceMs } from '#support/until.js'
import { stopwatch } from '../stopwatch.ts'

const entries = 1_000_000
const tagged = 50_000
const batchSize = 20_000
const constantTimeMs = 50
const listingMs = 10_000
const timeoutMs = patienceMs

test('a million keys are listed within 10 s and cleared within 50 ms, and none reappears', {
  timeout: 10 * patienceMs,
}, async (t) => {
  const fleet = await Fleet.start({ size: 3, memory: '1GiB' })
  t.teardown(() => fleet.end())
  await using client = await Ringhold.connect({ nodes: fleet.urls, timeoutMs })
  const keyOf = (at: number) => `user:${at}`
  const fill = async (count: number, options: { readonly tags?: readonly string[] }) => {
    for (let from = 0; from < count; from += batchSize)
      await client.setMany(Array.from({ length: batchSize }, (_, at) => [keyOf(from + at), at, options] as const))
  }
  /** Reads 20 evenly spaced keys through every node, and returns the number of hits. */
  const found = async (count: number) => {
    const keys = Array.from({ length: 20 }, (_, at) => keyOf(Math.floor((at * count) / 20)))
    const asked = fleet.urls.flatMap((url) => keys.map((key) => fetch(`${url}/v1/caches/default/keys/${key}`)))
    return (await Promise.all(asked)).filter(({ status }) => status !== 404).length
  }

  await fill(tagged, { tags: ['list'] })
  t.equal(await found(tagged), 60)
  const invalidation = stopwatch(t)
  await client.invalidateTag('list')
  const invalidatedMs = invalidation()
  t.equal(await found(tagged), 0)
  t.ok(invalidatedMs <= constantTimeMs, `${tagged} entries invalidated in ${Math.round(invalidatedMs)} ms`)

  await fill(entries, {})
  const listing = stopwatch(t)
  const seen = new Set<string>()
  for await (const key of client.keys()) seen.add(key)
  const listedMs = listing()
  t.equal(seen.size, entries)
  t.ok(listedMs <= listingMs, `listed in ${Math.round(listedMs)} ms`)

  t.equal(await found(entries), 60)
  const clearing = stopwatch(t)
  await client.clear()
  const clearedMs = clearing()
  t.equal(await found(entries), 0)
  t.ok(clearedMs <= constantTimeMs, `cleared in ${Math.round(clearedMs)} ms`)

  fleet.spawn(3)
  await fleet.settle()
  await fleet.kill(0)
  fleet.spawn(0)
  await fleet.settle()
  t.equal(await client.count({ timeoutMs }), 0)
  t.equal(await found(entries), 0)
})

/**
 * Tests a cache of a million keys on three node processes. Clearing and tag invalidation must not visit the entries, so
 * they cost the nodes a small share of the CPU time that it takes to do so. The test reads that time from /proc.
 */
import { readFileSync } from 'node:fs'
import { Ringhold } from '@ringhold/sdk'
import { Fleet } from '#chaos/fleet.ts'
import { patienceMs } from '#support/until.ts'
import { test } from '#tap'

const entries = 1_000_000
const tagged = 50_000
const batchSize = 20_000
const timeoutMs = patienceMs

test('a million keys are listed, are cleared without being visited, and none reappears', {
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

  /** Returns the CPU time in milliseconds that the nodes' main threads use during an action. */
  const cpuMsOf = async (action: () => Promise<unknown>) => {
    const times = () => fleet.running.map(({ child }) => readFileSync(`/proc/${child.pid}/schedstat`, 'utf8'))
    const totalMs = () => times().reduce((sum, text) => sum + Number.parseInt(text, 10) / 1e6, 0)
    const beforeMs = totalMs()
    await action()
    return Math.round(totalMs() - beforeMs)
  }

  const filledMs = await cpuMsOf(() => fill(tagged, { tags: ['list'] }))
  t.equal(await found(tagged), 60)
  const invalidatedMs = await cpuMsOf(() => client.invalidateTag('list'))
  t.equal(await found(tagged), 0)
  t.ok(invalidatedMs <= filledMs / 10, `${tagged} entries stored in ${filledMs} ms, invalidated in ${invalidatedMs} ms`)

  await fill(entries, {})
  const seen = new Set<string>()
  const listedMs = await cpuMsOf(async () => {
    for await (const key of client.keys()) seen.add(key)
  })
  t.equal(seen.size, entries)

  t.equal(await found(entries), 60)
  const clearedMs = await cpuMsOf(() => client.clear())
  t.equal(await found(entries), 0)
  t.ok(clearedMs <= listedMs / 10, `${entries} entries listed in ${listedMs} ms, cleared in ${clearedMs} ms`)

  fleet.spawn(3)
  await fleet.settle()
  await fleet.kill(0)
  fleet.spawn(0)
  await fleet.settle()
  t.equal(await client.count({ timeoutMs }), 0)
  t.equal(await found(entries), 0)
})

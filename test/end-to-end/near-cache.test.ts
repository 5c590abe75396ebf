/**
 * Checks that a near cache sees every concurrent write, including when the node that sends the invalidations is killed,
 * and prints its longest lag. test/sdk/near-cache/invalidation-stream.test.ts asserts the bound, in virtual time.
 */
import { setTimeout as pause } from 'node:timers/promises'
import { Fleet } from '#chaos/fleet.ts'
import { Ringhold } from '#sdk/index.js'
import { patienceMs, until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { seed } from '../seed.ts'
import { seededRandom } from '../sim/random.ts'

const keys = Array.from({ length: 10 }, (_, index) => `key-${index}`)
/** A run continues until it has exceeded these numbers of near-cache hits and writes. */
const hitsMin = 5_000
const writesMin = 200

/** Writes and reads concurrently while `meanwhile` runs. Each key's writer waits until the reader has seen its value. */
async function compare(t: Test, fleet: Fleet, meanwhile: () => Promise<void>): Promise<void> {
  const options = { nodes: fleet.urls, timeoutMs: patienceMs, connectTimeoutMs: patienceMs }
  await using writer = await Ringhold.connect(options)
  // The entries outlive the test, so a lost invalidation is never made up for.
  await using reader = await Ringhold.connect({ ...options, nearCache: { ttlMs: 10 * patienceMs } })
  const hits = () => reader.stats().nearCache.hits
  const seen = new Map<string, unknown>()
  let writes = 0
  let lagMs = 0
  let isEnough = false
  let isOver = false
  const write = async (key: string, index: number) => {
    const random = seededRandom(seed + index)
    while (!isEnough) {
      const value = `${t.name} ${++writes}`
      await writer.set(key, value)
      const writtenMs = performance.now()
      await until(() => seen.get(key) === value, `the reader sees "${value}" in ${key}`)
      lagMs = Math.max(lagMs, performance.now() - writtenMs)
      await pause(100 * random())
    }
  }
  const read = async () => {
    while (!isOver) {
      for (const key of keys) seen.set(key, await reader.get(key))
      await pause(1)
    }
  }
  const direct = async () => {
    await until(() => hits() > keys.length, 'the near cache is in use')
    await meanwhile()
    await until(() => writes > writesMin && hits() > hitsMin, 'there are enough writes and near-cache hits')
    isEnough = true
  }
  const writing = Promise.all([...keys.map(write), direct()]).finally(() => {
    isEnough = true
    isOver = true
  })
  await t.resolves(Promise.all([writing, read()]), 'the reader sees every value')
  t.comment(`the longest lag was ${Math.round(lagMs)} ms`)
}

test('a near cache sees every write of another client', { timeout: 5 * patienceMs }, async (t) => {
  const fleet = await Fleet.start({ size: 3 })
  t.teardown(() => fleet.end())
  await t.test('with concurrent writers', (t) => compare(t, fleet, async () => {}))
  await t.test('with the owner of the keys killed', (t) => compare(t, fleet, () => fleet.kill(1)))
})

/**
 * Checks the near cache's staleness bound under concurrent writes, including when the node that sends the invalidations
 * is killed. Each key has one writer that stores an increasing counter, so a value reveals when it was overwritten.
 */
import { type Test, test } from 'tap'
import { Fleet } from '#chaos/fleet.js'
import { Ringhold } from '#sdk/index.js'
import { staleMsMax } from '#sdk/transport/invalidation-stream.js'
import { patienceMs, until } from '#support/until.js'

const keys = Array.from({ length: 10 }, (_, index) => `key-${index}`)
/** A run continues until it has exceeded these numbers of near-cache hits and writes. */
const hitsMin = 5_000
const writesMin = 200

/** Writes and reads concurrently while `meanwhile` runs, and asserts that no read exceeded the staleness bound. */
async function compare(t: Test, fleet: Fleet, meanwhile: () => Promise<void>): Promise<void> {
  const options = { nodes: fleet.urls, timeoutMs: patienceMs, connectTimeoutMs: patienceMs }
  await using writer = await Ringhold.connect(options)
  await using reader = await Ringhold.connect({ ...options, nearCache: {} })
  /** For each key, the time at which each counter value was acknowledged. */
  const written = new Map(keys.map((key) => [key, [] as number[]]))
  let writes = 0
  let isOver = false
  const write = async (key: string) => {
    const times = written.get(key) as number[]
    while (!isOver) {
      await writer.set(key, times.length)
      times.push(performance.now())
      writes++
      await new Promise((resolve) => setTimeout(resolve, 100 * Math.random()))
    }
  }
  const stale: string[] = []
  const read = async () => {
    while (!isOver) {
      for (const key of keys) {
        const begunMs = performance.now()
        const count = (await reader.get<number>(key)) ?? -1
        const overwrittenMs = (written.get(key) as number[])[count + 1] ?? Number.POSITIVE_INFINITY
        if (begunMs - overwrittenMs > staleMsMax) stale.push(`${key}: ${count}, ${begunMs - overwrittenMs} ms`)
      }
      await new Promise((resolve) => setTimeout(resolve, 1))
    }
  }
  const work = Promise.all([...keys.map(write), read()])
  await meanwhile()
  await until(
    () => writes > writesMin && reader.stats().nearCache.hits > hitsMin,
    'there are enough writes and near-cache hits',
  )
  isOver = true
  await work
  t.strictSame(stale, [])
}

test('near-cache reads never exceed the documented staleness bound', { timeout: 5 * patienceMs }, async (t) => {
  const fleet = await Fleet.start({ size: 3 })
  t.teardown(() => fleet.end())
  await t.test('with concurrent writers', (t) => compare(t, fleet, async () => {}))
  await t.test('with the owner of the keys killed', (t) => compare(t, fleet, () => fleet.kill(1)))
})

/**
 * The load process of the memory benchmark. Its workers write, read and delete values of all sizes, and verify every
 * read.
 */
import { randomFillSync } from 'node:crypto'
import { Ringhold } from '@ringhold/sdk'
import { restCache } from './rest-cache.js'

const valueBytesMax = 1_048_576
/**
 * Every value is a slice of this random buffer at an offset derived from its key, so reads can be verified without
 * tracking writes.
 */
const pattern = randomFillSync(Buffer.allocUnsafe(2 * valueBytesMax))

process.on('disconnect', () => process.exit())
process.once('message', async ({ urls, clients: count, inFlight, transport, seconds, keysMax }) => {
  const clients = await Promise.all(
    Array.from({ length: count }, () =>
      transport === 'rest' ? restCache(urls) : Ringhold.connect({ nodes: urls, transport, timeoutMs: 10_000 }),
    ),
  )
  const counts = { operations: 0, hits: 0, wrong: 0, failed: 0 }
  const endMs = performance.now() + seconds * 1_000
  const workers = clients.flatMap((cache) =>
    Array.from({ length: inFlight }, () => work(cache, { endMs, counts, keysMax })),
  )
  await Promise.all(workers)
  process.send(counts)
})

async function work(cache, { endMs, counts, keysMax }) {
  while (performance.now() < endMs) {
    const number = Math.floor(Math.random() * keysMax)
    try {
      await operate(cache, number, counts)
      counts.operations++
    } catch (error) {
      if (counts.failed++ === 0) console.error(error)
    }
  }
}

async function operate(cache, number, counts) {
  const key = `key:${number}`
  const at = (number * 7_919) % valueBytesMax
  const draw = Math.random()
  if (draw < 0.5) {
    const options = Math.random() < 0.2 ? { ttlMs: 1 + Math.floor(Math.random() * 3_000) } : {}
    await cache.set(key, pattern.subarray(at, at + sizeOf()), options)
  } else if (draw < 0.92) {
    const value = await cache.get(key)
    if (value === undefined) return
    counts.hits++
    if (!pattern.subarray(at, at + value.length).equals(value)) counts.wrong++
  } else await cache.delete(key)
}

/** Returns a random value size. One in 16 is the maximum. Half of the rest are log-uniform and half are uniform. */
function sizeOf() {
  if (Math.random() < 1 / 16) return valueBytesMax
  const share = Math.random()
  return Math.random() < 0.5 ? Math.floor(valueBytesMax ** share) : 1 + Math.floor(share * valueBytesMax)
}

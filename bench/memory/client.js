/** A load process for the SDK and HTTP. Its workers write, read and delete values of all sizes, and verify every read. */
import { randomFillSync } from 'node:crypto'
import { Ringhold } from '@ringhold/sdk'
import { runLoad } from './load-process.js'
import { restCache } from './rest-cache.js'

await runLoad(
  async ({ name, urls, tls, clients: count, inFlight, transport, cache, memoryMiB, mayOverload }, counts) => {
    const valueMiB = cache === 'large' ? 8 : 1
    const valueBytesMax = valueMiB * 2 ** 20
    // Every value is a slice of this buffer at an offset derived from its key, so reads can be verified without tracking
    // writes.
    const pattern = randomFillSync(Buffer.allocUnsafe(2 * valueBytesMax))
    // A timeout fails a load that may not overload the nodes, so a slow machine must not cause one.
    const timeouts = { timeoutMs: 60_000, ...(!mayOverload && { connectTimeoutMs: 60_000 }) }
    const options = { nodes: urls, transport, cache, valueBytesMax, tls, ...timeouts }
    const clients = await Promise.all(
      Array.from({ length: count }, () => (transport === 'rest' ? restCache(urls, tls) : Ringhold.connect(options))),
    )

    async function operate(client) {
      const number = Math.floor((Math.random() * 4 * memoryMiB) / valueMiB)
      const key = `${name}:${number}`
      const at = (number * 7_919) % valueBytesMax
      const draw = Math.random()
      if (draw < 0.5) {
        const options = Math.random() < 0.2 ? { ttlMs: 1 + Math.floor(Math.random() * 3_000) } : {}
        await client.set(key, pattern.subarray(at, at + sizeOf(valueBytesMax)), options)
      } else if (draw < 0.92) {
        const value = await client.get(key)
        if (value === undefined) return
        counts.hits++
        if (!pattern.subarray(at, at + value.length).equals(value)) counts.problem('wrong', key)
      } else await client.delete(key)
    }

    const work = (client) =>
      operate(client).then(
        () => counts.operations++,
        (error) => counts.problem(['ECONNRESET', 'EPIPE'].includes(error.code) ? 'disconnects' : 'failed', error),
      )
    return clients.flatMap((client) => Array.from({ length: inFlight }, () => () => work(client)))
  },
)

/** Returns a random value size. One in 16 is the maximum. Half of the rest are log-uniform and half are uniform. */
function sizeOf(valueBytesMax) {
  if (Math.random() < 1 / 16) return valueBytesMax
  const share = Math.random()
  return Math.random() < 0.5 ? Math.floor(valueBytesMax ** share) : 1 + Math.floor(share * valueBytesMax)
}

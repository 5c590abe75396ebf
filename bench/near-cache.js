/**
 * `npm run bench -- near` measures awaited near-cache hits per second, compared with direct reads from the underlying
 * lru-cache.
 */
import { startNode } from '@ringhold/cache-node'
import { Ringhold } from '@ringhold/sdk'
import { LRUCache } from 'lru-cache'

const rounds = 5
const roundMs = 500
const keys = Array.from({ length: 1_000 }, (_, index) => `user:${index}`)

const node = await startNode({ port: 0, peerPort: 0, logLevel: 'silent' })
const cache = await Ringhold.connect({ nodes: [node.clientUrl], nearCache: {} })
const bare = new LRUCache({ maxSize: 2 ** 26 })
for (const key of keys) {
  await cache.set(key, { name: key })
  await cache.get(key)
  bare.set(key, { name: key }, { size: 1 })
}

/**
 * Returns awaited calls per second. It yields to the event loop regularly so that invalidation messages are still read.
 */
async function perSecond(get) {
  const startedMs = performance.now()
  let calls = 0
  while (performance.now() - startedMs < roundMs) {
    for (const key of keys) if ((await get(key)) === undefined) throw new Error(`${key} is missing`)
    calls += keys.length
    await new Promise(setImmediate)
  }
  return (1_000 * calls) / (performance.now() - startedMs)
}

const best = { 'near cache': 0, 'lru-cache, awaited': 0, 'lru-cache, an async function': 0 }
for (let round = 0; round < rounds; round++) {
  best['near cache'] = Math.max(best['near cache'], await perSecond((key) => cache.get(key)))
  best['lru-cache, awaited'] = Math.max(best['lru-cache, awaited'], await perSecond((key) => bare.get(key)))
  const get = async (key) => bare.get(key)
  best['lru-cache, an async function'] = Math.max(best['lru-cache, an async function'], await perSecond(get))
}
for (const [what, calls] of Object.entries(best))
  console.log(`${what.padEnd(30)} ${Math.round(calls).toLocaleString('en')} ops/s`)
const { hits, misses } = cache.stats().nearCache
console.log(`${hits} hits, ${misses} misses`)
await cache.close()
await node.stop()

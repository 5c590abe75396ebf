/** The near cache keeps frequently read values in process memory. Nodes send an invalidation when a value changes. */
import { Ringhold } from '@ringhold/sdk'

const nodes = process.env.NODES ?? 'http://127.0.0.1:7001'
const cache = await Ringhold.connect({ nodes, nearCache: { bytesMax: 16 * 1024 * 1024 } })
const other = await Ringhold.connect({ nodes })

await cache.set('settings', { theme: 'dark' })
for (let read = 1; read <= 1_000; read++) await cache.get('settings')
const { hits } = cache.stats().nearCache
console.log(hits > 900 ? 'nearly all reads hit the near cache' : `only ${hits} reads hit the near cache`) // → nearly all reads hit the near cache

await other.set('settings', { theme: 'light' })
// The invalidation usually arrives within milliseconds. The old value is served for one second at most.
while ((await cache.get('settings')).theme !== 'light') await new Promise((resolve) => setTimeout(resolve, 1))
console.log(await cache.get('settings')) // → { theme: 'light' }

await cache.close()
await other.close()

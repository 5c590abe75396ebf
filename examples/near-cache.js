/** The near cache keeps frequently read values in process memory. Nodes send an invalidation when a value changes. */
import { Ringhold } from '@ringhold/sdk'

const nodes = process.env.NODES ?? 'http://127.0.0.1:7001'
const client = await Ringhold.connect({ nodes, nearCache: { bytesMax: 16 * 1024 * 1024 } })
const other = await Ringhold.connect({ nodes })

await client.set('settings', { theme: 'dark' })
for (let read = 1; read <= 1_000; read++) await client.get('settings')
const { hits } = client.stats().nearCache
console.log(hits > 900 ? 'nearly all reads hit the near cache' : `only ${hits} reads hit the near cache`) // → nearly all reads hit the near cache

await other.set('settings', { theme: 'light' })
// The invalidation usually arrives within milliseconds. The old value is served for one second at most.
while ((await client.get('settings')).theme !== 'light') await new Promise((resolve) => setTimeout(resolve, 1))
console.log(await client.get('settings')) // → { theme: 'light' }

await client.close()
await other.close()

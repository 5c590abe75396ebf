/** Sets, gets and deletes a key. */
import { Ringhold } from '@ringhold/sdk'

const client = await Ringhold.connect({ nodes: process.env.NODES ?? 'http://127.0.0.1:7001' })

await client.set('user:42', { name: 'Ada' }, { ttlMs: 60_000 })
console.log(await client.get('user:42')) // → { name: 'Ada' }

await client.delete('user:42')
console.log(await client.get('user:42')) // → undefined

await client.close()

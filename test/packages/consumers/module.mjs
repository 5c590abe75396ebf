import { deepStrictEqual } from 'node:assert'
import { subscribe } from 'node:diagnostics_channel'
import { Ringhold, RingholdError } from '@ringhold/sdk'

const cache = await Ringhold.connect({ nodes: process.env.NODES })
await cache.set('greeting', { text: 'hello' })
await cache.count()
// POST requests use undici, but would also succeed with the SDK's fallback to node:http.
let hasUndici = false
subscribe('undici:request:create', () => {
  hasUndici = true
})
const posting = await Ringhold.connect({ nodes: process.env.NODES, transport: 'post' })
await posting.get('greeting')
await posting.close()
if (!hasUndici) console.log('The SDK could not load undici.')
const { text } = await cache.get('greeting')
// The later reads get copies of a hot value, first from a loop and then from generated code.
const row = { text: 'x'.repeat(300), parts: [{ at: new Date(0) }] }
await cache.set('row', row)
for (let read = 0; read < 200; read++) deepStrictEqual(await cache.get('row'), row)
if (cache.stats().hotValues.served < 150) console.log('The SDK has kept no hot value.')
const error = await cache.set('', 1).catch((error) => error)
console.log(error instanceof RingholdError ? text : error)
await cache.close()

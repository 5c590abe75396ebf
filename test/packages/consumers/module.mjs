import { subscribe } from 'node:diagnostics_channel'
import { Ringhold, RingholdError } from '@ringhold/sdk'

const cache = await Ringhold.connect({ nodes: process.env.NODES })
await cache.set('greeting', { text: 'hello' })
// This call loads undici. It would also succeed with the SDK's fallback to node:http.
let hasUndici = false
subscribe('undici:request:create', () => {
  hasUndici = true
})
await cache.count()
if (!hasUndici) console.log('The SDK could not load undici.')
const { text } = await cache.get('greeting')
const error = await cache.set('', 1).catch((error) => error)
console.log(error instanceof RingholdError ? text : error)
await cache.close()

import { Ringhold, RingholdError } from '@ringhold/sdk'

const cache = await Ringhold.connect({ nodes: process.env.NODES })
await cache.set('greeting', { text: 'hello' })
// This call loads undici.
await cache.count()
const { text } = await cache.get('greeting')
const error = await cache.set('', 1).catch((error) => error)
console.log(error instanceof RingholdError ? text : error)
await cache.close()

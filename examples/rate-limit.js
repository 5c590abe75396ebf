/** Limits each IP address to three requests per minute, counted across all application processes. */
import { once } from 'node:events'
import { Ringhold } from '@ringhold/sdk'
import { expressRateLimitStore } from '@ringhold/sdk/rate-limit'
import express from 'express'
import { rateLimit } from 'express-rate-limit'

const client = await Ringhold.connect({ nodes: process.env.NODES ?? 'http://127.0.0.1:7001' })
// With `failOpen`, each process applies the limit on its own while the fleet is unreachable.
const limits = client.cache('limits', { failOpen: true })
await limits.clear()

const app = express()
app.use(rateLimit({ windowMs: 60_000, limit: 3, store: expressRateLimitStore(limits) }))
app.get('/', (_, response) => response.send('hello'))
const server = app.listen(0, '127.0.0.1')
await once(server, 'listening')

const statuses = []
for (let request = 1; request <= 4; request++) {
  const { status } = await fetch(`http://127.0.0.1:${server.address().port}`)
  statuses.push(status)
}
console.log(statuses) // → [ 200, 200, 200, 429 ]

server.closeAllConnections()
server.close()
await client.close()

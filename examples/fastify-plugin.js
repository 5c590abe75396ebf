/** Registers the client as a Fastify plugin. It connects before the first request and closes with the application. */
import { ringholdPlugin } from '@ringhold/sdk/fastify'
import Fastify from 'fastify'

const app = Fastify()
app.register(ringholdPlugin, { nodes: process.env.NODES ?? 'http://127.0.0.1:7001' })

app.get('/products/:id', async ({ params }) =>
  app.ringhold.getOrSet(`product:${params.id}`, () => ({ id: params.id, price: 5 }), { ttlMs: 60_000 }),
)

// In an application: await app.listen({ port: 3000 })
const answer = await app.inject('/products/7')
console.log(answer.body) // → {"id":"7","price":5}

await app.close()

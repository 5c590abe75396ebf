/** The same application on the last @fastify/session that accepts connect-redis. `STORE` is `redis` or `ringhold`. */
import fastifyCookie from '@fastify/cookie'
import fastifySession from '@fastify/session'
import { sessionStore } from '@ringhold/sdk/session'
import { RedisStore } from 'connect-redis'
import Fastify from 'fastify'
import { client, redis } from './clients.mts'

declare module 'fastify' {
  interface Session {
    user?: string
  }
}

const store = process.env.STORE === 'redis' ? new RedisStore({ client: redis }) : sessionStore(client.cache('sessions'))
const cookie = { maxAge: 3_600_000, secure: false }
const app = Fastify()
await app.register(fastifyCookie)
await app.register(fastifySession, { secret: 's'.repeat(32), store, cookie, saveUninitialized: false })
app.post<{ Params: { user: string } }>('/login/:user', async (request) => {
  request.session.user = request.params.user
  return 'welcome'
})
app.post('/me', async ({ session }) => (session.user === undefined ? 'anonymous' : `${session.user} has 0`))
app.post('/logout', async ({ session }) => {
  await session.destroy()
  return 'goodbye'
})
console.log(new URL(await app.listen({ port: 0, host: '127.0.0.1' })).port)

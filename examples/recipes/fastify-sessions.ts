// Registers @fastify/session for only some routes. Importing Ringhold's plugin adds `ringhold` to Fastify's types.
import fastifyCookie from '@fastify/cookie'
import fastifySession from '@fastify/session'
import type { Ringhold } from '@ringhold/sdk'
import { ringholdPlugin } from '@ringhold/sdk/fastify'
import { sessionStore } from '@ringhold/sdk/session'
import Fastify from 'fastify'

declare const client: Ringhold

// Adapters take an untyped cache, so a session's fields are declared in the library's own interface.
declare module 'fastify' {
  interface Session {
    userId?: string
  }
}

const app = Fastify()
await app.register(ringholdPlugin, { client })
await app.register(fastifyCookie)
// Only the routes in this scope depend on the session store, so the others keep working in an outage.
await app.register(async (account) => {
  await account.register(fastifySession, {
    secret: process.env.SESSION_SECRET ?? '', // must have at least 32 characters
    cookie: { secure: 'auto', maxAge: 30 * 60_000 },
    store: sessionStore(app.ringhold.cache('sessions')),
    saveUninitialized: false, // stores nothing for anonymous visitors
  })
  account.get('/me', async (request) => ({ userId: request.session.userId }))
})

/** An application with rolling sessions, which prints its port. `STORE` is `redis`, `ringhold` or `both`. */
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { promisify } from 'node:util'
import { sessionStore } from '@ringhold/sdk/session'
import { RedisStore } from 'connect-redis'
import express from 'express'
import session from 'express-session'
import { client, redis } from './clients.mts'

declare module 'express-session' {
  interface SessionData {
    user: string
    items: number
  }
}

async function storeOf(name: string | undefined): Promise<session.Store> {
  if (name === 'redis') return new RedisStore({ client: redis })
  if (name === 'ringhold') return sessionStore(client.cache('sessions'), { Store: session.Store })
  // The test writes this file from the guide.
  return (await import('./printed-store.mts')).store
}

const store = await storeOf(process.env.STORE)
const cookie = { maxAge: 3_600_000 }
const app = express()
app.use(session({ secret: 'secret', store, cookie, rolling: true, resave: false, saveUninitialized: false }))
app.post('/login/:user', async (request, response) => {
  await promisify(request.session.regenerate).call(request.session)
  Object.assign(request.session, { user: request.params.user, items: 0 })
  response.send('welcome')
})
app.post('/me', ({ session }, response) => {
  response.send(session.user === undefined ? 'anonymous' : `${session.user} has ${session.items}`)
})
// The headers say that the session has been read. It is saved when the visitor has ended the request's body.
app.post('/add', async (request, response) => {
  response.flushHeaders()
  await text(request)
  if (request.session.items !== undefined) request.session.items++
  response.end('added')
})
app.post('/logout', async ({ session }, response) => {
  await promisify(session.destroy).call(session)
  response.send('goodbye')
})
const server = app.listen(0, '127.0.0.1', () => console.log((server.address() as AddressInfo).port))

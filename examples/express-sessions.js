/** Stores Express sessions in Ringhold, so that any application process can handle the next request. */
import { once } from 'node:events'
import { Ringhold } from '@ringhold/sdk'
import { sessionStore } from '@ringhold/sdk/session'
import express from 'express'
import session from 'express-session'

const client = await Ringhold.connect({ nodes: process.env.NODES ?? 'http://127.0.0.1:7001' })

/** Starts an Express app. Each app simulates a separate process. */
function newApp() {
  const app = express()
  const store = sessionStore(client.cache('sessions'), { Store: session.Store })
  app.use(session({ secret: 'change me', store, resave: false, saveUninitialized: false }))
  app.get('/', (request, response) => {
    request.session.visits = (request.session.visits ?? 0) + 1
    response.send(`visit ${request.session.visits}`)
  })
  return app.listen(0, '127.0.0.1')
}

let cookie = ''
for (const startApp of [newApp, newApp]) {
  const server = startApp()
  await once(server, 'listening')
  const answer = await fetch(`http://127.0.0.1:${server.address().port}`, { headers: { cookie } })
  cookie ||= answer.headers.get('set-cookie').split(';')[0]
  console.log(await answer.text()) // → visit 1 → visit 2
  server.closeAllConnections()
  server.close()
}
await client.close()

/** Tests the session store with the real express-session and @fastify/session libraries. */
import fastifyCookie from '@fastify/cookie'
import fastifySession from '@fastify/session'
import { sessionStore } from '@ringhold/sdk/session'
import express from 'express'
import session from 'express-session'
import Fastify from 'fastify'
import { expect, test } from 'vitest'
import { all, Browser, emptyCache, serve } from './support.js'

/** The lifetime of the session cookie in milliseconds. */
const maxAge = 60_000

test('express-session', async () => {
  const cache = emptyCache()
  const store = sessionStore(cache, { Store: session.Store })
  const app = express()
  const options = { secret: 'secret', resave: false, saveUninitialized: false, rolling: true, cookie: { maxAge } }
  app.use(session({ ...options, store }))
  app.get('/visit', (request, response) => {
    request.session.visits = (request.session.visits ?? 0) + 1
    response.json(request.session.visits)
  })
  app.get('/look', (request, response) => response.json(request.session.visits ?? null))
  app.get('/login', (request, response) => request.session.regenerate(() => response.json(null)))
  app.get('/logout', (request, response) => request.session.destroy(() => response.json(null)))
  const browser = new Browser(await serve(app))

  expect(await browser.ask('/visit')).toBe(1)
  expect(await browser.ask('/visit')).toBe(2)
  expect(await browser.ask('/look')).toBe(2)
  const [[id, { cookie }]] = await all(cache.entries())
  expect(cookie.originalMaxAge).toBe(maxAge)
  expect((await cache.getEntry(id)).ttlMs).toBeGreaterThan(maxAge / 2)
  expect(await new Promise((resolve) => store.length((_, length) => resolve(length)))).toBe(1)
  expect(await new Promise((resolve) => store.all((_, all) => resolve(all[0].visits)))).toBe(2)
  await browser.ask('/login')
  expect(await browser.ask('/look')).toBe(null)
  await browser.ask('/visit')
  await browser.ask('/logout')
  expect(await cache.count()).toBe(0)
})

test('@fastify/session', async () => {
  const cache = emptyCache()
  const app = Fastify()
  await app.register(fastifyCookie)
  const cookie = { secure: false, maxAge }
  await app.register(fastifySession, { secret: 's'.repeat(32), cookie, store: sessionStore(cache) })
  app.get('/visit', async ({ session }) => {
    session.visits = (session.visits ?? 0) + 1
    return session.visits
  })
  app.get('/logout', async ({ session }) => {
    await session.destroy()
    return null
  })
  const browser = new Browser(await app.listen({ port: 0 }))
  expect(await browser.ask('/visit')).toBe(1)
  expect(await browser.ask('/visit')).toBe(2)
  await browser.ask('/logout')
  expect(await cache.count()).toBe(0)
  await app.close()
})

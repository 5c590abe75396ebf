/** Tests the session store with the real express-session and @fastify/session libraries. */
import { EventEmitter, once } from 'node:events'
import { promisify } from 'node:util'
import fastifyCookie from '@fastify/cookie'
import fastifySession from '@fastify/session'
import { sessionStore } from '@ringhold/sdk/session'
import express from 'express'
import session from 'express-session'
import * as fc from 'fast-check'
import Fastify from 'fastify'
import { expect, test, vi } from 'vitest'
import { compare, longDurationsMs, oddKeys } from './comparison.js'
import { endOtherSessions } from './end-other-sessions.ts'
import { Browser, client, emptyCache, serve } from './support.js'

/** The lifetime of the session cookie in milliseconds. */
const maxAge = 60_000

test('express-session', async () => {
  const cache = emptyCache()
  const store = sessionStore(cache, { Store: session.Store })
  const app = express()
  const options = { secret: 'secret', resave: false, saveUninitialized: false, rolling: true, cookie: { maxAge } }
  app.use(session({ ...options, store }))
  let savedCookie
  app.get('/visit', (request, response) => {
    savedCookie = request.session.cookie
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
  const [[id, { cookie }]] = await Array.fromAsync(cache.entries())
  // `originalMaxAge` can be below `maxAge`, because express-session computes it from two readings of the clock.
  expect(cookie).toEqual(JSON.parse(JSON.stringify(savedCookie)))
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

/** Each function starts an application whose only route passes the request to a handler, and returns its URL. */
const applications = {
  'express-session'(cache, handle, tags) {
    const store = sessionStore(cache, { Store: session.Store, tags })
    const app = express().use(session({ secret: 'secret', resave: false, saveUninitialized: false, store }))
    return serve(app.use(async (request, response) => response.json(await handle(request))))
  },
  async '@fastify/session'(cache, handle, tags) {
    const app = Fastify()
    await app.register(fastifyCookie)
    const options = { secret: 's'.repeat(32), cookie: { secure: false }, saveUninitialized: false }
    await app.register(fastifySession, { ...options, store: sessionStore(cache, { tags }) })
    await app.get('/*', handle).ready()
    return serve(app.server)
  },
}

test.each(Object.keys(applications))('%s can modify a session from a near cache', async (library) => {
  const url = await applications[library](emptyCache({ nearCache: {} }), async ({ session, url }) => {
    session.cart ??= []
    if (url === '/add') session.cart.push('lamp')
    return session.cart.length
  })
  const browser = new Browser(url)
  const sizes = []
  for (const path of ['/add', '/look', '/look', '/add', '/look']) sizes.push(await browser.ask(path))
  expect(sizes).toEqual([1, 1, 1, 2, 2])
})

test.each(Object.keys(applications).flatMap((library) => ['destroy', 'regenerate'].map((end) => [library, end])))(
  'with %s, a slow request cannot bring a session back after %s in another process',
  async (library, end) => {
    const cache = emptyCache()
    const slow = new EventEmitter()
    async function handle({ session, url }) {
      if (url === '/login') session.user = 'ada'
      if (url === '/logout') await promisify((done) => session[end](done))()
      if (url === '/slow') {
        slow.emit('started')
        await once(slow, 'finish')
        session.report = 'done'
      }
      return { user: session.user }
    }
    const [one, other] = [await applications[library](cache, handle), await applications[library](cache, handle)]
    const { headers } = await fetch(`${one}/login`)
    const cookie = headers.get('set-cookie').split(';')[0]
    const ask = async (url) => (await fetch(url, { headers: { cookie } })).json()
    const slowReply = ask(`${other}/slow`)
    await once(slow, 'started')
    await ask(`${one}/logout`)
    expect(await ask(`${other}/look`)).toEqual({})
    slow.emit('finish')
    expect(await slowReply).toEqual({ user: 'ada' })
    expect(await ask(`${one}/look`)).toEqual({})
  },
)

test.each(Object.keys(applications))(
  "with %s, a tag ends all of a user's sessions, even one in use",
  async (library) => {
    const cache = emptyCache()
    const slow = new EventEmitter()
    async function handle({ session, url }) {
      if (url.startsWith('/as/')) session.user = url.slice(4)
      if (url === '/slow') {
        slow.emit('started')
        await once(slow, 'finish')
        session.report = 'done'
      }
      return { user: session.user }
    }
    const url = await applications[library](cache, handle, ({ user }) => (user ? [`user:${user}`] : undefined))
    const histories = [['ada'], ['', 'ada'], ['ada', 'bob'], ['ada', '']]
    const browsers = histories.map(() => new Browser(url))
    const users = () => Promise.all(browsers.map(async (browser) => (await browser.ask('/look')).user))
    for (const [at, names] of histories.entries()) for (const name of names) await browsers[at].ask(`/as/${name}`)
    expect(await users()).toEqual(['ada', 'ada', 'bob', ''])
    const slowReply = browsers[0].ask('/slow')
    await once(slow, 'started')
    await cache.invalidateTag('user:ada')
    slow.emit('finish')
    expect(await slowReply).toEqual({ user: 'ada' })
    expect(await users()).toEqual([undefined, undefined, 'bob', ''])
  },
)

test.each(Object.keys(applications))(
  "with %s, the manual's password change keeps only its own device",
  async (library) => {
    vi.stubGlobal('client', client)
    async function handle(request) {
      if (request.url === '/login') request.session.userId = 'ada'
      if (request.url === '/password') await endOtherSessions(request, 'ada')
      return [request.session.userId ?? 'anonymous']
    }
    const url = await applications[library](client.cache('sessions'), handle, ({ userId }) =>
      userId ? [`user:${userId}`] : [],
    )
    const [here, there] = [new Browser(url), new Browser(url)]
    for (const browser of [here, there]) await browser.ask('/login')
    const users = async (...browsers) => (await Promise.all(browsers.map((browser) => browser.ask('/')))).flat()
    const thief = here.copy()
    expect(await users(here, there, thief)).toEqual(['ada', 'ada', 'ada'])
    expect(await here.ask('/password')).toEqual(['ada'])
    expect(await users(here, there, thief)).toEqual(['ada', 'anonymous', 'anonymous'])
    await client.cache('sessions').invalidateTag('user:ada')
    expect(await users(here)).toEqual(['anonymous'])
  },
)

test('a session is not saved without its tags', async () => {
  const cache = emptyCache()
  expect(() => sessionStore(cache, { tags: ['user'] })).toThrow(/must be a function/)
  for (const tags of [({ user }) => [user.id], () => 'user:ada', () => [7], async () => ['user:ada']])
    await expect(promisify(sessionStore(cache, { tags }).set)('id', { cookie: {} })).rejects.toThrow()
  expect(await cache.count()).toBe(0)
})

test('saving a session keeps the lifetime that touch has given it', async () => {
  const cache = emptyCache()
  const store = sessionStore(cache, { Store: session.Store })
  const call = (name, ...args) => promisify(store[name]).call(store, ...args)
  const expires = new Date(Date.now() + maxAge).toISOString()
  for (const read of [() => call('load', 'id'), async () => (await call('all'))[0]]) {
    await cache.set('id', { cookie: { expires: new Date(Date.now() - 1).toISOString() } })
    await call('touch', 'id', { cookie: { expires } })
    await call('set', 'id', await read())
    expect((await cache.getEntry('id'))?.ttlMs).toBeGreaterThan(maxAge / 2)
  }
  for (const cookie of [{ expires }, { expires: null }, {}]) {
    await cache.set('untouched', { cookie }, { ttlMs: maxAge / 2 })
    expect(await call('get', 'untouched')).toEqual({ cookie })
  }
})

test("the store behaves as express-session's MemoryStore", async () => {
  const id = fc.constantFrom(...oddKeys)
  const dates = [-5_000, ...longDurationsMs].map((ms) => new Date(Date.now() + ms))
  const data = fc.record({ cookie: fc.record({ expires: fc.constantFrom(null, ...dates) }), visits: fc.nat() })
  const call = (store, name, ...args) => promisify(store[name]).call(store, ...args)
  const operation = (name, shown, ...inputs) => [
    // Clone the arguments, so that the store sees a new session object. A new session may reuse the ID of a destroyed
    // one.
    async (store, ...args) => shown(await call(store, name, ...structuredClone(args))),
    ...inputs,
  ]
  const ignored = () => undefined
  const visits = (session) => session?.visits
  await compare(
    () => ({ own: new session.MemoryStore(), adapter: sessionStore(emptyCache(), { Store: session.Store }) }),
    {
      set: operation('set', ignored, id, data),
      touch: operation('touch', ignored, id, data),
      get: operation('get', visits, id),
      destroy: operation('destroy', ignored, id),
      length: operation('length', Number),
      all: operation('all', (sessions) => Object.values(sessions).map(visits).sort()),
      clear: operation('clear', ignored),
    },
  )
})

/** Uses the Node.js libraries as an application does. Usage: node javascript.js REDIS_URL. Prints each one that works. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import KeyvRedis from '@keyv/redis'
import { RedisStore } from 'connect-redis'
import express from 'express'
import session from 'express-session'
import { Redis } from 'ioredis'
import Keyv from 'keyv'
import { createClient } from 'redis'

const url = process.argv[2]
const bytes = Buffer.from(Array.from({ length: 256 }, (_, at) => at))
const names = Array.from({ length: 300 }, (_, at) => `item:${at}`).sort()

async function ioredis() {
  for (const options of [{}, { protocol: 2, enableAutoPipelining: true, connectionName: 'shop' }]) {
    const redis = new Redis(url, options)
    await redis.flushdb()
    assert.equal(await redis.set('bytes', bytes, 'EX', 600, 'NX'), 'OK')
    assert.equal(await redis.set('bytes', 'other', 'NX'), null)
    assert.deepEqual(await redis.getBuffer('bytes'), bytes)
    const results = await redis.multi().incr('hits').expire('hits', 600).exec()
    assert.deepEqual(results.flat(), [null, 1, null, 1])
    await Promise.all(names.map((name) => redis.set(name, name)))
    assert.deepEqual(await redis.mget(names), names)
    assert.deepEqual((await redis.scanStream({ match: 'item:*' }).toArray()).flat().sort(), names)
    await assert.rejects(redis.incr('bytes'), /not an integer/)
    assert.equal(await redis.quit(), 'OK')
  }
}

async function nodeRedis() {
  for (const options of [{}, { RESP: 2 }]) {
    const redis = await createClient({ url, ...options }).connect()
    await redis.flushDb()
    assert.equal(await redis.set('name', 'größe 🧊', { expiration: { type: 'EX', value: 600 } }), 'OK')
    assert.equal(await redis.getDel('name'), 'größe 🧊')
    assert.equal(await redis.get('name'), null)
    assert.deepEqual(await redis.multi().incrBy('hits', 5).pExpire('hits', 600_000).get('hits').exec(), [5, 1, '5'])
    await redis.mSet(names.map((name) => [name, name]))
    const scanned = []
    for await (const keys of redis.scanIterator({ MATCH: 'item:*', COUNT: 50 })) scanned.push(...keys)
    assert.deepEqual(scanned.sort(), names)
    assert.equal(await redis.unlink(names), names.length)
    await redis.close()
  }
}

async function connectRedis() {
  const client = await createClient({ url }).connect()
  const store = new RedisStore({ client })
  const cookieOptions = { maxAge: 600_000 }
  const server = express()
    .use(session({ store, secret: 'secret', resave: false, saveUninitialized: false, cookie: cookieOptions }))
    .get('/visit', (request, response) => {
      request.session.visits = (request.session.visits ?? 0) + 1
      response.json(request.session.visits)
    })
    .get('/peek', (request, response) => response.json(request.session.visits ?? 0))
    .get('/logout', (request, response) => request.session.destroy(() => response.json(0)))
    .listen(0, '127.0.0.1')
  await once(server, 'listening')
  let cookie = ''
  const get = async (path) => {
    const response = await fetch(`http://127.0.0.1:${server.address().port}${path}`, { headers: { cookie } })
    cookie = response.headers.get('set-cookie')?.split(';')[0] ?? cookie
    return response.json()
  }
  assert.deepEqual([await get('/visit'), await get('/visit'), await get('/peek')], [1, 2, 2])
  const [id] = await store.ids()
  assert.ok((await client.ttl(`sess:${id}`)) > 0)
  assert.equal((await store.all())[0].visits, 2)
  assert.deepEqual([await get('/logout'), await get('/peek'), await get('/visit')], [0, 0, 1])
  await store.clear()
  assert.equal(await store.length(), 0)
  server.close()
  await client.close()
}

async function keyvRedis() {
  const open = (namespace) => new Keyv(new KeyvRedis(url, { throwOnErrors: true }), { namespace })
  const [users, pages] = [open('users'), open('pages')]
  await users.set('ada', { name: 'Ada', photo: bytes }, 600_000)
  assert.deepEqual(await users.get('ada'), { name: 'Ada', photo: bytes })
  await pages.setMany(names.map((key) => ({ key, value: key, ttl: 600_000 })))
  assert.deepEqual(await pages.getMany(names), names)
  assert.deepEqual(await pages.hasMany(['item:1', 'absent']), [true, false])
  assert.deepEqual(await pages.deleteMany(['item:1', 'item:2']), [true, true])
  let count = 0
  for await (const _ of pages.iterator()) count++
  assert.equal(count, names.length - 2)
  await pages.clear()
  assert.deepEqual([await pages.has('item:3'), await users.has('ada')], [false, true])
  await Promise.all([users.disconnect(), pages.disconnect()])
}

const libraries = { ioredis, 'node-redis': nodeRedis, 'connect-redis': connectRedis, '@keyv/redis': keyvRedis }
for (const [name, use] of Object.entries(libraries)) {
  await use()
  console.log(name)
}

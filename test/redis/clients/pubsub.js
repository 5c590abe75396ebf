/**
 * Runs an application with Socket.IO and BentoCache as one process for each URL, and checks that the processes act as
 * one. Usage: node pubsub.js REDIS_URL... Prints the name of each library that works.
 */
import assert from 'node:assert/strict'
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { setTimeout as pause } from 'node:timers/promises'

async function serve(url) {
  const { createAdapter } = await import('@socket.io/redis-adapter')
  const { BentoCache, bentostore } = await import('bentocache')
  const { memoryDriver } = await import('bentocache/drivers/memory')
  const { redisBusDriver, redisDriver } = await import('bentocache/drivers/redis')
  const { Redis } = await import('ioredis')
  const { Server } = await import('socket.io')
  const { hostname: host, port } = new URL(url)
  const connection = { host, port: Number(port) }
  const store = bentostore()
    .useL1Layer(memoryDriver())
    .useL2Layer(redisDriver({ connection }))
    .useBus(redisBusDriver({ connection }))
  const cache = new BentoCache({ default: 'layers', stores: { layers: store } }).use('layers')
  const http = createServer().listen(0, '127.0.0.1')
  const io = new Server(http, { adapter: createAdapter(new Redis(url), new Redis(url), { requestsTimeout: 100_000 }) })
  const actions = {
    join: (room, socket) => socket.join(room),
    broadcast: (text) => io.emit('news', text),
    toRoom: ({ room, text }) => io.to(room).emit('news', text),
    members: async (room) => (await io.in(room).fetchSockets()).map(({ id }) => id).sort(),
    servers: () => io.of('/').adapter.serverCount(),
    set: (value) => cache.set({ key: 'price', value, ttl: '1h' }),
    get: () => cache.get({ key: 'price' }),
    delete: () => cache.delete({ key: 'price' }),
  }
  io.on('connection', (socket) => {
    socket.on('run', async (name, argument, reply) => reply((await actions[name](argument, socket)) ?? null))
  })
  await once(http, 'listening')
  process.on('disconnect', () => process.exit())
  process.send(http.address().port)
}

/** Waits for a condition. The test that runs this program has the deadline. */
async function until(condition) {
  while (!(await condition())) await pause(5)
}

async function check(urls) {
  const { io } = await import('socket.io-client')
  const { Redis } = await import('ioredis')
  const children = urls.map((url) => fork(new URL(import.meta.url), [url]))
  for (const child of children) child.on('exit', () => process.exit(1))
  const ports = await Promise.all(children.map(async (child) => (await once(child, 'message'))[0]))
  const sockets = ports.map((port) => io(`http://127.0.0.1:${port}`, { transports: ['websocket'] }))
  const run = (at, name, argument = null) => sockets[at].emitWithAck('run', name, argument)
  const news = sockets.map(() => [])
  for (const [at, socket] of sockets.entries()) socket.on('news', (text) => news[at].push(String(text)))

  await until(async () => (await run(0, 'servers')) === urls.length)
  await Promise.all([run(1, 'join', 'blue'), run(2, 'join', 'blue')])
  await run(0, 'toRoom', { room: 'blue', text: 'for blue' })
  await run(0, 'broadcast', Buffer.from('for all'))
  await until(() => news.every((list) => list.includes('for all')))
  assert.deepEqual(news, [['for all'], ['for blue', 'for all'], ['for blue', 'for all']])
  for (const at of urls.keys())
    assert.deepEqual(await run(at, 'members', 'blue'), [sockets[1].id, sockets[2].id].sort())
  console.log('@socket.io/redis-adapter')

  const redis = new Redis(urls[0])
  const allGet = async (value) => (await Promise.all(urls.map((_, at) => run(at, 'get')))).every((got) => got === value)
  await until(async () => {
    const [bus] = await redis.pubsub('CHANNELS', 'bentocache*')
    return bus !== undefined && (await redis.pubsub('NUMSUB', bus))[1] === urls.length
  })
  await run(0, 'set', 1)
  await until(() => allGet(1))
  // Each process now has the value in its memory for an hour, so only the bus can make it read a newer one.
  await run(1, 'set', 2)
  await until(() => allGet(2))
  await run(2, 'delete')
  await until(() => allGet(null))
  console.log('BentoCache')
  process.exit()
}

await (process.send === undefined ? check(process.argv.slice(2)) : serve(process.argv[2]))

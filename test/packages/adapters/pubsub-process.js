/** One process of an application with Socket.IO and BentoCache. It runs the calls that its parent sends. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import { Ringhold } from '@ringhold/sdk'
import { ringholdBus, ringholdDriver } from '@ringhold/sdk/bentocache'
import { createAdapter } from '@ringhold/sdk/socket.io'
import { BentoCache, bentostore } from 'bentocache'
import { memoryDriver } from 'bentocache/drivers/memory'
import { Server } from 'socket.io'

const client = await Ringhold.connect({ nodes: process.argv[2], timeoutMs: 30_000, connectTimeoutMs: 30_000 })
const http = createServer().listen(0, '127.0.0.1')
await once(http, 'listening')
const io = new Server(http, { adapter: createAdapter(client, { heartbeatTimeout: 120_000 }) })
io.on('connection', (socket) => {
  socket.data.name = socket.handshake.auth.name
  socket.join(socket.handshake.auth.room)
})
io.on('whoami', (answer) => answer(process.pid))

const cache = client.cache('bus')
const store = bentostore()
  .useL1Layer(memoryDriver())
  .useL2Layer(ringholdDriver({ cache }))
  .useBus(ringholdBus({ client }))
const bento = new BentoCache({ default: 'store', stores: { store } }).namespace('shop')

const calls = {
  state: async () => ({
    port: http.address().port,
    servers: await io.of('/').adapter.serverCount(),
    ...client.stats().pubsub,
  }),
  emit: (room, ...values) => void (room ? io.to(room) : io).emit('news', ...values),
  ask: () => io.timeout(30_000).emitWithAck('question'),
  join: (room, other) => io.in(room).socketsJoin(other),
  names: async (room) => (await io.in(room).timeout(30_000).fetchSockets()).map(({ data }) => data.name).sort(),
  whoami: () => io.serverSideEmitWithAck('whoami'),
  get: (key) => bento.get({ key }),
  set: (key, value, skipBusNotify) => bento.set({ key, value, skipBusNotify }),
  delete: (key) => bento.delete({ key }),
  clear: () => bento.clear(),
}

process.on('message', async ([name, ...args]) => process.send([await calls[name](...args)]))
process.on('disconnect', () => process.exit())
process.send([])

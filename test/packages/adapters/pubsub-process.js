/** One process of an application with Socket.IO and BentoCache. It runs the calls that its parent sends. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import { inspect } from 'node:util'
import { BentoCache, bentostore } from 'bentocache'
import { memoryDriver } from 'bentocache/drivers/memory'

// The last argument is the folder of a released SDK, to use instead of the installed one.
const [nodes, socketIo, released] = process.argv.slice(2)
const load = (name, file) => import(released ? `${released}/${file}.js` : name)
const { Ringhold } = await load('@ringhold/sdk', 'index')
const { ringholdBus, ringholdDriver } = await load('@ringhold/sdk/bentocache', 'adapters/bentocache')
const { createAdapter } = await load('@ringhold/sdk/socket.io', 'adapters/socket-io')
const { Server } = await import(socketIo)

const warnings = []
process.on('warning', ({ name, message }) => name === 'RingholdWarning' && warnings.push(message))
const client = await Ringhold.connect({ nodes, timeoutMs: 30_000, connectTimeoutMs: 30_000 })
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
    warnings,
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
  deleteMany: (keys) => bento.deleteMany({ keys }),
  clear: () => bento.clear(),
}

process.on('message', async ([name, ...args]) => {
  try {
    process.send({ result: await calls[name](...args) })
  } catch (error) {
    process.send({ error: inspect(error) })
  }
})
process.on('disconnect', () => process.exit())
process.send([])

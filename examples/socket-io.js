/** Connects two Socket.IO servers through Ringhold, so that a broadcast reaches the sockets of both. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import { setTimeout } from 'node:timers/promises'
import { Ringhold } from '@ringhold/sdk'
import { createAdapter } from '@ringhold/sdk/socket.io'
import { Server } from 'socket.io'
import { io as connect } from 'socket.io-client'

const client = await Ringhold.connect({ nodes: process.env.NODES ?? 'http://127.0.0.1:7001' })

/** Starts a Socket.IO server. Each server simulates a separate process. */
async function newServer() {
  const http = createServer().listen(0, '127.0.0.1')
  await once(http, 'listening')
  const io = new Server(http, { adapter: createAdapter(client) })
  io.on('connection', (socket) => socket.join('lobby'))
  return { io, url: `http://127.0.0.1:${http.address().port}` }
}

const [first, second] = await Promise.all([newServer(), newServer()])
const browser = connect(second.url, { transports: ['websocket'] })
await once(browser, 'connect')
// The servers find each other within a few milliseconds of starting.
while ((await first.io.of('/').adapter.serverCount()) < 2) await setTimeout(10)

console.log((await first.io.in('lobby').fetchSockets()).length, 'in the lobby') // → 1 in the lobby
first.io.to('lobby').emit('news', 'hello from the first server')
console.log(...(await once(browser, 'news'))) // → hello from the first server

browser.close()
await Promise.all([first.io.close(), second.io.close()])
await client.close()

import { once } from 'node:events'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { defaultLimits } from '#sdk/protocol/index.js'
import { systemRuntime } from '#sdk/time/timers.js'
import { Credentials } from '#sdk/transport/credentials.js'
import { type Exchanged, HttpExchange } from '#sdk/transport/http.js'
import { type HttpPool, UndiciPool } from '#sdk/transport/http-pools.js'
import { PostTransport } from '#sdk/transport/post-transport.js'
import { patienceMs, until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { attemptOf } from './fake-stream.ts'

/** It is longer than any wait of these tests, so it is never what closes a socket. */
const connectTimeoutMs = 10 * patienceMs

/** Starts a server that accepts connections and never answers, so that a TLS handshake with it hangs. */
async function silentServer(t: Test) {
  const sockets: Socket[] = []
  const server = createServer((socket) => sockets.push(socket.on('error', () => {}).resume()))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  return { sockets, url: `https://127.0.0.1:${(server.address() as AddressInfo).port}` }
}

function post(pool: HttpPool, url: string): Promise<Exchanged> {
  const target = { url, pool, credentials: new Credentials(), bytesMax: 100 }
  return new Promise((resolve) => new HttpExchange(target, { method: 'POST', path: '/', headers: {} }, resolve))
}

test('a pool ends without a rejection in any order, also while undici loads, and then refuses requests', async (t) => {
  const { url, sockets } = await silentServer(t)
  for (const first of ['close', 'destroy'] as const) {
    for (const second of ['close', 'destroy'] as const) {
      const pool = new UndiciPool({ url, connectTimeoutMs }, 1)
      const early = post(pool, url)
      await pool[first]()
      await pool[second]()
      t.match([await early, await post(pool, url)], [{ type: 'refused' }, { type: 'refused' }], `${first}, ${second}`)
    }
  }
  t.equal(sockets.length, 0)
})

test('destroying the POST transport closes the sockets that are connecting, also in a replaced pool', async (t) => {
  const { url, sockets } = await silentServer(t)
  const pools: HttpPool[] = []
  const transport = new PostTransport(
    { url, connectTimeoutMs, connectionsMax: 1, limits: defaultLimits, onRing: () => {}, successor: () => undefined },
    {
      runtime: systemRuntime,
      callPool: (options, size) => pools[pools.push(new UndiciPool(options, size)) - 1] as HttpPool,
    },
  )
  transport.submit(attemptOf('a'))
  await until(() => sockets.length === 1, 'the first pool connects')
  transport.distrust(Number.POSITIVE_INFINITY)
  transport.submit(attemptOf('b'))
  await until(() => sockets.length === 2, 'the second pool connects')
  await transport.destroy()
  await until(() => sockets.every(({ closed }) => closed), 'both sockets are closed')
  await t.resolves(transport.close())
  transport.distrust(Number.POSITIVE_INFINITY)
  t.equal(pools.length, 2, 'a closed transport opens no further pool')
})

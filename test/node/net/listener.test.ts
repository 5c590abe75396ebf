import { once } from 'node:events'
import { type AddressInfo, connect, type Socket } from 'node:net'
import type { FastifyInstance } from 'fastify'
import { pino } from 'pino'
import { type ListenerTimeouts, newListener } from '#node/net/listener.js'
import { patienceMs } from '#support/until.ts'
import { type Test, test } from '#tap'
import { sendBytes } from '../http/wire.ts'

/** A reply that is too large for the kernel's socket buffers, so it blocks if the client does not read. */
const large = Buffer.alloc(32 * 1_048_576)

/** No timeout passes unless the test shortens it. */
const endlessMs = 10 * patienceMs
const timeouts: ListenerTimeouts = { headMs: endlessMs, requestMs: endlessMs, silenceMs: endlessMs, checkMs: 20 }
const hurried = { headMs: 150, requestMs: 300 }

async function listenerUrl(t: Test, more: Partial<ListenerTimeouts> = {}): Promise<string> {
  return urlOf(await startListener(t, more))
}

async function startListener(t: Test, more: Partial<ListenerTimeouts>): Promise<FastifyInstance> {
  const app = newListener({ self: 'n1', logger: pino({ level: 'silent' }), timeouts: { ...timeouts, ...more } })
  app.removeAllContentTypeParsers()
  app.addContentTypeParser('*', { parseAs: 'buffer' }, (_request, body, parsed) => parsed(null, body))
  app.put('/', async () => 'done')
  app.get('/large', async () => large)
  app.get('/fails', async () => {
    throw new Error('a secret of the inside')
  })
  await app.listen({ host: '127.0.0.1', port: 0 })
  t.teardown(async () => {
    app.server.closeAllConnections()
    await app.close()
  })
  return app
}

function urlOf(app: FastifyInstance): string {
  return `http://127.0.0.1:${(app.server.address() as AddressInfo).port}`
}

test('a request that arrived in time is answered, even if the process was paused', async (t) => {
  const app = await startListener(t, hurried)
  const accepted = once(app.server, 'connection')
  const socket = connect((app.server.address() as AddressInfo).port, '127.0.0.1')
  t.teardown(() => socket.destroy())
  await accepted
  socket.write('PUT / HTTP/1.1\r\nhost: a\r\ncontent-length: 0\r\n\r\n')
  const until = performance.now() + 3 * hurried.headMs
  while (performance.now() < until);
  const [reply] = await once(socket, 'data')
  t.match(String(reply), /^HTTP\/1.1 200 /)
  socket.write('PUT / HTTP/1.1\r\nhost: a\r\ncontent-length: 0\r\n\r\n')
  t.match(String(await once(socket, 'data')), /^HTTP\/1.1 200 /, 'the connection stays usable')
})

test('a client that sends nothing, or stalls within a request, gets 408 and is disconnected', async (t) => {
  const url = await listenerUrl(t, hurried)
  const rows: [what: string, bytes: string][] = [
    ['nothing at all', ''],
    ['half a head', 'PUT / HTTP/1.1\r\nHost: x\r\nX-Slow: '],
    ['half a body', 'PUT / HTTP/1.1\r\nHost: x\r\nContent-Length: 10\r\n\r\nhalf'],
  ]
  for (const [what, bytes] of rows) {
    const reply = await sendBytes(url, bytes)
    t.match(reply, /^HTTP\/1\.1 408 Request Timeout\r\ndate: .*RINGHOLD_REQUEST_TIMEOUT/s, what)
  }
})

test('replies announce the idle timeout, after which the connection is closed', async (t) => {
  const url = await listenerUrl(t, { silenceMs: 1_000 })
  const asked = 'PUT / HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\n1'
  const begun = performance.now()
  t.match(await sendBytes(url, asked), /^HTTP\/1\.1 200 OK\r\n.*keep-alive: timeout=1\r\n/is)
  t.ok(performance.now() - begun > 900, 'not before the timeout')
  const last = await sendBytes(url, asked.replace('Host', 'Connection: close\r\nHost'))
  t.notMatch(last, /keep-alive/i, 'no Keep-Alive header on a closing connection')
})

test('a client that does not read its reply is disconnected', async (t) => {
  const app = await startListener(t, { silenceMs: 300 })
  const connection = connect((app.server.address() as AddressInfo).port, '127.0.0.1').pause()
  t.teardown(() => connection.destroy())
  connection.on('error', () => {})
  connection.write('GET /large HTTP/1.1\r\nHost: x\r\n\r\n')
  const [theirs] = (await once(app.server, 'connection')) as [Socket]
  await once(theirs, 'close')
  t.ok(theirs.bytesWritten > 0 && connection.bytesRead < large.length)
})

test('a slow reader gets its whole reply, even if that takes several idle timeouts', async (t) => {
  const silenceMs = 1_000
  const url = new URL(await listenerUrl(t, { silenceMs }))
  // Pace the reads by time. The kernel reports progress in steps of about 1.5 MiB, and each step must take less than
  // the idle timeout.
  const bytesPerMs = large.length / (5 * silenceMs)
  const connection = connect(Number(url.port), url.hostname)
  const begun = performance.now()
  let bytes = 0
  connection.on('data', (chunk) => {
    bytes += chunk.length
    if (bytes >= large.length) return connection.destroy()
    const dueMs = begun + bytes / bytesPerMs - performance.now()
    if (dueMs <= 0) return
    connection.pause()
    setTimeout(() => connection.resume(), dueMs)
  })
  connection.write('GET /large HTTP/1.1\r\nHost: x\r\n\r\n')
  await once(connection, 'close')
  t.ok(bytes >= large.length, `${bytes} bytes`)
  t.ok(performance.now() - begun > 3 * silenceMs)
})

test('an internal error reveals no details', async (t) => {
  const url = await listenerUrl(t)
  const reply = await fetch(`${url}/fails`)
  t.equal(reply.status, 500)
  const body = await reply.text()
  t.match(JSON.parse(body), { code: 'RINGHOLD_INTERNAL', executed: 'unknown', node: 'n1' })
  t.notMatch(body, /secret/)
})

test('connections per address are limited, and closing one frees a slot', async (t) => {
  const refused: string[] = []
  const addressLimit = { connectionsMax: 2, onRefused: (address: string) => refused.push(address) }
  const app = newListener({ self: 'n1', logger: pino({ level: 'silent' }), addressLimit })
  await app.listen({ host: '127.0.0.1', port: 0 })
  t.teardown(async () => {
    app.server.closeAllConnections()
    await app.close()
  })
  const open = async () => {
    const socket = connect((app.server.address() as AddressInfo).port, '127.0.0.1')
    t.teardown(() => socket.destroy())
    socket.on('error', () => {})
    const [theirs] = (await once(app.server, 'connection')) as [Socket]
    return { socket, theirs }
  }
  const [first, second] = [await open(), await open()]
  const third = await open()
  t.strictSame(
    [first, second, third].map(({ theirs }) => theirs.destroyed),
    [false, false, true],
  )
  t.strictSame(refused, ['127.0.0.1'])
  first.socket.destroy()
  await once(first.theirs, 'close')
  t.notOk((await open()).theirs.destroyed)
})

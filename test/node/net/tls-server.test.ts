import { once } from 'node:events'
import { copyFileSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { createServer, type IncomingMessage, type Server } from 'node:http'
import { request as httpsRequest, type RequestOptions } from 'node:https'
import { type AddressInfo, connect, createServer as createTcpServer, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { connect as connectTls, type TLSSocket } from 'node:tls'
import { pino } from 'pino'
import { makeCertificates } from '#cli/fleet/certificates.js'
import { Certificates } from '#node/config/certificates.js'
import { healthRoutes } from '#node/http/admin/health-routes.js'
import { newListener } from '#node/net/listener.js'
import type { TlsOptions } from '#node/net/tls-server.js'
import { tlsAcceptor } from '#node/resp/tls.js'
import { upgradeTo } from '#node/session/upgrade.js'
import { patienceMs, until } from '#support/until.ts'
import tap, { type Test, test } from '#tap'
import { sendBytes } from '../http/wire.ts'

const silent = pino({ level: 'silent' })
const folder = mkdtempSync(join(tmpdir(), 'ringhold-tls-'))
const file = (name: string) => join(folder, name)

await makeCertificates(folder, [['n1'], ['n2'], ['client']])
tap.teardown(() => rmSync(folder, { recursive: true, force: true }))

const timeouts = { headMs: 8_000, requestMs: 30_000, silenceMs: 60_000, checkMs: 20 }

async function listen(
  t: Test,
  options: Partial<TlsOptions> = {},
  { headMs } = { headMs: timeouts.headMs },
): Promise<{ port: number; certificates: Certificates; server: Server; routed: string[] }> {
  const certificates =
    options.certificates ?? new Certificates({ cert: file('n1.pem'), key: file('n1-key.pem'), ca: file('ca.pem') })
  const tls = { certificates, isMutual: false, isOptional: false, ...options }
  const app = newListener({ self: 'n1', logger: silent, timeouts: { ...timeouts, headMs }, tls })
  const offer = { protocol: 'test', path: '/livez', accept: () => ({ open: (socket: Socket) => socket.end() }) }
  upgradeTo(app.server, [offer], 'n1')
  const routed: string[] = []
  app.addHook('onRequest', async ({ url }) => void routed.push(url))
  app.register(healthRoutes, { unreadiness: () => 'joining' })
  app.get('/', async () => 'here')
  await app.listen({ host: '127.0.0.1', port: 0 })
  t.teardown(async () => {
    app.server.closeAllConnections()
    await app.close()
  })
  return { port: (app.server.address() as AddressInfo).port, certificates, server: app.server, routed }
}

async function get(port: number, options: RequestOptions = {}): Promise<{ body: string; by: string | undefined }> {
  const request = httpsRequest({ host: '127.0.0.1', port, ca: readFileSync(file('ca.pem')), agent: false, ...options })
  let by: string | undefined
  request.on('socket', (socket) =>
    socket.once('secureConnect', () => {
      by = String((socket as TLSSocket).getPeerCertificate().subject.CN)
    }),
  )
  request.end()
  const [reply] = (await once(request, 'response')) as [IncomingMessage]
  return { body: await text(reply), by }
}

test('a client connects only if it trusts the CA', async (t) => {
  const { port } = await listen(t)
  t.match(await get(port), { body: 'here', by: 'n1' })
  await t.rejects(get(port, { ca: [] }))
})

test('a plaintext client gets an explanation, or is served if TLS is optional', async (t) => {
  const asked = 'GET / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n'
  const { port } = await listen(t)
  t.match(await sendBytes(`http://127.0.0.1:${port}`, asked), /^HTTP\/1.1 400 .*RINGHOLD_BAD_REQUEST.*https:\/\//s)
  const both = await listen(t, { isOptional: true })
  t.match(await sendBytes(`http://127.0.0.1:${both.port}`, asked), /^HTTP\/1.1 200 .*here$/s)
  t.match(await get(both.port), { body: 'here' })
})

const head = (start: string, fields = '') => `${start} HTTP/1.1\r\nHost: x\r\n${fields}\r\n`

/** Sends plaintext, and returns the status of every reply until the server closes the connection. */
async function statusesOf(port: number, bytes: string): Promise<number[]> {
  const socket = connect(port, '127.0.0.1')
  socket.write(bytes)
  return [...(await text(socket)).matchAll(/HTTP\/1\.1 (\d+)/g)].map(([, status]) => Number(status))
}

test('the health probes are served in plaintext, with TLS and with mutual TLS', async (t) => {
  const probes = { 'GET /livez': 200, 'HEAD /livez': 200, 'GET /livez?a=1': 200, 'GET /readyz': 503 }
  for (const isMutual of [false, true]) {
    const { port } = await listen(t, { isMutual })
    for (const [start, status] of Object.entries(probes))
      t.strictSame(await statusesOf(port, head(start)), [status], start)
    t.strictSame(await statusesOf(port, 'GET /livez HTTP/1.0\r\n\r\n'), [200])
  }
})

test('a plaintext probe may arrive one byte at a time', async (t) => {
  const { port, server } = await listen(t, {}, { headMs: 30_000 })
  const socket = connect({ port, host: '127.0.0.1', noDelay: true })
  const [accepted] = (await once(server, 'connection')) as [Socket]
  const request = head('GET /livez')
  for (let sent = 1; sent <= 'GET /livez '.length; sent++) {
    socket.write(request.charAt(sent - 1))
    await until(() => accepted.bytesRead >= sent, 'the server has read the byte')
  }
  socket.write(request.slice('GET /livez '.length))
  t.match(await text(socket), /^HTTP\/1.1 200 /)
})

test('nothing but one probe is served on a plaintext connection', async (t) => {
  const { port, routed } = await listen(t, { isMutual: true })
  for (const start of ['GET /', 'POST /livez', 'GET /livez/../', 'GET /livezz', 'GET http://x/livez', 'CONNECT x:1'])
    t.strictSame(await statusesOf(port, head(start)), [400], start)
  const upgrade = head('GET /livez', 'Connection: Upgrade\r\nUpgrade: test\r\n')
  t.strictSame(await statusesOf(port, upgrade), [200], 'an upgrade is ignored')
  for (const next of [head('GET /'), 'GET / HTTP/1.0\r\n\r\n', upgrade])
    t.strictSame(await statusesOf(port, head('GET /livez') + next), [200], 'a pipelined request is ignored')
  t.strictSame(routed, ['/livez', '/livez', '/livez', '/livez'])
})

test('a client that sends nothing, or stalls in the TLS handshake, is disconnected', async (t) => {
  const { port } = await listen(t, {}, { headMs: 300 })
  for (const bytes of ['', '\x16\x03\x01', 'GET /liv', 'GET /livez HTTP/1.1\r\n'])
    t.equal(await sendBytes(`http://127.0.0.1:${port}`, Buffer.from(bytes, 'latin1')), '', JSON.stringify(bytes))
})

test('with mutual TLS, a client needs a certificate signed by the CA', async (t) => {
  const { port } = await listen(t, { isMutual: true })
  const own = { cert: readFileSync(file('client.pem')), key: readFileSync(file('client-key.pem')) }
  t.match(await get(port, own), { body: 'here' })
  await t.rejects(get(port))
})

test('a declined upgrade over TLS is served as plain HTTP, as are the requests pipelined after it', async (t) => {
  const { port } = await listen(t)
  const socket = connectTls({ host: '127.0.0.1', port, ca: readFileSync(file('ca.pem')) })
  socket.write('GET / HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n')
  socket.write('GET / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n')
  t.equal((await text(socket)).split('here').length, 3)
})

test('a declined upgrade does not announce its connection again, with or without TLS', async (t) => {
  const plain = createServer((_request, response) => response.end('here')).listen(0, '127.0.0.1')
  t.teardown(() => void plain.close())
  upgradeTo(plain, [], 'n1')
  const { server: secure } = await listen(t, { isOptional: true })
  const offer = 'GET / HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n'
  for (const [server, event, isEncrypted] of [
    [plain, 'connection', false],
    [secure, 'secureConnection', false],
    [secure, 'secureConnection', true],
  ] as const) {
    let events = 0
    server.on(event, () => events++)
    const to = { host: '127.0.0.1', port: (server.address() as AddressInfo).port, ca: readFileSync(file('ca.pem')) }
    const socket = isEncrypted ? connectTls(to) : connect(to)
    socket.write(`${offer.repeat(3)}GET / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n`)
    t.equal((await text(socket)).match(/here/g)?.length, 4)
    t.equal(events, 1, `${event}, ${isEncrypted ? 'encrypted' : 'in plaintext'}`)
  }
})

test('a renewed certificate is used once its key has been replaced too', async (t) => {
  const files = { cert: file('own.pem'), key: file('own-key.pem'), ca: undefined }
  copyFileSync(file('n1.pem'), files.cert)
  copyFileSync(file('n1-key.pem'), files.key)
  const certificates = new Certificates(files)
  const { port } = await listen(t, { certificates })
  const errors: unknown[] = []
  const logger = { info: () => {}, error: (...error: unknown[]) => errors.push(error) } as never
  copyFileSync(file('n2.pem'), files.cert)
  await certificates.files.reload(logger)
  await certificates.files.reload(logger)
  t.equal(errors.length, 1, 'the mismatch is logged once')
  t.match(await get(port), { by: 'n1' })
  copyFileSync(file('n2-key.pem'), files.key)
  await certificates.files.reload(logger)
  await until(async () => (await get(port)).by === 'n2', 'the new certificate')
})

/** Listens with the TLS of the Redis port, and returns the port. */
async function listenForRedis(t: Test, certificates: Certificates, handshakeMs: number): Promise<number> {
  const accept = tlsAcceptor({ certificates, isMutual: false, isOptional: false }, handshakeMs, (socket) =>
    socket.resume(),
  )
  const server = createTcpServer(accept).listen(0, '127.0.0.1')
  t.teardown(() => server.close())
  await once(server, 'listening')
  return (server.address() as AddressInfo).port
}

test('the Redis port uses a renewed certificate too', async (t) => {
  const files = { cert: file('redis.pem'), key: file('redis-key.pem'), ca: undefined }
  const install = (name: string) => {
    copyFileSync(file(`${name}.pem`), files.cert)
    copyFileSync(file(`${name}-key.pem`), files.key)
  }
  install('n1')
  const certificates = new Certificates(files)
  const port = await listenForRedis(t, certificates, patienceMs)
  const subject = async () => {
    const socket = connectTls({ host: '127.0.0.1', port, ca: readFileSync(file('ca.pem')) })
    await once(socket, 'secureConnect')
    const name = socket.getPeerCertificate().subject.CN
    await text(socket.end())
    return name
  }
  t.equal(await subject(), 'n1')
  install('n2')
  await certificates.files.reload(silent)
  t.equal(await subject(), 'n2')
})

test('the Redis port closes a connection that does not begin its handshake', async (t) => {
  const certificates = new Certificates({ cert: file('n1.pem'), key: file('n1-key.pem'), ca: undefined })
  t.equal(await text(connect(await listenForRedis(t, certificates, 10), '127.0.0.1')), '')
})

test('missing or mismatched certificate files are reported at startup', async (t) => {
  const row = (cert: string, key: string) => () => new Certificates({ cert: file(cert), key: file(key), ca: undefined })
  t.throws(row('none.pem', 'n1-key.pem'), { code: 'RINGHOLD_BAD_CONFIG', message: /RINGHOLD_TLS_CERT=.*none.pem/ })
  t.throws(row('n1.pem', 'n2-key.pem'), { code: 'RINGHOLD_BAD_CONFIG', message: /RINGHOLD_TLS_KEY/ })
})

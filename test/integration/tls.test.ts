import { execFileSync } from 'node:child_process'
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { copyFileSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { createServer, get } from 'node:https'
import { type AddressInfo, createServer as createTcpServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { makeCertificates } from '#cli/fleet/certificates.js'
import { configOf } from '#node/config/config.js'
import { gossipProtocol } from '#node/peers/gossip-protocol.js'
import { Ringhold } from '#sdk/index.js'
import { upgrade } from '#sdk/transport/upgrade.js'
import { freePorts } from '#support/free-ports.ts'
import { patienceMs, until } from '#support/until.ts'
import tap, { test } from '#tap'
import { protocolOf } from '../node/peers/peer-listener.ts'
import { addNode, addWaitingNode, agree, settle } from './in-process-fleet.ts'

const folder = mkdtempSync(join(tmpdir(), 'ringhold-tls-'))
tap.teardown(() => rmSync(folder, { recursive: true, force: true }))
await makeCertificates(join(folder, 'ours'), [['n1'], ['n2']])
await makeCertificates(join(folder, 'theirs'), [['n3']])
await makeCertificates(join(folder, 'ours'), [['shop']], { isClient: true })

const tlsOf = (name: string, { authority = 'ours', isOptional = false } = {}) => ({
  tls: {
    cert: join(folder, authority, `${name}.pem`),
    key: join(folder, authority, `${name}-key.pem`),
    ca: join(folder, authority, 'ca.pem'),
    isMutual: false,
    isOptional,
  },
})

test('nodes connect over TLS, and reject a node with a certificate from another CA', async (t) => {
  const first = await addNode(t, [], 'n1', tlsOf('n1'))
  t.match(first.peerUrl, /^https:/)
  const second = await addNode(t, [first], 'n2', tlsOf('n2'))
  await agree([first, second])
  const outsider = await addWaitingNode(t, [first], 'n3', tlsOf('n3', { authority: 'theirs' }))
  t.match(outsider.obstacle, /the TLS handshake failed/)
  const plain = await addWaitingNode(t, [], 'n4', { seeds: [first.peerUrl.replace('https', 'http')] })
  t.match(plain.obstacle, /requires TLS/)
  t.strictSame([...outsider.view.keys()], ['n3'])
  t.strictSame([...first.view.keys()].sort(), ['n1', 'n2'])
})

test('a node waits for a seed whose proxy closes every connection, with or without TLS', async (t) => {
  const proxy = createTcpServer((socket) => socket.destroy())
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => proxy.close())
  // A node does not wait for an address of its own machine. This one leads to loopback, but does not count as such.
  const address = `0.0.0.0:${(proxy.address() as AddressInfo).port}`
  const nodes = await Promise.all([
    addWaitingNode(t, [], 'plain', { seeds: [`http://${address}`], joinTimeoutMs: 300_000 }),
    addWaitingNode(t, [], 'n1', { seeds: [`https://${address}`], joinTimeoutMs: 300_000, ...tlsOf('n1') }),
  ])
  for (const { obstacle, config } of nodes) t.match(obstacle, `there is no response from ${config.seeds[0]}`)
})

test('during a TLS migration, a node with optional TLS works with both plaintext and TLS-only nodes', async (t) => {
  const first = await addNode(t, [], 'n1', tlsOf('n1', { isOptional: true }))
  const plain = await addNode(t, [first], 'plain')
  await agree([first, plain])
  await plain.stop()
  const second = await addNode(t, [first], 'n2', tlsOf('n2'))
  await agree([first, second])
})

test('a node with optional TLS joins through a seed without a scheme, whether that has no TLS or requires it', async (t) => {
  const optional = tlsOf('n2', { isOptional: true })
  const env = { RINGHOLD_TLS_CERT: optional.tls.cert, RINGHOLD_TLS_KEY: optional.tls.key, RINGHOLD_TLS_OPTIONAL: '1' }
  for (const config of [{}, tlsOf('n1')]) {
    const first = await addNode(t, [], 'n1', config)
    const { seeds } = configOf({ ...env, RINGHOLD_SEEDS: new URL(first.peerUrl).host })
    const second = await addNode(t, [], 'n2', { ...optional, seeds })
    t.strictSame([...second.view.keys()].sort(), ['n1', 'n2'], first.peerUrl)
  }
})

test('a node with optional TLS does not contact itself if it is its only seed', async (t) => {
  const [peerPort = 0] = await freePorts(1)
  const seeds = ['http', 'https'].map((scheme) => `${scheme}://127.0.0.1:${peerPort}`)
  const node = await addNode(t, [], 'n1', { ...tlsOf('n1', { isOptional: true }), peerPort, seeds })
  t.equal(node.peerUrl, seeds[0])
  t.equal(node.gossip.exchangesSent, 0)
})

/** Returns the contents of a certificate's files, as options for a TLS connection. */
function pemsOf(name: string): { cert: Buffer; key: Buffer; ca: Buffer } {
  const { cert, key, ca } = tlsOf(name).tls
  return { cert: readFileSync(cert), key: readFileSync(key), ca: readFileSync(ca) }
}

test("a client's certificate is accepted on the client port, and refused for both peer protocols", async (t) => {
  const node = await addNode(t, [], 'n1', { tls: { ...tlsOf('n1').tls, isMutual: true } })
  const patient = { timeoutMs: patienceMs, connectTimeoutMs: patienceMs }
  await using client = await Ringhold.connect({ nodes: node.clientUrl, tls: pemsOf('shop'), ...patient })
  await t.resolves(client.set('k', 1))
  const gossip = gossipProtocol({ bytesSent: 0, bytesReceived: 0 })
  for (const { name: protocol, path } of [gossip, protocolOf()]) {
    const options = { ...patient, signal: new AbortController().signal, protocol, path, tls: pemsOf('shop') }
    t.match(await upgrade(node.peerUrl, options), { type: 'declined', status: 403 }, protocol)
  }
})

test("a node sends no request to a seed that presents a client's certificate", async (t) => {
  let [requests, closed] = [0, 0]
  const seed = createServer(pemsOf('shop'))
  seed.on('connection', (socket) => socket.on('close', () => closed++))
  seed.on('upgrade', (_request, socket) => {
    requests++
    socket.destroy()
  })
  await once(seed.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => seed.close())
  const seeds = [`https://127.0.0.1:${(seed.address() as AddressInfo).port}`]
  await addNode(t, [], 'n1', { ...tlsOf('n1'), seeds, joinTimeoutMs: 100 })
  await until(() => closed > 0, 'the node has tried its seed')
  t.equal(requests, 0)
})

test('a certificate without an extended key usage is accepted from a node, in both directions', async (t) => {
  const openssl = (words: string) =>
    execFileSync('openssl', words.split(' '), { cwd: join(folder, 'ours'), stdio: 'pipe' })
  copyFileSync(tlsOf('n2').tls.key, tlsOf('plain').tls.key)
  openssl('x509 -x509toreq -in n2.pem -signkey n2-key.pem -out plain.csr')
  openssl('x509 -req -in plain.csr -CA ca.pem -CAkey ca-key.pem -set_serial 1 -out plain.pem')
  const first = await addNode(t, [], 'n1', tlsOf('n1'))
  const second = await addNode(t, [first], 'n2', tlsOf('plain'))
  await agree([first, second])
  await settle([first, second])
})

test('the metrics give the expiry of the certificate and of its CA', async (t) => {
  const node = await addNode(t, [], 'n1', tlsOf('n1'))
  const { cert, ca } = pemsOf('n1')
  const [reply] = await once(get(`${node.clientUrl}/metrics`, { ca, agent: false }), 'response')
  const secondsOf = (pem: Buffer) => Date.parse(new X509Certificate(pem).validTo) / 1_000
  t.strictSame((await text(reply)).match(/^ringhold_tls_.*/gm), [
    `ringhold_tls_certificate_expiry_timestamp_seconds ${secondsOf(cert)}`,
    `ringhold_tls_ca_expiry_timestamp_seconds ${secondsOf(ca)}`,
    'ringhold_tls_files_rejected 0',
  ])
})

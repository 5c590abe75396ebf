/** A client whose user has asked for TLS sends nothing in plaintext, whatever the nodes advertise. */
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { join } from 'node:path'
import { createServer as createTlsServer } from 'node:tls'
import { Ringhold, type RingholdOptions } from '@ringhold/sdk'
import { diagnose } from '#cli/doctor/diagnosis.js'
import { gatherEvidence } from '#cli/doctor/evidence.js'
import { lineOf } from '#node/auth/token-list.js'
import type { CacheNode, NodeConfig } from '#node/index.js'
import { statsOf } from '#node/status.js'
import { optionsFrom } from '#sdk/environment.js'
import { settingsOf } from '#sdk/options.js'
import { httpsUrlOf } from '#sdk/transport/plaintext.js'
import { issue } from '#support/certificate-chain.ts'
import { patienceMs, until } from '#support/until.ts'
import tap, { type Test, test } from '#tap'
import { called, ringhold, stateFolder } from '../cli/ringhold.ts'
import { addNode, agree } from './in-process-fleet.ts'

const folder = stateFolder(tap)
const root = issue(folder, 'root', 'ca')
const { cert, key } = issue(folder, 'node', 'node', root)
const files = { cert: join(folder, 'node.pem'), key: join(folder, 'node.key'), ca: undefined }
const RINGHOLD_TLS_CA = join(folder, 'root.pem')
const [token, value] = ['the-access-token', 'the-private-value']
const tokens = join(folder, 'tokens')
writeFileSync(tokens, lineOf('app', token, ['admin']))
const keys = Array.from({ length: 50 }, (_, at) => `key-${at}`)

/** Makes a server forward its connections to a node, and returns its address without a scheme. */
async function relay(t: Test, server: Server, event: string, node: () => CacheNode, onData = (_: Buffer) => {}) {
  const sockets: Socket[] = []
  server.on(event, (near: Socket) => {
    const far = connect((node().clientServer.address() as AddressInfo).port, '127.0.0.1')
    for (const socket of [near, far]) sockets.push(socket.on('data', onData).on('error', () => {}))
    near.pipe(far).pipe(near)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}

/** Starts two nodes, whose advertised http addresses record all bytes, and a proxy that terminates TLS for the first. */
async function recordedFleet(t: Test, config: Partial<NodeConfig> = {}) {
  const nodes: CacheNode[] = []
  let wire = ''
  const record = (bytes: Buffer) => {
    wire += bytes.toString('latin1')
  }
  for (const at of [0, 1]) {
    const url = `http://${await relay(t, createServer(), 'connection', () => nodes[at] as CacheNode, record)}`
    nodes.push(await addNode(t, nodes, `n${at}`, { url, tokens, ...config }))
  }
  await agree(nodes)
  const proxy = await relay(t, createTlsServer({ cert, key }), 'secureConnection', () => nodes[0] as CacheNode)
  const leaks = () => [token, value, 'GET /'].filter((text) => wire.includes(text))
  return { nodes, proxy: `https://${proxy}`, leaks }
}

async function writer(t: Test, options: RingholdOptions): Promise<Ringhold> {
  const client = new Ringhold({ token, timeoutMs: patienceMs, connectTimeoutMs: patienceMs, ...options })
  t.teardown(() => client.destroy())
  await Promise.all(keys.map((each) => client.set(each, value)))
  return client
}

const cli = (words: string[], env: NodeJS.ProcessEnv) =>
  called([...words, '--timeout', `${patienceMs}ms`], { RINGHOLD_TOKEN: token, RINGHOLD_TLS_CA, ...env })

test('behind a proxy that terminates TLS, the SDK forwards its calls, and the CLI stays encrypted too', async (t) => {
  const { nodes, proxy, leaks } = await recordedFleet(t)
  const warnings = t.capture(process, 'emitWarning')
  const tls = { ca: root.cert }
  const addressMap = ({ url }: { url: string }) => url.replace('127.0.0.1', 'localhost')
  for (const options of [{}, { transport: 'post' as const }, { addressMap }]) {
    const client = await writer(t, { nodes: proxy, tls, ...options })
    t.equal(client.stats().routing, 'forwarded')
    t.equal(await client.count(), keys.length)
  }
  const warning = await until(() => warnings.args()[0], 'a client has warned')
  t.match(String(warning[0]), /\(https:\/\/[^ ]+, the address of n\d, cannot be reached\).*give the nodes TLS/)
  const env = { RINGHOLD_NODES: proxy, RINGHOLD_TOKEN: token, RINGHOLD_TLS_CA }
  t.strictSame(
    await ringhold(['get', 'key-1', '--timeout', `${patienceMs}ms`], { env }),
    { code: 0, stdout: value, stderr: '' },
    'the command prints no advice about options of the SDK',
  )
  t.match(await cli(['members'], { RINGHOLD_NODES: proxy }), {
    code: 4,
    stdout: /n1 .*unreachable/,
    stderr: /no TLS at the address of n1/,
  })
  const top = ['top', '--every', '100ms', '--times', '1']
  for (const words of [top, [...top, '--json']]) {
    const refused = { code: 4, stdout: /^$/, stderr: /no TLS at the address of n1.*\n.*Give the nodes TLS/ }
    t.match(await cli(words, { RINGHOLD_NODES: proxy }), refused)
  }
  t.match(
    await cli(top, { RINGHOLD_NODES: proxy, RINGHOLD_ADDRESS_MAP: `${proxy}/{name}` }),
    { code: 4, stdout: /^$/, stderr: /^Only n0 is reachable/ },
    'top also fails if the nodes do not answer at their own addresses',
  )
  const findings = diagnose(await gatherEvidence([proxy], { timeoutMs: patienceMs, token, isHttpsOnly: true }))
  t.match(findings[0], { text: /^n1 has no TLS at http:/, advice: /Give the nodes TLS/ })
  t.match(await cli(['backup', join(folder, 'backup')], { RINGHOLD_NODES: proxy }), {
    code: 2,
    stderr: /n1 has no TLS.*Give the nodes TLS/,
  })
  t.strictSame(leaks(), [])

  await writer(t, { nodes: nodes[0]?.clientUrl as string })
  t.strictSame(leaks(), [token, value, 'GET /'], 'the recording shows the traffic of an http client')
})

test('nodes with optional TLS advertise http, and are reached directly with https', async (t) => {
  const { nodes, leaks } = await recordedFleet(t, { tls: { ...files, isMutual: false, isOptional: true } })
  const plain = nodes[0]?.clientUrl as string
  const client = await writer(t, { nodes: httpsUrlOf(plain), tls: { ca: root.cert } })
  t.match(client.stats(), { routing: 'direct', retries: 0, nodes: { n1: { url: /^https:/ } } })
  for (const RINGHOLD_NODES of [httpsUrlOf(plain), new URL(plain).host])
    t.match(await cli(['members'], { RINGHOLD_NODES }), { code: 0 }, RINGHOLD_NODES)
  const top = await cli(['top', '--every', '100ms', '--times', '1'], { RINGHOLD_NODES: httpsUrlOf(plain) })
  t.match(top, { code: 0, stdout: /^n1 +\d/m })
  t.strictSame(leaks(), [])

  const refused = { code: 2, stderr: /RINGHOLD_BAD_OPTION: .*not encrypted; use https:.*RINGHOLD_TLS_OPTIONAL=1/ }
  for (const words of [['members'], ['get', 'key-1']]) {
    t.match(await cli(words, { RINGHOLD_NODES: plain }), refused)
    t.match(await cli([...words, '--nodes', plain], { RINGHOLD_TLS_OPTIONAL: '0' }), refused)
    t.match(await cli(words, { RINGHOLD_NODES: httpsUrlOf(plain), RINGHOLD_ADDRESS_MAP: 'http://{name}:1' }), refused)
  }
  t.strictSame(leaks(), [])
  for (const words of [['members'], ['get', 'key-1']])
    t.match(await cli(words, { RINGHOLD_NODES: plain, RINGHOLD_TLS_OPTIONAL: 'true' }), { code: 0 })
})

test('`top` keeps watching a fleet on its way to TLS while one of two nodes does not answer https', async (t) => {
  const tls = { ...files, isMutual: false, isOptional: true }
  const hangingUp = createServer((socket) => socket.destroy())
  await once(hangingUp.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => hangingUp.close())
  const others = {
    'a node without TLS': {},
    'a silent node': { tls, url: `http://127.0.0.1:${(hangingUp.address() as AddressInfo).port}` },
  }
  for (const [title, config] of Object.entries(others)) {
    const first = await addNode(t, [], 'n0', { tokens, tls })
    await agree([first, await addNode(t, [first], 'n1', { tokens, ...config })])
    const top = await cli(['top', '--every', '100ms', '--times', '1'], { RINGHOLD_NODES: httpsUrlOf(first.clientUrl) })
    t.match(top, { code: 0, stdout: /^n0 +\d.*\nn1 +- /m }, title)
  }
})

test("a failed handshake with the other scheme of a member's address is not reported", async (t) => {
  const {
    nodes: [first, second],
  } = await recordedFleet(t)
  const urls = [httpsUrlOf(second?.peerUrl as string), 'https://127.0.0.1:1']
  Object.assign(first?.gossiper?.failedHandshakes ?? {}, { list: () => urls.map((url) => ({ url, reason: 'TLS' })) })
  t.match(statsOf(first as CacheNode).failedHandshakes, [{ url: urls[1] }])
})

test('`fromEnv` refuses an http address beside the TLS variables, unless TLS is optional', async (t) => {
  const seedsWith = (env: Record<string, string>, options = {}) => settingsOf(optionsFrom(env, options)).seeds
  const pair = { RINGHOLD_TLS_CERT: files.cert, RINGHOLD_TLS_KEY: files.key }
  const mapped = { RINGHOLD_NODES: 'https://a:1', RINGHOLD_ADDRESS_MAP: 'http://{name}:1' }
  for (const addresses of [{ RINGHOLD_NODES: 'http://a:1' }, mapped]) {
    for (const variables of [{ RINGHOLD_TLS_CA }, pair, { RINGHOLD_TLS_CA, RINGHOLD_TLS_OPTIONAL: 'off' }]) {
      const env = { ...addresses, ...variables }
      t.throws(() => seedsWith(env), { code: 'RINGHOLD_BAD_OPTION', message: /RINGHOLD_TLS_OPTIONAL=1/ })
      t.strictSame(seedsWith({ ...env, RINGHOLD_TLS_OPTIONAL: '"1"' }), [addresses.RINGHOLD_NODES])
    }
    t.throws(() => seedsWith({ ...addresses, RINGHOLD_TLS_OPTIONAL: '1' }, { tls: {} }), { message: /`tls` is set/ })
  }
})

test('an http address keeps its port and its path when it becomes an https one', async (t) => {
  const urls = ['http://a:7001/cache', 'http://a', 'http://a:443', 'HTTP://[::1]:1', 'https://a', 'no URL']
  const expected = ['https://a:7001/cache', 'https://a:80', 'https://a', 'https://[::1]:1', 'https://a', 'no URL']
  t.strictSame(urls.map(httpsUrlOf), expected)
})

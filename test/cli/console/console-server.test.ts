import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer, request } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Ringhold } from '@ringhold/sdk'
import { ConsoleServer, type Feed } from '#cli/console/console-server.js'
import { clientSeedsOf, proxyRequest } from '#cli/console/proxy.js'
import { keyHeader } from '#cli/console/request-guard.js'
import { startNode } from '#node/index.js'
import { freePorts } from '#support/free-ports.ts'
import { until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { endNode } from '../../node/end-node.ts'
import { called } from '../ringhold.ts'

interface Opened {
  readonly console: ConsoleServer
  readonly nodeUrl: string
  /** Sends a request to the console as the page would, optionally with different headers. */
  readonly send: (method: string, path: string, options?: SendOptions) => Promise<Answer>
}
interface SendOptions {
  readonly headers?: Record<string, string>
  readonly body?: unknown
}
interface Answer {
  readonly status: number | undefined
  readonly headers: Readonly<Record<string, string | string[] | undefined>>
  readonly text: string
}

interface OpenOptions {
  readonly askSupervisor?: (request: unknown) => Promise<unknown>
  readonly secrets?: readonly string[]
  readonly tokens?: string
}

async function open(t: Test, { askSupervisor, ...access }: OpenOptions = {}): Promise<Opened> {
  const node = await startNode({ name: 'n1', port: 0, peerPort: 0, logLevel: 'silent', ...access })
  t.teardown(() => endNode(node))
  const [port = 0] = await freePorts(1)
  const console = await ConsoleServer.open({ port, seeds: () => [node.clientUrl], askSupervisor })
  t.teardown(() => console.close())
  return {
    console,
    nodeUrl: node.clientUrl,
    send: (method, path, options = {}) => send(console.url, { method, path, ...options }),
  }
}

/** Sends a request with `node:http`, because `fetch` normalizes the path and fixes the `Host` header. */
function send(
  url: string,
  { method, path, headers = {}, body }: SendOptions & { method: string; path: string },
): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const asked = request(url, { method, path, headers }, (response) => {
      let text = ''
      response.setEncoding('utf8').on('data', (chunk: string) => {
        text += chunk
      })
      response.on('end', () => resolve({ status: response.statusCode, headers: response.headers, text }))
    })
    asked.on('error', reject)
    asked.end(body === undefined ? undefined : JSON.stringify(body))
  })
}

/** Polls the feed as a page does, and returns the first reply that meets a condition. */
function feedWhen({ url }: ConsoleServer, isMet: (feed: Feed) => unknown, query = '', headers = {}): Promise<Feed> {
  const read = async () => {
    const feed = (await (await fetch(`${url}/feed${query}`, { headers })).json()) as Feed
    return Boolean(isMet(feed)) && feed
  }
  return until(read, 'a state of the feed') as Promise<Feed>
}

const hasFigures = ({ picture }: Feed) => picture?.nodes[0]?.figures
const keyOf = ({ urlWithKey }: ConsoleServer) => ({ [keyHeader]: urlWithKey.split('key=')[1] as string })
const set = { commands: [{ type: 'set', key: 'a', value: 'Ada' }] }
const get = { commands: [{ type: 'get', key: 'a' }] }
const batch = '/v1/caches/default/batch'

test('the console serves every module that the page imports, and no other files', async (t) => {
  const { send } = await open(t)
  const page = await send('GET', '/')
  t.match(page, { status: 200, headers: { 'content-security-policy': /default-src 'none'.*trusted-types 'none'/ } })
  const seen = new Set<string>()
  const load = async (path: string): Promise<void> => {
    if (seen.has(path)) return
    seen.add(path)
    const { status, headers, text } = await send('GET', path)
    t.match({ status, type: headers['content-type'] }, { status: 200, type: /^text\/javascript/ }, path)
    for (const [, name = ''] of text.matchAll(/^(?:import|export) .*?from '(.*?)'/gm)) {
      await load(name === '@ringhold/sdk/ring' ? '/sdk/ring/index.js' : new URL(name, `http://x${path}`).pathname)
    }
  }
  await load('/console/browser/main.js')
  t.ok(seen.has('/sdk/ring/ring.js') && seen.has('/output/format.js'))
  for (const path of [
    '/console/request-guard.js',
    '/console/browser/..%2frequest-guard.js',
    '/package.json',
    '/sdk/ring/../index.js',
  ]) {
    t.equal((await send('GET', path)).status, 404, path)
  }
})

test('changes require the console key and the same origin; reads need no key', async (t) => {
  const { console, send } = await open(t, { askSupervisor: async (request) => request })
  const key = keyOf(console)
  const rows: [method: string, path: string, options: SendOptions, status: number][] = [
    ['POST', batch, { body: set }, 403],
    ['POST', batch, { body: set, headers: { [keyHeader]: 'x'.repeat(24) } }, 403],
    ['POST', batch, { body: set, headers: { ...key, origin: 'http://elsewhere.example' } }, 403],
    ['POST', batch, { body: set, headers: { ...key, host: 'elsewhere.example' } }, 421],
    ['GET', '/v1/caches', { headers: { host: 'elsewhere.example' } }, 421],
    ['GET', '/feed', { headers: { host: 'elsewhere.example' } }, 421],
    ['POST', batch, { body: set, headers: { ...key, origin: console.url } }, 200],
    ['POST', batch, { body: get }, 200],
    ['POST', batch, { body: { commands: [...get.commands, ...set.commands] } }, 403],
    ['DELETE', '/v1/caches/default/keys', {}, 403],
    ['DELETE', '/v1/caches/default/batch/../keys', {}, 403],
    ['POST', '/v1/caches/default/tags/a/invalidate?/batch', { body: get }, 404],
    ['POST', '/v1/caches/default/tags/a/invalidate?#/batch', { body: get }, 404],
    ['POST', '/v1/caches/default/batch/../tags/a/invalidate', { body: get }, 404],
    ['POST', '/v1/caches/default\\tags\\a\\invalidate#/batch', { body: get }, 404],
    ['POST', '/v1/caches/%2e%2e/batch', { body: get }, 404],
    ['POST', `${batch}?ack=all`, { body: get }, 200],
    ['PUT', batch, { body: get, headers: key }, 404],
    ['GET', `${console.url}/v1/caches`, {}, 404],
    ['POST', '/entries/read', { body: { cache: 'default', key: 'a' } }, 200],
    ['POST', '/entries/read', { body: { key: 'a' } }, 400],
    ['POST', '/entries/list', { body: { cache: 'default', keys: 'a' } }, 400],
    ['POST', '/entries/save', { body: { cache: 'default', key: 'b' } }, 403],
    ['POST', '/entries/save', { body: { cache: 'default', key: 'b', value: 1 }, headers: key }, 400],
    ['POST', '/entries/save', { body: { cache: 'default', key: 'b' }, headers: key }, 200],
    ['POST', '/entries/locate', { body: { cache: 'default', key: 'a' } }, 200],
    ['POST', '/entries/locate', { body: { cache: '', key: 'a' } }, 400],
    ['POST', '/entries/locate', { body: { cache: 'default' } }, 400],
    ['POST', '/entries/delete', { body: { cache: 'default', keys: ['b'] } }, 403],
    ['POST', '/entries/delete', { body: { cache: 'default', keys: ['b'] }, headers: key }, 200],
    ['POST', '/entries/invalidate', { body: { cache: 'default', tag: '..' } }, 403],
    ['POST', '/entries/invalidate', { body: { cache: 'default' }, headers: key }, 400],
    ['POST', '/entries/invalidate', { body: { cache: 'default', tag: '..' }, headers: key }, 200],
    ['POST', '/entries/clear', { body: { cache: 'default' } }, 403],
    ['POST', '/entries/clear', { body: {}, headers: key }, 400],
    ['POST', '/entries/clear', { body: { cache: 'default' }, headers: key }, 200],
    ['POST', '/supervisor', { body: { action: 'kill' } }, 403],
    ['POST', '/supervisor', { body: { action: 'kill' }, headers: key }, 200],
    ['POST', '/supervisor', { body: null, headers: key }, 400],
    ['POST', '/supervisor', { body: { action: 'variables' }, headers: key }, 400],
    ['POST', '/answers/memory', {}, 200],
    ['GET', '/answers/memory', {}, 404],
    ['POST', '/answers/constructor', {}, 404],
    ['POST', '/answers/misses?cache=a%20b', {}, 400],
    ['POST', '/answers/clients?sort=name', {}, 400],
    ['POST', '/token', { body: 'a token', headers: key }, 400],
    ['GET', '/v1/caches/default/keys/a', {}, 404],
  ]
  for (const [method, path, options, status] of rows) {
    const answer = await send(method, path, options)
    t.equal(answer.status, status, `${method} ${path} ${JSON.stringify(options)}: ${answer.text.slice(0, 200)}`)
  }
  const body = { action: 'start', node: 'n1', settings: {} }
  t.equal((await send('POST', '/supervisor', { body, headers: key })).text, '{"action":"start","node":"n1"}')
})

test('the feed has a snapshot and the new samples, and no snapshot once no node responds', async (t) => {
  const node = await startNode({ name: 'n1', port: 0, peerPort: 0, logLevel: 'silent' })
  t.teardown(() => endNode(node))
  const [port = 0] = await freePorts(1)
  const console = await ConsoleServer.open({ port, seeds: () => [node.clientUrl] })
  t.teardown(() => console.close())
  const { samples, ...feed } = await feedWhen(console, hasFigures)
  t.match(feed, { picture: { nodes: [{ name: 'n1' }] }, processes: [], hasKey: false })
  const after = samples[0]?.at as number
  t.ok((await feedWhen(console, hasFigures, `?after=${after}`)).samples.every(({ at }) => at > after))
  await node.cut()
  const { picture, loss } = await feedWhen(console, ({ loss }) => loss)
  t.equal(picture, undefined)
  t.match(loss, { text: 'No node responds.', detail: /connection refused/ })
})

test('the feed of a local fleet names its processes, and never advises starting another fleet', async (t) => {
  const [port = 0, closedPort] = await freePorts(2)
  const record = { name: 'node-1', phase: 'running', log: 'a private path' }
  const seeds = () => [`http://127.0.0.1:${closedPort}`]
  const console = await ConsoleServer.open({ port, seeds, askSupervisor: async () => [record] })
  t.teardown(() => console.close())
  const starting = await feedWhen(console, ({ loss }) => loss)
  t.strictSame(starting.processes, [{ name: 'node-1', phase: 'running' }])
  t.match(starting.loss, { text: 'No node responds.', detail: /connection refused\)$/ })
  record.phase = 'stopped'
  const { loss } = await feedWhen(console, ({ loss }) => loss?.areAllDown)
  t.match(loss, { text: 'All nodes are down.', advice: /run: node \S+\/bin\/ringhold\.js start node-1$/ })
})

test('the feed reaches nodes through the address map, and shows their advertised URLs', async (t) => {
  const [port = 0, nodePort = 0, unusedPort] = await freePorts(3)
  const url = `http://127.0.0.1:${unusedPort}`
  const node = await startNode({ name: 'n1', url, port: nodePort, peerPort: 0, logLevel: 'silent' })
  t.teardown(() => endNode(node))
  const address = `http://127.0.0.1:${nodePort}`
  const console = await ConsoleServer.open({ port, seeds: () => [address], addressMap: () => address })
  t.teardown(() => console.close())
  t.match((await feedWhen(console, hasFigures)).picture?.nodes, [{ name: 'n1', url, status: 'alive' }])
  t.match(await (await fetch(`${console.url}/v1/caches`)).json(), { caches: {} })
})

test('if the nodes require an access token, the console asks for one, and reads then require the console key', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'ringhold-console-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  const tokens = join(folder, 'tokens')
  const token = (await called(['token', 'console', 'write', '--file', tokens], {})).stdout.trim()
  const { console, nodeUrl, send } = await open(t, { secrets: ['a secret of this very test'], tokens })
  t.match(await feedWhen(console, ({ loss }) => loss), { loss: { text: /requires an access token/, wantsToken: true } })
  const key = keyOf(console)
  t.equal((await send('POST', '/token', { body: { token } })).status, 403)
  t.equal((await send('POST', '/token', { body: { token }, headers: key })).status, 204)
  t.equal((await send('POST', '/token', { body: { token: 'rh_wrong' }, headers: key })).status, 401)
  t.equal((await send('POST', '/token', { body: { token: 'rh_✓' }, headers: key })).status, 400)
  await feedWhen(console, hasFigures)
  t.equal((await send('POST', batch, { body: get })).status, 403)
  t.equal((await send('POST', batch, { body: get, headers: key })).status, 200)
  for (const path of ['/events', '/v1/caches', '/v1/caches/default/keys?limit=9', '/v1/caches/default/count?key=wrong'])
    t.equal((await send('GET', path)).status, 403, path)
  const answers = ['misses', 'memory', 'slowlog', 'clients'].map((question) => `/answers/${question}`)
  for (const path of answers)
    t.equal((await send('POST', path, { headers: key })).status, path.endsWith('clients') ? 403 : 200, path)
  for (const path of ['/entries/list', '/entries/read', ...answers])
    t.equal((await send('POST', path, { body: {} })).status, 403, path)

  const client = await Ringhold.connect({ nodes: [nodeUrl], token, cache: 'private-cache', timeoutMs: 20_000 })
  t.teardown(() => client.close())
  await client.set('private-key', 'value')
  await Promise.all(Array.from({ length: 200 }, () => client.get('private-key')))
  const hasNames = (feed: Feed) => /"key":"private-key".*"name":"private-cache"/.test(JSON.stringify(feed))
  t.match(await feedWhen(console, hasNames, '', key), { hasKey: true })
  t.notMatch(JSON.stringify(await feedWhen(console, hasFigures)), /private-/, 'the feed hides the names')

  const events = async () => (await send('GET', '/events', { headers: key })).text
  await client.clear()
  await until(async () => (await events()).includes('private-cache'), 'the clear is listed')
  t.equal((await send('POST', '/token', { body: {}, headers: key })).status, 204)
  t.notMatch(await events(), /private-/, 'signing out discards the events')
  t.match(await feedWhen(console, ({ loss }) => loss, '', key), { loss: { wantsToken: true }, hasToken: false })
})

test('the events outlast all nodes, and the feed says when they have changed', async (t) => {
  const node = await startNode({ name: 'n1', port: 0, peerPort: 0, logLevel: 'silent' })
  t.teardown(() => endNode(node))
  const [port = 0] = await freePorts(1)
  const console = await ConsoleServer.open({ port, seeds: () => [node.clientUrl] })
  t.teardown(() => console.close())
  const events = async () => (await fetch(`${console.url}/events`)).json()
  const before = await feedWhen(console, hasFigures)
  await until(async () => (await events()).lines.some(({ text }) => text === 'n1 is alive.'), 'the first events')
  await node.cut()
  const after = await feedWhen(console, ({ loss }) => loss)
  const { reporters, lines } = await events()
  t.match([lines[0].text, lines.at(-1).text], ['No node responds to the console.', 'n1 is alive.'])
  t.strictSame([reporters, after.eventsRevision === before.eventsRevision], [[], false])
})

test('the proxy does not wait for the check of a silent node', async (t) => {
  const { nodeUrl } = await open(t)
  const { fleet } = await (await fetch(`${nodeUrl}/v1/topology`)).json()
  let isGivenUp = false
  const silent = createServer(({ socket }) =>
    socket.on('close', () => {
      isGivenUp = true
    }),
  )
  await once(silent.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => silent.close().closeAllConnections())
  const targets = [`http://127.0.0.1:${silent.address().port}`, nodeUrl].map((url) => ({ url, identity: { fleet } }))
  t.strictSame([await clientSeedsOf(targets, undefined), isGivenUp], [[nodeUrl], false])
})

test('the proxy tries the next node after a refused connection, but not after a request may have arrived', async (t) => {
  const { nodeUrl } = await open(t)
  const [closedPort, port] = await freePorts(2)
  const hangsUp = createServer(({ socket }) => socket.destroy())
  await once(hangsUp.listen(port, '127.0.0.1'), 'listening')
  t.teardown(() => hangsUp.close())
  const targets = (first: number | undefined) => [{ url: `http://127.0.0.1:${first}` }, { url: nodeUrl }]
  const question = { method: 'GET', path: '/v1/caches', body: Buffer.alloc(0), token: undefined }
  t.match(await (await proxyRequest(question, targets(closedPort))).body.json(), { cacheCount: 0 })
  await t.rejects(proxyRequest(question, targets(port)), {
    code: 'RINGHOLD_CONNECTION_LOST',
    message: /connection closed/,
  })
})

test("listening on another machine's address is rejected", async (t) => {
  const [port = 0] = await freePorts(1)
  await t.rejects(ConsoleServer.open({ host: '192.0.2.1', port, seeds: () => [] }), { code: 'RINGHOLD_BAD_OPTION' })
})

test('the console skips ports that are in use or reserved', async (t) => {
  const [port = 0] = await freePorts(3)
  const consoles = [0, 1].map(async () => {
    const console = await ConsoleServer.open({ port, reserved: [port], seeds: () => [] })
    t.teardown(() => console.close())
    return Number(new URL(console.url).port)
  })
  const [first = 0, second = 0] = await Promise.all(consoles)
  t.ok(first > port && second > port && first !== second)
})

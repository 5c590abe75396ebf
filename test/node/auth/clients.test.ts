/** Tests SDK clients against nodes that require access tokens or TLS. */

import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { type IncomingMessage, request } from 'node:http'
import type { Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pino } from 'pino'
import { makeCertificates } from '#cli/fleet/certificates.js'
import { lineOf } from '#node/auth/token-list.js'
import { startNode } from '#node/index.js'
import { ringholdDriver } from '#sdk/adapters/unstorage.js'
import type { Cache, RingholdOptions } from '#sdk/index.js'
import { Ringhold } from '#sdk/index.js'
import { framesContentType } from '#sdk/protocol/index.js'
import { renewalsMax } from '#sdk/transport/credentials.js'
import { until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { endNode } from '../end-node.ts'
import { bytesOf, commands, FrameRecorder, helloBytes } from '../session/frames.ts'

const silent = pino({ level: 'silent' })
const alone = { name: 'n1', port: 0, peerPort: 0, logLevel: 'silent', secrets: ['a secret of this very test'] } as const

function folderOf(t: Test): string {
  const folder = mkdtempSync(join(tmpdir(), 'ringhold-access-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

async function connect(t: Test, options: RingholdOptions): Promise<Ringhold> {
  const client = await Ringhold.connect({ timeoutMs: 20_000, connectTimeoutMs: 20_000, ...options })
  t.teardown(() => client.destroy())
  return client
}

/** The scope that each SDK method requires. */
const methods: readonly [scope: 'read' | 'write', call: (cache: Cache) => Promise<unknown>][] = [
  ['read', (cache) => cache.get('k')],
  ['read', (cache) => cache.getMany(['k', 'l'])],
  ['read', (cache) => cache.count()],
  ['write', (cache) => cache.set('k', 1)],
  ['write', (cache) => cache.increment('n')],
  ['write', (cache) => cache.touch('k', { ttlMs: 60_000 })],
  ['write', (cache) => cache.getAndTouch('k', { ttlMs: 60_000 })],
  ['write', (cache) => cache.take('n')],
  ['write', (cache) => cache.delete('n')],
  ['write', (cache) => cache.invalidateTag('tag')],
  ['write', (cache) => cache.clear({ prefix: 'k' })],
  ['write', (cache) => cache.clear()],
]

test('`getOrSet` with a read-only access token gets its hits, and takes no lease', async (t) => {
  const tokens = join(folderOf(t), 'tokens')
  writeFileSync(tokens, ['read', 'write'].map((scope) => lineOf(scope, `token-${scope}`, [scope])).join('\n'))
  const node = await startNode({ ...alone, tokens })
  t.teardown(() => endNode(node))
  const audited: string[] = []
  node.authorizer.audit.refused = (code) => void audited.push(code)
  for (const transport of ['stream', 'post'] as const) {
    const options = { nodes: node.clientUrl, transport, cache: transport }
    const reader = await connect(t, { ...options, token: 'token-read' })
    const writer = await connect(t, { ...options, token: 'token-write' })
    const errors: string[] = []
    reader.on('error', ({ code }) => errors.push(code))
    await writer.set('hit', 1)
    for (const _ of [1, 2]) t.equal(await reader.getOrSet('hit', () => 2), 1)
    t.strictSame(errors, [])
    t.equal(await reader.getOrSet('miss', () => writer.getOrSet('miss', () => 3)), 3)
    t.equal(writer.stats().requests, 1 + 2, "the writer's read gets the lease")
    await until(() => errors.includes('RINGHOLD_FORBIDDEN'), 'the reader reports that it cannot store')
    t.strictSame(audited.splice(0), ['RINGHOLD_FORBIDDEN'], 'its read does not count as a refused request')
  }
})

test('each command is authorized separately, over both transports', async (t) => {
  const tokens = join(folderOf(t), 'tokens')
  const scopes = ['none', 'read', 'write', 'admin']
  writeFileSync(tokens, scopes.map((scope) => lineOf(scope, `token-${scope}`, ['admin', `k:${scope}`])).join('\n'))
  const node = await startNode({ ...alone, tokens })
  t.teardown(() => endNode(node))
  for (const transport of ['stream', 'post'] as const) {
    for (const [at, scope] of scopes.entries()) {
      const client = await connect(t, { nodes: node.clientUrl, transport, token: `token-${scope}` })
      const calls = methods.map(async ([needed, call]) => {
        const isAllowed = scopes.indexOf(needed) <= at
        const code = await call(client.cache('k')).then(
          () => undefined,
          (error) => error.failures?.values().next().value?.code ?? error.code,
        )
        t.equal(code, isAllowed ? undefined : 'RINGHOLD_FORBIDDEN', `${transport}: ${call} with ${scope}`)
      })
      await Promise.all(calls)
      await client.set('other', 1)
      t.equal(await client.get('other'), 1, 'the connection stays usable')
    }
    const wrong = { nodes: node.clientUrl, transport, timeoutMs: 20_000, connectTimeoutMs: 20_000 }
    await t.rejects(Ringhold.connect(wrong), { code: 'RINGHOLD_UNAUTHORIZED' })
    await t.rejects(Ringhold.connect({ ...wrong, token: 'token-unknown' }), { code: 'RINGHOLD_UNAUTHORIZED' })
  }
})

test('an access token can be rotated under load without failures, and removing one closes its streams', async (t) => {
  const tokens = join(folderOf(t), 'tokens')
  const [before, after] = [lineOf('before', 'token-1', ['write']), lineOf('after', 'token-2', ['write'])]
  writeFileSync(tokens, before)
  const node = await startNode({ ...alone, tokens })
  t.teardown(() => endNode(node))
  let token = 'token-1'
  const client = await connect(t, { nodes: node.clientUrl, token: async () => token })
  const old = await connect(t, { nodes: node.clientUrl, token: 'token-1' })
  await old.set('old', 1)
  let calls = 0
  let isOver = false
  const load = (async () => {
    while (!isOver) await Promise.all(Array.from({ length: 20 }, () => client.set(`k${calls++ % 100}`, calls)))
  })()
  const read = () => node.authorizer.files?.reload(silent)
  writeFileSync(tokens, `${before}\n${after}`)
  await read()
  token = 'token-2'
  writeFileSync(tokens, after)
  await read()
  await until(() => node.streams === 1, 'the end of the streams with the removed token')
  const enough = calls + 1_000
  await until(() => calls > enough, 'calls with the new token')
  isOver = true
  await load
  await t.rejects(old.set('old', 2), { code: 'RINGHOLD_UNAUTHORIZED' })
})

for (const transport of ['stream', 'post'] as const) {
  test(`a request whose access token was just replaced is repeated with the new one (${transport})`, async (t) => {
    const tokens = join(folderOf(t), 'tokens')
    writeFileSync(tokens, lineOf('app', 'token-0', ['admin']))
    const node = await startNode({ ...alone, tokens })
    t.teardown(() => endNode(node))
    let current = 0
    const client = await connect(t, { nodes: node.clientUrl, transport, token: async () => `token-${current}` })
    const calls = [
      () => Promise.all(Array.from({ length: 10 }, () => client.increment('count'))),
      () => client.invalidateTag('tag'),
      () => client.count(),
      () => client.getEntry('count', { node: 'n1' }),
    ]
    await client.set('count', 0)
    for (const call of calls) {
      writeFileSync(tokens, lineOf('app', `token-${++current}`, ['admin']))
      await node.authorizer.files?.reload(silent)
      await call()
    }
    t.equal(await client.get('count'), 10, 'no write was executed twice')
  })
}

test('a stream whose access token is replaced while it connects does not fall back to POST requests', async (t) => {
  const tokens = join(folderOf(t), 'tokens')
  writeFileSync(tokens, lineOf('app', 'current', ['write']))
  const node = await startNode({ ...alone, tokens })
  t.teardown(() => endNode(node))
  const outdated: string[] = []
  const client = await connect(t, { nodes: node.clientUrl, token: () => outdated.pop() ?? 'current' })
  outdated.push('outdated')
  await client.set('k', 1)
  t.strictSame([outdated, node.streams], [[], 1])
})

test('a token function that returns only rejected access tokens is asked a limited number of times', async (t) => {
  const tokens = join(folderOf(t), 'tokens')
  writeFileSync(tokens, lineOf('app', 'right', ['write']))
  const node = await startNode({ ...alone, tokens })
  t.teardown(() => endNode(node))
  let calls = 0
  await t.rejects(connect(t, { nodes: node.clientUrl, token: () => `wrong-${++calls}` }), {
    code: 'RINGHOLD_UNAUTHORIZED',
  })
  t.equal(calls, 1 + renewalsMax)
})

test('a token function that fails rejects `connect` with its reason, but a connected client asks it again', async (t) => {
  const tokens = join(folderOf(t), 'tokens')
  writeFileSync(tokens, lineOf('app', 'right', ['write']))
  const node = await startNode({ ...alone, tokens })
  t.teardown(() => endNode(node))
  const failures = {
    'the vault is sealed': () => Promise.reject(new Error('the vault is sealed')),
    'it did not return a valid access token': async () => undefined as never,
  }
  for (const [message, failure] of Object.entries(failures)) {
    await t.rejects(connect(t, { nodes: node.clientUrl, token: failure }), { code: 'RINGHOLD_UNAUTHORIZED', message })
    const next: (() => Promise<string>)[] = []
    const client = await connect(t, { nodes: node.clientUrl, token: () => next.pop()?.() ?? 'right' })
    next.push(failure)
    t.match(await client.set('k', 1), { stored: true })
    t.strictSame(next, [])
  }
})

test('removing an access token ends its streams, subscriptions and long polls, and no others', async (t) => {
  const tokens = join(folderOf(t), 'tokens')
  const lines = ['gone', 'kept'].map((name) => lineOf(name, `token-${name}`, ['read']))
  writeFileSync(tokens, lines.join('\n'))
  const node = await startNode({ ...alone, tokens })
  t.teardown(() => endNode(node))
  const ask = (name: string, path: string, headers: Record<string, string> = {}) =>
    fetch(`${node.clientUrl}${path}`, { headers: { authorization: `Bearer token-${name}`, ...headers } })
  const events = await ask('gone', '/v1/events')
  const kept = (await ask('kept', '/v1/events')).body?.getReader()
  await kept?.read()
  const { etag } = node.topologyFeed.current()
  const [wait] = ['gone', 'kept'].map((name) => ask(name, '/v1/topology', { 'if-none-match': etag, prefer: 'wait=30' }))
  const headers = { authorization: 'Bearer token-gone' }
  const stream = new Promise((ended) => {
    const upgrade = { ...headers, connection: 'Upgrade', upgrade: 'ringhold/1' }
    const asked = request(`${node.clientUrl}/v1/stream`, { headers: upgrade }).end()
    // The node resets the connection, which discards any backlog.
    asked.once('upgrade', (_reply, socket: Socket) => socket.resume().on('error', ended).once('close', ended))
  })
  const slow = request(`${node.clientUrl}/v1/commands`, {
    method: 'POST',
    headers: { ...headers, 'content-type': framesContentType },
  })
  slow.write(Buffer.concat([helloBytes(), bytesOf([commands.get('k')])]))
  await until(() => node.topologyFeed.waiting === 2 && node.streams === 1, 'all connections are open')

  writeFileSync(tokens, lines[1] as string)
  await node.authorizer.files?.reload(silent)
  await events.text()
  t.equal((await wait)?.status, 304)
  await stream
  slow.end(bytesOf([commands.get('k')]))
  const [reply] = (await once(slow, 'response')) as [IncomingMessage]
  const listener = new FrameRecorder()
  for await (const chunk of reply) listener.receive(chunk)
  t.match(listener.frames, [{ said: /^hello/ }, { said: 'miss' }, { said: 'RINGHOLD_UNAUTHORIZED' }])

  t.equal(node.topologyFeed.waiting, 1)
  node.events.add({ type: 'cut', cache: 'pages' })
  t.match(Buffer.from((await kept?.read())?.value ?? []).toString(), /pages/)
})

test('the unstorage driver passes the access token and the TLS settings to its own client', async (t) => {
  const folder = folderOf(t)
  await makeCertificates(folder, [['n1']])
  const [cert, key, ca] = [join(folder, 'n1.pem'), join(folder, 'n1-key.pem'), join(folder, 'ca.pem')]
  const tokens = join(folder, 'tokens')
  writeFileSync(tokens, lineOf('nuxt', 'token-nuxt', ['unstorage:write']))
  const node = await startNode({ ...alone, tokens, tls: { cert, key, ca, isMutual: false, isOptional: false } })
  t.teardown(() => endNode(node))
  // Nitro passes the whole mount configuration, including the driver's name.
  const mount = { driver: '@ringhold/sdk/unstorage', nodes: node.clientUrl, token: 'token-nuxt' }
  const driver = ringholdDriver({
    ...mount,
    tls: { ca: readFileSync(ca) },
    timeoutMs: 20_000,
    connectTimeoutMs: 20_000,
  })
  t.teardown(() => driver.dispose())
  await driver.setItem('a', 'b')
  t.equal(await driver.getItem('a'), 'b')
})

test('a client connects over TLS to nodes whose CA it trusts', async (t) => {
  const folder = folderOf(t)
  await makeCertificates(folder, [['n1']])
  const [cert, key, ca] = ['n1.pem', 'n1-key.pem', 'ca.pem'].map((name) => join(folder, name)) as [
    string,
    string,
    string,
  ]
  const node = await startNode({ ...alone, tls: { cert, key, ca, isMutual: true, isOptional: false } })
  t.teardown(() => endNode(node))
  t.match(node.clientUrl, /^https:/)
  const tls = { ca: readFileSync(ca), cert: readFileSync(cert), key: readFileSync(key) }
  for (const transport of ['stream', 'post'] as const) {
    const client = await connect(t, { nodes: node.clientUrl, transport, tls })
    const value = 'x'.repeat(200_000)
    await Promise.all(Array.from({ length: 50 }, (_, at) => client.set(`${transport}-${at}`, `${at}${value}`)))
    const values = await Promise.all(Array.from({ length: 50 }, (_, at) => client.get(`${transport}-${at}`)))
    t.ok(values.every((read, at) => read === `${at}${value}`))
    if (transport === 'stream') t.equal(node.streams, 1)
  }
  const unset = { ...tls, checkServerIdentity: undefined }
  await t.resolves((await connect(t, { nodes: node.clientUrl, tls: unset })).get('k'), 'undefined keeps a default')
  await t.rejects(Ringhold.connect({ nodes: node.clientUrl, tls: { ca: tls.ca } }), { code: 'RINGHOLD_NO_NODES' })
})

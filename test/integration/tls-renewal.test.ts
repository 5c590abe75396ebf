import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import { Context } from '#cli/context.js'
import { useTls } from '#cli/fleet/http-client.js'
import { fetchTopology } from '#cli/fleet/node-api.js'
import { withClient } from '#cli/fleet/with-cache.js'
import { optionsFrom } from '#sdk/environment.js'
import { Ringhold, type Tls } from '#sdk/index.js'
import { issue } from '#support/certificate-chain.ts'
import { freePorts } from '#support/free-ports.ts'
import { patienceMs, until } from '#support/until.ts'
import tap, { type Test, test } from '#tap'
import { stateFolder } from '../cli/ringhold.ts'
import { addNode } from './in-process-fleet.ts'

const patient = { timeoutMs: patienceMs, connectTimeoutMs: patienceMs }
const folder = stateFolder(tap)

/** Returns a CA and a certificate from it, which serves both the node and its clients. */
function generationOf(name: string) {
  const root = issue(folder, `${name}-root`, 'ca')
  const { cert, key } = issue(folder, name, 'node', root)
  const at = (file: string) => join(folder, name + file)
  const tls = { ca: at('-root.pem'), cert: at('.pem'), key: at('.key'), isMutual: true, isOptional: false }
  return { pems: { ca: root.cert, cert, key }, tls }
}

const [old, renewed] = [generationOf('old'), generationOf('renewed')]

function startNode(t: Test, { tls } = old, port = 0) {
  return addNode(t, [], 'n1', { tls, port })
}

test('after a renewal of all files, every kind of connection of a running client uses the new ones', async (t) => {
  const own = stateFolder(t)
  const write = ({ pems }: typeof old) => {
    for (const [name, pem] of Object.entries(pems)) writeFileSync(join(own, name), pem)
  }
  write(old)
  const [port] = await freePorts(1)
  const node = await startNode(t, old, port)
  const env = {
    RINGHOLD_NODES: node.clientUrl,
    RINGHOLD_TLS_CA: join(own, 'ca'),
    RINGHOLD_TLS_CERT: join(own, 'cert'),
    RINGHOLD_TLS_KEY: join(own, 'key'),
  }
  const context = new Context({ stdout: new PassThrough(), stderr: new PassThrough() }, env, { timeoutMs: patienceMs })
  useTls(() => context.tls)
  t.teardown(() => useTls(() => undefined))
  await using streaming = new Ringhold(optionsFrom(env, patient))
  await using posting = new Ringhold(optionsFrom(env, { ...patient, transport: 'post' }))
  const check = async (client: Ringhold, name: string) => {
    // The new node is another fleet, to which a client moves after some failed calls.
    await until(() => client.set(name, 1, { timeoutMs: 1_000 }), `${name} writes`)
    await t.resolves(client.count(), name)
    await t.resolves(client.publish('news', 1), name)
  }
  const use = async (command: Ringhold) => {
    const checkAll = async () => {
      await Promise.all(Object.entries({ streaming, posting, command }).map(([name, client]) => check(client, name)))
      await t.resolves(fetchTopology({ url: node.clientUrl }, context.requestOptions), "the CLI's own request")
    }
    for (const client of [streaming, posting]) client.on('error', () => {})
    await checkAll()
    await node.stop()
    write(renewed)
    await startNode(t, renewed, port)
    await checkAll()
  }
  await withClient(context, use, undefined, { followsRestarts: true })
})

test('the `tls` function may be asynchronous, and is called for new connections and not for requests', async (t) => {
  const nodes = (await startNode(t)).clientUrl.replace('https://', '')
  for (const transport of ['stream', 'post'] as const) {
    let calls = 0
    const tls = async () => {
      calls++
      return { ...old.pems }
    }
    await using client = await Ringhold.connect({ nodes, tls, transport, connectionsMax: 1, ...patient })
    const use = async () => [await client.set('a', 1), await client.count(), await client.publish('news', 1)]
    await use()
    const callsBefore = calls
    for (let round = 0; round < 5; round++) await use()
    t.ok(callsBefore > 0)
    t.equal(calls, callsBefore, transport)
  }
})

test('a `tls` function that fails is named, and fails only the connections that it was called for', async (t) => {
  const nodes = (await startNode(t)).clientUrl
  const failures: [Tls, RegExp][] = [
    [() => Promise.reject(new Error('the vault is sealed')), /`tls` function failed: the vault is sealed.*Make the/],
    [() => JSON.parse('{'), /`tls` function failed: .*JSON/],
    [() => undefined as never, /`tls` function failed: `tls` must be an object/],
    [() => ({ ca: 'tls/ca.pem' }), /`tls` function failed: `tls.ca` must be the contents/],
    [() => ({ ...old.pems, key: renewed.pems.key }), /key values mismatch/],
  ]
  for (const [tls, message] of failures)
    await t.rejects(Ringhold.connect({ nodes, tls, ...patient }), { code: 'RINGHOLD_NO_NODES', message })

  for (const transport of ['stream', 'post'] as const) {
    let calls = 0
    const tls = () => (++calls % 2 === 0 ? Promise.reject(new Error('not now')) : old.pems)
    await using client = await Ringhold.connect({ nodes, tls, transport, ...patient })
    client.on('error', () => {})
    await t.resolves(until(() => client.set('a', 1), 'the client writes'))
  }
})

test('a `tls` function that never returns does not block later connections', async (t) => {
  const nodes = (await startNode(t)).clientUrl
  let calls = 0
  // The first call is for the topology, and the second for the stream.
  const tls = () => (++calls === 2 ? new Promise<never>(() => {}) : old.pems)
  await using client = new Ringhold({ nodes, tls, connectTimeoutMs: 500 })
  client.on('error', () => {})
  await until(() => client.set('a', 1), 'the client writes')
  t.ok(calls > 2)
})

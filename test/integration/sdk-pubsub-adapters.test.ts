/** Tests the Socket.IO adapter and the BentoCache bus against real nodes. test/packages adds the real libraries. */
import { randomBytes } from 'node:crypto'
import { deflateRawSync } from 'node:zlib'
import type { CacheNode } from '#node/index.js'
import { BentoBus, BentoDriver } from '#sdk/adapters/bentocache.js'
import type { SocketIoOptions } from '#sdk/adapters/socket-io.js'
import { Assembly, type Part, pack, split, splitBytesMax, unpack } from '#sdk/adapters/socket-io-messages.js'
import { Ringhold, RingholdError } from '#sdk/index.js'
import { patienceMs, until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { pausePeers } from '../node/pubsub/pause-peers.ts'
import { SocketIoServer } from '../sdk/adapters/socket-io-server.ts'
import { sharedFleet, startFleet } from './in-process-fleet.ts'

function clientOf(t: Test, node: CacheNode | undefined): Ringhold {
  const client = new Ringhold({ nodes: node?.clientUrl ?? '', timeoutMs: patienceMs, connectTimeoutMs: patienceMs })
  t.teardown(() => client.destroy())
  return client
}

/** Returns a server whose heartbeats are too rare to play a part. */
function serverOf(t: Test, client: Ringhold, options: SocketIoOptions = {}): SocketIoServer {
  const heartbeats = { heartbeatInterval: patienceMs, heartbeatTimeout: 2 * patienceMs }
  const server = new SocketIoServer(client, { prefix: t.name, ...heartbeats, ...options })
  t.teardown(() => server.adapter.close())
  return server
}

/** Makes the next calls of `publish` fail. */
function failNext(client: Ringhold, calls: number): void {
  let left = calls
  client.publish = (...args) =>
    left-- > 0
      ? Promise.reject(new RingholdError('RINGHOLD_QUEUE_FULL'))
      : Ringhold.prototype.publish.apply(client, args)
}

test('requests cover all servers just after a start and a death, also while a pattern observes them', async (t) => {
  const [n1, n2, n3] = await sharedFleet(3)
  await clientOf(t, n3).subscribe({ pattern: `${t.name}*` }, () => undefined)
  const dying = clientOf(t, n1)
  const [first, second] = [serverOf(t, clientOf(t, n1)), serverOf(t, dying)]
  await Promise.all([first.adapter.init(), second.adapter.init()])
  const shared = clientOf(t, n2)
  const third = serverOf(t, shared)
  t.equal(await third.countSockets(), 3)

  const fourth = serverOf(t, shared)
  const answers = fourth.ask('question')
  fourth.emit('later')
  t.equal((await answers).length, 3)
  await until(() => first.seen.length === 2, 'both messages have arrived')
  t.strictSame(first.seen, ['question', 'later'], 'a request that waits keeps its place')

  await dying.destroy()
  await until(() => n1?.pubsub.broker.stats.subscriptions === 2, 'the node has noticed')
  const counts = [first.adapter.serverCount(), third.countSockets(), fourth.ask(1).then(({ length }) => length)]
  t.strictSame(await Promise.all(counts), [3, 3, 2])
})

test('a server behind a node that does not answer is not taken for dead', async (t) => {
  const [n1, n2] = (await startFleet(t, 2)) as [CacheNode, CacheNode]
  const [first, second] = [serverOf(t, clientOf(t, n1)), serverOf(t, clientOf(t, n2))]
  await second.adapter.init()
  t.equal(await first.countSockets(), 2)
  n2.pubsub.server.answer = () => undefined
  t.equal(await first.adapter.serverCount(), 2)
})

test('requests fail while the servers cannot be counted, and are complete afterwards', async (t) => {
  const [n1, n2] = await sharedFleet(3)
  await serverOf(t, clientOf(t, n2)).adapter.init()
  const client = clientOf(t, n1).on('error', () => undefined)
  failNext(client, Number.POSITIVE_INFINITY)
  const server = serverOf(t, client)
  await t.rejects(server.countSockets(1), { code: 'RINGHOLD_QUEUE_FULL' })
  await t.rejects(server.ask(1), { code: 'RINGHOLD_QUEUE_FULL' })
  t.ok(Number.isNaN(await server.adapter.serverCount()))
  failNext(client, 0)
  t.equal(await server.countSockets(patienceMs), 2)

  const closing = serverOf(t, client, { prefix: 'closing' })
  const count = closing.countSockets()
  closing.adapter.close()
  t.equal(await count, 1, 'a request from a disconnect handler does not fail')
})

test('a server without a subscription does not take another server for itself', async (t) => {
  const [n1, n2] = await sharedFleet(3)
  await serverOf(t, clientOf(t, n2)).adapter.init()
  const client = clientOf(t, n1)
  client.subscribe = () => Promise.reject(new RingholdError('RINGHOLD_CLOSED'))
  t.capture(process, 'emitWarning')
  await t.rejects(serverOf(t, client).countSockets(1), /has no subscription/)
})

test('large broadcasts and responses arrive whole and in order', async (t) => {
  const [n1, n2] = await sharedFleet(3)
  const [first, second] = [serverOf(t, clientOf(t, n1)), serverOf(t, clientOf(t, n2))]
  await second.adapter.init()
  const file = randomBytes(2_000_000)
  for (const value of ['before', file, 'after']) first.emit(value)
  await until(() => second.seen.length === 3, 'all messages have arrived')
  t.strictSame([second.seen[0], file.equals(second.seen[1] as Buffer), second.seen[2]], ['before', true, 'after'])
  second.addSockets(10_000)
  t.equal(await first.countSockets(patienceMs), 10_002)
})

test('a message that lacks a part is incomplete, and one above the limit is refused', async (t) => {
  const messageOf = (value: string) => ({ type: 9, uid: 'a', nsp: '/', data: { packet: [value] } })
  const parts = split(messageOf(randomBytes(1_100_000).toString('base64'))).map(unpack) as Part[]
  const assembly = new Assembly()
  t.strictSame(
    parts.filter(({ index }) => index !== 1).map((part) => assembly.add(part)),
    [undefined, 'incomplete'],
  )
  t.throws(() => split(messageOf('€'.repeat(splitBytesMax / 3))), { code: 'RINGHOLD_MESSAGE_TOO_LARGE' })
})

test('a part within a part is a gap, and is not inflated', async (t) => {
  const [n1] = await sharedFleet(3)
  const client = clientOf(t, n1)
  const server = serverOf(t, client)
  await server.adapter.init()
  const sender = { uid: 'a', nsp: '/' }
  const partOf = (text: string) =>
    pack({ ...sender, type: 'part', id: 1, index: 0, count: 1, base64: deflateRawSync(text).toString('base64') })
  const part = partOf(pack({ ...sender, type: 9, data: { packet: ['inner'] } }))
  for (const text of [part, partOf(part)]) await client.publish(`${t.name}:/`, text)
  await until(() => server.seen.length === 2, 'both messages have arrived')
  t.strictSame(server.seen, ['inner', 'gap'])
})

test('a broadcast that fails is an error event here and a gap elsewhere, also after its namespace has closed', async (t) => {
  const [n1, n2] = await sharedFleet(3)
  const client = clientOf(t, n1)
  const errors: string[] = []
  client.on('error', ({ code }) => errors.push(code))
  const [first, second] = [serverOf(t, client), serverOf(t, clientOf(t, n2))]
  await second.adapter.init()
  t.equal(await first.countSockets(), 2)
  failNext(client, 2)
  first.emit('lost')
  await until(() => second.seen.length > 0, 'the gap is reported')
  t.strictSame([first.seen, second.seen, errors], [['lost'], ['gap'], ['RINGHOLD_QUEUE_FULL']])

  failNext(client, 1)
  first.emit('lost')
  first.adapter.close()
  await until(() => second.seen.length > 1, 'the second gap is reported')
  t.equal(await second.adapter.serverCount(), 1)
})

test("neither a socket nor BentoCache's driver proceeds before the first subscription is confirmed", async (t) => {
  const [n1] = (await sharedFleet(3)) as [CacheNode]
  const client = clientOf(t, n1)
  const cache = client.cache('bento-start')
  const resume = pausePeers(n1)
  const events: string[] = []
  void new BentoBus({ client }).subscribe('starting', () => undefined)
  const admitted = serverOf(t, client).admit()
  const read = new BentoDriver({ cache }).get('key')
  const both = Promise.all([admitted, read].map((done) => done.then(() => events.push('proceeds'))))
  await cache.get('bentocache:key')
  events.push('confirmed')
  resume()
  await both
  t.strictSame(events, ['confirmed', 'proceeds', 'proceeds'])
})

test('a loss that no gap can report is a process warning', async (t) => {
  const [n1] = await sharedFleet(3)
  const client = clientOf(t, n1)
  const warnings = t.capture(process, 'emitWarning')
  serverOf(t, client).emit('lost')
  await client.destroy()
  const refused = clientOf(t, n1)
  refused.publish = () => Promise.reject(new RingholdError('RINGHOLD_FORBIDDEN'))
  await t.rejects(new BentoBus({ client: refused }).publish('bus', {}))
  refused.publish = Ringhold.prototype.publish
  const codes = warnings().map(({ args }) => (args[1] as { code: string }).code)
  t.strictSame(codes, ['RINGHOLD_MESSAGES_MISSED', 'RINGHOLD_FORBIDDEN'])
})

test('the bus replaces too many keys, and a message that fails, with a clear', async (t) => {
  const [n1, n2] = await sharedFleet(3)
  const client = clientOf(t, n1)
  const [writer, reader] = [new BentoBus({ client }).setId('a'), new BentoBus({ client: clientOf(t, n2) }).setId('b')]
  const seen: unknown[] = []
  await reader.subscribe('bus', (message) => seen.push(message))
  const keys = Array.from({ length: 100_000 }, (_, at) => `product:${at}`)
  await writer.publish('bus', { type: 'delete', keys, namespace: 'bentocache:shop' })
  failNext(client, 2)
  await t.rejects(writer.publish('bus', { type: 'set', keys: ['a'] }), { code: 'RINGHOLD_QUEUE_FULL' })
  await until(() => seen.length === 2, 'both messages have arrived')
  t.strictSame(
    seen,
    ['bentocache:shop', 'bentocache'].map((namespace) => ({ type: 'clear', keys: [], namespace })),
  )
})

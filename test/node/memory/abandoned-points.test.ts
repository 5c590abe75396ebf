/**
 * Stops a request at each point at which it has borrowed memory, and then abandons it or lets it continue. Unlike in
 * abandoned.test.ts, no result depends on timing.
 */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { BufferPool } from '#node/memory/buffer-pool.js'
import type { CacheNode } from '#node/node.js'
import { Connection } from '#node/peers/connection.js'
import { PeerReader } from '#node/replication/wire/peer-reader.js'
import { type Command, defaultLimits, FrameWriter } from '#sdk/protocol/index.js'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { sharedFleet } from '../../integration/in-process-fleet.ts'
import { loansIn } from '../end-node.ts'
import { bytesOf, commands, helloBytes } from '../session/frames.ts'

/** Too large for a connection's own buffers. */
const value = 'v'.repeat(100_000)
const keyPath = (key: string) => `/v1/caches/default/keys/${key}`

const http = (line: string, body = '', fields = 'connection: close\r\n') =>
  `${line} HTTP/1.1\r\nhost: localhost\r\ncontent-length: ${body.length}\r\n${fields}\r\n${body}`
const stream = (command: Command) =>
  http('GET /v1/stream', '', 'connection: Upgrade\r\nupgrade: ringhold/1\r\n') +
  Buffer.concat([helloBytes(), bytesOf([command])]).toString('latin1')

/** A write stops before its last byte, and stores the key `written`. A read of the key `stored` stops before its reply. */
const points: Record<string, { readonly type: 'write' | 'read'; readonly request: string }> = {
  'in the middle of an upload': { type: 'write', request: http(`PUT ${keyPath('written')}`, value) },
  'in the middle of a JSON body': {
    type: 'write',
    request: http(
      'POST /v1/caches/default/batch',
      JSON.stringify({ commands: [{ type: 'set', key: 'written', base64: btoa(value) }] }),
    ),
  },
  'in the middle of a large frame': { type: 'write', request: stream(commands.set('written', value)) },
  'before an HTTP reply is sent': { type: 'read', request: http(`GET ${keyPath('stored')}`) },
  'before the reply on a stream is sent': { type: 'read', request: stream(commands.get('stored')) },
}

/** Returns a node that has only the key `stored`. */
async function idleNode(): Promise<CacheNode> {
  const [node] = (await sharedFleet(1)) as [CacheNode]
  await exchange(node, http(`PUT ${keyPath('stored')}`, value))
  return node
}

/** Opens a connection to a node, and returns both of its ends. */
async function connectionTo(node: CacheNode) {
  const { port } = node.clientServer.address() as AddressInfo
  const accepted: Socket[] = []
  const onConnection = (socket: Socket) => accepted.push(socket)
  node.clientServer.on('connection', onConnection)
  const client = connect(port, '127.0.0.1').on('error', () => {})
  const server = await until(
    () => accepted.find(({ remotePort }) => remotePort === client.localPort),
    'the node accepts',
  )
  node.clientServer.off('connection', onConnection)
  let received = ''
  client.setEncoding('latin1').on('data', (text) => {
    received += text
  })
  const closes = [client, server].map((socket) => new Promise((resolve) => socket.once('close', resolve)))
  // Unread messages leave their account at the end of the event-loop iteration.
  const closed = Promise.all(closes).then(() => nextTurn())
  return { client, server, closed, received: () => received }
}

/** Sends a request on a connection of its own, and resolves with the reply when both ends have closed. */
async function exchange(node: CacheNode, request: string): Promise<string> {
  const { client, closed, received } = await connectionTo(node)
  client.write(request, 'latin1')
  await closed
  return received()
}

/** Keeps a socket's next write pending, as a full send buffer does. Returns a function that lets it proceed. */
function stall(socket: Socket): () => void {
  const { _write, _writev } = socket
  let proceed = () => {}
  socket._write = (...args) => {
    proceed = () => socket._write(...args)
  }
  socket._writev = (...args) => {
    proceed = () => socket._writev?.(...args)
  }
  return () => {
    Object.assign(socket, { _write, _writev })
    proceed()
  }
}

/** Takes a request to its point. Returns its connection, and a function that lets it continue. */
async function stopAt(node: CacheNode, { type, request }: (typeof points)[string]) {
  const connection = await connectionTo(node)
  const { client, server } = connection
  if (type === 'write') {
    client.write(request.slice(0, -1), 'latin1')
    await until(() => node.accounts.pool.borrowedBytes > 0, 'the request has a buffer')
    return { ...connection, proceed: () => client.write(request.slice(-1), 'latin1') }
  }
  const proceed = stall(server)
  const reads = node.counters.cacheReads.of('default').total
  const { hits } = reads
  client.write(request, 'latin1')
  await until(() => reads.hits > hits || server.destroyed, 'the node has read the value')
  return { ...connection, proceed }
}

for (const [name, point] of Object.entries(points)) {
  test(`a client that leaves ${name} leaves nothing borrowed`, async (t) => {
    const node = await idleNode()
    const { client, closed } = await stopAt(node, point)
    t.not(loansIn(node.accounts).length, 0, 'the request has borrowed memory')
    client.resetAndDestroy()
    await closed
    t.strictSame(loansIn(node.accounts), [], 'nothing is borrowed')
  })

  test(`a request that has stopped ${name} keeps its bytes`, async (t) => {
    const node = await idleNode()
    const { client, closed, received, proceed } = await stopAt(node, point)
    proceed()
    if (point.request.includes('upgrade')) client.end()
    await closed
    const reply = point.type === 'read' ? received() : await exchange(node, http(`GET ${keyPath('written')}`))
    t.ok(reply.includes(value), 'the value is intact')
    t.strictSame(loansIn(node.accounts), [], 'nothing is borrowed')
  })
}

test('a subscriber that leaves before its messages are sent leaves nothing borrowed', async (t) => {
  const node = await idleNode()
  const { client, server, closed, received } = await connectionTo(node)
  client.write(http('GET /v1/channels/news', '', ''))
  await until(() => received().includes('\r\n\r\n'), 'the subscription has begun')
  stall(server)
  // The socket takes the first message, so the second one stays in the subscriber's queue.
  for (const _ of [1, 2]) await exchange(node, http('POST /v1/channels/news', value))
  await until(() => node.accounts.output.bytes > value.length, 'a message is queued')
  client.resetAndDestroy()
  await closed
  t.strictSame(loansIn(node.accounts), [], 'nothing is borrowed')
})

test('a connection that breaks while a request to a peer is sent leaves nothing borrowed', async (t) => {
  const peer = createServer((socket) => socket.on('error', () => {}).resume()).listen(0, '127.0.0.1')
  t.teardown(() => void peer.close())
  await once(peer, 'listening')
  const socket = connect((peer.address() as AddressInfo).port, '127.0.0.1')
  await once(socket, 'connect')
  const pool = new BufferPool(2 ** 20)
  const writer = new FrameWriter(1_024, pool.writers)
  const reader = new PeerReader({ limits: defaultLimits, fault: 'RINGHOLD_BAD_REPLY' })
  const handlers = { onMessage: () => {}, failed: t.error, closed: () => {} }
  const connection = new Connection({ socket, reader, writer, pool, side: 'client', ...handlers })
  writer.begin(1, 1, 0, value.length)
  connection.flush()
  t.not(pool.borrowedBytes, 0, 'the request has borrowed memory')
  await once(socket.destroy(), 'close')
  t.equal(pool.borrowedBytes, 0, 'nothing is borrowed')
})

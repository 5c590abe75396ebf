import { startNode } from '#node/index.js'
import { unreadBytesMax } from '#node/peers/connection.js'
import { FrameWriter } from '#sdk/protocol/index.js'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { endNode } from '../end-node.ts'
import { send } from '../http/wire.ts'
import { connectRaw, echo, framed, gossipPeer, type Reply, say } from './gossip-peer.ts'

/** The frame type of a gossip message on the wire. */
const message = 128

function frameOf(type: number, body: string): Uint8Array {
  const writer = new FrameWriter()
  const bytes = Buffer.from(body)
  writer.begin(type, 0, 0, bytes.length)
  writer.raw(bytes)
  writer.end()
  return writer.take()
}

test('malformed gossip gets a coded error, closes its connection and leaves the member list unchanged', async (t) => {
  const node = await startNode({ name: 'n1', port: 0, peerPort: 0, logLevel: 'silent' })
  t.teardown(() => endNode(node))
  const before = node.view
  const port = Number(new URL(node.peerUrl).port)
  const rows: [what: string, bytes: Uint8Array][] = [
    ['invalid JSON', frameOf(message, '{')],
    ['nothing', frameOf(message, '')],
    ['missing fields', frameOf(message, '{"type":"gossip"}')],
    ['prototype pollution', frameOf(message, '{"__proto__":{"type":"gossip"},"constructor":{"prototype":{}}}')],
    ['a number', frameOf(message, '42')],
    ['deep nesting', frameOf(message, '['.repeat(8_000))],
    ['an oversized message', frameOf(message, `"${'x'.repeat(16_384)}"`)],
    ['an oversized frame', frameOf(message, `"${'x'.repeat(200_000)}"`)],
    ['another type of frame', frameOf(1, '{}')],
    ['bytes that are not a frame', Buffer.from('GET / HTTP/1.1\r\n\r\n')],
  ]
  for (const [what, bytes] of rows) {
    const { said, isClosed } = await connectRaw(t, port, bytes)
    await until(isClosed, 'the connection is closed')
    t.strictSame(said, ['RINGHOLD_BAD_REQUEST'], what)
  }
  t.equal(node.view, before)
  const { status } = await send(node.peerUrl, { path: '/v1/peer/gossip' })
  t.equal(status, 404, 'the gossip path is not found without an upgrade')
})

test('the client port does not serve the gossip protocol', async (t) => {
  const node = await startNode({ name: 'n1', port: 0, peerPort: 0, logLevel: 'silent' })
  t.teardown(() => endNode(node))
  const headers = { connection: 'Upgrade', upgrade: 'ringhold-gossip/1' }
  t.equal((await send(node.clientUrl, { path: '/v1/peer/gossip', headers })).status, 404)
})

test('pipelined messages on one connection are handled one at a time', async (t) => {
  const held: [string, Reply][] = []
  const peer = await gossipPeer(t, (said, reply) => held.push([said, reply]))
  const { socket, said } = await connectRaw(t, peer.port, framed(say('1'), say('2')))
  socket.write(framed(say('3')))
  for (const number of ['1', '2', '3']) {
    await until(() => held.length > 0, 'the server has received the request')
    t.equal(held.length, 1)
    const [name, reply] = held.pop() as [string, Reply]
    t.equal(name, number)
    reply(say(`to ${number}`))
  }
  await until(() => said.length === 3, 'three answers')
  t.strictSame(said, ['to 1', 'to 2', 'to 3'])
})

test('a message that arrives byte by byte is handled', async (t) => {
  const peer = await gossipPeer(t, echo)
  const { socket, said } = await connectRaw(t, peer.port)
  socket.setNoDelay(true)
  for (const byte of framed(say('piecemeal'))) {
    await new Promise((resolve) => socket.write(Uint8Array.of(byte), resolve))
  }
  await until(() => said.length > 0, 'an answer')
  t.strictSame(said, ['piecemeal, you say'])
})

test('the server stops handling requests while a peer does not read its replies, and resumes when it does', async (t) => {
  let taken = 0
  const peer = await gossipPeer(t, (_said, reply) => {
    taken++
    reply(say('x'.repeat(200)))
  })
  const { socket, said } = await connectRaw(t, peer.port)
  socket.pause()
  const messages = 50_000
  const some = framed(...Array.from({ length: 1_000 }, () => say('x'.repeat(200))))
  for (let sent = 0; sent < messages; sent += 1_000) socket.write(some)
  const server = [...peer.sockets][0]
  await until(() => server?.isPaused() === true && server.writableNeedDrain, 'the server has stopped reading')
  t.ok(taken < messages, `${taken} of ${messages}`)
  // The buffer may exceed its limit by the replies to one socket read, plus one message that began in the previous
  // read.
  const repliesMax = 65_536 + some.length / 1_000
  t.ok((server?.writableLength ?? Number.NaN) <= unreadBytesMax + repliesMax, 'the buffered replies are bounded')
  socket.resume()
  await until(() => said.length === messages, 'all answers')
  t.equal(taken, messages)
})

test('an error is the last frame sent on a connection', async (t) => {
  const peer = await gossipPeer(t, echo)
  const bytes = [framed(say('hello')), frameOf(message, '{'), framed(say('still there?'))]
  const { said, isClosed } = await connectRaw(t, peer.port, Buffer.concat(bytes))
  await until(isClosed, 'the connection is closed')
  t.strictSame(said, ['hello, you say', 'RINGHOLD_BAD_REQUEST'])
  t.equal(peer.problems.length, 1)
})

test('a reply for a closed connection is dropped without an error', async (t) => {
  const held: Reply[] = []
  const peer = await gossipPeer(t, (_said, reply) => held.push(reply))
  const { socket } = await connectRaw(t, peer.port, framed(say('hello')))
  await until(() => held.length > 0, 'the server has received the request')
  socket.destroy()
  await until(() => peer.gossip.size === 0, 'the connection is closed')
  held[0]?.(say('late'))
  t.strictSame(peer.problems, [])
})

test('a sender counts as connected until its last connection has closed', async (t) => {
  const peer = await gossipPeer(t, echo)
  const connections = [
    await connectRaw(t, peer.port, framed(say('a'))),
    await connectRaw(t, peer.port, framed(say('a'))),
  ]
  await until(() => connections.every(({ said }) => said.length === 1), 'both requests are answered')
  t.strictSame([peer.gossip.isConnected('a'), peer.gossip.isConnected('b')], [true, false])
  for (const [at, { socket }] of connections.entries()) {
    socket.destroy()
    await until(() => peer.gossip.size === 1 - at, 'the connection is closed')
    t.strictSame([peer.gossip.isConnected('a'), peer.closedSenders], at === 0 ? [true, []] : [false, ['a']])
  }
})

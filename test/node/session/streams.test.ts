import { connect } from 'node:net'
import { outputBytes } from '#node/memory/accounts.js'
import { defaultStreamTimeouts } from '#node/session/streams.js'
import { frameOverheadBytesMax } from '#sdk/protocol/index.js'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { send, sendBytes } from '../http/wire.ts'
import { areUnused } from '../memory/small-accounts.ts'
import { bytesOf, commands, helloBytes } from './frames.ts'
import { openStream, streamNode, upgradeRequest } from './stream-node.ts'

test('an upgraded connection completes the handshake and answers commands', async (t) => {
  const { port, streams, rest } = await streamNode(t)
  const { socket, listener } = await openStream(t, port)
  t.equal(listener.frames[0]?.said, `hello ${rest.ring.checksum}`)
  socket.write(
    bytesOf([commands.get('a'), commands.set('a', 'v'), commands.get('a'), commands.remove('a'), commands.get('')]),
  )
  await until(() => listener.answers.length === 5, 'five answers')
  t.match(listener.answers, [
    { id: 1, said: 'miss' },
    { id: 2, said: 'created' },
    { id: 3, said: 'hit', value: 'v' },
    { id: 4, said: 'deleted' },
    { id: 5, said: 'RINGHOLD_BAD_KEY' },
  ])
  t.equal(streams.size, 1)
  socket.destroy()
  await until(() => streams.size === 0, 'the end of the stream')
})

test('commands may arrive together with the upgrade request', async (t) => {
  const { url } = await streamNode(t)
  const bytes = Buffer.concat([Buffer.from(upgradeRequest), helloBytes(), bytesOf([commands.get('a')])])
  const { port } = new URL(url)
  const socket = connect(Number(port), '127.0.0.1')
  t.teardown(() => socket.destroy())
  socket.end(bytes)
  const chunks: Buffer[] = []
  for await (const chunk of socket) chunks.push(chunk as Buffer)
  t.match(
    Buffer.concat(chunks).toString('latin1'),
    /^HTTP\/1\.1 101 .*\r\nconnection: Upgrade\r\nupgrade: ringhold\/1/i,
  )
  t.equal(Buffer.concat(chunks).at(-2), 17, 'a miss, and then the end')
})

test('a node rejects a key that it does not own over a stream, as it does over HTTP', async (t) => {
  const { port, rest } = await streamNode(t, { members: ['n1', 'n2'] })
  const { socket, listener } = await openStream(t, port)
  const keys = Array.from({ length: 50 }, (_, index) => `key-${index}`)
  socket.write(bytesOf(keys.map((key) => commands.set(key, key))))
  await until(() => listener.answers.length === 50, 'all answers')
  for (const { id, said } of listener.answers) {
    const owner = rest.ring.coordinator(rest.ring.token(keys[id - 1] as string))
    t.equal(said, owner === 'n1' ? 'created' : 'RINGHOLD_WRONG_OWNER')
  }
  rest.answers = 'fenced'
  socket.write(bytesOf([commands.get('a')], { firstId: 100 }))
  await until(() => listener.answers.length === 51, 'one more')
  t.equal(listener.answers.at(-1)?.said, 'RINGHOLD_NOT_READY')
})

test('a request to upgrade to an unknown protocol is served as plain HTTP', async (t) => {
  const { url } = await streamNode(t)
  const headers = { connection: 'Upgrade, HTTP2-Settings', upgrade: 'h2c', 'http2-settings': 'AAMAAABkAAQ' }
  const reply = await send(url, { path: '/livez', headers })
  t.equal(reply.status, 200)
  t.match(JSON.parse(reply.body.toString()), { status: 'live' })
  const posted = await send(url, { method: 'POST', path: '/v1/commands', headers, body: 'x' })
  t.equal(posted.status, 415, 'with its body')
  const elsewhere = { connection: 'Upgrade', upgrade: 'ringhold/1' }
  t.equal((await send(url, { path: '/livez', headers: elsewhere })).status, 400)
})

test('a stream is closed after the handshake timeout or the idle timeout', async (t) => {
  const timeouts = { ...defaultStreamTimeouts, handshakeMs: 50, silenceMs: 300, checkMs: 10 }
  const { port, streams } = await streamNode(t, { timeouts })
  const mute = await openStream(t, port, { greet: false })
  const greeted = await openStream(t, port)
  await until(mute.isClosed, 'the stream without a handshake to close')
  t.notOk(greeted.isClosed())
  await until(greeted.isClosed, 'the idle stream to close')
  t.equal(streams.size, 0)
})

test('a client that does not read is paused and then disconnected, and its replies do not pile up', async (t) => {
  const timeouts = { ...defaultStreamTimeouts, checkMs: 10 }
  const { port, streams, accounts } = await streamNode(t, { timeouts })
  const other = await openStream(t, port)
  const slow = await openStream(t, port)
  slow.socket.write(bytesOf([commands.set('large', new Uint8Array(1_000_000))]))
  await until(() => slow.listener.answers.length === 1, 'the write')
  slow.socket.pause()
  slow.socket.write(bytesOf(Array.from({ length: 2_000 }, () => commands.get('large'))))
  other.socket.write(bytesOf([commands.get('large')]))
  await until(() => other.listener.answers.length === 1, 'the other client is served meanwhile')
  let most = 0
  timeouts.silenceMs = 1_000
  await until(() => {
    most = Math.max(most, streams.unsentBytes)
    other.socket.write(bytesOf([commands.get('small')]))
    return streams.size === 1
  }, 'the slow stream to close')
  // At most one reply beyond the high-water mark is unsent. Without backpressure it would be 2,000 MB.
  t.ok(most > 0 && most <= outputBytes + 1_000_000 + frameOverheadBytesMax, `${most} bytes`)
  t.equal(streams.unsentBytes, 0)
  t.ok(areUnused(accounts), 'the buffers of unread replies were returned')
  slow.socket.resume()
  await until(slow.isClosed, 'the client sees it')
  t.ok(slow.listener.answers.length < 2_000)
})

test('on shutdown the node sends goodbye and answers commands in flight, and the client closes', async (t) => {
  const { port, streams } = await streamNode(t)
  const { socket, listener, isClosed } = await openStream(t, port)
  streams.sendGoodbye()
  await until(() => listener.frames.at(-1)?.said === 'goodbye', 'goodbye')
  socket.write(bytesOf([commands.get('late')]))
  await until(() => listener.answers.length === 1, 'the reply to a command that crossed the goodbye')
  socket.end()
  await until(isClosed, 'the end')
})

test('a ring change is announced on every stream', async (t) => {
  const { port, streams } = await streamNode(t)
  const all = await Promise.all(Array.from({ length: 10 }, () => openStream(t, port)))
  streams.notifyRingChange('0123456789abcdef')
  await until(
    () => all.every(({ listener }) => listener.frames.at(-1)?.said === 'ring 0123456789abcdef'),
    'the ring notification',
  )
})

test('a stream that breaks at any byte affects no other stream, and its complete commands are executed', async (t) => {
  const { port, streams, rest } = await streamNode(t)
  const other = await openStream(t, port)
  const frames = Buffer.concat([helloBytes(), bytesOf([commands.set('cut', 'v'), commands.get('cut')])])
  for (let length = 0; length <= frames.length; length++) {
    const { socket } = await openStream(t, port, { greet: false })
    if (length % 2 === 0) socket.end(frames.subarray(0, length))
    else socket.write(frames.subarray(0, length), () => socket.resetAndDestroy())
  }
  await until(() => streams.size === 1, 'only the other one is left')
  other.socket.write(bytesOf([commands.get('cut')]))
  await until(() => other.listener.answers.length === 1, 'it is served')
  t.match(other.listener.answers, [{ said: 'hit', value: 'v' }])
  t.equal(rest.store.stats(0).entries, 1)
})

test('random bytes after the upgrade close that connection only', async (t) => {
  const { port, streams } = await streamNode(t)
  const other = await openStream(t, port)
  for (let round = 0; round < 50; round++) {
    const { socket } = await openStream(t, port, { greet: false })
    socket.end(Buffer.from(Array.from({ length: 64 }, (_, index) => (round * 37 + index * 101) & 0xff)))
  }
  await until(() => streams.size === 1, 'the others are closed')
  other.socket.write(bytesOf([commands.get('a')]))
  await until(() => other.listener.answers.length === 1, 'the remaining stream is served')
})

test('hundreds of concurrent streams are all answered and cleaned up', async (t) => {
  // Both ends are in this process, which may be limited to about a thousand open files. See
  // test/long/connections.long.ts for thousands of streams.
  const count = 400
  const { port, streams } = await streamNode(t)
  const all: Awaited<ReturnType<typeof openStream>>[] = []
  while (all.length < count) {
    all.push(...(await Promise.all(Array.from({ length: 100 }, () => openStream(t, port)))))
  }
  t.equal(streams.size, count)
  for (const { socket } of all) socket.write(bytesOf([commands.get('a')]))
  await until(() => all.every(({ listener }) => listener.answers.length === 1), 'all answers')
  for (const { socket } of all) socket.destroy()
  await until(() => streams.size === 0, 'the end of all')
})

test('a malformed request still gets 400 on a listener that offers upgrades', async (t) => {
  const { url } = await streamNode(t)
  t.match(await sendBytes(url, 'nonsense\r\n\r\n'), /^HTTP\/1\.1 400 /)
})

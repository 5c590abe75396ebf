/** Tests a node's side of the pub/sub protocol with frames that the SDK would not send. */
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { get } from 'node:http'
import type { Socket } from 'node:net'
import { join } from 'node:path'
import { lineOf } from '#node/auth/token-list.js'
import type { CacheNode } from '#node/index.js'
import { outputBytes } from '#node/memory/accounts.js'
import { sliceMs } from '#node/net/time-slice.js'
import { unrestrictedGrants } from '#node/pubsub/grants.js'
import {
  channelFrameTypes,
  channelProtocol,
  FrameReader,
  FrameWriter,
  frameTypes,
  messageBytesMax,
  RingholdError,
  readAnswer,
  writeOpen,
  writePublish,
  writeResume,
  writeSignal,
  writeTopic,
} from '#sdk/protocol/index.js'
import { until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { stateFolder } from '../../cli/ringhold.ts'
import { addNode, agree } from '../../integration/in-process-fleet.ts'
import { pausePeers } from '../pubsub/pause-peers.ts'

const request = ({ clientUrl }: CacheNode, headers: Record<string, string> = {}) =>
  get(`${clientUrl}/v1/stream`, { headers: { connection: 'Upgrade', upgrade: channelProtocol, ...headers } })

/** Sends frames on a new connection, and collects what the node answers. */
async function send(t: Test, node: CacheNode, write: (writer: FrameWriter) => void, headers = {}) {
  const [, socket, head] = (await once(request(node, headers), 'upgrade')) as [unknown, Socket, Buffer]
  t.teardown(() => void socket.destroy())
  const replies: string[] = []
  const reader = new FrameReader({ frameBytesMax: 10_000, fault: 'RINGHOLD_BAD_REPLY' })
  const receive = (chunk: Buffer) => {
    for (reader.feed(chunk); reader.next();) {
      const isError = reader.type === frameTypes.error
      const isDone = reader.type === channelFrameTypes.done
      replies.push(
        `${reader.id} ${isError ? (readAnswer(reader) as RingholdError).code : isDone ? 'done' : reader.type}`,
      )
    }
  }
  receive(head)
  socket.on('data', receive).on('error', () => undefined)
  const writer = new FrameWriter()
  write(writer)
  socket.write(writer.take())
  return { socket, replies }
}

const open = (writer: FrameWriter) => writeOpen(writer, { publisher: 1, term: 0, name: '' })
const message = { channel: 'news', value: 'hello', contentType: 'text/plain' }

test('an invalid request gets an error, and a malformed frame also closes the connection', async (t) => {
  const node = await addNode(t, [], 'n1')
  const { replies } = await send(t, node, (writer) => {
    open(writer)
    writePublish(writer, 1, { ...message, value: new Uint8Array(messageBytesMax + 1) })
    writePublish(writer, 2, { ...message, contentType: 'text/plain\ndata: x' })
    writePublish(writer, 3, { ...message, channel: 'x'.repeat(2_000) })
    writeTopic(writer, 'subscribe', 4, { isPattern: true, bytes: '' })
    writePublish(writer, 5, message)
  })
  await until(() => replies.length === 5, 'all requests are answered')
  const codes = ['MESSAGE_TOO_LARGE', 'BAD_CONTENT', 'BAD_CHANNEL', 'BAD_CHANNEL']
  t.strictSame(replies, [...codes.map((code, at) => `${at + 1} RINGHOLD_${code}`), '5 done'])

  const malformed: ((writer: FrameWriter) => void)[] = [
    (writer) => writePublish(writer, 1, message),
    (writer) => [open(writer), writeSignal(writer, 'pong')],
    (writer) => [open(writer), writer.begin(channelFrameTypes.publish, 1, 0, 2), writer.u16(9), writer.end()],
    (writer) => [open(writer), writer.u32(2 * messageBytesMax)],
  ]
  for (const write of malformed) {
    const { socket, replies } = await send(t, node, write)
    await until(() => socket.destroyed, 'the connection is closed')
    t.strictSame(replies, ['0 RINGHOLD_BAD_REQUEST'])
  }
})

test('an early message follows the confirmation of its subscription, and a later gap follows the message', async (t) => {
  const node = await addNode(t, [], 'n1')
  await agree([node, await addNode(t, [node], 'n2')])
  const resume = pausePeers(node)
  const { broker } = node.pubsub
  const subscriptions = t.captureFn(broker.subscribe.bind(broker))
  broker.subscribe = subscriptions
  const { replies } = await send(t, node, (writer) => {
    open(writer)
    writeTopic(writer, 'subscribe', 1, { isPattern: false, bytes: 'news' })
    writePublish(writer, 2, message)
  })
  await until(() => broker.stats.published === 1, 'the message is published')
  subscriptions.calls[0]?.args[0].gap()
  resume()
  await until(() => replies.length === 4, 'all frames have arrived')
  t.strictSame(
    replies.filter((reply) => reply !== '2 done'),
    ['1 done', `0 ${channelFrameTypes.message}`, `0 ${channelFrameTypes.gap}`],
  )
})

test('a node stops reading from a client that does not read its replies, and continues when it does', async (t) => {
  const node = await addNode(t, [], 'n1')
  const { socket, replies } = await send(t, node, open)
  socket.pause()
  const writer = new FrameWriter()
  for (let id = 1; id <= 1_000; id++) writeTopic(writer, 'subscribe', id, { isPattern: false, bytes: '' })
  const batch = writer.take()
  const record = await until(() => [...node.clients.values()].find(({ outbox }) => outbox), 'the client is listed')
  let sent = 0
  const isFull = () => {
    if (record.commands < sent) return record.unreadBytes > outputBytes
    socket.write(batch)
    sent += 1_000
    return false
  }
  await until(isFull, 'the replies pile up', { everyMs: 1 })
  for (let more = 0; more < 5; more++) socket.write(batch)
  const other = await send(t, node, (writer) => [open(writer), writer.raw(batch)])
  await until(() => other.replies.length === 1_000, 'another client is served')
  t.ok(record.unreadBytes < outputBytes + 1_000, 'at most one reply exceeds the high-water mark')
  socket.resume()
  await until(() => replies.length === sent + 5_000, 'all requests are answered')
  t.equal(node.pubsub.outboxes.closedSubscribers, 0)
})

test('other clients run between messages that have very many subscribers', async (t) => {
  const node = await addNode(t, [], 'n1')
  const events: string[] = []
  for (let at = 0; at < 2_000; at++) {
    const deliver = () => {
      if (at > 0) return
      events.push('message')
      setImmediate(() => events.push('others'))
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, sliceMs + 1)
    }
    node.pubsub.broker.subscribe({ grants: unrestrictedGrants, gap() {}, deliver }, 'channel', ['news'], () => {})
  }
  const { replies } = await send(t, node, (writer) => {
    open(writer)
    for (let id = 1; id <= 10; id++) writePublish(writer, id, message)
  })
  await until(() => replies.length === 10, 'all messages are answered')
  t.ok(events.indexOf('others') < events.lastIndexOf('message'))
})

test('the upgrade checks the origin, the host and the access token, and requests count against its rate', async (t) => {
  const tokens = join(stateFolder(t), 'tokens')
  writeFileSync(tokens, lineOf('slow', 'slow', ['write', '2/s']))
  const node = await addNode(t, [], 'n1', { tokens })
  const headers = { authorization: 'Bearer slow' }
  const statuses = []
  for (const wrong of [{}, { ...headers, origin: 'http://example.com' }, { ...headers, host: 'example.com' }]) {
    const [response] = await once(request(node, wrong), 'response')
    statuses.push(response.resume().statusCode)
  }
  t.strictSame(statuses, [401, 403, 421])
  const write = (writer: FrameWriter) => {
    open(writer)
    for (let id = 1; id <= 1_000; id++) writePublish(writer, id, message)
  }
  const { replies } = await send(t, node, write, headers)
  await until(() => replies.length === 1_000, 'all requests are answered')
  t.equal(replies[0], '1 done')
  t.match(replies.join(), 'RINGHOLD_QUOTA_EXCEEDED')
})

test('once a client has sent `resume`, a refusal holds for its later messages until the next one', async (t) => {
  const node = await addNode(t, [], 'n1')
  let messages = 0
  node.authorizer.rateLimits.take = () => {
    if (messages++ % 2 === 0) throw new RingholdError('RINGHOLD_QUOTA_EXCEEDED')
  }
  const { replies } = await send(t, node, (writer) => {
    open(writer)
    for (let id = 1; id <= 5; id++) {
      if (id === 3 || id === 5) writeResume(writer, 0)
      writePublish(writer, id, message)
    }
  })
  await until(() => replies.length === 5, 'all messages are answered')
  t.equal(
    replies.join().replaceAll('RINGHOLD_QUOTA_EXCEEDED', 'refused'),
    '1 refused,2 done,3 refused,4 refused,5 done',
  )
})

test('a stopping node says goodbye, keeps serving until the client has gone, and refuses new connections', async (t) => {
  const node = await addNode(t, [], 'n1')
  const { replies, socket } = await send(t, node, open)
  node.pubsub.announceLeave()
  const [response] = await once(request(node), 'response')
  t.equal(response.resume().statusCode, 503)
  const writer = new FrameWriter()
  writePublish(writer, 1, message)
  socket.write(writer.take())
  await until(() => replies.length === 2, 'the message is answered')
  t.strictSame(replies, [`0 ${frameTypes.goodbye}`, '1 done'])
  socket.destroy()
  await node.pubsub.whenMoved(2 ** 30)
})

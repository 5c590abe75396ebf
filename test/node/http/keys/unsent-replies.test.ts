/** Tests the memory limit for clients that request large HTTP replies and do not read them. */
import { connect, type Socket } from 'node:net'
import { overdraftsMax } from '#node/memory/account.js'
import { until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { addNode, settle } from '../../../integration/in-process-fleet.ts'
import { send } from '../wire.ts'

const valueBytes = 8_000_000
const headers = { 'content-type': 'application/json' }
const post = (path: string, body: string): string =>
  `POST /v1/caches/c/${path} HTTP/1.1\r\nhost: a\r\ncontent-type: application/json\r\ncontent-length: ${body.length}\r\n\r\n${body}`
const touch = post('keys/large/get-and-touch', '{"ttlMs":null}')
const batch = JSON.stringify({ commands: [{ type: 'get', key: 'small' }] })

async function nodeWithLargeValue(t: Test) {
  const node = await addNode(t, [], 'n1', { caches: new Map([['c', { valueBytesMax: valueBytes }]]) })
  await settle([node])
  const put = (key: string, bytes: number) =>
    send(node.clientUrl, { method: 'PUT', path: `/v1/caches/c/keys/${key}`, body: Buffer.alloc(bytes) })
  await put('large', valueBytes)
  await put('small', 1)
  const accepted: Socket[] = []
  node.clientServer.on('connection', (socket) => accepted.push(socket))
  const open = (requests: string): Socket => {
    const socket = connect(Number(new URL(node.clientUrl).port), '127.0.0.1').on('error', () => {})
    t.teardown(() => socket.destroy())
    socket.pause().write(requests)
    return socket
  }
  return { node, accepted, open }
}

test('pipelined requests for large replies wait until the earlier replies have been read', async (t) => {
  const { node, accepted, open } = await nodeWithLargeValue(t)
  const remove = post('batch', JSON.stringify({ commands: [{ type: 'delete', key: 'small' }] }))
  const socket = open(`${touch.repeat(3)}${remove.replace('host: a', 'host: a\r\nconnection: close')}`)
  await until(() => accepted[0]?.writableLength, 'the first reply is waiting')
  t.match(await send(node.clientUrl, { path: '/v1/caches/c/keys/small' }), { status: 200 }, 'the batch has not run')
  let bytes = 0
  for await (const chunk of socket) bytes += chunk.length
  t.ok(bytes > 3 * valueBytes)
  t.match(await send(node.clientUrl, { path: '/v1/caches/c/keys/small' }), { status: 404 })
})

test('unsent replies stay within the limit, and clients that do not read make way for others', async (t) => {
  const { node, accepted, open } = await nodeWithLargeValue(t)
  for (let at = 0; at < 16; at++) open(touch)
  let peak = 0
  await until(() => {
    const unsent = accepted.filter(({ destroyed }) => !destroyed).map(({ writableLength }) => writableLength)
    peak = Math.max(
      peak,
      unsent.reduce((sum, bytes) => sum + bytes, 0),
    )
    return accepted.some(({ destroyed }) => destroyed)
  }, 'a client that does not read is disconnected')
  const { bytesMax } = node.accounts.output
  t.ok(peak > bytesMax && peak < bytesMax + (overdraftsMax + 1) * valueBytes, `${peak} bytes`)
  t.match(await send(node.clientUrl, { method: 'POST', path: '/v1/caches/c/batch', headers, body: batch }), {
    status: 200,
  })
})

const eventStream = 'GET /v1/channels/news HTTP/1.1\r\nhost: a\r\n\r\n'

test('replies that are queued behind a busy event stream make way for others', async (t) => {
  const { node, open } = await nodeWithLargeValue(t)
  const read = 'GET /v1/caches/c/keys/large HTTP/1.1\r\nhost: a\r\n\r\n'
  const socket = open(eventStream + read.repeat(8)).resume()
  const publish = () => send(node.clientUrl, { method: 'POST', path: '/v1/channels/news', body: 'news' })
  await until(async () => (await publish()) && socket.closed, 'the connection is closed')
  t.match(await send(node.clientUrl, { path: '/v1/caches/c/keys/large' }), { status: 200 })
})

test('a refused upload returns its buffer, even if its reply is queued behind an event stream', async (t) => {
  const { node, accepted, open } = await nodeWithLargeValue(t)
  const upload = (query: string) =>
    `PUT /v1/caches/c/keys/k${query} HTTP/1.1\r\nhost: a\r\nttl-ms: -5\r\ncontent-length: 100000\r\n\r\n${'x'.repeat(100_000)}`
  const requests = eventStream + upload('') + upload('?ack=some')
  const socket = open(requests).resume()
  const isReturned = () => accepted[0]?.bytesRead === requests.length && node.accounts.input.bytes === 0
  await until(isReturned, 'the uploads have been read and returned')
  t.notOk(socket.closed)
})

import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { join } from 'node:path'
import { channelBytesMax, messageBytesMax, problemOf, RingholdError } from '@ringhold/sdk/internal/protocol'
import { pino } from 'pino'
import { lineOf } from '#node/auth/token-list.js'
import { PublishQueue } from '#node/http/channels/publish-queue.js'
import { pipelinedMax } from '#node/http/channels/requests.js'
import { subscribeRoutes } from '#node/http/channels/subscribe-routes.js'
import { HttpClients } from '#node/http/http-clients.js'
import type { CacheNode, ClientsReply, NodeStats } from '#node/index.js'
import { newListener } from '#node/net/listener.js'
import { workPerSlice } from '#node/pubsub/broker.js'
import { until } from '#support/until.ts'
import { type Test, test } from '#tap'
import { stateFolder } from '../../cli/ringhold.ts'
import { addNode, agree, sharedFleet } from '../../integration/in-process-fleet.ts'
import { pausePeers } from '../pubsub/pause-peers.ts'
import { subscribeOverHttp } from './event-source.ts'
import { send, sendBytes } from './wire.ts'

type Headers = Record<string, string>

const subscribe = (t: Test, node: CacheNode, rest: string, headers: Headers = {}) =>
  subscribeOverHttp(t, `${node.clientUrl}/v1/channels${rest}`, headers)

async function publish(node: CacheNode, channel: string, body: string | Buffer, headers: Headers = {}) {
  const reply = await send(node.clientUrl, { method: 'POST', path: `/v1/channels/${channel}`, body, headers })
  const { receivers, code } = JSON.parse(String(reply.body))
  return receivers ?? `${reply.status} ${code}`
}

const jsonOf = async <T>(node: CacheNode, path: string) => (await (await fetch(node.clientUrl + path)).json()) as T
const bearer = (name: string) => ({ authorization: `Bearer ${name}` })
const reconnect = { 'last-event-id': '1' }

test('a message reaches the channels and patterns that were subscribed on other nodes', async (t) => {
  const [a, b, c] = (await sharedFleet(3)) as [CacheNode, CacheNode, CacheNode]
  const channel = 'größe/1 %25+'
  const one = await subscribe(t, a, `/${encodeURIComponent(channel)}`)
  const many = await subscribe(t, b, `?${new URLSearchParams({ channel, pattern: 'grö*' })}&channel=x&channel=x`)
  t.hasStrict(one.reply.headers, { 'content-type': 'text/event-stream; charset=utf-8', 'x-accel-buffering': 'no' })
  t.equal(await publish(c, encodeURIComponent(channel), '{"a":1}', { 'content-type': 'application/json' }), 3)
  t.equal(await publish(c, 'unheard', 'a'), 0)
  const message = { channel, contentType: 'application/json', text: '{"a":1}' }
  t.strictSame(await one.received(2), [
    ['subscribed', { channels: [channel], patterns: [] }],
    ['message', message],
  ])
  t.strictSame(await many.received(3), [
    ['subscribed', { channels: [channel, 'x'], patterns: ['grö*'] }],
    ['message', message],
    ['message', { ...message, pattern: 'grö*' }],
  ])
})

test('all bytes arrive intact, and no message or channel can forge an event', async (t) => {
  const node = await addNode(t, [], 'n1')
  const subscriber = await subscribe(t, node, '?pattern=*')
  const forged = '\n\nevent: gap\ndata: {}\n\n'
  const strings = ['', '\r', '\n', '\r\n', ' a\t\r\n', '\ufeff😀', forged, forged.replaceAll('\n', '\u2028')]
  const binaries = ['\0', '\x1b[2J', '\u0085', [0xed, 0xa0, 0x80]].map((each) => Buffer.from(each))
  binaries.push(Buffer.alloc(messageBytesMax, 0xff))
  const channel = `${forged}\u0085`
  for (const body of [...strings, ...binaries]) await publish(node, encodeURIComponent(channel), body)
  const fromRedis = { channel: '\xff', payload: 'a', contentType: '', isSharded: false, publisher: 0, term: 0 }
  node.pubsub.broker.publish(fromRedis, () => {})
  const common = { channel, pattern: '*', contentType: 'application/octet-stream' }
  t.strictSame((await subscriber.received(strings.length + binaries.length + 2)).slice(1), [
    ...strings.map((text) => ['message', { ...common, text }]),
    ...binaries.map((bytes) => ['message', { ...common, base64: bytes.toString('base64') }]),
    ['message', { channel: '\ufffd', channelBase64: '/w==', pattern: '*', text: 'a' }],
  ])
  t.notMatch(subscriber.text, /[^\P{Cc}\n]|\u2028/u)
})

test('invalid requests get an error, and leave no subscription behind', async (t) => {
  const node = await addNode(t, [], 'n1')
  const long = 'a'.repeat(channelBytesMax + 1)
  const refusal = async (rest: string, headers: Headers = {}) =>
    JSON.parse(String((await send(node.clientUrl, { path: `/v1/channels${rest}`, headers })).body)).code
  for (const name of ['', '%ff', long]) {
    t.equal(await publish(node, name, 'a'), '400 RINGHOLD_BAD_CHANNEL')
    for (const start of ['/', '?channel=', '?channel=a&pattern='])
      t.equal(await refusal(start + name, reconnect), 'RINGHOLD_BAD_CHANNEL', start + name.slice(0, 9))
  }
  for (const rest of ['', '?channels=a', '/a?pattern=b']) t.equal(await refusal(rest), 'RINGHOLD_BAD_REQUEST')
  t.equal(await publish(node, 'a', Buffer.alloc(messageBytesMax + 1)), '413 RINGHOLD_MESSAGE_TOO_LARGE')
  for (const headers of [{ 'content-encoding': 'gzip' }, { 'content-type': `text/${long}` }])
    t.equal(await publish(node, 'a', 'a', headers), '415 RINGHOLD_BAD_CONTENT')
  const foreign = { origin: 'http://other.example' }
  t.equal(await publish(node, 'a', 'a', foreign), '403 RINGHOLD_FORBIDDEN')
  t.equal(await refusal('/a', foreign), 'RINGHOLD_FORBIDDEN')
  t.hasStrict(await jsonOf(node, '/v1/stats'), { oversizedWrites: 0, pubsub: { subscriptions: 0, published: 0 } })
})

test('pipelined messages keep their order, up to a limit', async (t) => {
  const node = await addNode(t, [], 'n1')
  const subscriber = await subscribe(t, node, '/a')
  const post = (body: string, more = '') =>
    `POST /v1/channels/a HTTP/1.1\r\nhost: a\r\n${more}content-length: ${body.length}\r\n\r\n${body}`
  const last = post('last', 'connection: close\r\n')
  const bodies = ['x'.repeat(300_000), ...Array.from({ length: 50 }, (_, at) => `${at}`)]
  await sendBytes(node.clientUrl, bodies.map((body) => post(body)).join('') + last)
  const strings = (await subscriber.received(bodies.length + 2)).slice(1).map(([, { text }]) => text)
  t.strictSame(strings, [...bodies, 'last'])

  // The long poll holds up the connection until all requests behind it have been read.
  const poll = 'GET /v1/topology HTTP/1.1\r\nhost: a\r\nif-none-match: *\r\nprefer: wait=30\r\n\r\n'
  let requests = 0
  node.clientServer.on('request', () => {
    if (++requests === pipelinedMax + 2) setImmediate(() => node.topologyFeed.close())
  })
  const replies = await sendBytes(node.clientUrl, poll + post('').repeat(pipelinedMax) + last)
  t.equal(replies.match(/"receivers":1/g)?.length, pipelinedMax)
  t.match(replies, /503 Service Unavailable.*read their replies first/s)
})

test('a subscription that is pipelined starts after the earlier reply', async (t) => {
  const node = await addNode(t, [], 'n1')
  const requests = ['POST', 'GET'].map((method) => `${method} /v1/channels/a HTTP/1.1\r\nhost: a\r\n\r\n`)
  const replies = sendBytes(node.clientUrl, requests.join(''))
  await until(async () => (await publish(node, 'a', 'b')) === 1, 'the subscription has started')
  await node.stop()
  t.match(await replies, /\{"receivers":0\}HTTP\/1.1 200 OK.*\r\n\r\nretry: .*"text":"b"\}\n\n$/s)
})

test('a subscriber receives a gap when it reconnects, and when a node crashes', async (t) => {
  const node = await addNode(t, [], 'n1')
  const other = await addNode(t, [node], 'n2')
  const [fresh, again] = [await subscribe(t, node, '/a'), await subscribe(t, node, '/a', reconnect)]
  await until(async () => (await publish(other, 'a', 'b')) === 2, 'the other node publishes')
  const typesOf = async (subscriber: typeof fresh, count: number) =>
    (await subscriber.received(count)).slice(0, count).map(([type]) => type)
  t.strictSame(await typesOf(again, 2), ['subscribed', 'gap'])
  t.match(fresh.text, /^id: /m)
  await other.cut()
  await until(() => fresh.events.at(-1)?.[0] === 'gap', 'the crash is reported')
})

test('a message that is published before a stream is confirmed follows the confirmation', async (t) => {
  const node = await addNode(t, [], 'n1')
  await agree([node, await addNode(t, [node], 'n2')])
  const resume = pausePeers(node)
  const subscriber = subscribe(t, node, '?channel=a&pattern=b*')
  await until(() => node.pubsub.broker.stats.subscriptions === 2, 'the node has read the request')
  const receivers = publish(node, 'a', 'early')
  await until(() => node.pubsub.broker.stats.published === 1, 'the message is published')
  resume()
  t.equal(await receivers, 1)
  t.match(await (await subscriber).received(2), [['subscribed'], ['message', { text: 'early' }]])
})

test('other clients run between the costly messages of an access token', async (t) => {
  const broker = { work: 0 }
  const queue = new PublishQueue(broker)
  const events: (number | string)[] = []
  for (const at of [1, 2, 3, 4, 5]) {
    queue.run(() => {
      events.push(at)
      if (at % 2 === 1) setImmediate(() => events.push('others'))
      broker.work += workPerSlice / 2 + 1
    })
  }
  await until(() => events.length === 8, 'all messages are published')
  t.strictSame(events, [1, 2, 'others', 3, 4, 'others', 5, 'others'])
})

test('an EventSource gets an empty stream instead of a temporary error, also on its first request', async (t) => {
  const node = await addNode(t, [], 'n1')
  for (const code of ['RINGHOLD_NOT_READY', 'RINGHOLD_TOO_MANY_SUBSCRIPTIONS'] as const) {
    const error = new RingholdError(code)
    node.pubsub.broker.subscribe = () => {
      throw error
    }
    const replyTo = (headers: Headers) => send(node.clientUrl, { path: '/v1/channels/a', headers })
    const { status, headers, body } = await replyTo({ accept: 'text/event-stream' })
    t.match(
      [status, headers['content-type'], String(body)],
      [200, /^text\/event-stream/, /^retry: \d+\nid: 1\n: .*\n\n$/],
    )
    t.equal((await replyTo({})).status, problemOf(error).status)
  }
})

test('revoking an access token closes its streams although their clients do not read', async (t) => {
  const tokens = join(stateFolder(t), 'tokens')
  writeFileSync(tokens, `${lineOf('gone', 'gone', ['read'])}\nanonymous write`)
  const node = await addNode(t, [], 'n1', { tokens })
  const accepted: Socket[] = []
  const clients = []
  for (const path of ['/v1/channels/large', '/v1/events']) {
    const deaf = connect(Number(new URL(node.clientUrl).port), '127.0.0.1').on('error', () => {})
    t.teardown(() => void deaf.destroy())
    deaf.write(`GET ${path} HTTP/1.1\r\nhost: a\r\nauthorization: Bearer gone\r\n\r\n`)
    const [[request]] = await Promise.all([once(node.clientServer, 'request'), once(deaf, 'readable')])
    accepted.push(request.socket)
    clients.push(deaf)
  }
  const large = 'x'.repeat(messageBytesMax)
  const hasBacklog = async () => (await publish(node, 'large', large)) && node.pubsub.outboxes.heldBytes > large.length
  await until(hasBacklog, 'the stream has a backlog', { everyMs: 1 })
  // Events would fill the kernel's buffers too slowly.
  while (accepted[1]?.write(large));
  writeFileSync(tokens, 'anonymous write')
  await node.authorizer.files?.reload(pino({ level: 'silent' }))
  await until(() => accepted.every(({ destroyed }) => destroyed), 'the node has closed the streams')
  t.equal(node.pubsub.outboxes.closedSubscribers, 0, 'the stream was not closed for being slow')
  for (const deaf of clients) {
    await new Promise((closed) => deaf.resume().on('close', closed))
    t.ok(deaf.bytesRead < messageBytesMax, "the kernel's backlog is discarded")
  }
})

test('heartbeats keep a stream open beyond all timeouts of the listener', async (t) => {
  const node = await addNode(t, [], 'n1')
  const timeouts = { headMs: 60_000, requestMs: 60_000, silenceMs: 60_000, checkMs: 10 }
  const app = newListener({ self: 'n1', logger: pino({ level: 'silent' }), timeouts })
  const { pubsub, authorizer } = node
  app.register(subscribeRoutes, { pubsub, authorizer, httpClients: new HttpClients(node), heartbeatMs: 10 })
  t.teardown(() => app.close())
  const subscriber = await subscribeOverHttp(t, `${await app.listen({ host: '127.0.0.1', port: 0 })}/v1/channels/a`)
  Object.assign(app.server, { headersTimeout: 1, requestTimeout: 1 })
  await until(() => subscriber.text.endsWith(':\n\n'.repeat(10)), 'ten heartbeats have arrived')
  t.equal(await publish(node, 'a', 'b'), 1)
  t.equal((await subscriber.received(2)).length, 2)
})

test('permissions and rate limits apply, and revoking an access token ends its streams', async (t) => {
  const tokens = join(stateFolder(t), 'tokens')
  const words = { all: 'write', cache: 'shop:admin', reader: 'read', shop: 'subscribe=shop:*', slow: 'write 1/s' }
  const lines = Object.entries(words).map(([name, list]) => lineOf(name, name, list.split(' ')))
  writeFileSync(tokens, lines.join('\n'))
  const node = await addNode(t, [], 'n1', { tokens })
  const statusOf = async (name: string, rest: string) => (await subscribe(t, node, rest, bearer(name))).reply.statusCode
  t.equal(await statusOf('cache', '/a'), 403)
  t.equal(await statusOf('cache', '?pattern=*'), 403)
  t.equal(await statusOf('shop', '?channel=shop:1&channel=vault'), 403)
  for (const name of ['cache', 'reader', 'shop'])
    t.equal(await publish(node, 'shop:1', 'a', bearer(name)), '403 RINGHOLD_FORBIDDEN')

  const shop = await subscribe(t, node, '?pattern=*', bearer('shop'))
  const reader = await subscribe(t, node, '/vault', bearer('reader'))
  for (const channel of ['vault', 'shop:1']) t.equal(await publish(node, channel, 'a', bearer('all')), 1)
  t.equal((await shop.received(2))[1]?.[1].channel, 'shop:1')
  for (const path of ['/v1/stats', '/metrics'])
    t.notMatch(String((await send(node.clientUrl, { path, headers: bearer('shop') })).body), 'vault')

  t.equal(await statusOf('slow', '?channel=a&channel=b'), 200, 'a request may have more names than the rate limit')
  await until(async () => (await statusOf('slow', '/a')) === 429, 'subscriptions are limited')
  await until(async () => /^429/.test(await publish(node, 'a', 'a', bearer('slow'))), 'messages are limited')
  const empty = await until(async () => {
    const subscriber = await subscribe(t, node, '/a', { ...bearer('slow'), ...reconnect })
    await until(() => subscriber.isEnded || subscriber.events.length > 0, 'the stream has ended or started')
    return subscriber.isEnded ? subscriber : undefined
  }, 'a reconnect is limited')
  t.match([empty.reply.statusCode, empty.text], [200, /^retry: \d+\nid: 1\n: .*per second.*\n\n$/])

  writeFileSync(tokens, lines.filter((line) => !line.startsWith('shop ')).join('\n'))
  await until(() => shop.isEnded, 'the revoked stream has ended')
  t.equal(await publish(node, 'shop:1', 'a', bearer('all')), 0)
  t.equal(reader.isEnded, false)
})

test('operators see subscribers and messages, and a subscriber that does not read is closed', async (t) => {
  const node = await addNode(t, [], 'n1')
  const reading = await subscribe(t, node, '?channel=a&channel=b&pattern=c*')
  const deaf = connect(Number(new URL(node.clientUrl).port), '127.0.0.1').on('error', () => {})
  t.teardown(() => void deaf.destroy())
  deaf.write('GET /v1/channels/large HTTP/1.1\r\nhost: a\r\n\r\n')
  await once(deaf, 'readable')
  await publish(node, 'a', 'b')
  const pubsub = async () => (await jsonOf<NodeStats>(node, '/v1/stats')).pubsub
  const counts = { channels: 3, patterns: 1, subscribers: 2, subscriptions: 4, published: 1, delivered: 1, gaps: 0 }
  t.hasStrict(await pubsub(), counts)
  const { clients } = await jsonOf<ClientsReply>(node, '/v1/clients?sort=age')
  t.strictSame(
    clients.flatMap(({ subscriptions }) => subscriptions ?? []),
    [3, 1],
  )
  const large = 'x'.repeat(messageBytesMax)
  await until(async () => (await publish(node, 'large', large)) === 0, 'the slow subscriber is closed', { everyMs: 1 })
  const metrics = await (await fetch(`${node.clientUrl}/metrics`)).text()
  for (const line of ['closed_subscribers_total 1', 'subscribers 1', 'subscriptions 3'])
    t.match(metrics, `\nringhold_pubsub_${line}\n`)
  reading.reply.destroy()
  await until(async () => (await pubsub())?.subscriptions === 0, 'a disconnect ends the subscriptions')
})

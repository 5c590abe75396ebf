/** Tests what the comparison with Redis (test/redis/pubsub.long.ts) cannot see: order, failures, access and limits. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pino } from 'pino'
import { lineOf } from '#node/auth/token-list.js'
import type { CacheNode } from '#node/index.js'
import { ConnectionLimit } from '#node/net/connection-limit.js'
import { Listings, listedBytesPerSecondMax } from '#node/pubsub/listings.js'
import { subscriptionsMax } from '#node/pubsub/subscriptions.js'
import { stepsMax } from '#node/resp/fair-share.js'
import type { RespListener } from '#node/resp/listener.js'
import { defaultRespTimeouts } from '#node/resp/timeouts.js'
import { channelBytesMax, messageBytesMax, RingholdError } from '#sdk/protocol/index.js'
import { until } from '#support/until.ts'
import tap, { type Test, test } from '#tap'
import { addNode, agree } from '../../../integration/in-process-fleet.ts'
import { pausePeers } from '../../pubsub/pause-peers.ts'
import { Interceptor } from '../execution/interceptor.ts'
import { deafSocket, listenerOn, RedisClient, type Value, type Words } from '../redis-client.ts'

const node = await addNode(tap, [], 'n1', { respPort: 0 })
const redis = new RedisClient(tap, node.respPort)
const exec = async (...commands: Words[]) => (await redis.all('MULTI', ...commands, 'EXEC')).at(-1) as Value[]
const evalOf = (source: string, ...keys: string[]): Words => ['EVAL', source, `${keys.length}`, ...keys]
const announce = (text: string, key: string): Words =>
  evalOf(`redis.call('PUBLISH', 'news', '${text}') return redis.call('INCR', KEYS[1])`, key)

/** Subscribes to `news`. `received` returns the payloads of the messages that have been delivered since its last call. */
async function subscriber(t: Test, port = node.respPort, ...first: Words[]) {
  const client = new RedisClient(t, port)
  await client.all(...first, 'SUBSCRIBE news')
  t.teardown(() => client.one('RESET'))
  const received = async (): Promise<Value[]> => {
    const payloads: Value[] = []
    for (let frame = (await client.one('PING')) as Value[]; frame[0] !== 'pong'; frame = await next(client))
      payloads.push(frame.at(-1) as Value)
    return payloads
  }
  return { client, received }
}

async function next(client: RedisClient): Promise<Value[]> {
  const frame = await client.next()
  if (!Array.isArray(frame)) throw new Error(`expected a message, and got ${frame}`)
  return frame
}

/** Replaces the broker's `publish` until the test ends. */
function onPublish(
  t: Test,
  { pubsub: { broker } }: CacheNode,
  replace: (publish: typeof broker.publish) => typeof broker.publish,
) {
  const { publish } = broker
  broker.publish = replace(publish.bind(broker))
  t.teardown(() => void Object.assign(broker, { publish }))
}

test('a message waits for the earlier writes and scripts of its connection, but not for reads', async (t) => {
  const { received } = await subscriber(t)
  const port = new Interceptor(t, node, () => 'hold')
  const replies = redis.all(
    'GET a',
    'PUBLISH news 1',
    'SET b 1',
    announce('2', 'c'),
    announce('3', 'd'),
    'PUBLISH news 4',
  )
  t.strictSame(await port.held(4), ['a', 'b', 'c', 'd'])
  t.strictSame(await received(), ['1'])
  port.release(3)
  port.release(2)
  t.strictSame(await received(), [])
  port.release()
  t.strictSame(await replies, [null, 1, '+OK', 1, 1, 1])
  t.strictSame(await received(), ['2', '3', '4'])
})

test('the messages of a pipeline do not wait for each other, and keep their order if one is retried', async (t) => {
  const { received } = await subscriber(t)
  const answers: (() => void)[] = []
  let attempts = 0
  onPublish(t, node, (publish) => (publication, done) => {
    if (++attempts === 2) throw new RingholdError('RINGHOLD_OVERLOADED')
    publish(publication, (count) => answers.push(() => done(count)))
  })
  const replies = redis.all('PUBLISH news 1', 'PUBLISH news 2', 'PUBLISH other 3', 'PUBLISH news 4')
  await until(() => answers.length === 4, 'all messages are sent')
  for (const answer of answers.reverse()) answer()
  t.strictSame(await replies, [1, 1, 0, 1])
  t.strictSame(await received(), ['1', '2', '4'])
})

test('a transaction publishes after its atomic group, and not if it is discarded or a write has failed', async (t) => {
  const { received } = await subscriber(t)
  const port = new Interceptor(t, node, () => 'hold')
  const replies = exec('PUBLISH news 1', 'SET n 1', 'PUBLISH news 2', 'INCR n', 'PUBLISH other 3')
  t.strictSame([await port.held(), await received()], [['n'], []])
  port.release()
  t.strictSame(await replies, [1, '+OK', 1, 2, 0])
  t.strictSame(await received(), ['1', '2'])
  port.rule = () => new RingholdError('RINGHOLD_INTERNAL')
  const [failed, unsent] = [/RINGHOLD_INTERNAL/, /^-ERR the message was not published/]
  t.match(await exec('PUBLISH news 1', 'INCR n', 'PUBLISH news 2'), [unsent, failed, unsent])
  t.match(await exec('SET n 1', 'PUBLISH news 1'), [failed, unsent])
  await redis.all('MULTI', 'PUBLISH news 1', 'DISCARD')
  t.match(await redis.all('MULTI', 'PUBLISH news 1', 'SUBSCRIBE a', 'EXEC'), [
    /OK/,
    /QUEUED/,
    /not allowed/,
    /EXECABORT/,
  ])
  t.strictSame(await received(), [])
})

test('a script publishes once if it takes effect, and otherwise not at all', async (t) => {
  const { received } = await subscriber(t)
  const publish = "redis.call('PUBLISH', 'news', 'lost')"
  const large = `redis.call('PUBLISH', 'news', string.rep('x', ${messageBytesMax + 1}))`
  const many = "local m = ARGV[1] redis.call('PUBLISH', 'news', m) return {m, m, m, m, m, m, m}"
  const replies = await redis.all(
    evalOf(`${publish} error('mine')`),
    evalOf(`${publish} redis.call('GET', 'second')`, 'first'),
    ['EVAL_RO', publish, '0'],
    evalOf(`${publish} ${large}`),
    ['EVAL', many, '0', 'x'.repeat(messageBytesMax)],
    evalOf("return redis.call('PUBLISH', 'news', 'keyless')"),
    evalOf("redis.call('PUBLISH', 'news', 'two keys') return redis.call('INCR', KEYS[2])", 'one', 'two'),
    // This reply is too large for the first attempt, so the script runs twice.
    evalOf("redis.call('PUBLISH', 'news', 'repeated') return {redis.call('INCR', KEYS[1]), string.rep('x', 1e5)}", 'r'),
  )
  t.match(replies, [
    /mine/,
    /only one key/,
    /read-only/,
    /RINGHOLD_MESSAGE_TOO_LARGE/,
    /limit for its messages/,
    0,
    1,
    [1],
  ])
  t.strictSame(await received(), ['keyless', 'two keys', 'repeated'])
})

/** Sends commands, and resets the connection while the write of the key `held` is in flight. */
async function resetDuringWrite(t: Test, port: Interceptor, listener: RespListener, commands: Words[]): Promise<void> {
  port.rule = (key) => (key === 'held' ? 'hold' : undefined)
  const publisher = new RedisClient(t, listener.port)
  void publisher.all(...commands)
  await port.held()
  port.rule = undefined
  publisher.socket.resetAndDestroy()
  await until(() => listener.stats.connections === 0, 'the node has seen the reset')
}

test('a message follows its write even if the connection is reset in between', async (t) => {
  const { client, received } = await subscriber(t)
  const listener = await listenerOn(t, node, {})
  const port = new Interceptor(t, node)
  const beyondPipeline = Array.from({ length: stepsMax }, (_, at) => `SET k${at} 1`)
  const endings: Words[][] = [
    ['PUBLISH news sent'],
    ['SET held 2', 'PUBLISH news sent'],
    ['DBSIZE', 'Publish news sent'],
    [...beyondPipeline, 'PUBLISH news sent'],
    ['MULTI', 'SET other 1', 'PUBLISH news sent', 'EXEC'],
    ['DBSIZE', 'MULTI', 'PUBLISH news sent', 'EXEC'],
    [announce('sent', 'held')],
    ['DBSIZE', announce('sent', 'other')],
  ]
  for (const ending of endings) {
    await resetDuringWrite(t, port, listener, ['SET held 1', ...ending])
    t.strictSame(await received(), [])
    port.release()
    t.strictSame(await next(client), ['message', 'news', 'sent'], `${ending.slice(-3)}`)
  }
  await resetDuringWrite(t, port, listener, ['SET held 1', 'PUBLISH news last'])
  const closed = listener.close(60_000).then(received)
  t.strictSame(await received(), [])
  port.release()
  t.strictSame(await closed, ['last'], 'a listener that closes waits for the message')
})

test("at the time limit or the connection limit, a reset connection sends only its scripts' messages", async (t) => {
  const { client, received } = await subscriber(t)
  const port = new Interceptor(t, node)
  const logger = pino({ level: 'silent' })
  const connectionLimit = new ConnectionLimit({ port: 'Redis', openFiles: node.openFiles, logger, connectionsMax: 1 })
  const timeouts = { ...defaultRespTimeouts, requestMs: 1, checkMs: 600_000 }
  for (const limit of [{ timeouts }, { connectionLimit }]) {
    const listener = await listenerOn(t, node, limit)
    await resetDuringWrite(t, port, listener, ['SET held 1', announce('sent', 'gone'), 'PUBLISH news dropped'])
    await new RedisClient(t, listener.port).one('PING')
    t.strictSame([await next(client), await received()], [['message', 'news', 'sent'], []])
    t.throws(() => port.release(), /after its deadline/)
  }
})

test('other clients run between costly messages, which keep their order even if their client disconnects', async (t) => {
  const channel = 'a'.repeat(channelBytesMax)
  const costly = new RedisClient(t, node.respPort)
  await costly.all(...Array.from({ length: 400 }, (_, at) => `PSUBSCRIBE *aa[b${at}]`))
  const publisher = new RedisClient(t, node.respPort)
  const events: string[] = []
  onPublish(t, node, (publish) => (publication, done) => {
    events.push(publication.payload)
    setImmediate(() => events.push('others'))
    publish(publication, done)
  })
  const port = new Interceptor(t, node, (key) => (key === 'never' ? 'hold' : undefined))
  const script = (from: number) =>
    evalOf(`for at = ${from}, ${from + 1} do redis.call('PUBLISH', '${channel}', at) end`, `costly${from}`)
  void publisher.all('SET never 1', script(1), script(3))
  await until(() => port.results.length === 2, 'the scripts have run')
  publisher.socket.resetAndDestroy()
  port.release()
  await until(() => events.length === 8, 'all messages are sent')
  t.equal(events.join(), '1,others,2,others,3,others,4,others')
  await costly.one('RESET')
})

test('subscriptions collect messages as soon as they are read, and deliver them after their confirmations', async (t) => {
  const own = await addNode(t, [], 'n1', { respPort: 0 })
  const peer = await addNode(t, [own], 'n2')
  await agree([own, peer])
  const [client, publisher] = [new RedisClient(t, own.respPort), new RedisClient(t, own.respPort)]
  await client.all('HELLO 3', 'SUBSCRIBE old')
  const resume = pausePeers(own)
  const replies = client.all('SUBSCRIBE a', 'UNSUBSCRIBE none', 'PSUBSCRIBE b*', 'SET after 1')
  await until(() => own.pubsub.broker.stats.subscriptions === 3, 'the node has read the subscriptions')
  const counts = publisher.all('PUBLISH b 1', 'PUBLISH old 2', 'PUBLISH a 3')
  await until(() => own.pubsub.broker.stats.published === 3, 'the messages are published')
  t.equal(await new RedisClient(t, own.respPort).one('GET after'), null, 'other commands wait for the confirmations')
  resume()
  t.strictSame(await counts, [1, 1, 1])
  t.strictSame(
    [...(await replies), await client.next(), await client.next(), await client.next()],
    [
      ['subscribe', 'a', 2],
      ['unsubscribe', 'none', 2],
      ['psubscribe', 'b*', 3],
      ['pmessage', 'b*', 'b', '1'],
      ['message', 'old', '2'],
      ['message', 'a', '3'],
      '+OK',
    ],
  )
})

test('while clients subscribe, a message waits for the subscriptions that are read together with it', async (t) => {
  const [client, publisher] = [new RedisClient(t, node.respPort), new RedisClient(t, node.respPort)]
  await client.one('SUBSCRIBE first')
  await publisher.one('PUBLISH other 1')
  await client.one('SUBSCRIBE second')
  t.strictSame(await Promise.all([publisher.one('PUBLISH room 1'), client.one('SUBSCRIBE room')]), [
    1,
    ['subscribe', 'room', 3],
  ])
  client.socket.destroy()
  await until(() => node.pubsub.broker.stats.subscriptions === 0, 'the subscriptions have ended')
})

test("an access token's listings take turns at a limited rate, and those that wait share one list", async (t) => {
  const names = [''.padEnd(listedBytesPerSecondMax / 20)]
  const requests: number[] = []
  const listings = new Listings({
    list: (_, done) => {
      requests.push(performance.now())
      done(names)
    },
  })
  const all = async (list: readonly string[]) => [...list]
  let finish = (): void => {}
  const first = listings.list('a', 'channel', () => new Promise((resolve) => (finish = () => resolve([]))))
  await until(() => requests.length === 1, 'the first list has been requested')
  const waiting = [1, 2, 3].map(() => listings.list('a', 'channel', all))
  await listings.list('b', 'channel', all)
  t.equal(requests.length, 2, 'another access token does not wait')
  finish()
  await Promise.all([first, ...waiting])
  t.equal(requests.length, 3)
  t.ok((requests[2] as number) - (requests[0] as number) > 25)
})

test('a message never interrupts a reply that is written in parts', async (t) => {
  const client = new RedisClient(t, node.respPort)
  await client.all('HELLO 3', 'SUBSCRIBE news')
  const port = new Interceptor(t, node, (key) => (key === 'second' ? 'hold' : undefined))
  const replies = client.all('MULTI', 'SET first 1', 'SET second 1', 'EXEC')
  await port.held()
  t.equal(await redis.one('PUBLISH news between'), 1)
  port.release()
  t.strictSame((await replies).at(-1), ['+OK', '+OK'])
  t.strictSame(await next(client), ['message', 'news', 'between'])
  await client.one('RESET')
})

test('an idle subscriber stays connected, is listed, and gets its messages before QUIT is answered', async (t) => {
  const { port } = await listenerOn(t, node, { timeouts: { ...defaultRespTimeouts, requestMs: 1, checkMs: 1 } })
  const { client } = await subscriber(t, port, 'PSUBSCRIBE a*', 'PSUBSCRIBE b*', 'SSUBSCRIBE news')
  const stalled = new RedisClient(t, port)
  await stalled.raw('*2\r\n')
  t.match(await redis.one('CLIENT LIST TYPE pubsub'), /^id=.* flags=P db=0 sub=1 psub=2 ssub=1 .*\n$/)
  t.notMatch(await redis.one('CLIENT LIST TYPE normal'), 'flags=P')
  t.match(await redis.one('INFO'), /pubsub_clients:1\r.*pubsub_channels:2\r\npubsub_patterns:2\r/s)
  await redis.one('PUBLISH news last')
  t.strictSame([await client.one('QUIT'), await client.next()], [['message', 'news', 'last'], '+OK'])
  await client.closed
})

test('a subscriber that does not read is closed, and the others get every message', async (t) => {
  const { client } = await subscriber(t)
  const deaf = await deafSocket(t, node.respPort)
  deaf.write('SUBSCRIBE flood\r\n')
  const text = 'x'.repeat(messageBytesMax)
  await until(async () => (await redis.one(['PUBLISH', 'flood', ''])) === 1, 'the subscription is confirmed')
  await until(async () => (await redis.one(['PUBLISH', 'flood', text])) === 0, 'the subscriber is closed', {
    everyMs: 0,
  })
  await redis.one(['PUBLISH', 'news', text])
  t.ok((await next(client))[2] === text)
  t.match(await redis.one('INFO stats'), 'client_output_buffer_limit_disconnections:1\r')
})

test('channels, messages and the names in one command are limited', async (t) => {
  const long = 'c'.repeat(channelBytesMax + 1)
  const names = Array.from({ length: subscriptionsMax + 1 }, (_, at) => `${at}`)
  const replies = await redis.all(
    ['SUBSCRIBE', 'a', long],
    ['PUBLISH', long, 'a'],
    ['PUBLISH', 'a', 'x'.repeat(messageBytesMax + 1)],
    ['UNSUBSCRIBE', ...names],
    'PUBSUB NUMSUB a',
  )
  t.match(replies, [/BAD_CHANNEL/, /BAD_CHANNEL/, /MESSAGE_TOO_LARGE/, `the limit is ${subscriptionsMax}`, ['a', 0]])
})

test("a script's messages leave from the client's node, and a crash of a node closes the subscribers", async (t) => {
  const coordinator = await addNode(t, [], 'n1', { respPort: 0 })
  const own = await addNode(t, [coordinator], 'n2', { respPort: 0 })
  await agree([coordinator, own])
  const key = [...'abcdefghijklmnop'].find((each) => own.ring.coordinator(own.ring.token(each)) === 'n1') as string
  const { client, received } = await subscriber(t, coordinator.respPort)
  t.strictSame(await new RedisClient(t, own.respPort).all(announce('1', key), 'PUBLISH news 2'), [1, 1])
  t.strictSame([await received(), own.pubsub.broker.stats.published], [['1', '2'], 2])
  await own.cut()
  await t.resolves(client.closed)
})

test('channel permissions, rate limits and revocation apply', async (t) => {
  const tokens = join(t.testdir(), 'tokens')
  const rights = { all: 'admin', shop: 'write publish=shop:* subscribe=shop:*', slow: 'write 20/s', none: 'none' }
  const lines = Object.entries(rights).map(([name, words]) => lineOf(name, name, words.split(' ')))
  writeFileSync(tokens, lines.join('\n'))
  const guarded = await addNode(t, [], 'n1', { respPort: 0, tokens })
  const clientOf = async (name: string, ...commands: Words[]): Promise<RedisClient> => {
    const client = new RedisClient(t, guarded.respPort)
    await client.all(`HELLO 3 AUTH default ${name}`, ...commands)
    return client
  }
  const all = await clientOf('all')
  const listening = await clientOf('all', 'SUBSCRIBE news', 'PSUBSCRIBE news*')
  const watching = await clientOf('shop', 'PSUBSCRIBE *')
  const shop = await clientOf('shop')
  t.match(await shop.all('SUBSCRIBE shop:a news', 'SPUBLISH news 1', announce('1', 'k'), 'GET k'), [
    /^-NOPERM/,
    /^-NOPERM/,
    /^-ERR the script has taken effect, but a message was not published: RINGHOLD_FORBIDDEN/,
    '1',
  ])
  const inspecting = ['PUBSUB CHANNELS', 'PUBSUB NUMSUB news', 'PUBSUB NUMPAT']
  t.strictSame(await shop.all(...inspecting), [[], ['news', 0], 0])
  t.strictSame(await all.all(...inspecting), [['news'], ['news', 1], 2])
  t.strictSame(await all.all('PUBLISH secret 1', 'PUBLISH shop:a 2'), [0, 1])
  t.strictSame(await next(watching), ['pmessage', '*', 'shop:a', '2'])
  const changing = await clientOf('all', 'PSUBSCRIBE *', 'AUTH shop')
  t.strictSame(await all.all('PUBLISH secret 1', 'PUBLISH shop:a 2'), [0, 2], 'a pattern follows a new access token')
  await changing.one('RESET')
  const { list } = guarded.pubsub.broker
  guarded.pubsub.broker.list = () => t.fail('a client without channels causes no request for a list')
  t.strictSame(await (await clientOf('none')).all('PUBSUB CHANNELS', 'PUBSUB NUMPAT'), [[], 0])
  guarded.pubsub.broker.list = list
  t.equal(await listening.one('AUTH shop'), 'closed', 'a subscription does not outlast the permission for it')

  const slow = await clientOf('slow')
  const startedAt = performance.now()
  await slow.all(...new Array(12).fill('PUBLISH a 1'), evalOf("for at = 1, 12 do redis.call('PUBLISH', 'a', at) end"))
  t.ok(performance.now() - startedAt > 200, 'both kinds of message count against the rate limit')

  const gone = await clientOf('slow')
  const flood = "for at = 1, 30 do redis.call('PUBLISH', 'a', at) end return redis.call('INCR', KEYS[1])"
  const { published } = guarded.pubsub.broker.stats
  void gone.one(evalOf(flood, 'flood'))
  await until(async () => (await all.one('GET flood')) === '1', 'the script has run')
  gone.socket.resetAndDestroy()
  await until(() => guarded.pubsub.broker.stats.published === published + 30, 'the throttled messages are sent')

  writeFileSync(tokens, lines[0] as string)
  await guarded.authorizer.files?.reload(pino({ level: 'silent' }))
  t.equal(await all.one('PUBLISH shop:a 3'), 0)
  await watching.closed
})

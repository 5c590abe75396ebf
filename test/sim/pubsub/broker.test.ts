import { channelBytesMax, messageBytesMax } from '@ringhold/sdk/internal/protocol'
import { backlogBytesMax } from '#node/memory/sizes.js'
import { publishersMax } from '#node/pubsub/broker.js'
import { peerSilenceMsMax } from '#node/pubsub/remote-broker.js'
import { patternsMax, subscriptionsMax } from '#node/pubsub/subscriptions.js'
import { test } from '#tap'
import { publication, Recorder, World } from './world.ts'

const newWorld = () => new World(1, ['a', 'b', 'c'])
const numbered = (count: number, prefix = '') => Array.from({ length: count }, (_, at) => `${prefix}${at}`)

test('a message reaches channels and patterns on all nodes, and the counts cover the fleet', async (t) => {
  const world = newWorld()
  const reached = [
    world.subscribe('a', 'channel', 'news.1'),
    world.subscribe('b', 'pattern', 'news.*'),
    world.subscribe('c', 'pattern', '*.[0-9]'),
  ]
  const shard = world.subscribe('b', 'shard', 'news.1')
  const forbidden = world.subscribe('c', 'pattern', '*', [{ name: 'chat.', isPrefix: true }])
  t.equal(world.publish('a', 'news.1', '\x00\xff\r\n'), 3)
  t.equal(world.publish('c', 'news.1', 'sharded', { isSharded: true }), 1)
  for (const { payloads } of reached) t.strictSame(payloads, ['\x00\xff\r\n'])
  t.strictSame([shard.payloads, forbidden.payloads], [['sharded'], []])
  const { broker } = world.node('c')
  t.strictSame(
    world.result((done) => broker.count('channel', ['none', 'news.1'], done)),
    [0, 1],
  )
  t.strictSame(world.result<string[]>((done) => broker.list('pattern', done)).sort(), ['*', '*.[0-9]', 'news.*'])
})

test('messages travel only to nodes with a subscriber, and a fleet without subscribers exchanges nothing', async (t) => {
  const world = newWorld()
  world.fleet.run(10_000)
  t.equal(world.requests, 0)
  const recorder = world.subscribe('b', 'pattern', 'news.*')
  world.publish('a', 'first', 'makes the peers announce their interest')
  world.fleet.run(100)
  const forwardedOf = (channel: string): number => {
    const before = world.node('a').broker.stats.forwarded
    world.publish('a', channel, '')
    return world.node('a').broker.stats.forwarded - before
  }
  t.strictSame(['news.1', 'news', 'other'].map(forwardedOf), [1, 0, 0])
  world.node('b').broker.remove(recorder)
  world.fleet.run(100)
  t.equal(forwardedOf('news.1'), 0)
  const { requests } = world
  world.fleet.run(10_000)
  t.equal(world.requests, requests)
})

test('a node that declines the protocol delays nothing and causes no gap, also when it is replaced', async (t) => {
  const world = newWorld()
  world.node('c').isOld = true
  const recorder = world.subscribe('a', 'channel', 'news')
  const startedAt = world.fleet.now
  for (const payload of numbered(20)) world.publish('b', 'news', payload)
  t.ok(world.fleet.now - startedAt < 200)
  world.node('c').process.kill()
  world.start('c', ['a'])
  world.fleet.run(10_000)
  t.equal(world.publish('c', 'news', '20'), 1)
  t.strictSame([recorder.payloads, recorder.gapsAt], [numbered(21), []])
})

test('a short pause loses nothing, unless more than the backlog is published meanwhile', async (t) => {
  for (const count of [2, backlogBytesMax / messageBytesMax + 2]) {
    const world = newWorld()
    const recorder = world.subscribe('b', 'channel', 'news')
    const startedAt = world.fleet.now
    world.node('b').process.freeze()
    for (let left = count; left > 0; left--) world.publish('a', 'news', 'x'.repeat(messageBytesMax))
    t.ok(world.fleet.now - startedAt < 700, 'the publisher waits only once')
    world.node('b').process.thaw()
    world.fleet.run(2_000)
    t.strictSame([recorder.messages.length === count, recorder.gapsAt.length], count === 2 ? [true, 0] : [false, 1])
  }
})

test('subscribers get a gap for a silent peer that the other members can still reach', async (t) => {
  const world = newWorld()
  const recorder = world.subscribe('a', 'channel', 'news')
  world.fleet.cut(['a'], ['b'])
  world.fleet.run(peerSilenceMsMax - 200)
  t.strictSame(recorder.gapsAt, [])
  world.fleet.run(1_500)
  t.strictSame([recorder.gapsAt.length, world.node('a').process.status('b')], [1, 'alive'])
})

test('a late message of an earlier term is a gap, as long as the node remembers the publisher', async (t) => {
  const world = newWorld()
  const recorder = world.subscribe('a', 'channel', 'news')
  world.publish('b', 'news', 'second', { publisher: 7, term: 1 })
  for (const payload of numbered(100))
    world.node('c').broker.publish(publication('news', payload, { publisher: 7, term: 0 }), () => {})
  world.fleet.run(200)
  t.strictSame([recorder.payloads, recorder.gapsAt.length], [['second'], 1])
  for (let at = 0; at < publishersMax; at++)
    world.node('a').broker.publish(publication('other', '', { publisher: 10 + at, term: 1 }), () => {})
  t.equal(world.publish('c', 'news', 'first', { publisher: 7, term: 0 }), 1)
})

test('oversized names and messages, and too many waiting messages, are refused', async (t) => {
  const world = newWorld()
  const { broker } = world.node('a')
  const longest = 'c'.repeat(channelBytesMax)
  const recorder = world.subscribe('b', 'channel', longest)
  const largest = 'm'.repeat(messageBytesMax)
  t.equal(world.publish('a', longest, largest), 1)
  t.ok(recorder.payloads[0] === largest)
  t.throws(() => world.publish('a', `${longest}c`, ''), { code: 'RINGHOLD_BAD_CHANNEL' })
  t.throws(() => world.subscribe('a', 'pattern', `${longest}*`), { code: 'RINGHOLD_BAD_CHANNEL' })
  t.throws(() => world.publish('a', 'c', `${largest}m`), { code: 'RINGHOLD_MESSAGE_TOO_LARGE' })
  for (let left = 32; left > 0; left--) broker.publish(publication(longest, largest), () => {})
  t.throws(() => world.publish('a', longest, ''), { code: 'RINGHOLD_OVERLOADED' })
  world.until(() => recorder.messages.length === 33)
  t.equal(world.publish('a', longest, ''), 1)
})

test('subscriptions beyond a limit are refused as a whole, and ending them frees their memory', async (t) => {
  const world = newWorld()
  const { broker } = world.node('a')
  const tooMany = { code: 'RINGHOLD_TOO_MANY_SUBSCRIPTIONS' }
  const [first, second] = [new Recorder(world.fleet), new Recorder(world.fleet)]
  const subscribe = (recorder: Recorder, kind: 'channel' | 'pattern', names: string[]) => () =>
    world.result<void>((done) => broker.subscribe(recorder, kind, names, done))
  t.throws(subscribe(first, 'channel', numbered(subscriptionsMax + 1)), { ...tooMany, message: /a connection/ })
  t.throws(subscribe(first, 'pattern', numbered(patternsMax + 1)), { ...tooMany, message: /distinct patterns/ })
  t.equal(broker.stats.subscriptions, 0)
  subscribe(first, 'channel', numbered(subscriptionsMax))()
  t.equal(world.publish('b', String(subscriptionsMax - 1), ''), 1)
  const long = numbered(6_000, 'x'.repeat(1_000))
  t.throws(subscribe(second, 'channel', long), { ...tooMany, message: /memory for subscriptions/ })
  broker.remove(first)
  subscribe(second, 'channel', long)()
  t.match(broker.stats, { channels: 6_000, subscribers: 1, subscriptions: 6_000 })
})

test('a pattern that needs too many steps for a channel gets a gap instead of the message', async (t) => {
  const world = newWorld()
  const [slow, plain] = [`*${'a'.repeat(100)}b`, '*a*b'].map((pattern) => world.subscribe('a', 'pattern', pattern))
  t.equal(world.publish('b', `${'a'.repeat(1_000)}b`, ''), 1)
  world.fleet.run(200)
  t.strictSame([slow?.gapsAt.length, plain?.messages.length], [1, 1])
})

test('a batch for very many subscribers is delivered in several requests, completely and in order', async (t) => {
  const world = newWorld()
  const recorders = numbered(2_000).map(() => world.beginSubscription(world.node('b'), 'channel', 'news'))
  world.fleet.run(100)
  const counts: number[] = []
  for (const payload of numbered(100))
    world.node('a').broker.publish(publication('news', payload), (count) => counts.push(count))
  world.until(() => counts.length > 0)
  t.ok(counts.length < 50)
  world.until(() => counts.length === 100)
  t.strictSame([new Set(counts), recorders.at(-1)?.payloads], [new Set([2_000]), numbered(100)])
})

test('a peer is counted again after a query to it has failed', async (t) => {
  const world = newWorld()
  world.subscribe('b', 'channel', 'news')
  const count = () => world.result<number[]>((done) => world.node('a').broker.count('channel', ['news'], done))
  t.strictSame(count(), [1])
  world.fleet.cut(['a'], ['b'])
  t.strictSame(count(), [0])
  world.fleet.run(7_000)
  world.fleet.heal()
  world.fleet.run(5_000)
  t.strictSame([count(), world.publish('a', 'news', '')], [[1], 1])
})

test('views differ during a partition, and subscribers get a gap when a publisher that they lost is replaced', async (t) => {
  const world = new World(1, ['a', 'b'])
  const { fleet } = world
  const digests = () => new Set(['a', 'b'].map((name) => world.node(name).broker.viewDigest)).size
  const subscriber = world.subscribe('a', 'channel', 'news')
  t.equal(digests(), 1)
  fleet.cut(['a'], ['b'], 'both ways')
  fleet.run(20_000)
  t.equal(digests(), 2)
  const gaps = subscriber.gapsAt.length
  world.publish('b', 'news', 'lost')
  world.node('b').process.kill()
  fleet.heal()
  world.start('b', ['a'])
  world.until(() => fleet.agreed(['a', 'b']))
  t.strictSame([subscriber.payloads, subscriber.gapsAt.length - gaps, digests()], [[], 1, 1])
})

test("an unconfirmed subscription gets its own node's messages, and announces each first", async (t) => {
  const world = newWorld()
  const { broker } = world.node('a')
  world.subscribe('a', 'channel', 'news')
  world.node('c').process.freeze()
  const recorder = new Recorder(world.fleet)
  const events: string[] = []
  const onEarly = () => events.push(`early after ${recorder.messages.length}`)
  broker.subscribe(recorder, 'pattern', ['n*'], () => events.push('confirmed'), onEarly)
  broker.publish(publication('news', 'own'), () => {})
  world.node('b').broker.publish(publication('news', 'foreign'), () => {})
  world.until(() => events.includes('confirmed'))
  world.publish('a', 'news', 'later')
  t.strictSame(
    [events, recorder.payloads],
    [
      ['early after 0', 'confirmed'],
      ['own', 'later'],
    ],
  )
})

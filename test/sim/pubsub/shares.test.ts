/** Tests that the subscriptions of one access token take neither the time nor the memory of another. */
import { channelBytesMax, RingholdError } from '@ringhold/sdk/internal/protocol'
import * as fc from 'fast-check'
import type { Grants } from '#node/pubsub/grants.js'
import type { Kind } from '#node/pubsub/message.js'
import { Pattern } from '#node/pubsub/pattern.js'
import { patternsMax, shareStepsMax, tickStepsMax } from '#node/pubsub/subscriptions.js'
import { Glob } from '#node/scans/glob.js'
import { test } from '#tap'
import { publication, Recorder, World } from './world.ts'

const grantsOf = (...words: string[]): Grants =>
  words.map((word) => ({ name: word.replace('*', ''), isPrefix: word.endsWith('*') }))
const numbered = (count: number, nameOf: (at: number) => string) => Array.from({ length: count }, (_, at) => nameOf(at))
const costly = numbered(patternsMax, (at) => `*${'?'.repeat(30)}[#${at}]?????`)

function subscribeAll(world: World, grants: Grants, kind: Kind, names: string[]): Recorder {
  const recorder = new Recorder(world.fleet, grants)
  world.result<void>((done) => world.node('a').broker.subscribe(recorder, kind, names, done))
  return recorder
}

/** Returns the work of node a for a message that is published through a node. */
function workOf(world: World, node: string, channel: string): number {
  const { broker } = world.node('a')
  const before = broker.work
  world.publish(node, channel, channel)
  return broker.work - before
}

test('patterns neither attract nor examine the channels that their access token may not receive', async (t) => {
  const world = new World(1, ['a', 'b'])
  const grants = grantsOf('chat.*', 'news', 'shop.public.*')
  subscribeAll(world, grants, 'pattern', costly.slice(100))
  const recorder = subscribeAll(world, grants, 'pattern', ['*', 'chat.1*', 'shop.*'])
  const foreign = `shop.${'x'.repeat(100)}`
  t.strictSame([workOf(world, 'a', foreign), workOf(world, 'b', foreign), workOf(world, 'b', 'news.1')], [1, 0, 0])
  t.equal(world.node('b').broker.stats.forwarded, 0)
  t.strictSame(
    ['chat.1', 'news', 'shop.public.1'].map((channel) => world.publish('b', channel, channel)),
    [2, 1, 2],
  )
  t.strictSame(recorder.gapsAt, [])
})

test("patterns that together need too many steps cause a gap for their own access token's subscribers", async (t) => {
  const world = new World(1, ['a', 'b'])
  const greedy = subscribeAll(world, grantsOf('*'), 'pattern', costly.slice(0, 1_000))
  const many = subscribeAll(
    world,
    grantsOf('*'),
    'pattern',
    numbered(patternsMax, (at) => `*:user:${at}`),
  )
  const channel = `${'x'.repeat(80)}:user:${patternsMax - 1}`
  t.ok(workOf(world, 'b', channel) < shareStepsMax / 4)
  world.fleet.run(200)
  t.strictSame([greedy.gapsAt.length, many.gapsAt.length, many.payloads], [1, 0, [channel]])
})

/** These patterns need nearly `shareStepsMax` for the channel. */
const affordable = [...costly.slice(0, 50), 'chat.*']
const longChannel = `chat.${'x'.repeat(90)}`

function flood(world: World, count: number, channel: string): void {
  for (let left = count; left > 0; left--) world.node('b').broker.publish(publication(channel, ''), () => {})
}

test("a flood of messages for costly patterns does not hold up another access token's message", async (t) => {
  const world = new World(1, ['a', 'b'])
  const greedy = subscribeAll(world, grantsOf('chat.*'), 'pattern', affordable)
  flood(world, 20, longChannel)
  world.fleet.run(200)
  t.strictSame([greedy.messages.length, greedy.gapsAt], [20, []], 'an access token that is alone has the whole node')

  subscribeAll(world, grantsOf('shop'), 'channel', ['shop'])
  const { broker } = world.node('a')
  const before = broker.work
  flood(world, 500, longChannel)
  t.equal(world.publish('b', 'shop', ''), 1)
  // A unit of work is 16 steps, and the flood can last into a second tick.
  t.ok(broker.work - before < (3 * tickStepsMax) / 16, `the work before the message is ${broker.work - before}`)
  world.fleet.run(200)
  t.ok(greedy.gapsAt.length > 0)
  t.equal(world.publish('b', longChannel, ''), 1, 'the next tick has a new budget')
})

test('neither a flush nor a new subscription renews the budget, and each skipped message is followed by a gap', async (t) => {
  const world = new World(1, ['a'])
  const { broker } = world.node('a')
  const grants = grantsOf('chat.*')
  subscribeAll(world, grantsOf('shop'), 'channel', ['shop'])
  const first = subscribeAll(world, grants, 'pattern', affordable)
  for (let left = 20; left > 0; left--) world.publish('a', longChannel, '')
  broker.flush(() => {})
  t.strictSame([first.gapsAt.length, world.publish('a', longChannel, '')], [1, 0])
  broker.flush(() => {})
  t.equal(first.gapsAt.length, 2)
  broker.remove(first)
  const second = subscribeAll(world, grants, 'pattern', affordable)
  t.equal(world.publish('a', longChannel, ''), 0)
  broker.regrant(Object.assign(second, { grants: grantsOf('*') }))
  broker.tick()
  t.equal(second.gapsAt.length, 1, 'the gap follows a subscriber to another access token')
})

test("neither a burst nor a long channel uses up the share of an access token's plain patterns", async (t) => {
  const world = new World(1, ['a', 'b'])
  const patternsOf = (count: number, nameOf: (at: number) => string) =>
    subscribeAll(world, grantsOf('*'), 'pattern', numbered(count, nameOf))
  const prefixes = patternsOf(1_000, (at) => `session:${at}:*`)
  subscribeAll(world, grantsOf('shop'), 'channel', ['shop'])
  flood(world, 1_200, 'session:7:closed')
  world.fleet.run(200)
  const suffixes = patternsOf(patternsMax, (at) => `*:user:${at}`)
  t.equal(world.publish('b', `:user:${patternsMax - 1}`.padStart(channelBytesMax, 'x'), ''), 1)
  world.fleet.run(200)
  t.strictSame([prefixes.messages.length, prefixes.gapsAt, suffixes.gapsAt], [1_200, [], []])
})

test('access tokens that find the memory for subscriptions full each get half of the remaining reserve', async (t) => {
  const world = new World(1, ['a'])
  const fill = (grants: Grants, prefix: string): number => {
    for (let batches = 0; ; batches++) {
      try {
        subscribeAll(
          world,
          grants,
          'channel',
          numbered(100, (at) => `${prefix}${batches}.${at}`.padEnd(1_024)),
        )
      } catch (error) {
        if (!(error instanceof RingholdError) || error.code !== 'RINGHOLD_TOO_MANY_SUBSCRIPTIONS') throw error
        return batches
      }
    }
  }
  const all = ['a', 'b', 'c'].map((prefix) => [grantsOf('*'), prefix] as const)
  t.strictSame(
    all.map(([grants, prefix]) => fill(grants, prefix)),
    [70, 17, 9],
  )
  t.equal(fill(all[0]?.[0] as Grants, 'more'), 0, 'the fullest share gets nothing of the reserve')
})

test("a pattern's literal parts never rule out a channel that its glob matches", async (t) => {
  const textOf = (signs: string) => fc.string({ unit: fc.constantFrom(...signs), minLength: 1, maxLength: 7 })
  const agrees = (pattern: string, channel: string): boolean => {
    const glob = Glob.parse(Buffer.from(pattern, 'latin1')).next().value as Glob
    return new Pattern(pattern).matches(channel) === glob.matches(Buffer.from(channel, 'latin1'))
  }
  await t.resolves(fc.assert(fc.property(textOf('aab\xff**?[]\\'), textOf('aab\xff*'), agrees), { numRuns: 3_000 }))
})

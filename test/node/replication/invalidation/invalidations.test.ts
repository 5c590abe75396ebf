import { defaultLimits, encodeTag, packTags, type RingholdError } from '@ringhold/sdk/internal/protocol'
import { dataParts } from '#node/replication/data-parts.js'
import { broadcastMsMax } from '#node/replication/invalidation/broadcasts.js'
import { invalidationRoundsMax } from '#node/replication/invalidation/invalidations.js'
import { tagHash } from '#node/store/tag-log.js'
import { test } from '#tap'
import { SmallNet } from '../small-net.ts'

const keys = Array.from({ length: 60 }, (_, at) => `key-${at}`)
/** Enough virtual time for the two round trips between nodes that a cache clear or tag invalidation takes. */
const invalidationMs = 7

function fleetWithKeys(names: readonly string[]): SmallNet {
  const net = new SmallNet(names, {
    copies: 3,
    parts: dataParts,
    settings: { compareIntervalMs: 300, tombstoneGraceMs: 5_000 },
  })
  net.setView(net.all)
  net.run(40)
  for (const key of keys) net.node('a').set(key, 'old')
  net.node('a').set('kept', 'old', { cache: 'other' })
  net.run(20)
  return net
}

/** Clears the default cache through one node. The returned object receives the result when the clear completes. */
function clear(net: SmallNet, at: string): { error: RingholdError | 'none' | undefined } {
  const box: { error: RingholdError | 'none' | undefined } = { error: undefined }
  const { engine, moment } = net.node(at)
  engine.invalidate({ cache: 'default' }, moment, (error) => {
    box.error = error ?? 'none'
  })
  net.node(at).perform(engine.takeEffects())
  return box
}

/** Reads all test keys through one node and returns those that still exist. */
function remainingKeys(net: SmallNet, at: string): string[] {
  const answers = keys.map((key) => ({ key, box: net.node(at).get(key) }))
  for (let ms = 0; ms < 3_000 && answers.some(({ box }) => box.answer === undefined); ms++) net.run(1)
  return answers.flatMap(({ key, box: { answer } }) => {
    if (answer === undefined || !('outcome' in answer)) throw new Error(`${key}: ${answer?.message ?? 'no answer'}`)
    return answer.outcome.type === 'miss' ? [] : key
  })
}

test('a clear empties the cache on every node, and later writes are kept', async (t) => {
  const net = fleetWithKeys(['a', 'b', 'c'])
  t.strictSame(remainingKeys(net, 'b'), keys)
  const cleared = clear(net, 'c')
  net.run(invalidationMs)
  t.equal(cleared.error, 'none')
  for (const name of ['a', 'b', 'c']) t.strictSame(remainingKeys(net, name), [])
  net.node('b').set('key-7', 'new')
  net.run(500)
  t.strictSame(remainingKeys(net, 'a'), ['key-7'])
  for (const { store } of net.nodes.values()) while (store.cleanUp());
  const entries = [...net.nodes.values()].map(({ store }) => store.stats(net.now).caches.get('default')?.entries ?? 0)
  t.equal(
    entries.reduce((sum, count) => sum + count),
    3,
    'the cleared entries have been freed',
  )
})

test('cleared entries do not reappear when a partitioned node returns or a new node joins', async (t) => {
  const net = fleetWithKeys(['a', 'b', 'c'])
  const others = ['a', 'b']
  // Partition the fleet so that each side considers the other dead.
  net.fate = ({ from, to }) => (from === 'c' || to === 'c' ? 'refused' : 1)
  net.setView({ a: 'alive', b: 'alive', c: 'dead' }, others)
  net.setView({ a: 'dead', b: 'dead', c: 'alive' }, ['c'])
  net.run(200)
  const cleared = clear(net, 'a')
  net.run(20)
  t.equal(cleared.error, 'none')
  t.strictSame(remainingKeys(net, 'b'), [])
  t.strictSame(remainingKeys(net, 'c'), keys, 'the other side of the partition has not received the clear')

  net.fate = () => 1
  for (const node of net.nodes.values()) node.incarnation++
  net.add('d')
  net.setView(net.all)
  net.run(100)
  for (const name of ['a', 'b', 'c', 'd']) t.strictSame(remainingKeys(net, name), [], `read through ${name}`)
  net.run(1_000)
  for (const name of ['a', 'b', 'c', 'd'])
    t.strictSame(remainingKeys(net, name), [], `read through ${name} a second later`)
})

test('a returning node that keeps its ring tokens gets a missed clear without waiting for gossip', async (t) => {
  const net = fleetWithKeys(['a', 'b', 'c'])
  net.fate = ({ from, to }) => (from === 'c' || to === 'c' ? 'refused' : 1)
  net.setView({ a: 'alive', b: 'alive', c: 'dead' }, ['a', 'b'])
  net.setView({ a: 'dead', b: 'dead', c: 'alive' }, ['c'])
  net.run(200)
  const cleared = clear(net, 'a')
  net.run(20)
  t.equal(cleared.error, 'none')
  net.fate = () => 1
  net.setView(net.all)
  net.run(60)
  t.strictSame(remainingKeys(net, 'c'), [])
})

test('a clear waits for an unresponsive member until that member is declared dead', async (t) => {
  const net = fleetWithKeys(['a', 'b', 'c'])
  net.node('c').isDown = true
  const cleared = clear(net, 'a')
  net.run(300)
  t.equal(cleared.error, undefined)
  net.setView({ ...net.all, c: 'dead' }, ['a', 'b'])
  net.run(100)
  t.equal(cleared.error, 'none')
  t.strictSame(remainingKeys(net, 'b'), [])
})

/** Invalidates a tag through one node. The returned object receives the result when the invalidation completes. */
function invalidate(net: SmallNet, at: string, tag: string): { error: RingholdError | 'none' | undefined } {
  const box: { error: RingholdError | 'none' | undefined } = { error: undefined }
  const { engine, moment } = net.node(at)
  engine.invalidate({ cache: 'default', tags: [tagHash(encodeTag(tag))] }, moment, (error) => {
    box.error = error ?? 'none'
  })
  net.node(at).perform(engine.takeEffects())
  return box
}

test('invalidating a tag removes its entries on every node, and older values of those keys do not reappear', async (t) => {
  const net = fleetWithKeys(['a', 'b', 'c'])
  const tagged = keys.slice(0, 20)
  // Node c misses the new values and keeps the old ones.
  net.fate = ({ to, request }) => (to === 'c' && request.type === 'apply' ? 'lost' : 1)
  for (const key of tagged) net.node('a').set(key, 'new', { tags: packTags([key, 'list']) })
  net.run(1_100)
  net.node('a').execute({ type: 'touch', cache: 'default', key: Buffer.from('key-1') })
  net.run(1_100)
  const invalidated = invalidate(net, 'b', 'list')
  net.run(invalidationMs)
  t.equal(invalidated.error, 'none')
  t.strictSame(remainingKeys(net, 'a'), keys.slice(20))
  net.fate = () => 1
  net.add('d')
  net.setView(net.all)
  net.run(2_000)
  for (const name of ['a', 'b', 'c', 'd'])
    t.strictSame(remainingKeys(net, name), keys.slice(20), `read through ${name}`)
  net.node('d').set('key-3', 'newer', { tags: packTags(['list']) })
  net.run(100)
  t.strictSame(remainingKeys(net, 'a'), ['key-3', ...keys.slice(20)])
})

test('writes with tags or values above 1 MiB are replicated like any other', async (t) => {
  const net = fleetWithKeys(['a', 'b'])
  const tagged = net.node('a').set('key-1', 'new', { tags: packTags(['list']) })
  const large = net.node('a').set('key-2', 'x'.repeat(defaultLimits.valueBytesMax + 1))
  net.run(invalidationMs)
  for (const { answer } of [tagged, large]) t.match(answer, { outcome: { type: 'replaced', copies: 2 } })
})

test('a touch misses during a pending invalidation, because its new version would escape the invalidation', async (t) => {
  const net = fleetWithKeys(['a'])
  const { engine, moment } = net.node('a')
  const coming = { cache: 'default', version: 1, ttlMs: 5_000, isFirstPhase: true }
  engine.receive(1, { from: 'b', incarnation: 1, clock: 1 }, { type: 'invalidate', invalidations: [coming] }, moment)
  const touched = net.node('a').execute({ type: 'touch', cache: 'default', key: Buffer.from('key-1') })
  t.match(touched.answer, { outcome: { type: 'miss' } })
})

test('a clear takes two round trips', async (t) => {
  const net = fleetWithKeys(['a', 'b', 'c'])
  const cleared = clear(net, 'c')
  net.run(5)
  t.equal(cleared.error, 'none')
})

test('an invalidation times out if a member neither responds nor is declared dead', async (t) => {
  const net = fleetWithKeys(['a', 'b'])
  net.node('b').isDown = true
  const invalidated = invalidate(net, 'a', 'list')
  net.run(broadcastMsMax + 40)
  t.match(invalidated.error, { code: 'RINGHOLD_OWNER_TIMEOUT', message: /no answer from b/ })
})

test('invalidations beyond the limit of concurrent rounds are batched into one round, not rejected', async (t) => {
  const net = fleetWithKeys(['a', 'b'])
  clear(net, 'a')
  net.run(invalidationMs)
  net.sent.length = 0
  const boxes = Array.from({ length: 3_000 }, (_, tag) => invalidate(net, 'a', `tag-${tag}`))
  let abandoned: RingholdError | undefined
  const { engine, moment, store } = net.node('a')
  engine.invalidate({ cache: 'other', caller: { destroyed: true } }, moment, (error) => {
    abandoned = error
  })
  net.run(3 * invalidationMs)
  t.strictSame(new Set(boxes.map(({ error }) => error)), new Set(['none']))
  t.equal(
    net.sent.filter(({ request }) => request.type === 'invalidate' && request.ring !== undefined).length,
    2 * (invalidationRoundsMax + 1),
  )
  t.match(abandoned, { executed: 'no' })
  t.ok(store.clearedVersion('other') < 0, 'a queued request is not executed if its caller has disconnected')
})

test('a joining node fetches only the invalidations that some member missed, and only once', async (t) => {
  const net = fleetWithKeys(['a', 'b', 'c'])
  for (let tag = 0; tag < 100; tag++) invalidate(net, 'a', `delivered-${tag}`)
  net.run(3 * invalidationMs)
  net.node('c').isDown = true
  net.setView({ ...net.all, c: 'dead' }, ['a', 'b'])
  for (let tag = 0; tag < 5_000; tag++) invalidate(net, 'a', `missed-${tag}`)
  net.run(100)
  net.sent.length = 0
  const { store } = net.add('d')
  net.setView({ ...net.all, c: 'dead' }, ['a', 'b', 'd'])
  net.run(1_000)
  const knows = (tag: string) => store.tagInvalidationOf('default', tagHash(encodeTag(tag))) !== undefined
  t.strictSame([knows('delivered-0'), knows('missed-4999')], [false, true])
  const pages = net.sent.filter(({ from, request }) => from === 'd' && request.type === 'missed-invalidations')
  t.equal(pages.length, 4, 'two pages from each of two peers')
})

test('a node receives the invalidations that a peer made before the two knew each other', async (t) => {
  const net = fleetWithKeys(['a'])
  for (const key of keys) net.node('a').set(key, 'new', { tags: packTags(['list']) })
  net.add('b')
  net.setView({ b: 'alive' }, ['b'])
  net.run(100)
  const invalidated = invalidate(net, 'b', 'list')
  net.run(100)
  t.equal(invalidated.error, 'none')
  net.setView(net.all)
  net.run(1_000)
  t.strictSame(remainingKeys(net, 'a'), [])
})

test('an invalidation reaches a new member that the initiating node did not yet know', async (t) => {
  const net = fleetWithKeys(['a', 'b'])
  for (const key of keys) net.node('a').set(key, 'new', { tags: packTags(['list']) })
  net.run(100)
  net.add('c')
  net.setView(net.all, ['b', 'c'])
  net.run(1_500)
  const invalidated = invalidate(net, 'a', 'list')
  net.run(100)
  t.equal(invalidated.error, undefined)
  net.setView(net.all, ['a'])
  for (let ms = 0; ms < 100 && invalidated.error === undefined; ms++) net.run(1)
  t.equal(invalidated.error, 'none')
  t.ok(net.node('c').store.tagInvalidationOf('default', tagHash(encodeTag('list'))))
  t.strictSame(remainingKeys(net, 'c'), [])
})

for (const how of ['clear', 'invalidateTag']) {
  test(`a counter with increments in flight restarts from zero after ${how}`, async (t) => {
    const net = fleetWithKeys(['a', 'b'])
    const key = net.keyOf('a', ['a'])
    net.node('a').set(key, '1000000', { tags: packTags(['list']) })
    net.run(100)
    const increment = () =>
      net.node('a').execute({ type: 'increment', cache: 'default', key: Buffer.from(key), by: 1n })
    let ended: ReturnType<typeof clear> | undefined
    for (let ms = 0; ms < 30; ms++) {
      increment()
      if (ms === 10) ended = how === 'clear' ? clear(net, 'b') : invalidate(net, 'b', 'list')
      net.run(1)
    }
    net.run(50)
    t.equal(ended?.error, 'none')
    const count = Number(net.node('a').storedValue(key))
    t.ok(count > 0 && count < 30, `the counter is ${count}`)
  })
}

test('a node with a correct clock clears entries whose versions are years ahead', async (t) => {
  const net = fleetWithKeys(['a', 'b'])
  net.node('a').aheadMs = 1_000 * 86_400_000
  for (const key of keys) net.node('a').set(key, 'new')
  net.run(100)
  net.node('a').aheadMs = 0
  net.add('c')
  net.setView(net.all)
  net.run(500)
  const cleared = clear(net, 'c')
  net.run(invalidationMs)
  t.equal(cleared.error, 'none')
  t.strictSame(remainingKeys(net, 'c'), [])
  for (const key of keys) net.node('c').set(key, 'newer')
  net.run(100)
  t.strictSame(remainingKeys(net, 'b'), keys)
})

for (const what of ['a clear', 'a tag invalidation']) {
  for (const [type, firstToKnow] of [
    ['increment', ['a']],
    ['increment', ['a', 'c']],
    ['touch', ['a']],
    ['touch', ['a', 'c']],
  ] as const) {
    test(`${what} removes an entry that changes coordinator between its phases (${type}, ring first on ${firstToKnow})`, async (t) => {
      const net = new SmallNet(['a', 'b', 'c'], { copies: 3, parts: dataParts })
      net.setView(net.all)
      net.run(40)
      const key = net.keyOf('a', ['b', 'c'])
      const tag = encodeTag('row')
      net.node('b').set(key, '100', { tags: packTags(['row']) })
      net.run(20)
      const modify = (at: string) => net.node(at).execute({ type, cache: 'default', key: Buffer.from(key), by: 1n })
      // An invalidation has two phases. The first phase reaches node c immediately and reaches the coordinator, node b,
      // late. The second phase reaches every node late.
      net.fate = ({ to, request, isReply }) => {
        if (request.type !== 'invalidate' || isReply) return 1
        return request.invalidations[0]?.isFirstPhase ? (to === 'b' ? 50 : 1) : 200
      }
      net.setView({ ...net.all, b: 'leaving' }, firstToKnow)
      let isDone = false
      const { engine, moment } = net.node('a')
      engine.invalidate({ cache: 'default', ...(what !== 'a clear' && { tags: [tagHash(tag)] }) }, moment, (error) => {
        isDone = error === undefined
      })
      net.node('a').perform(engine.takeEffects())
      net.run(10)
      modify('b')
      net.run(5)
      net.setView({ ...net.all, b: 'leaving' })
      for (let ms = 0; !isDone && ms < 3_000; ms += 10) {
        modify('c')
        net.run(10)
      }
      t.ok(isDone)
      t.ok(Number(net.node('c').storedValue(key) ?? 0) < 100, `the counter is ${net.node('c').storedValue(key)}`)
    })
  }
}

for (const initiator of ['a', 'b']) {
  test(`a clear removes a counter whose coordinator first receives it in the reply to a claim (from ${initiator})`, async (t) => {
    const net = new SmallNet(['a', 'b', 'c'], { copies: 3, parts: dataParts })
    net.setView(net.all)
    net.run(40)
    const key = net.keyOf('a', ['c', 'a'])
    net.node('c').set(key, '100')
    net.run(20)
    const increment = () =>
      net.node('c').execute({ type: 'increment', cache: 'default', key: Buffer.from(key), by: 1n })
    // The first phase reaches node c late. By then, node c has claimed the tokens of node b, which is leaving.
    net.fate = ({ to, request, isReply }) => (request.type === 'invalidate' && to === 'c' && !isReply ? 200 : 1)
    const cleared = clear(net, initiator)
    net.run(10)
    increment()
    net.setView({ ...net.all, b: 'leaving' })
    for (let ms = 0; cleared.error === undefined && ms < 3_000; ms += 10) {
      increment()
      net.run(10)
    }
    t.equal(cleared.error, 'none')
    t.ok(Number(net.node('c').storedValue(key) ?? 0) < 100, `the counter is ${net.node('c').storedValue(key)}`)
  })
}

test('a counter that was created after a clear keeps its value when it changes coordinator', async (t) => {
  const net = fleetWithKeys(['a', 'b', 'c'])
  const cleared = clear(net, 'a')
  net.run(invalidationMs)
  t.equal(cleared.error, 'none')
  const key = net.keyOf('a', ['b', 'c'])
  net.node('b').set(key, '100')
  net.run(20)
  net.setView({ ...net.all, b: 'leaving' })
  net.run(100)
  net.node('c').execute({ type: 'increment', cache: 'default', key: Buffer.from(key), by: 1n })
  net.run(1_500)
  t.equal(net.node('c').storedValue(key), '101')
})

test('each node reports a clear once, although its peers gossip it while it waits for a paused node', async (t) => {
  const net = fleetWithKeys(['a', 'b', 'c'])
  net.node('c').aheadMs = 50
  net.node('c').set(net.keyOf('c', ['c']), 'new', { ack: 'one' })
  const resumesAt = net.now + 800
  net.fate = ({ to }) => (to === 'b' ? Math.max(1, resumesAt - net.now) : 1)
  const cleared = clear(net, 'a')
  net.run(700)
  t.equal(cleared.error, undefined)
  net.run(1_500)
  t.equal(cleared.error, 'none')
  const reported = [...net.nodes.values()].map(({ invalidated }) => invalidated)
  const final = net.node('a').store.clearedVersion('default')
  t.strictSame(reported, [[final], [final], [final]])
})

/** Returns a fleet in which the second phase of every clear reaches node b late. */
function fleetWithLateSecondPhase(delayMs: number): SmallNet {
  const net = fleetWithKeys(['a', 'b', 'c'])
  // Only the broadcast of a phase names a ring. Gossip does not.
  net.fate = ({ to, request }) => {
    const isPhase = request.type === 'invalidate' && request.ring !== undefined
    return to === 'b' && isPhase && !request.invalidations[0]?.isFirstPhase ? delayMs : 1
  }
  return net
}

test('a node reports a clear at once and only once if gossip brings the final version first', async (t) => {
  const net = fleetWithLateSecondPhase(3_000)
  // Gossip then lists two caches, and does not look like the second phase.
  const { engine, moment } = net.node('b')
  engine.invalidate({ cache: 'other' }, moment, () => {})
  net.node('b').perform(engine.takeEffects())
  net.run(invalidationMs)
  clear(net, 'a')
  net.run(2_500)
  const finals = ['other', 'default'].map((cache) => net.node('a').store.clearedVersion(cache))
  t.strictSame(net.node('b').invalidated, finals)
  net.run(2 * broadcastMsMax)
  for (const { invalidated } of net.nodes.values()) t.strictSame(invalidated, finals)
})

test('a node that never gets the second phase of a clear still reports a later one that it has missed', async (t) => {
  const net = fleetWithKeys(['a', 'b', 'c'])
  clear(net, 'a')
  net.run(1)
  net.fate = ({ to, request }) => (to === 'b' && request.type === 'invalidate' ? 60_000 : 1)
  net.run(invalidationMs)
  net.setView({ a: 'alive', b: 'dead', c: 'alive' }, ['a', 'c'])
  net.run(100)
  clear(net, 'c')
  net.run(100)
  net.fate = () => 1
  net.setView(net.all)
  const final = net.node('c').store.clearedVersion('default')
  net.run(3_000)
  t.equal(net.node('b').store.clearedVersion('default'), final)
  net.run(2 * broadcastMsMax)
  t.strictSame(net.node('b').invalidated, [final])
})

import { lateDeletesMax } from '#sdk/call/late/late-deletes.js'
import { Ringhold, RingholdError } from '#sdk/index.js'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { fakeFleet, testEachTransport } from '../fake-fleet.ts'
import { silent } from '../fake-node.ts'

const nowhere = ['http://127.0.0.1:1', 'http://127.0.0.1:2']

testEachTransport(
  'an unreachable fleet is a miss: no call rejects, and suppressed errors are counted and emitted',
  async (t, transport) => {
    await using cache = await Ringhold.connect({ transport, nodes: nowhere, failOpen: true })
    const errors: RingholdError[] = []
    cache.on('error', (error) => errors.push(error))
    t.equal(cache.status, 'connecting')
    t.equal(await cache.get('a'), undefined)
    t.equal(await cache.getEntry('a'), undefined)
    t.equal(await cache.has('a'), false)
    t.strictSame(await cache.set('a', 1), { stored: false, reason: 'unreachable', version: undefined })
    t.equal(await cache.delete('a'), false)
    t.strictSame(await cache.getMany(['a', 'b']), [undefined, undefined])
    t.match(await cache.setMany([['a', 1]]), [{ stored: false, reason: 'unreachable' }])
    t.equal(await cache.deleteMany(['a']), 0)
    t.equal(cache.stats().failedOpen, 8)
    await until(() => errors.length >= 2, 'the events')
    t.strictSame(
      errors.map(({ code }) => code),
      ['RINGHOLD_NO_NODES', 'RINGHOLD_PARTIAL'],
      'one for each kind of failure',
    )
  },
)

testEachTransport('invalid arguments, aborts and calls on a closed client still reject', async (t, transport) => {
  const cache = new Ringhold({ transport, nodes: nowhere, failOpen: true })
  await t.rejects(cache.set('a', undefined), { code: 'RINGHOLD_BAD_VALUE' })
  await t.rejects(cache.get(''), { code: 'RINGHOLD_BAD_KEY' })
  await t.rejects(cache.get('a', { signal: AbortSignal.abort() }), { name: 'AbortError' })
  await cache.close()
  await t.rejects(cache.get('a'), { code: 'RINGHOLD_CLOSED' })
})

testEachTransport(
  'keys of an unresponsive node miss at the deadline, while keys of other nodes are returned',
  async (t, transport) => {
    const fleet = await fakeFleet(t)
    await using cache = await Ringhold.connect({ transport, nodes: fleet.urls, failOpen: true })
    const keys = Array.from({ length: 30 }, (_, index) => `key-${index}`)
    await cache.setMany(keys.map((key) => [key, key]))
    const frozen = fleet.owner('key-0')
    frozen.onCommand = silent
    t.equal(await cache.get('key-0', { timeoutMs: 300 }), undefined)
    const values = await cache.getMany(keys, { timeoutMs: 300 })
    t.strictSame(
      values,
      keys.map((key) => (fleet.owner(key) === frozen ? undefined : key)),
    )
  },
)

testEachTransport('a read misses immediately if all nodes report that they are not ready', async (t, transport) => {
  const fleet = await fakeFleet(t, 2)
  await using cache = await Ringhold.connect({ transport, nodes: fleet.urls, failOpen: true, timeoutMs: 60_000 })
  await cache.set('a', 1)
  for (const node of fleet.members) {
    node.onCommand = (exchange) => {
      exchange.answer(new RingholdError('RINGHOLD_NOT_READY'))
      return true
    }
  }
  for (let round = 0; round < 10; round++) t.equal(await cache.get('a'), undefined)
  fleet.owner('a').onCommand = undefined
  t.equal(await cache.get('a'), 1, 'the first node that recovers is used')
})

testEachTransport(
  'a delete that failed open is retried as soon as a node accepts it, and before its key is read',
  async (t, transport) => {
    const fleet = await fakeFleet(t, 1)
    const node = fleet.node('node-1')
    await using cache = await Ringhold.connect({ transport, nodes: fleet.urls, failOpen: true })
    const changes: string[] = []
    cache.on('lateDelete', ({ key, state }) => changes.push(`${key} ${state}`))
    const keys = ['one', 'some', 'more', 'not awaited']
    await cache.setMany([...keys, 'conditional'].map((key) => [key, 'old']))
    node.onCommand = (exchange) => {
      exchange.answer(new RingholdError('RINGHOLD_NOT_READY'))
      return true
    }
    t.equal(await cache.delete('one'), false)
    t.equal(await cache.deleteMany(['some', 'more', 'one']), 0)
    await cache.delete('not awaited', { ack: 'none' })
    await cache.delete('conditional', { ifVersion: 1 })
    t.equal(cache.stats().lateDeletes, 4)
    node.onCommand = undefined
    t.strictSame(await cache.getMany([...keys, 'conditional']), [undefined, undefined, undefined, undefined, 'old'])
    t.equal(cache.stats().lateDeletes, 0)
    t.strictSame(changes.toSorted(), keys.flatMap((key) => [`${key} done`, `${key} waiting`]).toSorted())
    await cache.set('one', 'new')
    t.equal(await cache.get('one'), 'new')
  },
)

test('a full queue of late deletes drops the oldest, and destroy abandons the rest', async (t) => {
  const cache = new Ringhold({ nodes: nowhere, failOpen: true })
  const lost: string[] = []
  cache.on('lateDelete', ({ key, state }) => state === 'lost' && lost.push(key))
  await cache.deleteMany(Array.from({ length: lateDeletesMax + 1 }, (_, index) => `key-${index}`))
  await until(() => lost.length > 0, 'the event')
  t.strictSame(lost, ['key-0'])
  t.equal(cache.stats().lateDeletes, lateDeletesMax)
  await cache.destroy()
  await until(() => lost.length > lateDeletesMax, 'the others')
})

testEachTransport('the client connects automatically once the fleet is reachable', async (t, transport) => {
  const fleet = await fakeFleet(t, 1)
  const node = fleet.node('node-1')
  const { port } = node
  await node.crash()
  await using cache = await Ringhold.connect({ transport, nodes: fleet.urls, failOpen: true, checkIntervalMs: 30 })
  await node.listen(port)
  await until(() => cache.status === 'ready', 'the connection')
  t.equal((await cache.set('a', 1)).stored, true)
})

testEachTransport('an error event without a listener does not throw', async (t, transport) => {
  const fleet = await fakeFleet(t, 1)
  const node = fleet.node('node-1')
  await using cache = await Ringhold.connect({ transport, nodes: fleet.urls, checkIntervalMs: 20 })
  await node.crash()
  await until(() => cache.stats().refreshFailures > 1, 'failed topology polls')
  t.pass('the process is still running')
})

testEachTransport('a cache and a call can each override failOpen', async (t, transport) => {
  await using cache = new Ringhold({ transport, nodes: nowhere, timeoutMs: 300 })
  const pages = cache.cache('pages', { failOpen: true })
  t.equal(await pages.get('a'), undefined)
  t.strictSame(await pages.getMany(['a']), [undefined])
  t.equal(await cache.get('a', { failOpen: true }), undefined)
  t.equal(cache.stats().failedOpen, 3)
  const refused = { code: 'RINGHOLD_NO_NODES' }
  await t.rejects(cache.get('a'), refused)
  await t.rejects(pages.set('a', 1, { failOpen: false }), refused)
  await t.rejects(pages.deleteMany(['a'], { failOpen: false }), { code: 'RINGHOLD_PARTIAL' })
})

test('calls on a whole cache or on one node fail open only if the call says so', async (t) => {
  const fleet = await fakeFleet(t, 1)
  await using cache = await Ringhold.connect({ nodes: fleet.urls, failOpen: true })
  await fleet.owner('a').crash()
  const options = { failOpen: true }
  t.equal(await cache.count(options), 0)
  t.match(await cache.keys(options).next(), { done: true })
  t.match(await cache.entries(options).next(), { done: true })
  t.equal(await cache.getEntry('a', { node: 'node-1', ...options }), undefined)
  await cache.clear(options)
  await cache.invalidateTag('tag', options)
  t.equal(cache.stats().failedOpen, 6)
  await t.rejects(cache.invalidateTag('tag', { timeoutMs: 50 }), { code: 'RINGHOLD_TIMEOUT' })
})

import { monitorEventLoopDelay } from 'node:perf_hooks'
import type { CacheNode } from '#node/index.js'
import { Ringhold } from '#sdk/index.js'
import { patienceMs, until } from '#support/until.ts'
import { test } from '#tap'
import { addNode, agree, sharedFleet, startFleet } from '../integration/in-process-fleet.ts'
import { testEachTransport } from './fake-fleet.ts'

const urlsOf = (nodes: readonly CacheNode[]) => nodes.map(({ clientUrl }) => clientUrl)
/** A node that stalls for longer than this may fence itself and tell its clients to retry. */
const fencedMs = 2_000
const keys = Array.from({ length: 200 }, (_, index) => `key-${index}`)

testEachTransport(
  'every valid key and every kind of value round-trips through real nodes without redirects',
  async (t, transport) => {
    const nodes = await sharedFleet(3)
    const delays = monitorEventLoopDelay()
    delays.enable()
    t.teardown(() => delays.disable())
    await using cache = await Ringhold.connect({ transport, nodes: urlsOf(nodes).slice(0, 1) })
    t.equal(cache.ring?.checksum, nodes[0]?.ring.checksum)
    const special = [
      '.',
      '..',
      '/',
      '%2F',
      '%',
      '%00',
      '\0',
      'a\r\nb',
      '?',
      '#',
      ' ',
      '+',
      '😀',
      '../../topology',
      '😀'.repeat(128),
    ]
    for (const key of special) t.match(await cache.set(key, key), { stored: true, created: true, copies: 2 }, key)
    t.strictSame(await cache.getMany(special), special)
    for (const key of special) t.equal(await cache.delete(key), true)
    t.strictSame(
      await cache.getMany(special),
      special.map(() => undefined),
    )
    const values = [
      null,
      false,
      0,
      '',
      'é',
      [],
      { a: [1] },
      new Uint8Array(0),
      new Uint8Array([0, 255]),
      'x'.repeat(1_048_576),
    ]
    for (const value of values) {
      await cache.set('any', value, { ttlMs: 3_600_000 })
      t.strictSame(await cache.get('any'), value)
    }
    const entry = await cache.getEntry('any')
    t.equal(Math.ceil((entry?.ttlMs ?? 0) / 3_600_000), 1)
    const { retries } = cache.stats()
    t.match(cache.stats(), { redirects: 0, failures: 0 })
    const stalledMs = delays.max / 1e6
    t.ok(retries === 0 || stalledMs > fencedMs, `${retries} retries, and this process stalled for ${stalledMs} ms`)
    t.equal(
      nodes.reduce((sum, node) => sum + node.ring.members.length, 0),
      9,
      'the client is not a member',
    )
  },
)

testEachTransport(
  'conditional writes work on real nodes, and exactly one concurrent writer wins',
  async (t, transport) => {
    const nodes = await sharedFleet(3)
    await using cache = await Ringhold.connect({ transport, nodes: urlsOf(nodes) })
    const races = await Promise.all(Array.from({ length: 20 }, (_, index) => cache.set('a', index, { ifAbsent: true })))
    t.equal(races.filter(({ stored }) => stored).length, 1)
    const entry = await cache.getEntry<number>('a')
    const updates = await Promise.all(keys.map((key) => cache.set('a', key, { ifVersion: entry?.version ?? 0 })))
    t.equal(updates.filter(({ stored }) => stored).length, 1)
    t.equal(await cache.delete('a', { ifVersion: entry?.version ?? 0 }), false)
    t.match(await cache.set('b', 1, { ifPresent: true }), { stored: false, reason: 'condition', version: undefined })
    t.equal(await cache.delete('a'), true)
  },
)

test('clients of both transports follow the changes of one fleet', async (t) => {
  const nodes = await startFleet(t, 3)
  const [, lost, staying] = nodes as [CacheNode, CacheNode, CacheNode]
  // The timeout is long because the clients and all nodes share one event loop. A starting node blocks that loop while
  // its code warms up, which can take seconds on a busy machine.
  const options = { nodes: urlsOf(nodes), timeoutMs: patienceMs }
  await using streaming = await Ringhold.connect({ ...options, transport: 'stream', cache: 'stream' })
  await using posting = await Ringhold.connect({ ...options, transport: 'post', cache: 'post' })
  const clients = [streaming, posting]
  const fleetTest = t

  await t.test('no call fails while a node joins or leaves', async (t) => {
    const errors: unknown[] = []
    let isOver = false
    t.teardown(() => {
      isOver = true
    })
    const work = async (cache: Ringhold, worker: number) => {
      for (let turn = 0; !isOver; turn++) {
        const key = `key-${worker}-${turn % 50}`
        const call = turn % 3 === 0 ? cache.set(key, turn) : cache.get(key)
        await call.catch((error: unknown) => errors.push({ transport: cache.name, error }))
      }
    }
    const workers = clients.flatMap((cache) => Array.from({ length: 8 }, (_, worker) => work(cache, worker)))
    nodes.push(await addNode(fleetTest, nodes, 'n4'))
    await agree(nodes)
    await until(() => clients.every((cache) => cache.nodeUrl('n4') !== undefined), 'the clients know n4')
    await nodes.shift()?.stop()
    await agree(nodes)
    await until(() => clients.every((cache) => cache.nodeUrl('n1') === undefined), 'the clients know that n1 has left')
    for (const cache of clients) {
      const enough = cache.stats().requests + 100
      await until(() => cache.stats().requests > enough, 'more calls')
    }
    isOver = true
    await Promise.all(workers)
    t.strictSame(errors, [])
    for (const cache of clients) t.equal(cache.ring?.checksum, staying.ring.checksum, cache.name)
  })

  await t.test('calls to a crashed node fail over', async (t) => {
    const write = (value: string) => Promise.all(clients.map((cache) => cache.setMany(keys.map((key) => [key, value]))))
    await write('first')
    t.ok(keys.some((key) => streaming.ownerOf(key) === lost.config.name))
    await lost.cut()
    const start = performance.now()
    const results = await write('again')
    t.comment(`all keys were written ${Math.round(performance.now() - start)} ms after the crash`)
    t.ok(results.flat().every(({ stored }) => stored))
    await agree(nodes.filter((node) => node !== lost))
    for (const cache of clients) t.strictSame(await cache.getMany(keys), Array(keys.length).fill('again'), cache.name)
  })
})

testEachTransport('the client and a node reject an oversized value with the same code', async (t, transport) => {
  const [node] = (await sharedFleet(3)) as [CacheNode]
  await using strict = await Ringhold.connect({ transport, nodes: node.clientUrl })
  await using lenient = await Ringhold.connect({ transport, nodes: node.clientUrl, valueBytesMax: 10_000_000 })
  const tooLarge = new Uint8Array(1_048_577)
  await t.rejects(strict.set('a', tooLarge), { code: 'RINGHOLD_VALUE_TOO_LARGE' })
  await t.rejects(lenient.set('a', tooLarge), { code: 'RINGHOLD_VALUE_TOO_LARGE' }, 'rejected by the node')
  t.equal(await strict.get('a'), undefined)
})

testEachTransport('increment, touch and take work on real nodes', async (t, transport) => {
  const nodes = await sharedFleet(3)
  await using client = await Ringhold.connect({ transport, nodes: urlsOf(nodes) })
  const cache = client.cache(`numbers-${transport}`, { ttlMs: 7_200_000 })
  t.match(await cache.increment('visits'), { value: 1, created: true, ttlMs: 7_200_000 })
  await Promise.all(Array.from({ length: 199 }, () => cache.increment('visits', 1, { timeoutMs: 60_000 })))
  t.equal(await cache.get('visits'), 200)
  t.match(await cache.decrement('visits', 50), { value: 150, created: false })
  t.equal((await cache.increment('stock', -1, { initial: 5 })).value, 4)
  await t.rejects(cache.decrement('stock', 5, { min: 0 }), { code: 'RINGHOLD_OUT_OF_RANGE' })
  t.equal(
    (await cache.increment('large', 2n ** 60n)).value,
    '1152921504606846976',
    'a string, because a number would lose precision',
  )
  for (const by of [0.5, 2 ** 53, 2n ** 63n, '1']) {
    await t.rejects(cache.increment('visits', by as number), { code: 'RINGHOLD_BAD_OPTION' })
  }
  await t.rejects(cache.increment('visits', 1, { ifAbsent: true } as object), { code: 'RINGHOLD_BAD_OPTION' })

  await cache.set('cart', ['book'])
  await t.rejects(cache.increment('cart'), { code: 'RINGHOLD_NOT_A_NUMBER' })
  t.equal(await cache.touch('cart', { ttlMs: 3_600_000 }), true)
  t.ok(((await cache.getEntry('cart'))?.ttlMs ?? 0) <= 3_600_000)
  t.strictSame(await cache.getAndTouch('cart'), ['book'])
  t.ok(((await cache.getEntry('cart'))?.ttlMs ?? 0) > 3_600_000)
  await cache.getOrSet('kept', () => 5, { ttlMs: 40_000, staleMs: 40_000 })
  t.equal(await cache.touch('kept', { ttlMs: 30_000 }), true, 'touch works on an entry with a stale period')
  t.equal(await cache.take('kept'), 5)
  const taken = await Promise.all([1, 2, 3].map(() => cache.take('cart')))
  t.strictSame(
    taken.filter((value) => value !== undefined),
    [['book']],
  )
  t.strictSame(
    [await cache.touch('cart'), await cache.getAndTouch('cart'), await cache.take('cart')],
    [false, undefined, undefined],
  )
})

testEachTransport(
  'two clients load a missing value only once, and a load is not stored after a concurrent delete',
  async (t, transport) => {
    const nodes = await sharedFleet(3)
    await using one = await Ringhold.connect({ transport, nodes: urlsOf(nodes) })
    await using other = await Ringhold.connect({ transport, nodes: urlsOf(nodes) })
    let loads = 0
    const load = async () => {
      loads++
      await until(
        () => one.stats().inFlight + other.stats().inFlight > 0 || transport === 'post',
        'the other client to wait',
      )
      return 'loaded'
    }
    t.strictSame(await Promise.all([one.getOrSet('a', load), other.getOrSet('a', load)]), ['loaded', 'loaded'])
    t.equal(loads, 1)
    const outdated = async () => {
      await other.delete('b')
      return 'outdated'
    }
    t.equal(await one.getOrSet('b', outdated), 'outdated')
    t.equal(await one.get('b'), undefined)
    const cleared = async () => {
      await one.clear()
      return 'outdated'
    }
    t.equal(await one.getOrSet('d', cleared), 'outdated')
    t.equal(await one.get('d'), undefined)
    const failure = new Error('the database is away')
    const fail = () => Promise.reject(failure)
    const failed = await Promise.allSettled([one.getOrSet('c', fail), other.getOrSet('c', fail)])
    t.strictSame(
      failed.map(({ status }) => status),
      ['rejected', 'rejected'],
    )
    t.equal(await other.getOrSet('c', () => 'there again'), 'there again')
  },
)

import { setImmediate as nextIteration } from 'node:timers/promises'
import type { CacheNode } from '#node/node.js'
import type { ReplicationEngine } from '#node/replication/engine.js'
import { defaultReplicationSettings } from '#node/replication/settings.js'
import { activePagesMax, PageQueue, pageEntriesMax, Scans } from '#node/scans/scans.js'
import { until } from '#support/until.ts'
import { test } from '#tap'
import { settle, startFleet } from '../../integration/in-process-fleet.ts'
import { writeEntry } from '../store/entries.ts'

test('pages beyond the limit wait, and many scans of one cache do not starve another cache', async (t) => {
  const queue = new PageQueue()
  const started: string[] = []
  const finishers: (() => void)[] = []
  const run = (cache: string) =>
    queue.run(cache, () => {
      started.push(cache)
      return new Promise<void>((finish) => finishers.push(finish))
    })
  const pages = [...Array.from({ length: 20 }, () => run('busy')), run('quiet')]
  await until(() => started.length >= activePagesMax, 'the first pages have started')
  t.equal(started.length, activePagesMax)
  for (const _page of pages) (await until(() => finishers.shift(), 'the next page has started'))()
  await Promise.all(pages)
  t.equal(started.indexOf('quiet'), activePagesMax + 1)
})

test('a page that fails frees its slot', async (t) => {
  const queue = new PageQueue()
  const failures = Array.from({ length: 2 * activePagesMax }, () => queue.run('c', () => Promise.reject(new Error())))
  await Promise.allSettled(failures)
  t.equal(await queue.run('c', async () => 'done'), 'done')
})

test('a long scan on a single node lets the event loop run between its pages', async (t) => {
  const [node] = (await startFleet(t, 1)) as [CacheNode]
  await settle([node])
  const entry = { value: Buffer.from('x'), contentType: 'text/plain', version: 1, expiresAt: undefined }
  for (let at = 0; at < 20_000; at++) {
    const key = Buffer.from(`key-${at}`)
    writeEntry(node.store, { token: node.ring.tokenOfBytes(key), cache: 'shop', key }, entry, node.clock.now())
  }
  let count: number | undefined
  const counting = node.scans.count({ cache: 'shop' }).then((counted) => {
    count = counted
  })
  let iterations = 0
  for (; count === undefined; iterations++) await nextIteration()
  await counting
  t.equal(count, 20_000)
  t.ok(iterations >= 4, `${iterations} iterations`)
})

test('a page of a large fleet covers a fixed share of the ring, wherever other caches have their keys', async (t) => {
  const nodes = await startFleet(t, 2)
  await settle(nodes)
  const [node] = nodes as [CacheNode]
  const entry = { value: Buffer.from('x'), contentType: 'text/plain', version: 1, expiresAt: undefined }
  const keys = Array.from({ length: 15_000 }, (_, at) => `key-${at}`)
  for (const [at, key] of keys.entries()) {
    const location = { token: node.ring.token(key), cache: at < 200 ? 'shop' : 'other', key: Buffer.from(key) }
    for (const { store, clock } of nodes) writeEntry(store, location, entry, clock.now())
  }
  t.intercept(node.store, 'entries', { value: 2 * pageEntriesMax + 1 })
  const inRange = (from: number, end: number) =>
    keys.slice(0, 200).filter((key) => node.ring.token(key) >= from && node.ring.token(key) < end)
  const includesCache = (cache: string) => cache === 'shop'
  for (const [from, end] of [
    [0, 5_462],
    [1, 5_463],
    [10_921, 16_383],
    [10_922, undefined],
  ] as const) {
    const page = await node.scans.keys({ cache: 'shop', cursor: `${from}` })
    const local = await node.scans.localKeys({ includesCache, cursor: `${from}` })
    const expected = inRange(from, end ?? 16_384).sort()
    t.strictSame([page.cursor, local.cursor], [end?.toString(), end?.toString()])
    t.strictSame(page.keys.sort(), expected)
    t.strictSame(
      local.caches.get('shop')?.sort(),
      expected.filter((key) => node.ring.coordinator(node.ring.token(key)) === 'n1'),
    )
  }
  t.equal(await node.scans.count({ cache: 'other' }), 14_800)
})

test('the requests for the rest of a page are not smaller than the first, if one node has its keys', async (t) => {
  const nodes = await startFleet(t, 3)
  await settle(nodes)
  const [node] = nodes as [CacheNode]
  const entry = { value: Buffer.from('x'), contentType: 'text/plain', version: 1, expiresAt: undefined }
  const keys: string[] = []
  for (let at = 0; keys.length < 60; at++) if (node.ring.token(`key-${at}`) === 0) keys.push(`key-${at}`)
  for (const key of keys)
    for (const { store, clock } of nodes)
      writeEntry(store, { token: 0, cache: 'shop', key: Buffer.from(key) }, entry, clock.now())
  const engine = node.engine as ReplicationEngine
  const requests = t.capture(engine, 'scan', engine.scan)
  const page = await node.scans.keys({ cache: 'shop', limit: keys.length })
  t.strictSame(page.keys, keys.sort())
  t.equal(requests().length, 2)
})

test('many concurrent clears by prefix never have more deletes in flight than the node admits', async (t) => {
  const deletes = { inFlight: 0, peak: 0, done: 0 }
  const scan: ReplicationEngine['scan'] = ({ keysMax }, _moment, done) =>
    done({ keys: new Array(keysMax).fill(Buffer.from('key')), next: undefined })
  const scans = new Scans({
    engine: { scan } as ReplicationEngine,
    moment: () => ({ now: 0, wallMs: 0 }),
    entries: () => 0,
    onEffects: () => {},
    execute: async () => {
      deletes.peak = Math.max(deletes.peak, ++deletes.inFlight)
      await nextIteration()
      deletes.inFlight--
      deletes.done++
    },
  })
  await Promise.all(Array.from({ length: 20 }, () => scans.clear({ cache: 'shop', prefix: 'key' })))
  t.equal(deletes.done, 20_000)
  t.ok(deletes.peak <= defaultReplicationSettings.extraDeletesMax, `${deletes.peak} deletes`)
})

test('the local listings of all nodes together have each key once, whatever the size of the pages', async (t) => {
  const nodes = await startFleet(t, 2)
  await settle(nodes)
  const [{ clientUrl, ring }] = nodes as [CacheNode]
  const keys = ['a', 'a/b', 'é', 'k'.repeat(512), 'x:1', 'x:2']
  const caches = ['one', 'one-more', 'c'.repeat(64)]
  const all = caches.flatMap((cache) => keys.map((key) => ({ cache, key })))
  for (const { cache, key } of all)
    await fetch(`${clientUrl}/v1/caches/${cache}/keys/${encodeURIComponent(key)}`, { method: 'PUT', body: 'v' })
  const listed = async (query: string, first = '0') => {
    const found: string[] = []
    for (const node of nodes) {
      for (let cursor: string | undefined = first; cursor !== undefined;) {
        const reply = await fetch(`${node.clientUrl}/v1/keys?${query}&cursor=${cursor}`)
        const page = (await reply.json()) as { caches: { cache: string; keys: string[] }[]; cursor?: string }
        found.push(...page.caches.flatMap(({ cache, keys }) => keys.map((key) => `${cache} ${key}`)))
        cursor = page.cursor
      }
    }
    return found.sort()
  }
  const expected = (isWanted: (entry: (typeof all)[number]) => boolean) =>
    all
      .filter(isWanted)
      .map(({ cache, key }) => `${cache} ${key}`)
      .sort()
  for (const limit of [1, 2, 1_000])
    t.strictSame(
      await listed(`limit=${limit}`),
      expected(() => true),
    )
  t.strictSame(await listed('caches=one,none&prefix=x:'), ['one x:1', 'one x:2'])
  const end = ring.token('a')
  t.strictSame(
    await listed(`end=${end}`),
    expected(({ key }) => ring.token(key) < end),
  )
  t.strictSame(
    await listed('limit=2', `${end}`),
    expected(({ key }) => ring.token(key) >= end),
  )
  for (const query of ['caches=', 'caches=One', 'end=16385', 'limit=0', 'cursor=x', 'cache=one'])
    t.equal((await fetch(`${clientUrl}/v1/keys?${query}`)).status, 400, query)
})

/** The calls that start while another job's burst keeps their node busy for several timeouts. */

import { TagInvalidations } from '#sdk/adapters/next-tags.js'
import type { Cache } from '#sdk/cache.js'
import { tokensMax } from '#sdk/call/retry-budget.js'
import { readIfChanged } from '#sdk/near-cache/conditional-read.js'
import type { RingholdOptions } from '#sdk/options.js'
import { keyed } from '#support/keyed.ts'
import { test } from '#tap'
import { offer, timed } from '../../sim/sdk/open-load.ts'
import { virtualClient } from './virtual-client.ts'

type Start = (cache: Cache) => Promise<unknown>

const keysOf = (prefix: string, length: number) => Array.from({ length }, (_, at) => `${prefix}:${at}`)

async function slowNode(options: Partial<RingholdOptions>) {
  const run = await virtualClient({ hedgeAfterMs: 0, ...options })
  run.node.commandMs = 6
  return run
}

/** Starts a report of six seconds or more, and lets a moment pass. */
async function besideReport(options: Partial<RingholdOptions>, rows = 1_200) {
  const run = await slowNode(options)
  const report = run.client.getMany(keysOf('row', rows), { failOpen: false })
  await run.time.until(run.time.sleep(50))
  return { ...run, report }
}

const reads: Record<string, Start> = {
  get: (cache) => cache.get('a'),
  has: (cache) => cache.has('b'),
  lookup: (cache) => cache.lookup('c'),
  getMany: (cache) => cache.getMany(['d', 'e']),
  hash: (cache) => cache.hash('f').getAll(),
  getOrSet: (cache) => cache.getOrSet('g', () => 1),
  getOrSetMany: (cache) =>
    cache.getOrSetMany(
      ['h', 'i'],
      keyed((keys) => keys),
    ),
}
const others: Record<string, Start> = {
  'strict get': (cache) => cache.get('j', { failOpen: false }),
  'tag marker of Next.js': (cache) =>
    new TagInvalidations(cache).stateOf(['q'], { startedAt: 1, storedAt: 1 }, new Map()),
  'entry of Next.js': (cache) => cache[readIfChanged]('r', undefined, true),
  set: (cache) => cache.set('k', 1),
  take: (cache) => cache.take('l'),
  update: (cache) => cache.update('m', () => 1),
  refresh: (cache) => cache.refresh('s', () => 1),
  markStale: (cache) => cache.markStale('t'),
  limiter: (cache) => cache.limiter('n', { limit: 9, periodMs: 9 }).consume('o'),
  'limiter without a cost': (cache) => cache.limiter('n', { limit: 9, periodMs: 9 }).consume('p', { cost: 0 }),
}

for (const failOpen of [true, false]) {
  test(`${failOpen ? 'with failOpen, only reads stop' : 'without failOpen, no call stops'} waiting`, async (t) => {
    const { time, client, report } = await besideReport({ failOpen })
    const starts = Object.entries({ ...reads, ...others })
    const calls = await time.until(Promise.all(starts.map(([, start]) => timed(time, () => start(client)))))
    for (const [at, [name]] of starts.entries()) {
      const tookMs = calls[at]?.tookMs as number
      t.ok(failOpen && name in reads ? tookMs <= 2_010 : tookMs > 5_000, `${name} took ${tookMs} ms`)
    }
    await time.until(report)
  })
}

test('such a timeout is not blamed on the node, and does not end the burst', async (t) => {
  for (const own of [{}, { timeoutMs: 300 }]) {
    const run = await besideReport({})
    const noted = t.capture(run.node, 'noteTimeout')
    await run.time.until(offer(run, 20, 50, (at) => run.client.get(`page:${at}`, { ...own, failOpen: true })))
    t.match(run.engine.stats(), { failedOpen: 20, timeouts: 20, retryTokens: tokensMax })
    t.strictSame([noted().length, run.node.distrusted], [0, 0])
    await run.time.until(run.report)
  }
})

test('a node that has stopped answering is still blamed', async (t) => {
  const { time, client, node } = await slowNode({ failOpen: true })
  node.pausedUntilMs = 60_000
  void client.getMany(keysOf('row', 1_000), { timeoutMs: 30_000 })
  await time.until(time.sleep(50))
  await time.until(client.get('page'))
  t.equal(node.distrusted, 1)
})

test('a burst of reads or loads with failOpen waits for an earlier burst, with all of its steps', async (t) => {
  for (const start of [
    (cache: Cache, key: string) => cache.get(key),
    (cache: Cache, key: string) => cache.getOrSet(key, () => 1),
  ]) {
    const { time, client, engine, node } = await besideReport({ failOpen: true }, 1_000)
    const calls = Promise.all(keysOf('other', 1_000).map((key) => start(client, key)))
    // The later steps wait behind the reads, but add no delay of their own.
    node.commandMs = 0
    await time.until(calls)
    t.match(engine.stats(), { failures: 0, inFlight: 0 })
  }
})

test('a burst that begins during a load delays its caller by one timeout, and the value is still stored', async (t) => {
  const { time, client, engine } = await slowNode({ failOpen: true })
  const page = timed(time, () => client.getOrSet('page', () => time.sleep(200).then(() => 'loaded')))
  await time.until(time.sleep(100))
  const report = client.getMany(keysOf('row', 1_200))
  const { value, tookMs } = await time.until(page)
  t.equal(value, 'loaded')
  t.ok(tookMs < 2_300, `${tookMs} ms`)
  t.ok(engine.calls.scheduler.all().some(({ command }) => command.type === 'set'))
  await time.until(report.then(() => engine.close(5_000)))
  t.match(engine.stats(), { failures: 0, inFlight: 0 })
})

test('the read of markStale does not fail open behind a burst', async (t) => {
  const { time, client, engine, report } = await besideReport({ failOpen: true })
  await time.until(Promise.all([client.markStale('page'), report]))
  t.match(engine.stats(), { failedOpen: 0, timeouts: 0 })
})

for (const [step, burstAtMs] of [
  ['lease', 1],
  ['write', 100],
] as const) {
  test(`a refresh whose ${step} waits behind a burst loads once, and does not hold up a read of its key`, async (t) => {
    const { time, client } = await slowNode({ failOpen: true })
    const load = t.captureFn(() => time.sleep(200).then(() => 'new'))
    const refreshed = timed(time, () => client.refresh('page', load))
    await time.until(time.sleep(burstAtMs))
    const report = client.getMany(keysOf('row', 1_200))
    await time.until(time.sleep(50))
    const page = await time.until(timed(time, () => client.getOrSet('page', () => 'new')))
    t.ok(page.value === 'new' && page.tookMs < 4_300, `the read took ${page.tookMs} ms`)
    const { value, tookMs } = await time.until(refreshed)
    t.strictSame([value, tookMs > 5_000, load.calls.length], ['new', true, 1])
    await time.until(report)
  })
}

test('reads with failOpen end in time although a burst has used up the in-flight limit', async (t) => {
  for (const isExplicit of [true, false]) {
    const { time, client, engine, report } = await besideReport({ failOpen: true, inFlightMax: 100 })
    Object.assign(engine.settings.explicitLimits, { calls: isExplicit })
    const burst = client.deleteMany(keysOf('old', 1_000))
    const writes = isExplicit ? [] : keysOf('write', 1_200).map((key) => client.set(key, 1))
    await time.until(time.sleep(50))
    const calls = await time.until(
      Promise.all(
        Object.values(reads)
          .slice(0, 4)
          .map((start) => timed(time, () => start(client))),
      ),
    )
    t.strictSame(
      calls.filter(({ tookMs, error }) => error || tookMs > 2_010),
      [],
    )
    await time.until(Promise.all([report, burst, ...writes]))
  }
})

test('a getMany with its own failOpen and timeoutMs has that timeout for each key', async (t) => {
  const both = { failOpen: true, timeoutMs: 300 }
  const rows = [
    [{}, both, true],
    [both, {}, false],
    [{ failOpen: true }, { timeoutMs: 300 }, false],
    [{ timeoutMs: 300 }, { failOpen: true }, false],
  ] as const
  for (const [inherited, own, isBounded] of rows) {
    for (const length of [100, 1_200]) {
      const { time, client, engine, node } = await slowNode(inherited)
      const { tookMs } = await time.until(timed(time, () => client.getMany(keysOf('row', length), own)))
      t.strictSame([tookMs <= 310, engine.stats().failedOpen, node.distrusted], [isBounded, Number(isBounded), 0])
    }
  }
})

test("the reads that a burst's replies lead to are part of it, but only while it lasts", async (t) => {
  const { time, client, engine, node } = await slowNode({ failOpen: true })
  const chain = async (key: string) => {
    await client.get(key)
    await client.getOrSet(`${key}:details`, () => 1)
  }
  const chains = Promise.all(keysOf('row', 1_000).map(chain))
  node.commandMs = 0
  const page = time.sleep(100).then(() => client.get('page'))
  const later = chains.then(async () => {
    t.equal(engine.stats().failures, 1, 'only the page has failed')
    node.commandMs = 6
    void time.sleep(50).then(() => client.getMany(keysOf('report', 1_000)))
    let slowestMs = 0
    for (let left = 5; left > 0; left--)
      slowestMs = Math.max(slowestMs, (await timed(time, () => client.get('next'))).tookMs)
    return Math.round(slowestMs / 100)
  })
  t.equal(await time.until(page.then(() => later)), 20, "the same caller does not wait for another job's burst")
})

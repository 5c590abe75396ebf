/** Bursts and overload against one node that needs time for each command. */

import { backlogBytesMax, backlogCallsMax } from '#sdk/call/bursts/backlog.js'
import type { RingholdOptions } from '#sdk/options.js'
import { test } from '#tap'
import { failed, offer, timed } from '../../sim/sdk/open-load.ts'
import { virtualClient } from './virtual-client.ts'

const range = <T>(length: number, each: (at: number) => T) => Array.from({ length }, (_, at) => each(at))
const mebibyte = Buffer.alloc(1_048_576)

async function slowNode(commandMs: number, options: Partial<RingholdOptions> = {}) {
  const run = await virtualClient({ hedgeAfterMs: 0, ...options })
  run.node.commandMs = commandMs
  const sets = (count: number, own = {}) =>
    Promise.all(range(count, (at) => timed(run.time, () => run.client.set(`key:${at}`, mebibyte, own))))
  return { ...run, sets }
}

const codesOf = (calls: Parameters<typeof failed>[0]) => [...new Set(failed(calls).map(({ error }) => error?.code))]

test('a burst of calls outlasts many timeouts, and other calls succeed beside it', async (t) => {
  const run = await slowNode(0.5)
  const burst = Promise.all(range(12_000, (at) => run.client.increment(`key:${at % 6_000}`)))
  const others = offer(run, 50, 100, (at) => (at % 2 ? run.client.get('other') : run.client.set('other', 1)))
  const counts = await run.time.until(burst)
  t.ok(counts.every(({ value }, at) => value === (at < 6_000 ? 1 : 2)))
  t.strictSame(failed(await run.time.until(others)), [])
})

test('bursts of bytes wait too, and close waits for them', async (t) => {
  const { time, engine, sets } = await slowNode(10)
  const first = sets(200)
  await time.until(time.sleep(300))
  const second = sets(100)
  await time.until(engine.close(100, true))
  t.strictSame(failed([...(await first), ...(await second)]), [])
})

test('destroy ends the waiting calls', async (t) => {
  const { time, engine, sets } = await slowNode(10)
  const calls = sets(100)
  await time.until(engine.destroy())
  t.strictSame(codesOf(await calls), ['RINGHOLD_CLOSED'])
  t.ok(engine.calls.backlog.isEmpty)
})

test('an explicit timeout counts from the call, and an explicit limit refuses', async (t) => {
  const run = await slowNode(10)
  const calls = await run.time.until(run.sets(200, { timeoutMs: 1_000 }))
  t.strictSame(codesOf(calls), ['RINGHOLD_TIMEOUT'])
  t.strictSame(
    calls.filter(({ tookMs }) => tookMs > 1_020),
    [],
  )
  t.equal(calls.at(-1)?.error?.executed, 'no')
  for (const options of [{ inFlightMax: 80 }, { inFlightBytesMax: 80 * mebibyte.length }]) {
    const { time, sets } = await slowNode(1, options)
    const refused = failed(await time.until(sets(100)))
    t.strictSame([refused.length, codesOf(refused)], [20, ['RINGHOLD_QUEUE_FULL']])
  }
})

test('a full backlog refuses further calls', async (t) => {
  const large = await slowNode(1)
  const calls = await large.time.until(large.sets(64 + backlogBytesMax / mebibyte.length + 1))
  t.strictSame([failed(calls).length, codesOf(calls)], [1, ['RINGHOLD_QUEUE_FULL']])
  const many = await slowNode(1)
  const waiting = many.sets(65)
  // A million real calls would take seconds.
  many.engine.calls.backlog.calls += backlogCallsMax - 2
  t.equal(failed(await many.time.until(many.sets(2))).length, 1)
  t.strictSame(failed(await many.time.until(waiting)), [])
})

for (const size of [1, 10]) {
  test(`sustained overload in jobs of ${size} is refused, its latency does not grow, and a later burst succeeds`, async (t) => {
    const run = await slowNode(10)
    const jobs = await run.time.until(offer(run, 3_000 / size, 5 * size, () => run.sets(size)))
    const later = jobs.slice(jobs.length / 2).flatMap(({ value }) => value ?? [])
    t.strictSame(codesOf(later), ['RINGHOLD_QUEUE_FULL'])
    t.strictSame(later.filter(({ tookMs }) => tookMs > 700).length, 0, 'the limit holds 640 ms of work')
    await run.time.until(run.time.sleep(1_000))
    t.strictSame(failed(await run.time.until(run.sets(300))), [])
  })
}

test('a multi-key call goes on while its replies arrive, and ends one timeout after the last', async (t) => {
  const { time, client, node } = await slowNode(50, { timeoutMs: 500 })
  const keys = range(100, String)
  t.equal((await time.until(client.getMany(keys))).length, 100)
  node.stuckKey = '0'
  const { error, tookMs } = await time.until(timed(time, () => client.getMany(keys)))
  t.match(error, { message: /^1 of 100 keys failed/ })
  t.ok(tookMs < 100 * 50 + 500, `${tookMs} ms`)
})

test('the lease of a slow load is renewed although the in-flight limit is reached', async (t) => {
  const { time, client, node, engine } = await slowNode(0, { inFlightMax: 1, timeoutMs: 5_000 })
  node.stuckKey = 'stuck'
  const load = async () => {
    client.get('stuck').catch(() => {})
    const { requests } = engine.stats()
    await time.sleep(1_100)
    t.match(engine.stats(), { requests: requests + 2, failures: 0 })
  }
  await time.until(client.getOrSet('slow', load))
})

test('a stuck key fails no other call of a burst', async (t) => {
  const { time, client, node, sets } = await slowNode(10)
  node.stuckKey = 'stuck'
  const stuck = Promise.allSettled([client.set('stuck', 1), client.increment('stuck'), client.get('stuck')])
  t.strictSame(failed(await time.until(sets(400))), [])
  t.ok((await time.until(stuck)).every(({ status }) => status === 'rejected'))
})

test('workers that keep calling do not starve those that wait', async (t) => {
  const { time, sets } = await slowNode(1)
  let waiting = 100
  const work = async () => {
    await sets(1)
    for (waiting--; waiting > 0 && time.nowMs < 3_000;) await sets(1)
  }
  await time.until(Promise.all(range(waiting, work)))
  t.ok(time.nowMs < 3_000)
})

test('an update with a slow function gets no quick one refused', async (t) => {
  const run = await slowNode(0)
  run.node.roundTripMs = 2
  const slow = Promise.allSettled([5_000, 0].map((ms) => run.client.update('key', () => run.time.sleep(ms))))
  await run.time.until(run.time.sleep(100))
  t.strictSame(failed(await run.time.until(offer(run, 150, 20, () => run.client.update('key', () => 1)))), [])
  await slow
})

test('the answers to a small job do not extend its timeouts', async (t) => {
  const { time, client, node } = await slowNode(1_500)
  node.stuckKey = 'stuck'
  const calls = await time.until(
    Promise.all(['stuck', 'slow', 'stuck'].map((key) => timed(time, () => client.get(key)))),
  )
  t.strictSame(
    failed(calls).map(({ tookMs }) => tookMs <= 2_010),
    [true, true],
  )
})

test('the calls that pile up while an overloaded client is blocked do not pass for a burst', async (t) => {
  const run = await slowNode(4)
  run.node.noteTimeout = () => true
  const gets = (count: number) => Promise.all(range(count, (at) => timed(run.time, () => run.client.get(`key:${at}`))))
  void offer(run, 11, 20, () => gets(60))
  await run.time.until(run.time.sleep(2_180))
  t.ok(run.engine.stats().timeouts > 0)
  t.equal((await run.time.until(gets(1_100))).filter(({ tookMs }) => tookMs > 2_010).length, 0)
  await run.time.until(run.time.sleep(3_000))
  t.strictSame(failed(await run.time.until(gets(1_100))), [], 'a burst after the overload succeeds')
})

test('bursts that turn out to be sustained overload lose their longer timeouts', async (t) => {
  const run = await slowNode(500)
  const jobs = await run.time.until(offer(run, 12, 250, () => run.sets(5)))
  t.equal(jobs.flatMap(({ value }) => value ?? []).filter(({ tookMs }) => tookMs > 6_000).length, 0)
})

test('an overload ends as soon as the client has drained', async (t) => {
  const { engine, client, time } = await slowNode(3)
  engine.calls.bursts.refused()
  const calls = range(1_100, (at) => timed(time, () => client.get(`key:${at}`)))
  t.strictSame(failed(await time.until(Promise.all(calls))), [])
})

test('a burst on top of an overload loses its longer timeouts when the earlier calls fail', async (t) => {
  const run = await slowNode(400)
  run.node.noteTimeout = () => true
  const half = mebibyte.subarray(mebibyte.length / 2)
  void offer(run, 12, 1, (at) => run.client.set(`earlier:${at}`, half))
  await run.time.until(run.time.sleep(1_500))
  t.equal((await run.time.until(run.sets(20))).filter(({ tookMs }) => tookMs > 2_010).length, 0)
})

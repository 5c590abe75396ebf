/** Tests a key that gets more calls than its round trips allow. The node is 20 ms away, and the timeout is 2 s. */
import { createRequire } from 'node:module'
import { promisify } from 'node:util'
import * as fc from 'fast-check'
import {
  expressRateLimitStore,
  fastifyRateLimitStore,
  flexibleRateLimiter,
  nestThrottlerStorage,
} from '#sdk/adapters/rate-limit.js'
import type { Cache, RingholdError, RingholdOptions } from '#sdk/index.js'
import { lockType } from '#sdk/protocol/lock.js'
import { type Test, test } from '#tap'
import { sampledRuns } from '../../sample.ts'
import { seed } from '../../seed.ts'
import { type Ended, failed, offer } from '../../sim/sdk/open-load.ts'
import { type VirtualClient, virtualClient } from './virtual-client.ts'

const codesOf = <T>(calls: Ended<T>[]) => [...new Set(calls.map(({ error }) => error?.code))]
const windowMs = 3_600_000
/** A write that needs a round trip of its own. Like that of a lock, it can neither be pipelined nor join a key batch. */
const write = (cache: Cache, timeoutMs?: number) =>
  cache.set('hot', '1', { ifAbsent: true, contentType: lockType, timeoutMs })

/** Returns a client whose node stops each key batch after one command, so that batches cannot save a limiter's key. */
async function withShortBatches(options?: Partial<RingholdOptions>): Promise<VirtualClient> {
  const run = await virtualClient(options)
  run.node.batchLengthMax = 1
  return run
}

/** Runs a task after `ms`, and resolves with its result. It does not let time pass. */
function after<T>({ time }: VirtualClient, ms: number, task: () => Promise<T>): Promise<T> {
  return new Promise((resolve) => time.after(ms, () => resolve(task())))
}

function checkNotBlamed(t: Test, { engine, node }: VirtualClient): void {
  const { nodes, retryTokens, status } = engine.stats()
  t.strictSame(
    { failures: nodes['node-1']?.failures, distrusted: node.distrusted, retryTokens, status },
    { failures: 0, distrusted: 0, retryTokens: 500, status: 'ready' },
    'the node is not blamed',
  )
}

for (const roundTripMs of [3, 20, 150]) {
  test(`at four times a key's capacity, the excess fails quickly and the rest succeeds (${roundTripMs} ms)`, async (t) => {
    const run = await virtualClient()
    const { engine, client, node, time } = run
    node.roundTripMs = roundTripMs
    let tokensMin = 500
    const others = offer(run, 800, 10, () => {
      tokensMin = Math.min(tokensMin, engine.stats().retryTokens)
      return client.get('other', { failOpen: true })
    })
    const calls = await time.until(offer(run, Math.round(32_000 / roundTripMs), roundTripMs / 4, () => write(client)))
    t.ok(calls.length - failed(calls).length >= 8_000 / roundTripMs, 'each round trip completes a call')
    const later = failed(calls).filter(({ startedMs }) => startedMs > 3_000)
    t.ok(Math.max(...later.map(({ tookMs }) => tookMs)) <= 2 * roundTripMs, 'the excess fails with the next replies')
    t.strictSame(codesOf(later), ['RINGHOLD_QUEUE_FULL'])
    t.match(later[0]?.error, { executed: 'no', retryable: true })
    const unexplained = failed(calls).filter(({ error }) => !/queue for the key "hot"/.test(error?.message ?? ''))
    t.equal(unexplained.length, 0, "every error names the key's queue")
    t.ok(engine.stats().timeouts <= 3, 'hardly any call runs into its timeout')
    t.equal(
      (await time.until(others)).filter(({ tookMs }) => tookMs !== roundTripMs).length,
      0,
      'other keys are served',
    )
    t.equal(tokensMin, 500)
    checkNotBlamed(t, run)
  })
}

test('a burst that needs nearly all of its timeout succeeds, also after an overload has ended', async (t) => {
  const run = await virtualClient()
  const burst = async (count: number) => failed(await run.time.until(offer(run, count, 0, () => write(run.client))))
  t.equal((await burst(99)).length, 0)
  t.equal((await burst(150)).length, 50)
  t.equal((await burst(99)).length, 0)
  checkNotBlamed(t, run)
})

test('the timeout of an impatient call does not make the queue refuse patient ones', async (t) => {
  const run = await virtualClient()
  const patient = offer(run, 99, 0, () => write(run.client))
  const impatient = offer(run, 10, 100, () => write(run.client, 200))
  t.equal(failed(await run.time.until(patient)).length, 0)
  t.equal(failed(await run.time.until(impatient)).length, 10)
})

/** Bursts that fit their timeout, because they share a round trip or need fewer than 100. */
const fittingBursts: Record<string, { count: number; call: (cache: Cache) => Promise<unknown> }> = {
  increments: { count: 900, call: (cache) => cache.increment('hot') },
  reads: { count: 900, call: (cache) => cache.get('hot') },
  'conditional writes': { count: 79, call: (cache) => write(cache) },
}

for (const [name, { count, call }] of Object.entries(fittingBursts)) {
  test(`other traffic at the in-flight limit does not fail a burst of ${name}`, async (t) => {
    const run = await virtualClient({ inFlightMax: 1_000 })
    const writes = offer(run, 20, 0, () => write(run.client))
    const burst = offer(run, count, 0, () => call(run.client))
    const others = after(run, 70, () => offer(run, 1_000, 0, (at) => run.client.get(`other-${at}`)))
    t.strictSame(codesOf(failed(await run.time.until(others))), ['RINGHOLD_QUEUE_FULL'])
    t.equal(failed([...(await run.time.until(writes)), ...(await run.time.until(burst))]).length, 0)
  })

  test(`the timeouts of earlier calls do not fail a burst of ${name}`, async (t) => {
    const run = await virtualClient()
    const writes = offer(run, 110, 0, () => write(run.client))
    const burst = after(run, 1_700, () => offer(run, count, 0, () => call(run.client)))
    t.equal(failed(await run.time.until(writes)).length, 10)
    t.equal(failed(await run.time.until(burst)).length, 0)
  })
}

test('slow first replies do not fail a burst, even at the in-flight limit', async (t) => {
  const run = await virtualClient({ inFlightMax: 500 })
  run.node.roundTripMs = 100
  const burst = offer(run, 500, 0, () => write(run.client))
  const others = await run.time.until(after(run, 350, () => offer(run, 10, 0, () => run.client.get('other'))))
  run.node.roundTripMs = 1
  t.equal(failed(await run.time.until(burst)).length, 0)
  t.strictSame(codesOf(failed(others)), ['RINGHOLD_QUEUE_FULL'])
})

test('a write whose deadline is after the end of a pause succeeds', async (t) => {
  const run = await virtualClient({ hedgeAfterMs: 0 })
  run.node.pausedUntilMs = 3_000
  const writes = [0, 900, 1_700].map((ms) => after(run, ms, () => offer(run, 1, 0, () => write(run.client))))
  const calls = (await run.time.until(Promise.all(writes))).flat()
  t.strictSame(
    calls.map(({ error }) => error?.code),
    ['RINGHOLD_TIMEOUT', 'RINGHOLD_TIMEOUT', undefined],
  )
})

test('a call fails early only after a timeout, and only if the runs before it use up its time', async (t) => {
  const kinds = {
    get: (cache: Cache, timeoutMs: number) => cache.get('hot', { timeoutMs }),
    increment: (cache: Cache, timeoutMs: number) => cache.increment('hot', 1, { timeoutMs }),
    set: (cache: Cache, timeoutMs: number) => cache.set('hot', 1, { timeoutMs }),
    conditional: write,
  }
  const burst = fc.record({
    atMs: fc.nat(1_000),
    count: fc.integer({ min: 1, max: 60 }),
    everyMs: fc.constantFrom(0, 5, 15),
    kind: fc.constantFrom('get', 'increment', 'set', 'conditional', 'conditional'),
    timeoutMs: fc.constantFrom(200, 500, 500, 1_000),
  })
  const pause = fc.record({ atMs: fc.nat(1_500), ms: fc.nat(800) })
  const load = fc.tuple(fc.array(burst, { minLength: 3, maxLength: 8 }), fc.array(pause, { maxLength: 2 }))
  let earlyFailures = 0
  for (const [bursts, pauses] of await fc.sample(load, { seed, numRuns: sampledRuns(100) })) {
    const run = await virtualClient({ hedgeAfterMs: 0 })
    const { client, node, time } = run
    for (const { atMs, ms } of pauses) time.after(atMs, () => Object.assign(node, { pausedUntilMs: time.nowMs + ms }))
    /** The kinds of the unfinished writes by their number, oldest first. */
    const unfinished = new Map<number, string>()
    const wrong: string[] = []
    let calls = 0
    const timeoutsMs: number[] = []
    const earlyMs: number[] = []
    const start = async (kind: keyof typeof kinds, timeoutMs: number) => {
      const number = ++calls
      const dueMs = time.nowMs + timeoutMs
      if (kind !== 'get') unfinished.set(number, kind)
      await kinds[kind](client, timeoutMs).catch(({ code }: RingholdError) => {
        if (time.nowMs >= dueMs) return void timeoutsMs.push(time.nowMs)
        earlyMs.push(time.nowMs)
        const ahead = [...unfinished].filter(([other]) => other <= number).map(([, other]) => other)
        const runs = ahead.filter((other, at) => other === 'conditional' || other !== ahead[at - 1]).length
        if (kind === 'get' || time.nowMs + runs * node.roundTripMs <= dueMs)
          wrong.push(`call ${number} got ${code} with ${dueMs - time.nowMs} ms left for ${runs} runs`)
      })
      unfinished.delete(number)
    }
    const offers = bursts.map(({ atMs, count, everyMs, kind, timeoutMs }) =>
      after(run, atMs, () => offer(run, count, everyMs, () => start(kind, timeoutMs))),
    )
    await time.until(Promise.all(offers))
    earlyFailures += earlyMs.length
    if (Math.min(...earlyMs) < Math.min(...timeoutsMs)) wrong.push('a call failed before the first timeout')
    if (wrong.length > 0) return void t.fail(`${wrong[0]} (seed ${seed}): ${JSON.stringify({ bursts, pauses })}`)
  }
  t.ok(earlyFailures > 0, `${earlyFailures} calls failed early, and none of them could have completed`)
})

test('after its first timeout, a busy key leaves the in-flight limit to other keys', async (t) => {
  const run = await virtualClient({ inFlightMax: 300 })
  const others = after(run, 2_200, () => offer(run, 180, 10, () => run.client.get('other')))
  const calls = await run.time.until(offer(run, 4_000, 1, () => write(run.client)))
  t.equal(failed(await run.time.until(others)).length, 0)
  t.ok(calls.length - failed(calls).length >= 200)
})

test('a busy key keeps completing calls when its round trip becomes five times as long', async (t) => {
  const run = await virtualClient()
  run.time.after(4_000, () => Object.assign(run.node, { roundTripMs: 100 }))
  const calls = await run.time.until(offer(run, 2_000, 5, () => write(run.client)))
  const later = calls.filter(({ startedMs }) => startedMs >= 6_000)
  t.ok(later.length - failed(later).length >= 39, 'each round trip completes a call')
  checkNotBlamed(t, run)
})

test('with round trips of 10 to 30 ms, a busy key completes calls, and its limiter denies the rest', async (t) => {
  const run = await withShortBatches({ failOpen: true })
  const limiter = run.client.limiter('api', { limit: 100, periodMs: windowMs })
  const roundTripsMs = await fc.sample(fc.noBias(fc.integer({ min: 10, max: 30 })), { seed, numRuns: 2_000 })
  const flood = offer(run, 2_000, 5, (at) => {
    run.node.roundTripMs = roundTripsMs[at] as number
    return limiter.consume('ada', { cost: 1 + (at % 3) })
  })
  const later = (await run.time.until(flood)).filter(({ startedMs }) => startedMs >= 4_000)
  t.equal(later.filter(({ value }) => value?.allowed).length, 0)
  // The bucket in the process would be empty by now, and deny too.
  t.equal(later.filter(({ value }) => value?.reason === 'unreachable').length, 0, 'the process decides no call')
  const completed = later.filter(({ value }) => value?.retryAfterMs === 60_000).length
  t.ok(completed >= 150, `${completed} calls completed in 6 s`)
  checkNotBlamed(t, run)
})

test('a key within its capacity loses few calls to a pause that is nearly as long as the timeout', async (t) => {
  const run = await virtualClient()
  run.node.pausedUntilMs = 1_980
  const calls = await run.time.until(offer(run, 200, 30, () => write(run.client)))
  t.ok(failed(calls).length <= 2, `${failed(calls).length} calls failed`)
  checkNotBlamed(t, run)
})

test('a silent node is blamed although its calls wait for each other, and the key recovers with it', async (t) => {
  const run = await virtualClient()
  run.time.after(4_000, () => {
    run.node.pausedUntilMs = 10_000
  })
  const calls = await run.time.until(offer(run, 4_000, 5, () => write(run.client)))
  t.ok(run.node.distrusted > 0)
  const during = calls.filter(({ startedMs }) => startedMs > 5_100 && startedMs < 7_000)
  t.equal(during.filter(({ error }) => error === undefined || error.facts.keyBusy).length, 0, 'the key is not blamed')
  const after = calls.filter(({ startedMs }) => startedMs >= 14_000)
  t.ok(after.length - failed(after).length >= 290, 'each round trip completes a call again')
})

test('with failOpen, the excess of a busy key fails open', async (t) => {
  const run = await virtualClient({ failOpen: true })
  const errors: RingholdError[] = []
  run.engine.events.on('error', (error) => errors.push(error))
  const calls = await run.time.until(offer(run, 800, 5, () => write(run.client)))
  const open = calls.filter(({ value }) => value?.stored === false)
  t.equal(failed(calls).length, 0)
  t.match(open.at(-1)?.value, { reason: 'unreachable' })
  t.equal(run.engine.stats().failedOpen, open.length)
  t.strictSame([...new Set(errors.map(({ facts }) => facts.keyBusy))], [true])
  checkNotBlamed(t, run)
})

const flexible = createRequire(import.meta.url)('rate-limiter-flexible')

/** Each limiter allows 100 requests. It keeps its state under the key `rate-limit:ada`. */
const limiters: Record<string, (cache: Cache) => (at: number) => Promise<boolean>> = {
  limiter(cache) {
    const limiter = cache.limiter('rate-limit', { limit: 100, periodMs: windowMs })
    return async (at) => (await limiter.consume('ada', { cost: 1 + (at % 3) })).allowed
  },
  'express-rate-limit'(cache) {
    const store = expressRateLimitStore(cache, { prefix: 'rate-limit:' })
    store.init({ windowMs, skipFailedRequests: true })
    return async () => {
      const isAllowed = (await store.increment('ada')).totalHits <= 100
      if (!isAllowed) await store.decrement('ada')
      return isAllowed
    }
  },
  '@fastify/rate-limit'(cache) {
    const store = new (fastifyRateLimitStore(cache, { prefix: 'rate-limit:' }))({ continueExceeding: true })
    const count = promisify((done: Parameters<typeof store.incr>[1]) => store.incr('ada', done, windowMs, 100))
    return async () => ((await count())?.current ?? 0) <= 100
  },
  'rate-limiter-flexible'(cache) {
    const Limiter = flexibleRateLimiter<{ consume(key: string): Promise<unknown> }>(cache, flexible)
    const limiter = new Limiter({ points: 100, duration: 3_600, keyPrefix: 'rate-limit' })
    return () =>
      limiter.consume('ada').then(
        () => true,
        (denial) => (denial instanceof Error ? Promise.reject(denial) : false),
      )
  },
  '@nestjs/throttler'(cache) {
    const storage = nestThrottlerStorage(cache, { prefix: 'rate-' })
    return async () => {
      const { isBlocked, totalHits } = await storage.increment('ada', windowMs, 10_000, 0, 'limit')
      // The scripted node ignores the bounds of a counter, so the test applies the limit.
      return !isBlocked && totalHits <= 100
    }
  },
}

for (const [name, create] of Object.entries(limiters)) {
  test(`with failOpen, a flood is denied while the node answers, and gets its limit again in an outage (${name})`, async (t) => {
    const run = await withShortBatches({ failOpen: true })
    const request = create(run.client)
    // The touches keep the limiter's calls from sharing round trips.
    const touches = offer(run, 1_100, 7, () => run.client.touch('rate-limit:ada', { ttlMs: windowMs }))
    const [flood] = await run.time.until(Promise.all([offer(run, 1_600, 5, request), touches]))
    const allowed = flood.filter(({ value }) => value).length
    t.equal(failed(flood).length, 0)
    t.ok(allowed > 0 && allowed <= 100, `${allowed} requests were allowed`)
    t.ok(flood.filter(({ tookMs }) => tookMs < 20).length > 100, 'the flood has exceeded the capacity of the key')
    checkNotBlamed(t, run)
    run.node.pausedUntilMs = run.time.nowMs + 60_000
    const outage = await run.time.until(offer(run, 600, 5, request))
    const taken = outage.map(({ value }, at) => (value ? (name === 'limiter' ? 1 + (at % 3) : 1) : 0))
    t.equal(
      taken.reduce((sum: number, cost) => sum + cost, 0),
      100,
    )
  })
}

for (const pauseMs of [600, 1_950]) {
  test(`with failOpen, a limiter allows the calls whose time a pause of ${pauseMs} ms has used up`, async (t) => {
    const run = await withShortBatches({ failOpen: true })
    const limiter = run.client.limiter('api', { limit: 100, periodMs: windowMs })
    run.node.pausedUntilMs = pauseMs
    const touches = offer(run, 30, 0, (at) => run.client.touch('api:ada', { ttlMs: windowMs + at }))
    const consumes = offer(run, 60, 1, (at) => limiter.consume('ada', { cost: 1 + (at % 2) }))
    const [calls] = await run.time.until(Promise.all([consumes, touches]))
    t.equal(calls.filter(({ value }) => value?.allowed).length, 60)
    t.ok(
      calls.some(({ value }) => value?.reason === 'unreachable'),
      'some calls have timed out',
    )
  })
}

for (const losses of [0, 1]) {
  test(`with failOpen, a limiter allows when stuck calls fill the in-flight limit (${losses} lost)`, async (t) => {
    const run = await withShortBatches({ failOpen: true, inFlightMax: 50, hedgeAfterMs: 0 })
    const limiter = run.client.limiter('api', { limit: 100, periodMs: windowMs })
    const consume = (at: number) => limiter.consume('ada', { cost: 1 + (at % 2) })
    Object.assign(run.node, { losses, stuckKey: 'stuck' })
    const queued = offer(run, 20, 0, consume)
    const refused = after(run, 150, () => {
      void offer(run, 50, 0, () => run.client.get('stuck'))
      return offer(run, 5, 0, consume)
    })
    const calls = (await run.time.until(Promise.all([queued, refused]))).flat()
    t.equal(calls.filter(({ value }) => value?.allowed).length, 25)
    t.equal(calls.filter(({ value }) => value?.reason === 'unreachable').length, 5)
  })
}

test('with failOpen, a flooded limiter fails open for one timeout after a failed attempt, and then denies', async (t) => {
  const run = await withShortBatches({ failOpen: true })
  const limiter = run.client.limiter('api', { limit: 100, periodMs: windowMs })
  run.time.after(4_000, () => Object.assign(run.node, { losses: 1 }))
  const calls = await run.time.until(offer(run, 1_600, 5, (at) => limiter.consume('ada', { cost: 1 + (at % 3) })))
  const endedIn = (fromMs: number, toMs: number) =>
    calls.filter(({ startedMs, tookMs }) => startedMs + tookMs >= fromMs && startedMs + tookMs < toMs)
  t.equal(endedIn(4_050, 6_000).filter(({ value }) => value?.retryAfterMs === 1_000).length, 0)
  t.equal(endedIn(6_100, 11_000).filter(({ value }) => value?.allowed).length, 0)
  t.equal(endedIn(6_100, 11_000).filter(({ value }) => value?.reason === 'unreachable').length, 0)
  t.ok(endedIn(6_100, 11_000).length > 300)
})

test('a limiter that is too busy rejects without failOpen, and with it denies for a second', async (t) => {
  const run = await withShortBatches()
  const limiter = run.client.limiter('api', { limit: 100, periodMs: windowMs })
  const flood = offer(run, 800, 5, (at) => limiter.consume('ada', { cost: 1 + (at % 3) }))
  const requests = offer(run, 400, 10, () => limiter.consume('ada', { cost: 4, failOpen: true }))
  const check = after(run, 3_000, () => limiter.consume('ada', { cost: 0, failOpen: true, timeoutMs: 400 }))
  t.match(await run.time.until(check), { allowed: false, retryAfterMs: 1_000 }, 'a check that times out denies too')
  t.match(failed(await run.time.until(flood)).at(-1)?.error, { code: 'RINGHOLD_QUEUE_FULL', facts: { keyBusy: true } })
  const refused = (await run.time.until(requests)).findLast(({ tookMs }) => tookMs < 20)
  t.strictSame(
    { ...refused?.value },
    { allowed: false, limit: 100, remaining: 0, retryAfterMs: 1_000, resetAfterMs: 1_000 },
  )
})

for (const pauseMs of [400, 700, 1_500]) {
  test(`with failOpen, calls that share round trips are never denied after a pause of ${pauseMs} ms`, async (t) => {
    const run = await withShortBatches({ failOpen: true, timeoutMs: 300 })
    const limiter = run.client.limiter('api', { limit: 1_000_000, periodMs: windowMs })
    run.node.roundTripMs = 30
    run.time.after(500, () => Object.assign(run.node, { pausedUntilMs: 500 + pauseMs, losses: 1 }))
    const calls = await run.time.until(offer(run, 2_500, 2, () => limiter.consume('ada')))
    t.equal(calls.filter(({ value }) => value?.retryAfterMs === 1_000).length, 0)
    t.not(calls.at(-1)?.value?.reason, 'unreachable', 'the key recovers')
  })
}

/** Makes the key `rate-limit:ada` busy, and starts a request every 5 ms meanwhile. Resolves with those requests. */
async function floodWith<T>(run: VirtualClient, request: () => Promise<T>): Promise<Ended<T>[]> {
  const touches = offer(run, 700, 7, () => run.client.touch('rate-limit:ada', { ttlMs: windowMs }))
  return (await run.time.until(Promise.all([offer(run, 800, 5, request), touches])))[0]
}

test('the denial of a busy key starts no block in rate-limiter-flexible', async (t) => {
  const run = await withShortBatches({ failOpen: true })
  const Limiter = flexibleRateLimiter<{ consume(key: string): Promise<unknown> }>(run.client, flexible)
  const blocks = { blockDuration: 600, inMemoryBlockOnConsumed: 10_001, inMemoryBlockDuration: 600 }
  const limiter = new Limiter({ points: 10_000, duration: 3_600, keyPrefix: 'rate-limit', ...blocks })
  t.ok(failed(await floodWith(run, () => limiter.consume('ada'))).length > 0, 'some requests are denied')
  t.equal(failed(await run.time.until(offer(run, 1, 0, () => limiter.consume('ada')))).length, 0)
})

test('denials whose refunds never come do not swallow a later refund in express-rate-limit', async (t) => {
  const run = await withShortBatches({ failOpen: true })
  const store = expressRateLimitStore(run.client, { prefix: 'rate-limit:' })
  store.init({ windowMs, skipFailedRequests: true })
  const flood = await floodWith(run, () => store.increment('ada'))
  t.ok(flood.some(({ value }) => value?.totalHits === Number.MAX_SAFE_INTEGER))
  const laterMs = Date.now() + 2_000
  t.capture(Date, 'now', () => laterMs)
  const increments = t.capture(run.client, 'increment', run.client.increment)
  await run.time.until(store.decrement('ada'))
  t.equal(increments().length, 1)
})

test('key batches serve a flood of conflicting writes that would exceed the capacity of the key', async (t) => {
  const run = await virtualClient()
  const limiter = run.client.limiter('rate-limit', { limit: 100, periodMs: windowMs })
  const flood = await floodWith(run, () => limiter.consume('ada'))
  t.equal(failed(flood).length, 0)
  t.equal(flood.filter(({ value }) => value?.allowed).length, 100)
  t.ok(Math.max(...flood.map(({ tookMs }) => tookMs)) <= 2 * run.node.roundTripMs)
})

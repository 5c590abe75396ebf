/** Tests a key that gets more calls than its round trips allow. The node is 20 ms away, and the timeout is 2 s. */
import { createRequire } from 'node:module'
import { promisify } from 'node:util'
import { type Test, test } from 'tap'
import {
  expressRateLimitStore,
  fastifyRateLimitStore,
  flexibleRateLimiter,
  nestThrottlerStorage,
} from '#sdk/adapters/rate-limit.js'
import type { Cache, RingholdError } from '#sdk/index.js'
import { type VirtualClient, virtualClient } from './virtual-client.ts'

interface Ended<T> {
  readonly startedMs: number
  readonly tookMs: number
  readonly value?: T
  readonly error?: RingholdError
}

/** Starts a call every `everyMs`, and resolves when all have ended. It does not let time pass. */
function offer<T>({ time }: VirtualClient, count: number, everyMs: number, call: (at: number) => Promise<T>) {
  const start = async (at: number): Promise<Ended<T>> => {
    await new Promise<void>((resolve) => time.after(at * everyMs, resolve))
    const startedMs = time.nowMs
    const result = await call(at).then(
      (value) => ({ value }),
      (error) => ({ error }),
    )
    return { startedMs, tookMs: time.nowMs - startedMs, ...result }
  }
  return Promise.all(Array.from({ length: count }, (_, at) => start(at)))
}

const failed = <T>(calls: Ended<T>[]) => calls.filter(({ error }) => error !== undefined)
const codesOf = <T>(calls: Ended<T>[]) => [...new Set(calls.map(({ error }) => error?.code))]
/** A write that needs a round trip of its own. */
const write = (cache: Cache, timeoutMs?: number) => cache.set('hot', 1, { ifAbsent: true, timeoutMs })

function checkNotBlamed(t: Test, { client, node }: VirtualClient): void {
  const { nodes, retryTokens, status } = client.stats()
  t.strictSame(
    { failures: nodes['node-1']?.failures, distrusted: node.distrusted, retryTokens, status },
    { failures: 0, distrusted: 0, retryTokens: 500, status: 'ready' },
    'the node is not blamed',
  )
}

for (const roundTripMs of [3, 20, 150]) {
  test(`at four times a key's capacity, the excess fails at once and the rest succeeds (${roundTripMs} ms)`, async (t) => {
    const run = await virtualClient()
    const { client, node, time } = run
    node.roundTripMs = roundTripMs
    let tokensMin = 500
    const others = offer(run, 800, 10, () => {
      tokensMin = Math.min(tokensMin, client.stats().retryTokens)
      return client.get('other', { failOpen: true })
    })
    const calls = await time.until(offer(run, Math.round(32_000 / roundTripMs), roundTripMs / 4, () => write(client)))
    t.ok(calls.length - failed(calls).length >= 8_000 / roundTripMs, 'each round trip completes a call')
    const later = failed(calls).filter(({ startedMs }) => startedMs > 3_000)
    t.strictSame([...new Set(later.map(({ tookMs }) => tookMs))], [0], 'the excess does not wait')
    t.strictSame(codesOf(later), ['RINGHOLD_QUEUE_FULL'])
    t.match(later[0]?.error, { executed: 'no', retryable: true })
    const unexplained = failed(calls).filter(({ error }) => !/queue for the key "hot"/.test(error?.message ?? ''))
    t.equal(unexplained.length, 0, "every error names the key's queue")
    t.ok(client.stats().timeouts <= 3, 'hardly any call runs into its timeout')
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

test('a delete finds a place in a queue that refuses other writes', async (t) => {
  const run = await virtualClient()
  const flood = offer(run, 1_200, 5, () => write(run.client))
  const deletes = await run.time.until(offer(run, 12, 501, () => run.client.delete('hot')))
  t.equal(failed(deletes.filter(({ startedMs }) => startedMs > 3_000)).length, 0)
  t.ok(failed(await run.time.until(flood)).length > 600)
})

test('a busy key does not take the in-flight limit from other keys', async (t) => {
  const run = await virtualClient({ inFlightMax: 300 })
  const others = offer(run, 400, 10, () => run.client.get('other'))
  const calls = await run.time.until(offer(run, 4_000, 1, () => write(run.client)))
  t.equal(failed(await run.time.until(others)).length, 0)
  t.ok(calls.length - failed(calls).length >= 200)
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
  run.client.on('error', (error) => errors.push(error))
  const calls = await run.time.until(offer(run, 800, 5, () => write(run.client)))
  const open = calls.filter(({ value }) => value?.stored === false)
  t.equal(failed(calls).length, 0)
  t.match(open.at(-1)?.value, { reason: 'unreachable' })
  t.equal(run.client.stats().failedOpen, open.length)
  t.strictSame([...new Set(errors.map(({ facts }) => facts.keyBusy))], [true])
  checkNotBlamed(t, run)
})

const windowMs = 3_600_000
const flexible = createRequire(import.meta.url)('rate-limiter-flexible')

/** Each limiter allows 100 requests. It keeps its state under the key `rate-limit:ada`. */
const limiters: Record<string, (cache: Cache) => (at: number) => Promise<boolean>> = {
  limiter(cache) {
    const limiter = cache.limiter('rate-limit', { limit: 100, periodMs: windowMs })
    return async (at) => (await limiter.consume('ada', { cost: 1 + (at % 3) })).allowed
  },
  'express-rate-limit'(cache) {
    const store = expressRateLimitStore(cache)
    store.init({ windowMs, skipFailedRequests: true })
    return async () => {
      const isAllowed = (await store.increment('ada')).totalHits <= 100
      if (!isAllowed) await store.decrement('ada')
      return isAllowed
    }
  },
  '@fastify/rate-limit'(cache) {
    const store = new (fastifyRateLimitStore(cache))({ continueExceeding: true })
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
    const storage = nestThrottlerStorage(cache, { prefix: '' })
    return async () => {
      const { isBlocked, totalHits } = await storage.increment('ada', windowMs, 10_000, 0, 'rate-limit')
      // The scripted node ignores the bounds of a counter, so the test applies the limit.
      return !isBlocked && totalHits <= 100
    }
  },
}

for (const [name, create] of Object.entries(limiters)) {
  test(`with failOpen, a flood is denied while the node answers, and allowed in an outage (${name})`, async (t) => {
    const run = await virtualClient({ failOpen: true })
    const request = create(run.client)
    // The touches keep the limiter's calls from sharing round trips.
    const touches = offer(run, 1_100, 7, () => run.client.touch('rate-limit:ada', { ttlMs: windowMs }))
    const [flood] = await run.time.until(Promise.all([offer(run, 1_600, 5, request), touches]))
    const allowed = flood.filter(({ value }) => value).length
    t.equal(failed(flood).length, 0)
    t.ok(allowed > 0 && allowed <= 100, `${allowed} requests were allowed`)
    t.ok(flood.filter(({ tookMs }) => tookMs === 0).length > 100, 'the flood has exceeded the capacity of the key')
    checkNotBlamed(t, run)
    run.node.pausedUntilMs = run.time.nowMs + 60_000
    const outage = await run.time.until(offer(run, 600, 5, request))
    t.equal(outage.filter(({ value }) => value).length, 600)
  })
}

test('a limiter that is too busy rejects without failOpen, and with it denies for a second', async (t) => {
  const run = await virtualClient()
  const limiter = run.client.limiter('api', { limit: 100, periodMs: windowMs })
  const flood = offer(run, 800, 5, (at) => limiter.consume('ada', { cost: 1 + (at % 3) }))
  const checks = offer(run, 400, 10, () => limiter.consume('ada', { cost: 0, failOpen: true }))
  t.match(failed(await run.time.until(flood)).at(-1)?.error, { code: 'RINGHOLD_QUEUE_FULL', facts: { keyBusy: true } })
  const refused = (await run.time.until(checks)).findLast(({ tookMs }) => tookMs === 0)
  t.strictSame(
    { ...refused?.value },
    { allowed: false, limit: 100, remaining: 0, retryAfterMs: 1_000, resetAfterMs: 1_000 },
  )
})

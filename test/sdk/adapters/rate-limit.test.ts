/** Tests mainly limiters whose calls fail open, in virtual time. test/packages/adapters has the real frameworks. */
import { createRequire } from 'node:module'
import { promisify } from 'node:util'
import {
  expressRateLimitStore,
  fastifyRateLimitStore,
  flexibleRateLimiter,
  nestThrottlerStorage,
} from '#sdk/adapters/rate-limit.js'
import { LocalLimits, localIdsMax } from '#sdk/collections/local-limits.js'
import { type Cache, Ringhold } from '#sdk/index.js'
import { defaultLimits } from '#sdk/protocol/index.js'
import { systemRuntime } from '#sdk/time/timers.js'
import { test } from '#tap'
import { type VirtualClient, virtualClient } from '../call/virtual-client.ts'

const flexible = createRequire(import.meta.url)('rate-limiter-flexible')
const [limit, windowMs] = [3, 300_000]

function expressStore(cache: Cache) {
  const store = expressRateLimitStore(cache, { prefix: 'l:' })
  store.init({ windowMs, limit })
  return store
}

function fastifyStore(cache: Cache, options = {}) {
  const store = new (fastifyRateLimitStore(cache, { prefix: 'l:' }))(options)
  const method = (name: 'incr' | 'decr' | 'read') => (id: string) =>
    promisify((done) => store[name](id, done, windowMs, limit))()
  return { incr: method('incr'), decr: method('decr'), read: method('read') }
}

function flexibleLimiter(cache: Cache, options = {}) {
  const Limiter = flexibleRateLimiter(cache, flexible)
  return new Limiter({ keyPrefix: 'l', points: limit, duration: windowMs / 1_000, ...options })
}

const isResolved = (call: Promise<unknown>) =>
  call.then(
    () => true,
    (denial) => (denial instanceof Error ? Promise.reject(denial) : false),
  )

type Call<Result> = (cache: Cache, id: string) => Promise<Result>

/** Each call creates its own handle. The key of an ID is `l:ID`. */
const limiters: Record<string, { allows: Call<boolean>; refund?: Call<unknown>; reset?: Call<unknown> }> = {
  limiter: {
    allows: async (cache, id) => (await cache.limiter('l', { limit, periodMs: windowMs }).consume(id)).allowed,
    reset: (cache, id) => cache.limiter('l', { limit, periodMs: windowMs }).reset(id),
  },
  'express-rate-limit': {
    allows: async (cache, id) => (await expressStore(cache).increment(id)).totalHits <= limit,
    refund: (cache, id) => expressStore(cache).decrement(id),
    reset: (cache, id) => expressStore(cache).resetKey(id),
  },
  '@fastify/rate-limit': {
    allows: async (cache, id) => (await fastifyStore(cache).incr(id)).current <= limit,
    refund: (cache, id) => fastifyStore(cache).decr(id),
  },
  'rate-limiter-flexible': {
    allows: (cache, id) => isResolved(flexibleLimiter(cache).consume(id)),
    refund: (cache, id) => flexibleLimiter(cache).reward(id),
    reset: (cache, id) => flexibleLimiter(cache).delete(id),
  },
  '@nestjs/throttler': {
    allows: async (cache, id) =>
      !(await nestThrottlerStorage(cache, { prefix: 'l' }).increment(id, windowMs, limit, 0, '')).isBlocked,
  },
}

async function pass({ time }: VirtualClient, ms: number): Promise<void> {
  // `until` gives up after five minutes.
  for (let leftMs = ms; leftMs > 0; leftMs -= 200_000)
    await time.until(new Promise<void>((done) => time.after(Math.min(leftMs, 200_000), done)))
}

/** Returns a client whose calls on the key `l:ada` time out until `stuckKey` of its node changes. */
async function failingClient(): Promise<VirtualClient> {
  const run = await virtualClient({ failOpen: true })
  run.node.stuckKey = 'l:ada'
  return run
}

/** Makes requests one after the other, and returns their results. */
async function repeat<T>({ time }: VirtualClient, length: number, request: () => Promise<T>): Promise<T[]> {
  const results: T[] = []
  while (results.length < length) results.push(await time.until(request()))
  return results
}

for (const [name, { allows, refund, reset }] of Object.entries(limiters)) {
  test(`in an outage, each ID gets its limit in each window (${name})`, async (t) => {
    const run = await virtualClient({ failOpen: true })
    run.node.pausedUntilMs = 10 * windowMs
    for (const id of ['ada', 'bob', 'é'.repeat(1_000)])
      t.strictSame(await repeat(run, 5, () => allows(run.client, id)), [true, true, true, false, false])
    await pass(run, windowMs)
    t.strictSame(await repeat(run, 4, () => allows(run.client, 'ada')), [true, true, true, false])
    if (reset === undefined) return
    for (const id of ['ada', 'é'.repeat(1_000)]) {
      await repeat(run, 3, () => allows(run.client, id))
      await run.time.until(reset(run.client, id))
      t.strictSame(await repeat(run, 4, () => allows(run.client, id)), [true, true, true, false], 'after a reset')
    }
  })

  test(`the fleet decides again as soon as it answers (${name})`, async (t) => {
    const run = await failingClient()
    t.equal((await repeat(run, 4, () => allows(run.client, 'ada'))).at(-1), false)
    run.node.stuckKey = undefined
    await pass(run, 5_000)
    t.equal(await run.time.until(allows(run.client, 'ada')), true)
    t.equal(run.node.numbers.get('l:ada'), 1)
  })

  test(`caches and clients count apart, and without failOpen a call rejects (${name})`, async (t) => {
    const options = { nodes: 'http://127.0.0.1:0', failOpen: true, timeoutMs: 1 }
    await using one = new Ringhold(options)
    await using other = new Ringhold(options)
    for (let at = 0; at < limit; at++) await allows(one.cache('a'), 'ada')
    const caches = [one.cache('a'), one.cache('b'), other.cache('a')]
    t.strictSame(await Promise.all(caches.map((cache) => allows(cache, 'ada'))), [false, true, true])
    await t.rejects(allows(one.cache('a', { failOpen: false }), 'ada'), { retryable: true })
  })

  if (refund === undefined) continue

  test(`the refund of a request that was counted in the process stays there (${name})`, async (t) => {
    const run = await failingClient()
    run.node.numbers.set('l:ada', 2)
    for (let at = 0; at < 2 * limit; at++) {
      t.equal(await run.time.until(allows(run.client, 'ada')), true)
      if (at === 2 * limit - 1) run.node.stuckKey = undefined
      await run.time.until(refund(run.client, 'ada'))
    }
    await pass(run, 5_000)
    t.equal(run.node.numbers.get('l:ada'), 2)
    await run.time.until(refund(run.client, 'ada'))
    t.equal(run.node.numbers.get('l:ada'), 1, 'a further refund is for the fleet')
  })

  test(`if the fleet counts every other request, refunded denials let no more through (${name})`, async (t) => {
    const run = await failingClient()
    let allowed = 0
    for (let at = 0; at < 40; at++) {
      run.node.stuckKey = at % 2 === 0 ? 'l:ada' : undefined
      const isAllowed = await run.time.until(allows(run.client, 'ada'))
      run.node.stuckKey = undefined
      await pass(run, 5_000)
      if (isAllowed) allowed++
      else await run.time.until(refund(run.client, 'ada'))
    }
    t.ok(allowed >= limit && allowed <= 2 * limit, `${allowed} requests were allowed`)
  })
}

test('a bucket in the process refills evenly, and its results have a reason', async (t) => {
  const run = await failingClient()
  const limiter = run.client.limiter('l', { limit: 1, periodMs: windowMs, burst: 3 })
  const consume = (cost: number) => run.time.until(limiter.consume('ada', { cost }))
  const reason = 'unreachable'
  t.strictSame(await consume(2), {
    allowed: true,
    limit: 1,
    remaining: 1,
    retryAfterMs: 0,
    resetAfterMs: 2 * windowMs,
    reason,
  })
  t.match(await consume(0), { allowed: true, remaining: 1, reason })
  t.match(await consume(4), { allowed: false, remaining: 1, retryAfterMs: windowMs, reason })
  const denial = await consume(2)
  t.match(denial, { allowed: false, remaining: 1, reason })
  await pass(run, denial.retryAfterMs)
  t.match(await consume(2), { allowed: true, remaining: 0, reason })
  t.match(await consume(0), { allowed: false, reason })
})

test('a read gets the count of the process only if it fails open, and `resetAll` clears that count', async (t) => {
  const run = await failingClient()
  const [store, other] = [expressStore(run.client), expressRateLimitStore(run.client, { prefix: 'other:' })]
  run.node.pausedUntilMs = 60_000
  await repeat(run, 2, () => Promise.all([store.increment('ada'), store.increment('bob'), other.increment('ada')]))
  const reads = [store.get('bob'), fastifyStore(run.client).read('bob'), flexibleLimiter(run.client).get('bob')]
  t.match(await run.time.until(Promise.all(reads)), [{ totalHits: 2 }, { current: 2 }, { consumedPoints: 2 }])
  await t.rejects(run.time.until(store.resetAll()))
  t.match(await run.time.until(Promise.all([store.get('ada'), other.get('ada')])), [undefined, { totalHits: 2 }])
  run.node.stuckKey = undefined
  await pass(run, 120_000)
  t.equal(await run.time.until(other.get('ada')), undefined)
})

const blocking: Record<string, (cache: Cache) => Promise<boolean>> = {
  '@fastify/rate-limit': async (cache) =>
    (await fastifyStore(cache, { exponentialBackoff: true }).incr('ada')).current <= limit,
  'rate-limiter-flexible': (cache) => isResolved(flexibleLimiter(cache, { blockDuration: 600 }).consume('ada')),
  '@nestjs/throttler': async (cache) =>
    !(await nestThrottlerStorage(cache, { prefix: 'l' }).increment('ada', windowMs, limit, 2 * windowMs, '')).isBlocked,
}

for (const [name, allows] of Object.entries(blocking)) {
  test(`a count in the process blocks only there, for the whole duration (${name})`, async (t) => {
    const run = await failingClient()
    const writes = [t.capture(run.client, 'set', run.client.set), t.capture(run.client, 'touch', run.client.touch)]
    t.strictSame(await repeat(run, 5, () => allows(run.client)), [true, true, true, false, false])
    await pass(run, 1.5 * windowMs)
    t.equal(await run.time.until(allows(run.client)), false)
    await pass(run, 4 * windowMs)
    t.equal(await run.time.until(allows(run.client)), true)
    t.strictSame(
      writes.flatMap((calls) => calls()),
      [],
    )
  })
}

test('a block of rate-limiter-flexible that fails open applies in the process', async (t) => {
  const run = await failingClient()
  const limiter = flexibleLimiter(run.client)
  await run.time.until(limiter.block('ada', 60))
  t.equal(await run.time.until(isResolved(limiter.consume('ada'))), false)
  run.node.stuckKey = undefined
  await pass(run, 5_000)
  await run.time.until(limiter.set('ada', 1, 60))
  run.node.stuckKey = 'l:ada'
  t.match(await run.time.until(limiter.consume('ada')), { consumedPoints: 2 }, 'a stored count replaces the block')
})

test('a store for Express rejects its calls until it has a limiter or a prefix', async (t) => {
  const { client, time, node } = await virtualClient()
  const store = expressRateLimitStore(client)
  for (const method of ['get', 'increment', 'decrement', 'resetKey', 'resetAll'] as const)
    await t.rejects(store[method]('ada'), { code: 'RINGHOLD_BAD_OPTION', message: '`prefix`' }, method)
  store.init({ windowMs, limit })
  await time.until(store.increment('ada'))
  await time.until(expressRateLimitStore(client, { prefix: store.prefix }).increment('ada'))
  t.strictSame([...node.numbers], [['rate-limit:3/300000:ada', 2]])
})

test('registrations of @fastify/rate-limit around one route count it apart, and the first keeps its keys', async (t) => {
  const { client, time, node } = await virtualClient()
  const routeInfo = { method: 'POST', url: '/login' }
  for (const [max, prefix] of [[1, 'own:'], [100], [3]] as const) {
    const store = new (fastifyRateLimitStore(client, { prefix }))({ max, timeWindow: windowMs }).child({ routeInfo })
    await time.until(promisify((done) => store.incr('ada', done, windowMs, limit))())
  }
  t.strictSame(Object.fromEntries(node.numbers), {
    'own:POST/login-ada': 1,
    'rate-limit:POST/login-ada': 1,
    'rate-limit:global:3/300000:POST/login-ada': 1,
  })
})

test('beyond `localIdsMax`, the least recently used ID is forgotten', async (t) => {
  const limits = new LocalLimits(systemRuntime, defaultLimits)
  const window = { count: 1, unshared: 1, expiresAt: limits.now() + windowMs }
  for (let id = 0; id < localIdsMax; id++) limits.set('a', `${id}`, window)
  limits.get('a', '0')
  limits.set('a', 'further', window)
  t.strictSame(
    ['0', '1', '2', 'further'].map((id) => limits.get('a', id)),
    [window, undefined, window, window],
  )
  limits.advance(windowMs)
  t.equal(limits.get('a', '0'), undefined)
})

test('in rate-limiter-flexible, limiters without a `keyPrefix` share a counter only if they have one policy', async (t) => {
  const { client, node, time } = await virtualClient()
  const Limiter = flexibleRateLimiter(client, flexible)
  const [short, long] = [
    { points: 10, duration: 1 },
    { points: 3, duration: 3_600 },
  ]
  for (const options of [short, long, long, { ...long, keyPrefix: 'rlflx' }, { ...long, keyPrefix: '' }])
    await time.until(new Limiter(options).consume('ada'))
  const counts = { 'rlflx:10/1:ada': 1, 'rlflx:3/3600:ada': 2, 'rlflx:ada': 1, ada: 1 }
  t.strictSame(Object.fromEntries(node.numbers), counts)
})

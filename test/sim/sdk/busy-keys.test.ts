/** A server handles 200 requests per second that all use one key, and its node is 20 ms away. */

import { expressRateLimitStore } from '#sdk/adapters/rate-limit.js'
import type { Cache } from '#sdk/cache.js'
import { type Test, test } from '#tap'
import type { Application } from './application.ts'
import { failed, offer } from './open-load.ts'
import { type FleetPlan, simulate } from './sdk-world.ts'
import type { VirtualTime } from './virtual-time.ts'

const fleet: FleetPlan = { seed: 1, nodes: 1, copies: 1, latencyMs: [20, 20] }
const requests = 1_200
const everyMs = 5

interface Request {
  readonly cache: Cache
  readonly key: string
  readonly at: number
  readonly time: VirtualTime
}

const handlers: Record<string, (request: Request) => Promise<unknown>> = {
  async 'a rate limit with refunds'({ cache, key, at, time }) {
    const store = expressRateLimitStore(cache, { prefix: 'rate-limit:' })
    await store.increment(key)
    await time.sleep((at * 7) % 50)
    await store.decrement(key)
  },
  'an increment with a touch': ({ cache, key }) =>
    Promise.all([cache.increment(key), cache.touch(key, { ttlMs: 60_000 })]),
  'a set with ifAbsent': ({ cache, key }) => cache.set(key, true, { ifAbsent: true, ttlMs: 60_000 }),
  'an increment': ({ cache, key }) => cache.increment(key),
}

function checkNotBlamed(t: Test, { engine, replacedConnections }: Application): void {
  const { nodes, retryTokens, status } = engine.stats()
  t.strictSame(
    { failures: nodes['node-1']?.failures, replacedConnections, retryTokens, status },
    { failures: 0, replacedConnections: 0, retryTokens: 500, status: 'ready' },
    'the node is not blamed',
  )
}

for (const [name, handle] of Object.entries(handlers)) {
  test(`no request fails on one key (${name})`, async (t) => {
    const { oracle } = await simulate(fleet, async (world) => {
      const { time } = world
      const application = await time.until(world.connect())
      const { cache } = application
      const others = offer(world, requests / 10, 10 * everyMs, (at) => handle({ cache, key: `own-${at}`, at, time }))
      const busy = await time.until(offer(world, requests, everyMs, (at) => handle({ cache, key: 'shared', at, time })))
      t.strictSame(failed(await time.until(others)), [], 'the same calls succeed on other keys')
      checkNotBlamed(t, application)
      t.equal(failed(busy).length, 0)
    })
    t.strictSame(oracle.breaches, [])
  })
}

for (const routing of ['direct', 'forwarded'] as const) {
  test(`alternating writes and reads share round trips on a new connection too (${routing})`, async (t) => {
    const { oracle } = await simulate({ ...fleet, nodes: 2, copies: 2 }, async (world) => {
      const { cache } = await world.time.until(world.connect({ routing }))
      const values = Array.from({ length: 200 }, (_, at) => at)
      const writeAndRead = async (value: number) => (await Promise.all([cache.set('k', value), cache.get('k')]))[1]
      t.strictSame(await world.time.until(Promise.all(values.map(writeAndRead))), values)
    })
    t.strictSame(oracle.breaches, [])
  })
}

const floods: Record<string, (at: number) => number> = { equal: () => 1, different: (at) => 1 + (at % 3) }

for (const [name, costOf] of Object.entries(floods)) {
  test(`with failOpen, a flood with ${name} costs gets no more than the tokens of its limiter`, async (t) => {
    const { oracle } = await simulate(fleet, async (world) => {
      const application = await world.time.until(world.connect({ failOpen: true }))
      const limiter = application.cache.limiter('api', { limit: 100, periodMs: 3_600_000 })
      const consume = async (at: number) =>
        (await limiter.consume('ada', { cost: costOf(at) })).allowed ? costOf(at) : 0
      const flood = await world.time.until(offer(world, requests, everyMs, consume))
      t.equal(failed(flood).length, 0)
      const tokens = flood.reduce((sum, { value = 0 }) => sum + value, 0)
      t.ok(tokens > 90 && tokens <= 100, `the flood has got ${tokens} of 100 tokens`)
      checkNotBlamed(t, application)
    })
    t.strictSame(oracle.breaches, [])
  })
}

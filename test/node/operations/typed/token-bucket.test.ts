/** Tests the rate limiter at the coordinator against a token bucket that computes with exact integers. */
import type { BucketResult, BucketSettings } from '@ringhold/sdk/internal/protocol'
import * as fc from 'fast-check'
import { test } from '#tap'
import { sampledRuns } from '../../../sample.ts'
import { TypedKey } from './typed-key.ts'

/** The model's clock ticks 1,024 times per millisecond, so that its times are exact as floating-point numbers too. */
const ticksPerMs = 1_024n

/** A token bucket that refills step by step. One token is `periodMs` × `ticksPerMs` units. */
class Bucket {
  readonly #limit: bigint
  readonly #token: bigint
  readonly #capacity: bigint
  #level: bigint

  constructor({ limit, periodMs, burst = limit }: BucketSettings) {
    this.#limit = BigInt(limit)
    this.#token = BigInt(periodMs) * ticksPerMs
    this.#capacity = BigInt(burst) * this.#token
    this.#level = this.#capacity
  }

  wait(ticks: number): void {
    this.#level += BigInt(ticks) * this.#limit
    if (this.#level > this.#capacity) this.#level = this.#capacity
  }

  consume(cost: number): BucketResult {
    const lack = BigInt(Math.max(1, cost)) * this.#token - this.#level
    if (lack <= 0n) this.#level -= BigInt(cost) * this.#token
    return {
      allowed: lack <= 0n,
      limit: Number(this.#limit),
      remaining: Number(this.#level / this.#token),
      retryAfterMs: lack <= 0n ? 0 : this.#msFor(lack),
      resetAfterMs: this.#msFor(this.#capacity - this.#level),
    }
  }

  #msFor(units: bigint): number {
    const perMs = this.#limit * ticksPerMs
    return Number((units + perMs - 1n) / perMs)
  }
}

const consume = (key: TypedKey, settings: BucketSettings) => key.run({ type: 'limiter.consume', ...settings })

test('the limiter gives the results of an exact token bucket, and only an allowed cost is written', async (t) => {
  const policies = fc.record({
    limit: fc.oneof(fc.integer({ min: 1, max: 12 }), fc.integer({ min: 1, max: 1_000_000 })),
    periodMs: fc.constantFrom(1, 7, 1_000, 60_000, 86_400_000),
    burst: fc.integer({ min: 1, max: 12 }),
  })
  const steps = fc.array(
    fc.record({
      cost: fc.oneof(fc.constant(1), fc.nat(12)),
      wait: fc.constantFrom('none', 'ticks', 'token', 'retry', 'almost'),
      amount: fc.nat(2_000),
    }),
    { maxLength: 80, size: 'max' },
  )
  const outcomes = new Set<boolean>()
  const property = fc.property(policies, steps, fc.nat(2 ** 30), (policy, steps, start) => {
    const [key, model] = [new TypedKey(), new Bucket(policy)]
    const tokenTicks = (policy.periodMs * Number(ticksPerMs)) / policy.limit
    let retryTicks = 0
    key.now = start
    for (const { cost: wanted, wait, amount } of steps) {
      const token = Math.floor((tokenTicks * amount) / 1_000)
      const ticks = { none: 0, ticks: amount, token, retry: retryTicks, almost: Math.max(0, retryTicks - 1_024) }[wait]
      key.now += ticks / Number(ticksPerMs)
      model.wait(ticks)
      const [cost, { writes }] = [Math.min(wanted, policy.burst), key]
      const [result, expected] = [consume(key, { ...policy, cost }), model.consume(cost)]
      if (JSON.stringify(result) !== JSON.stringify(expected)) throw new Error(JSON.stringify({ result, expected }))
      if (key.writes - writes !== Number(result.allowed && cost > 0)) throw new Error('a wrong number of writes')
      retryTicks = result.retryAfterMs * Number(ticksPerMs)
      outcomes.add(result.allowed)
    }
  })
  await fc.assert(property, { numRuns: sampledRuns(500) })
  t.equal(outcomes.size, 2, 'some calls were allowed, and some denied')
})

test('a whole burst is allowed at one instant, whatever fraction the clock shows', async (t) => {
  for (const now of [0.1, 1e9 / 7, 123_456_789.123_456]) {
    const key = Object.assign(new TypedKey(), { now })
    const results = Array.from({ length: 8 }, () => consume(key, { limit: 7, periodMs: 1_000 }))
    t.strictSame(
      results.map(({ allowed, remaining }) => (allowed ? remaining : 'denied')),
      [6, 5, 4, 3, 2, 1, 0, 'denied'],
    )
  }
})

test('a bucket keeps its level on a node with another clock, and expires when it is full', async (t) => {
  const policy = { limit: 10, periodMs: 1_000 }
  const [coordinator, replica] = [new TypedKey(), Object.assign(new TypedKey(), { now: 5e9 })]
  consume(coordinator, { ...policy, cost: 10 })
  t.equal(coordinator.entry?.expiresAt, 1_000)
  replica.entry = coordinator.entry && { ...coordinator.entry, expiresAt: replica.now + 750 }
  t.match(consume(replica, { ...policy, cost: 3 }), { allowed: false, remaining: 2, retryAfterMs: 50 })
})

test('a changed policy keeps the number of tokens that were taken', async (t) => {
  const key = new TypedKey()
  consume(key, { limit: 10, periodMs: 1_000, cost: 6 })
  t.match(consume(key, { limit: 20, periodMs: 60_000 }), { allowed: true, remaining: 13, resetAfterMs: 21_000 })
  t.match(consume(key, { limit: 2, periodMs: 1_000 }), { allowed: false, remaining: 0, retryAfterMs: 3_000 })
  const slowest = { limit: 1, periodMs: 60_000 }
  t.match(consume(key, slowest), { allowed: false, retryAfterMs: 21_000, resetAfterMs: 21_000 }, 'until it expires')
  key.now += 21_000
  t.match(consume(key, slowest), { allowed: true })
})

test('a key with another value, or with a damaged bucket, is an error and stays as it is', async (t) => {
  const key = new TypedKey()
  consume(key, { limit: 1, periodMs: 1_000 })
  const bucket = key.entry as NonNullable<TypedKey['entry']>
  for (const entry of [
    { ...bucket, contentType: 'text/plain' },
    { ...bucket, value: new Uint8Array(24).fill(255) },
    { ...bucket, value: new Uint8Array(3), valueBytes: 3 },
  ]) {
    key.entry = entry
    t.throws(() => consume(key, { limit: 1, periodMs: 1_000 }), { code: 'RINGHOLD_NOT_A_LIMITER' })
    t.equal(key.entry, entry)
  }
})

test('an invalid policy or cost is refused', async (t) => {
  const changes = [{ limit: -1 }, { limit: 1.5 }, { periodMs: Number.NaN }, { burst: -1 }, { cost: -1 }, { cost: 6.5 }]
  for (const change of [...changes, { burst: 2 ** 50, periodMs: 2 ** 50 }])
    t.throws(() => consume(new TypedKey(), { limit: 5, periodMs: 1_000, ...change }), { code: 'RINGHOLD_BAD_OPTION' })
})

test('a request that no bucket could grant is denied, and takes nothing', async (t) => {
  for (const change of [{ limit: 0 }, { limit: 0, burst: 5 }, { burst: 0 }, { burst: 0, cost: 0 }, { cost: 6 }]) {
    const key = new TypedKey()
    t.match(consume(key, { limit: 5, periodMs: 1_000, ...change }), { allowed: false, retryAfterMs: 1_000 })
    t.equal(key.writes, 0)
  }
})

test('a changed TTL never makes a caller wait longer than an empty bucket does', async (t) => {
  const policy = { limit: 5, periodMs: 1_000 }
  for (const expiresAt of [undefined, 10, 1_500, 86_400_000]) {
    const key = new TypedKey()
    consume(key, { ...policy, cost: 5 })
    key.entry = key.entry && { ...key.entry, expiresAt }
    key.now += 200
    t.match(consume(key, policy), { allowed: true })
    t.ok(Number(key.entry?.expiresAt) <= key.now + 1_000)
  }
})
